/**
 * A compose service that only exposes its ports has no probe, since they may never open. Its pod is ready at once, and
 * has the condition {@link PORTS_CLOSED} until it listens.
 */
import type { Container, Pod } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";
import { type PodFacts, newestOf } from "../facts.ts";
import { isRunning } from "./killing.ts";

/** After this time from its start, a container is assumed to listen on other ports, or on none. */
export const LISTEN_TIMEOUT_MS = 120_000;

/** Returns the ports of which the container is expected to open one. */
export function awaitedPorts(pod: Pod, { ports = [], readinessProbe, startupProbe }: Container): number[] {
  if (!isComposeService(pod) || pod.spec.hostNetwork || readinessProbe || startupProbe) return [];
  return ports.flatMap(({ containerPort, protocol = "TCP" }) => (protocol === "TCP" ? containerPort : []));
}

export function hasClosedPorts({ pod, probes, runtime }: PodFacts & { readonly pod: Pod }, now: number): boolean {
  return pod.spec.containers.some((container) => {
    const newest = newestOf(runtime, container.name);
    if (newest === undefined || !isRunning(newest) || awaitedPorts(pod, container).length === 0) return false;
    return probes[newest.id]?.listens !== true && now < newest.startedAt + LISTEN_TIMEOUT_MS;
  });
}
