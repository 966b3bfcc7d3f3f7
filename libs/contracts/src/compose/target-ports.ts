/** The port of a pod to which a port of a Service leads. It differs between versions while a release changes it. */
import {
  KEPT_PORT,
  POD_TEMPLATE_HASH,
  type PodTemplateSpec,
  type Service,
  type ServicePort,
  TARGET_PORT,
  parsePort,
} from "@trireme/api";

/** A StatefulSet puts its name before the hash, and the name of an annotation has at most 63 characters. */
const HASH_LENGTH = 16;

/** Returns the hash that the pods of one template share. Undefined for a template, and for a pod of no such workload. */
export function templateHashOf({ metadata: { labels = {} } = {} }: PodTemplateSpec): string | undefined {
  return (labels[POD_TEMPLATE_HASH] ?? labels["controller-revision-hash"])?.slice(-HASH_LENGTH);
}

/** Returns the key of the annotation {@link KEPT_PORT} for one port and the pods of one template. */
export const keptPortKey = ({ port, protocol = "TCP" }: ServicePort, hash: string): string =>
  `${KEPT_PORT}${port}-${protocol}.${hash}`;

/** Returns the port of a pod, or of a template. Undefined if the target is a name that the pod does not declare. */
export function targetPortOf(service: Service, port: ServicePort, pod: PodTemplateSpec): number | undefined {
  const hash = templateHashOf(pod);
  const kept = hash && service.metadata.annotations?.[keptPortKey(port, hash)];
  const own = service.spec.type === "LoadBalancer" && pod.metadata?.annotations?.[TARGET_PORT + port.name];
  const target = parsePort(Number(kept || own || NaN)) ?? (port.targetPort || port.port);
  if (typeof target === "number") return target;
  const sidecars = (pod.spec?.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === "Always");
  return [...(pod.spec?.containers ?? []), ...sidecars]
    .flatMap(({ ports = [] }) => ports)
    .find(({ name, protocol = "TCP" }) => name === target && protocol === (port.protocol ?? "TCP"))?.containerPort;
}
