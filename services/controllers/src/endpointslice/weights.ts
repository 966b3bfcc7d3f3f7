import { ENDPOINT_WEIGHTS, type EndpointSlice, MAX_WEIGHT, endpointWeights } from "@trireme/api";

/** Each endpoint gets at least this share of the connections of the least busy one, so that its usage stays known. */
const MIN_WEIGHT = 10;
/** Smaller changes are not worth an update of all nodes. */
const MIN_CHANGE = 5;
/** Fraction of the gap to the maximum weight that each update closes, so that weights recover even without load. */
const RECOVERY = 0.2;
/** Added to each usage, so that idle pods with little noise have equal weights. */
const IDLE_MILLIS = 50;

/**
 * Returns the slices whose weights change. The weight of a pod that is busier than the average decreases by the square root of
 * the excess: the full excess would make it the least busy one, and the weights would oscillate. Pure.
 *
 * `usageOf` returns the CPU usage of an endpoint's pod in millicores; undefined if it is unknown.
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

/** Returns the slice with the weights of its endpoints; without any, if `weights` is empty. */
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
