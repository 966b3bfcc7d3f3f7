/**
 * A compose service without a healthcheck may never open some of its ports, so its pod is ready with one published port,
 * or at once if it only exposes ports. It has the condition {@link PORTS_CLOSED} until it listens on the others too.
 */
import { type Container, type Pod, parsePort } from "@trireme/api";
import { PROBE_PORTS, isComposeService } from "@trireme/contracts";
import { type PodFacts, newestOf } from "../facts.ts";
import { isContainerRunning } from "./killing.ts";

/** After this time from its start, a container is assumed to listen on other ports, or on none. */
export const LISTEN_TIMEOUT_MS = 120_000;

/**
 * After this time from its first open port, a container is assumed not to use its other ports. The time is shorter than
 * the default warm-up of a pod, so an unused port does not delay a rolling release.
 */
export const OTHER_PORTS_TIMEOUT_MS = 5000;

/** Bounds the connections of one TCP probe. */
const MAX_PROBE_PORTS = 100;

/** Returns the valid ports in the container's annotation {@link PROBE_PORTS}. */
export function probedPorts({ metadata }: Pod, { name }: Container): number[] {
  const list = metadata.annotations?.[PROBE_PORTS + name] ?? "";
  return list.split(",", MAX_PROBE_PORTS).flatMap((text) => parsePort(Number(text)) ?? []);
}

/** Returns the ports that the container is expected to open, unless its probe alone shows that it listens. */
export function awaitedPorts(pod: Pod, container: Container): number[] {
  const { ports = [], readinessProbe, startupProbe } = container;
  if (!isComposeService(pod) || pod.spec.hostNetwork || readinessProbe) return [];
  if (startupProbe) return probedPorts(pod, container);
  return ports.flatMap(({ containerPort, protocol = "TCP" }) => (protocol === "TCP" ? containerPort : []));
}

export function hasClosedPorts({ pod, probes, runtime }: PodFacts & { readonly pod: Pod }, now: number): boolean {
  return pod.spec.containers.some((container) => {
    const newest = newestOf(runtime, container.name);
    if (newest === undefined || !isContainerRunning(newest) || awaitedPorts(pod, container).length === 0) return false;
    return probes[newest.id]?.listens !== true && now < newest.startedAt + LISTEN_TIMEOUT_MS;
  });
}
