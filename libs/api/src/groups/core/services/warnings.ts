import { HOST_IP } from "../../../annotations.ts";
import { isIp } from "../../../behavior/ip.ts";
import type { Service } from "./schema.ts";

export function* serviceWarnings({ metadata, spec }: Service): Generator<string> {
  const hasExternalIps = (spec.externalIPs ?? []).length > 0;
  if (spec.loadBalancerIP && !isIp(spec.loadBalancerIP)) yield "spec.loadBalancerIP: must be a valid IP address";
  if (spec.clusterIP === "None") {
    if (spec.loadBalancerIP) yield "spec.loadBalancerIP is ignored for headless services";
    if (hasExternalIps) yield "spec.externalIPs is ignored for headless services";
    if (spec.sessionAffinity !== "None") yield "spec.SessionAffinity is ignored for headless services";
  }
  // Compose publishes a port on one address with this field and HOST_IP. Its users have nothing to change.
  const isOwn = metadata.annotations?.[HOST_IP] !== undefined;
  if (hasExternalIps && !isOwn && spec.clusterIP !== "None" && spec.type !== "ExternalName") {
    yield "spec.externalIPs is deprecated and may no longer be implemented in some clusters";
  }
  if (spec.type === "ExternalName") {
    if (hasExternalIps) yield 'spec.externalIPs is ignored when spec.type is "ExternalName"';
  } else if (spec.externalName) yield 'spec.externalName is ignored when spec.type is not "ExternalName"';
}
