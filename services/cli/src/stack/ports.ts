import { NODES, type Node, SERVICES, type Service, keyOf, publishedIpv4 } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { CliError, type Problem } from "../errors/problem.ts";
import type { Change } from "../manifests/apply.ts";
import { ignoreForbidden } from "../objects/scope.ts";

/** Rejects ports that another Service publishes on the nodes. The API accepts them, but the Service stays pending. */
export async function checkPorts(client: ApiClient, changes: readonly Change[]): Promise<void> {
  const own = changes.filter(({ manifest }) => manifest.resource === SERVICES);
  if (own.every(({ after }) => publishedPorts(after as Service | undefined).length === 0)) return;
  const [services, nodes] = await Promise.all([
    ignoreForbidden(client.resource<Service>(SERVICES).list()),
    ignoreForbidden(client.resource<Node>(NODES).list()),
  ]);
  const addresses = new Set<string>(nodes?.items.flatMap((node) => publishedIpv4(node) ?? []));
  const holders = new Map(
    (services?.items ?? [])
      .filter((service) => !own.some(({ manifest }) => keyOf(manifest.object) === keyOf(service)))
      .filter(({ status }) => status?.loadBalancer?.ingress?.some(({ ip = "" }) => addresses.has(ip)))
      .flatMap((service) => publishedPorts(service).map((port) => [port, keyOf(service)] as const)),
  );
  const problems = own.flatMap(({ manifest, after }) =>
    publishedPorts(after as Service | undefined).flatMap((port, i): Problem[] => {
      if (!holders.has(port)) return [];
      let free = Number.parseInt(port) + 1;
      while (holders.has(port.replace(/\d+/, String(free)))) free += 1;
      const message = `port ${port} is already published by Service ${holders.get(port)}`;
      const place = manifest.locate?.(`spec.ports[${i}].port`) ?? manifest.place;
      return [
        { id: "port-in-use", message, place, fix: `publish another port, such as ${free}, or remove that Service` },
      ];
    }),
  );
  if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was applied" });
}

function publishedPorts(service: Service | undefined): string[] {
  if (service?.spec?.type !== "LoadBalancer" || service.spec.loadBalancerClass) return [];
  return (service.spec.ports ?? []).map(({ port, protocol = "TCP" }) => `${port}/${protocol}`);
}
