/** Sends the requests of the check of a site through the API's proxy, since servers have no route to pods. */
import type { Pod } from "@trireme/api";
import { type ErrorCode, Semaphore, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { PROBE_HEADER, schemeOf } from "@trireme/contracts";
import { type Probe, type Send, type Site, type Visit, isUp, probesOf, visit } from "@trireme/health";

/** The errors of a request that depends on a pod and its node. */
export const NO_RESPONSE: readonly ErrorCode[] = ["Timeout", "ServiceUnavailable", "BadGateway", "Unknown"];
const PARALLEL = 16;

export function sender(client: ApiClient, timeoutMs: number): Send {
  return async ({ path, pod: { metadata }, port, site }) => {
    const proxy = `/api/v1/namespaces/${metadata.namespace}/pods/${schemeOf(port)}:${metadata.name}:${port}/proxy`;
    const request = client.raw("GET", proxy + path, { headers: { [PROBE_HEADER]: site.host }, timeoutMs });
    const response = await ignoring(NO_RESPONSE, request);
    if (response?.status !== 200) return { status: 0 };
    return { status: Number(response.body.toString()) || 0, location: response.headers["location"]?.toString() };
  };
}

export function visitAll(probes: readonly Probe[], sites: readonly Site[], send: Send) {
  const slots = new Semaphore(PARALLEL);
  return Promise.all(probes.map((probe): Promise<Visit> => slots.run(() => visit(probe, sites, send))));
}

/** Returns for each site the probes of up to `count` pods that are up, the oldest first. */
export function oldestProbes(sites: readonly Site[], pods: readonly Pod[], count = 1): Probe[] {
  const age = ({ metadata }: Pod): string => metadata.creationTimestamp + metadata.name;
  const oldestFirst = pods.filter(isUp).toSorted((a, b) => (age(a) < age(b) ? -1 : 1));
  const bySite = Map.groupBy(
    oldestFirst.flatMap((pod) => probesOf(pod, sites)),
    ({ site }) => site,
  );
  return sites.flatMap((site) => bySite.get(site)?.slice(0, count) ?? []);
}
