import { DEPENDS_ON, NAME_LABEL } from "@trireme/extensions";
import type { Context, Service } from "./context.ts";
import { networkLabel, networksOf, sharedNetworks } from "./networks.ts";
import { type Port, distinctPorts, tcp } from "./ports.ts";
import { isExternal } from "./stored-files.ts";

const DNS_PORTS = [tcp(53), { port: 53, protocol: "UDP" }];
const API_PORTS = [tcp(443), tcp(6443)];
/** The namespaces that may join another project's network. A tenant could otherwise do so with a label. */
const TRUSTED = {
  matchExpressions: [
    { key: "pod-security.kubernetes.io/enforce", operator: "NotIn", values: ["baseline", "restricted"] },
  ],
};

/** Adds a NetworkPolicy if the service's networks separate it from other services or from the outside. */
export function addPolicy(context: Context, service: Service, publicPorts: readonly Port[]): void {
  const networks = networksOf(context, service);
  const joined = sharedNetworks(context, service).map((name) => ({ [networkLabel(name)]: "true" }));
  Object.assign(service.pod.labels, ...joined);
  const peers = context.owners.filter((other) =>
    [...networksOf(context, other).keys()].some((name) => networks.has(name)),
  );
  const definitions = [...networks.values()];
  const limitsIngress = peers.length < context.owners.length && !definitions.some((one) => one && isExternal(one));
  const limitsEgress = definitions.every((one) => one?.isTrue("internal"));
  if (!limitsIngress && !limitsEgress) return;

  const pods = [
    { podSelector: { matchExpressions: [{ key: NAME_LABEL, operator: "In", values: peers.map(({ name }) => name) }] } },
  ];
  const others = joined.map((matchLabels) => ({ namespaceSelector: TRUSTED, podSelector: { matchLabels } }));
  const ingress: object[] = peers.length > 0 ? [{ from: [...pods, ...others] }] : [];
  const egress: object[] = peers.length > 0 ? [{ to: [...pods, ...others] }, { ports: DNS_PORTS }] : [];
  if (publicPorts.length > 0) ingress.push({ ports: distinctPorts(publicPorts) });
  if (limitsEgress && context.isPortable && DEPENDS_ON in service.pod.annotations) {
    egress.push({ ports: API_PORTS });
    service.note("networks", "adapted", "outgoing ports 443 and 6443 stay open, because depends_on needs the API");
  }
  context.add("NetworkPolicy", service.name, service, {
    spec: {
      podSelector: { matchLabels: context.selector(service.pod) },
      policyTypes: [...(limitsIngress ? ["Ingress"] : []), ...(limitsEgress ? ["Egress"] : [])],
      ...(limitsIngress && { ingress }),
      ...(limitsEgress && { egress }),
    },
  });
}
