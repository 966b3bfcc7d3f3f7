import { type Ingress, type Service, labelSelectorMatches } from "@trireme/api";
import { selectableLabelsOf, urlsOf } from "@trireme/contracts";
import type { Workload } from "./projects.ts";

export function selects({ metadata, spec }: Service, { object, template }: Workload): boolean {
  const matchLabels = spec.selector ?? {};
  return (
    metadata.namespace === object.metadata.namespace &&
    Object.keys(matchLabels).length > 0 &&
    labelSelectorMatches({ matchLabels }, selectableLabelsOf(template))
  );
}

export function routesTo({ metadata, spec }: Ingress, service: Service): boolean {
  const backends = (spec?.rules ?? []).flatMap(({ http }) => http?.paths ?? []).map(({ backend }) => backend);
  return (
    metadata.namespace === service.metadata.namespace &&
    [spec?.defaultBackend, ...backends].some((backend) => backend?.service?.name === service.metadata.name)
  );
}

export interface Traffic {
  readonly services: readonly Service[];
  readonly ingresses: readonly Ingress[];
}

/** Returns the Services and Ingresses that lead to workloads. */
export function trafficTo(workloads: readonly Workload[], all: Traffic): Traffic {
  const services = all.services.filter((service) => workloads.some((workload) => selects(service, workload)));
  return { services, ingresses: all.ingresses.filter((one) => services.some((service) => routesTo(one, service))) };
}

/**
 * Returns the published URLs. `host` is the one at which the browser has reached the cluster. A loopback address is that
 * of a local cluster, which also forwards the published ports.
 */
export function publishedUrls({ services, ingresses }: Traffic, host: string): string[] {
  const isLocal = /^127\.|(^|\.)localhost$/.test(host);
  const urls = [...ingresses, ...services].flatMap((object) => {
    const [balancer] = object.status?.loadBalancer?.ingress ?? [];
    const address = isLocal ? "127.0.0.1" : (balancer?.ip ?? host);
    return urlsOf(object).flatMap(({ scheme, host: name = address, port, path = "" }) => {
      const text = `${scheme}://${name}:${port}${path}`;
      return URL.canParse(text) ? [new URL(text).href] : [];
    });
  });
  return [...new Set(urls)];
}
