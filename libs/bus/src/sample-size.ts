import { MAX_PAYLOAD_BYTES } from "./bus.ts";
import { MAX_SERVICES, type Sample, sampleCodec } from "./messages.ts";

const namespaceOf = (key: string): string => key.slice(0, key.indexOf("/"));

/** Returns the keys of the Services that have traffic or demand in a sample. */
export function servicesOf({ demand = {}, traffic = {} }: Sample): string[] {
  return [...new Set([...Object.keys(traffic), ...Object.keys(demand)])];
}

/**
 * Encodes a sample with as many of its Services as a message can hold. The namespaces with the most Services lose
 * entries first, and of those the ones with the fewest requests.
 */
export function encodeSample(sample: Sample): Uint8Array {
  const keys = servicesOf(sample);
  const whole = keys.length > MAX_SERVICES ? undefined : sampleCodec.encode(sample);
  if (whole !== undefined && (whole.length <= MAX_PAYLOAD_BYTES || keys.length === 0)) return whole;
  const { demand, traffic, ...rest } = sample;
  const requestsOf = (key: string): number => traffic?.[key]?.requests ?? 0;
  const busiestFirst = keys.toSorted((a, b) => requestsOf(b) - requestsOf(a));
  const ranked = [...Map.groupBy(busiestFirst, namespaceOf).values()]
    .flatMap((own) => own.map((key, rank) => ({ key, rank })))
    .toSorted((a, b) => a.rank - b.rank);
  for (let count = Math.min(MAX_SERVICES, ranked.length - 1); count > 0; count = Math.floor(count * 0.75)) {
    const kept = new Set(ranked.slice(0, count).map(({ key }) => key));
    const bytes = sampleCodec.encode({
      ...rest,
      ...(traffic && { traffic: only(kept, traffic) }),
      ...(demand && { demand: only(kept, demand) }),
      trafficLimit: ranked[count]!.rank,
    });
    if (bytes.length <= MAX_PAYLOAD_BYTES) return bytes;
  }
  return sampleCodec.encode(rest);
}

function only<T>(keys: ReadonlySet<string>, all: Readonly<Record<string, T>>): Record<string, T> {
  return Object.fromEntries(Object.entries(all).filter(([key]) => keys.has(key)));
}

/** Whether a sample has the traffic and the demand of every Service of a namespace that is not idle. */
export function hasAllTraffic(sample: Sample, namespace: string): boolean {
  const { demand, traffic, trafficLimit } = sample;
  if (traffic === undefined || demand === undefined) return false;
  if (trafficLimit === undefined) return true;
  return servicesOf(sample).filter((key) => namespaceOf(key) === namespace).length < trafficLimit;
}
