import { isIp } from "../../../behavior/ip.ts";
import type { Service } from "./schema.ts";

export function* serviceWarnings({ spec }: Service): Generator<string> {
  const hasExternalIps = (spec.externalIPs ?? []).length > 0;
  if (spec.loadBalancerIP && !isIp(spec.loadBalancerIP)) yield "spec.loadBalancerIP: must be a valid IP address";
  if (spec.clusterIP === "None") {
    if (spec.loadBalancerIP) yield "spec.loadBalancerIP is ignored for headless services";
    if (hasExternalIps) yield "spec.externalIPs is ignored for headless services";
    if (spec.sessionAffinity !== "None") yield "spec.SessionAffinity is ignored for headless services";
  }
  if (spec.type === "ExternalName") {
    if (hasExternalIps) yield 'spec.externalIPs is ignored when spec.type is "ExternalName"';
  } else if (spec.externalName) yield 'spec.externalName is ignored when spec.type is not "ExternalName"';
}
