import type { EndpointSlice } from "@trireme/api";
import { ENDPOINT_WEIGHTS, MAX_WEIGHT, endpointWeights } from "@trireme/contracts";

/** Minimum weight, so that even the busiest endpoint receives some traffic and its usage remains measurable. */
const MIN_WEIGHT = 10;
/** Weight changes smaller than this are not worth propagating to every node. */
const MIN_CHANGE = 5;
/** Fraction of the gap to the maximum weight that each update closes, so that weights recover even without load. */
const RECOVERY = 0.2;
/** Millicores added to every sample, so that noise does not skew the weights of idle pods. */
const IDLE_MILLIS = 50;

/**
 * Returns the slices whose weights change. Each weight is scaled by sqrt(average usage / pod usage); the square root
 * damps the correction so that weights do not oscillate. `usageOf` returns the CPU usage of an endpoint's pod in
 * millicores, or undefined if unknown.
 */
export function decideWeights(
  slices: readonly EndpointSlice[],
  usageOf: (endpoint: NonNullable<EndpointSlice["endpoints"]>[number]) => number | undefined,
): EndpointSlice[] {
  const endpoints = slices.flatMap((slice) => {
    const present = endpointWeights(slice);
    return (slice.endpoints ?? []).map((endpoint) => {
      const address = endpoint.addresses[0] ?? "";
      return { address, usage: usageOf(endpoint), before: present.get(address) ?? MAX_WEIGHT };
    });
  });
  const known = endpoints.flatMap(({ usage }) => (usage === undefined ? [] : [usage + IDLE_MILLIS]));
  const average = known.reduce((sum, usage) => sum + usage, 0) / known.length;
  const raw = endpoints.map(({ before, usage }) => {
    const recovered = before + (MAX_WEIGHT - before) * RECOVERY;
    return usage === undefined ? recovered : recovered * Math.sqrt(average / (usage + IDLE_MILLIS));
  });
  const highest = Math.max(...raw);
  const weights = new Map(
    endpoints.map(({ address }, index) => {
      return [address, Math.max(MIN_WEIGHT, Math.round((MAX_WEIGHT * raw[index]!) / highest))] as const;
    }),
  );
  const isCurrent = endpoints.every(({ address, before }) => Math.abs(weights.get(address)! - before) < MIN_CHANGE);
  return isCurrent ? [] : slices.flatMap((slice) => withWeights(slice, weights));
}

/** Returns the slice with its weights annotation updated, or `[]` if unchanged. Empty `weights` remove it. */
export function withWeights(slice: EndpointSlice, weights: ReadonlyMap<string, number>): EndpointSlice[] {
  const { [ENDPOINT_WEIGHTS]: before, ...others } = slice.metadata.annotations ?? {};
  const own = (slice.endpoints ?? []).flatMap(({ addresses: [address = ""] }) => {
    const weight = weights.get(address);
    return weight === undefined ? [] : [`${address}=${weight}`];
  });
  const text = own.length === 0 ? undefined : own.join();
  if (text === before) return [];
  const annotations = text === undefined ? others : { ...others, [ENDPOINT_WEIGHTS]: text };
  return [{ ...slice, metadata: { ...slice.metadata, annotations } }];
}
