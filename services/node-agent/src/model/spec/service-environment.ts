import type { Pod, Service } from "@trireme/api";
import { isMember, isComposeService } from "@trireme/contracts";

/** The `kubernetes` Service, whose environment variables are injected in all namespaces. */
const API_SERVICE = { namespace: "default", name: "kubernetes" };

/**
 * Returns the Service environment variables, as kubelet does: for the `kubernetes` Service and, unless
 * `enableServiceLinks` is false, for all Services in the pod's namespace. A compose service without a token gets none,
 * since programs detect Kubernetes by them. A member of a database mounts its token itself. Pure.
 */
export function serviceEnvironment(pod: Pod, services: readonly Service[]): Map<string, string> {
  if (isComposeService(pod) && pod.spec.automountServiceAccountToken === false && !isMember(pod)) return new Map();
  const chosen = new Map<string, Service>();
  for (const service of services) {
    const { namespace = "default", name } = service.metadata;
    const ip = service.spec?.clusterIP ?? "";
    if (ip === "" || ip === "None") continue;
    const api = namespace === API_SERVICE.namespace && name === API_SERVICE.name;
    const linked = namespace === pod.metadata.namespace && (pod.spec.enableServiceLinks ?? true);
    // A Service named `kubernetes` in the pod's namespace overrides the one in `default`.
    if (linked || (api && !chosen.has(name))) chosen.set(name, service);
  }
  const env = new Map<string, string>();
  for (const [name, service] of [...chosen].toSorted(([a], [b]) => (a < b ? -1 : 1))) describe(name, service, env);
  return env;
}

function describe(service: string, { spec }: Service, env: Map<string, string>): void {
  const name = variable(service);
  const ip = spec?.clusterIP ?? "";
  const ports = spec?.ports ?? [];
  const host = ip.includes(":") ? `[${ip}]` : ip;
  env.set(`${name}_SERVICE_HOST`, ip);
  if (ports[0] !== undefined) env.set(`${name}_SERVICE_PORT`, String(ports[0].port));
  for (const port of ports) {
    if (port.name) env.set(`${name}_SERVICE_PORT_${variable(port.name)}`, String(port.port));
  }
  for (const [index, port] of ports.entries()) {
    const protocol = port.protocol ?? "TCP";
    const url = `${protocol.toLowerCase()}://${host}:${port.port}`;
    const prefix = `${name}_PORT_${port.port}_${protocol.toUpperCase()}`;
    if (index === 0) env.set(`${name}_PORT`, url);
    env.set(prefix, url);
    env.set(`${prefix}_PROTO`, protocol.toLowerCase());
    env.set(`${prefix}_PORT`, String(port.port));
    env.set(`${prefix}_ADDR`, ip);
  }
}

const variable = (name: string): string => name.toUpperCase().replaceAll("-", "_");
