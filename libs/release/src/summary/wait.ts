/** What a plan says of a restart during which visitors wait. Pure. */
import type { EndpointSlice, Service } from "@trireme/api";
import { MAX_PORT_WAIT_SECONDS, MAX_WAIT_SECONDS, urlsOf, waitOf } from "@trireme/contracts";

export const WITH_WAIT = `restarts; visitors wait up to ${MAX_WAIT_SECONDS} s`;

/** Returns the sentence of the restart. `slices` record the last wait at each name and published port of a service. */
export function restartWithWait(slices: readonly EndpointSlice[], services: readonly Service[]): string {
  const last = Math.max(0, ...slices.map((slice) => waitOf([slice]).lastSeconds ?? 0));
  if (last > MAX_WAIT_SECONDS)
    return `restarts, with downtime: last time, it took longer than the ${MAX_WAIT_SECONDS} s that visitors wait`;
  if (last > MAX_PORT_WAIT_SECONDS && services.some((service) => urlsOf(service).length > 0)) {
    const limits = `visitors wait ${MAX_PORT_WAIT_SECONDS} s there, and ${MAX_WAIT_SECONDS} s at a host name`;
    return `restarts, with downtime at its published ports: last time, it took ${last} s; ${limits}`;
  }
  return last === 0 ? WITH_WAIT : `${WITH_WAIT}, last time ${last} s`;
}
