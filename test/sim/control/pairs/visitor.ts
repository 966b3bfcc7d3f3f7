/** Sends requests as the proxies of a node would: by the real plan of the Ingresses, and the real choice of endpoints. */
import {
  ENDPOINTSLICES,
  INGRESSES,
  PERSISTENTVOLUMECLAIMS,
  type Pod,
  SERVICES,
  type Service,
  type ServicePort,
  claimsOf,
} from "@trireme/api";
import { isWaiting, planIngresses } from "@trireme/contracts";
import type { MemoryApi } from "@trireme/simulator";
import { endpointsOf } from "../../../../services/node-agent/src/traffic/proxy/endpoints.ts";
import { NO_NETWORK } from "../../../../services/node-agent/src/traffic/proxy/node-network.ts";
import { type Kubelet, statusCodeOf } from "./kubelet.ts";
import { type Visit, variableOf } from "./ledger.ts";

/** How often the ingress proxy tries another endpoint after a refused connection. A published port has no retries. */
const INGRESS_RETRIES = 3;

type Backend = { readonly service: Service; readonly port: ServicePort };
type Response = Omit<Visit, "at">;

function backendOf(api: MemoryApi, address: string): Backend | undefined {
  const services = api.objects(SERVICES);
  if (address.startsWith(":")) {
    return services
      .filter(({ spec }) => spec.type === "LoadBalancer")
      .flatMap((service) => (service.spec.ports ?? []).map((port) => ({ service, port })))
      .find(({ port }) => `:${port.port}` === address);
  }
  const { routes, targets } = planIngresses(api.objects(INGRESSES), (namespace, name) =>
    services.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name),
  );
  const route = routes.find(({ host }) => host === address);
  return targets.find(({ name }) => name === route?.target)?.backend;
}

function responseOf(api: MemoryApi, pod: Pod | undefined): Response {
  if (pod === undefined) return { error: "connection refused" };
  if (statusCodeOf(pod) !== 200) return { error: `HTTP ${statusCodeOf(pod)}` };
  const claims = api
    .objects(PERSISTENTVOLUMECLAIMS)
    .filter(({ metadata }) => claimsOf(pod.spec).includes(metadata.name));
  const identifiers = claims.map(({ metadata }) => metadata.uid);
  return { page: [variableOf(pod, "NAME"), variableOf(pod, "VERSION"), ...identifiers].join(" ") };
}

/** Returns each response that a request for a host or a published port can get now. A waiting one gets none. */
export function responsesAt(api: MemoryApi, kubelet: Kubelet, address: string): Response[] {
  const backend = backendOf(api, address);
  if (backend === undefined) return [{ error: "no route" }];
  const slices = api
    .objects(ENDPOINTSLICES)
    .filter(({ metadata }) => metadata.labels?.["kubernetes.io/service-name"] === backend.service.metadata.name);
  if (isWaiting(slices)) return [];
  const pods = endpointsOf(slices, backend.port, NO_NETWORK, () => {}).map(({ target }) =>
    kubelet.listenerAt(target.ip, target.port),
  );
  if (pods.length === 0) return [{ error: "no endpoints" }];
  const listening = pods.filter((pod) => pod !== undefined);
  const isRetried =
    !address.startsWith(":") && listening.length > 0 && pods.length - listening.length <= INGRESS_RETRIES;
  return (isRetried ? listening : pods).map((pod) => responseOf(api, pod));
}
