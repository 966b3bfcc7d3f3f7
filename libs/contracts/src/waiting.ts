/** While the cluster replaces the last pod of a compose service, new connections wait for the next pod. */
import {
  ALL_PORTS,
  type EndpointSlice,
  LAST_WAIT_SECONDS,
  POD_ADDRESSES,
  type PodSpec,
  type Service,
  WAITING_SINCE,
} from "@trireme/api";

/** Most clients and load balancers time out after 30 to 60 s. */
export const MAX_WAIT_SECONDS = 30;
/** At a published port, a visitor's TCP may repeat its SYN after 15 s, and next only after 31 s. */
export const MAX_PORT_WAIT_SECONDS = 15;

/** The state of a Service's wait, which each of its EndpointSlices records. */
export interface Wait {
  /** When the present wait began, in milliseconds since the epoch. Undefined if connections do not wait. */
  readonly since?: number | undefined;
  /** The length of the last wait that a pod or the limit has ended. It exceeds the limit in the latter case. */
  readonly lastSeconds?: number | undefined;
}

/** Reads the annotations of the slices of a Service. An invalid value counts as absent. */
export function waitOf(slices: readonly EndpointSlice[]): Wait {
  const read = (key: string, parse: (text: string) => number): number | undefined =>
    slices.map(({ metadata }) => parse(metadata.annotations?.[key] ?? "none")).find(Number.isFinite);
  return { since: read(WAITING_SINCE, Date.parse), lastSeconds: read(LAST_WAIT_SECONDS, Number) };
}

export const isWaiting = (slices: readonly EndpointSlice[]): boolean => waitOf(slices).since !== undefined;

/** Returns a slice with the annotations of a wait. */
export function withWait(slice: EndpointSlice, { lastSeconds, since }: Wait): EndpointSlice {
  const { annotations: present = {}, ...metadata } = slice.metadata;
  const { [WAITING_SINCE]: _since, [LAST_WAIT_SECONDS]: _last, ...annotations } = present;
  if (since !== undefined) annotations[WAITING_SINCE] = new Date(since).toISOString();
  if (lastSeconds !== undefined) annotations[LAST_WAIT_SECONDS] = String(lastSeconds);
  return { ...slice, metadata: Object.keys(annotations).length === 0 ? metadata : { ...metadata, annotations } };
}

/**
 * Whether the clients of a service connect through the nodes' proxies, and the cluster can observe when its next pod
 * listens. Without a port or a healthcheck, the wait ends as soon as the container runs.
 */
export function canWait(services: readonly Service[], { containers }: PodSpec): boolean {
  const isProxied = services.some(
    ({ metadata: { annotations = {} } }) => annotations[ALL_PORTS] === "true" && annotations[POD_ADDRESSES] !== "true",
  );
  const isObserved = containers.some(
    ({ ports = [], startupProbe }) => startupProbe || ports.some(({ protocol = "TCP" }) => protocol === "TCP"),
  );
  return isProxied && isObserved;
}
