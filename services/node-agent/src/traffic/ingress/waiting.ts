/**
 * Makes requests wait for the next pod of a compose service. Pure.
 *
 * Haproxy queues no request for a backend without servers. So each backend of such a service has a second one with the
 * same rules, whose only server is the cluster IP, and is enabled during a wait. It repeats its attempt to connect until
 * the rules of `proxy/waiting.ts` pass it. The first backend cannot do that, since its retries also repeat requests.
 */
import { type EndpointSlice, parseIpv4, parsePort } from "@trireme/api";
import { ALL_PORTS, type IngressTarget, MAX_WAIT_SECONDS, isWaiting } from "@trireme/contracts";
import type { Target } from "../proxy/endpoints.ts";
import { MAX_QUEUE, TOO_MANY_WAITING, serverLines } from "./balancing.ts";
import type { Slots } from "./slots.ts";

/** In the name of any other target, a number or a protocol is the last part after two colons. */
const SUFFIX = "::waiting";

export const isWaitingTarget = ({ name }: IngressTarget): boolean => name.endsWith(SUFFIX);

/** Returns a target, and its target for waiting requests if it has one. */
export function withWaitingTarget<T extends IngressTarget>(target: T): T[] {
  const isCompose = target.backend?.service.metadata.annotations?.[ALL_PORTS] === "true";
  // Only the targets of HTTP requests name their Service.
  if (!isCompose || target.service === undefined) return [target];
  const options = { ...target.options, isSticky: false, pinsClients: false };
  return [target, { ...target, name: target.name + SUFFIX, options }];
}

/** Returns the servers of a target for waiting requests. `slices` are those of its Service. */
export function waitingEndpoints({ backend }: IngressTarget, slices: readonly EndpointSlice[]): Target[] {
  const ip = parseIpv4(backend?.service.spec.clusterIP);
  const port = parsePort(backend?.port.port);
  return ip !== undefined && port !== undefined && isWaiting(slices) ? [{ ip, port }] : [];
}

/** Renders the rules of a frontend that select a backend. `target` is a sample expression with its name. */
export function backendRules(target: string): string[] {
  return [
    `  use_backend %[${target}]${SUFFIX} if { ${target},concat(${SUFFIX}),nbsrv gt 0 }`,
    `  use_backend %[${target}]`,
  ];
}

/** Renders the end of a backend for waiting requests. */
export function waitingServers(slots: Slots, options: string): string[] {
  return [
    `  http-request ${TOO_MANY_WAITING} if { be_conn gt ${MAX_QUEUE} }`,
    "  timeout connect 1s",
    `  retries ${MAX_WAIT_SECONDS - 1}`,
    "  retry-on conn-failure",
    // The end of the wait disables the server, which the waiting requests must keep.
    "  no option redispatch",
    // At the next wait, an idle connection would lead to the pod that stops.
    "  option http-server-close",
    "  http-reuse never",
    ...serverLines(slots, options),
  ];
}
