import { MAX_PAYLOAD_BYTES } from "./bus.ts";
import { MAX_SERVICES, type Sample, type Traffic, sampleCodec } from "./messages.ts";

const namespaceOf = (key: string): string => key.slice(0, key.indexOf("/"));

/**
 * Encodes a sample with as much of its traffic as a message can hold. The namespaces with the most Services lose
 * entries first, and of those the ones with the fewest requests.
 */
export function encodeSample(sample: Sample): Uint8Array {
  const entries = Object.entries(sample.traffic ?? {});
  const whole = entries.length > MAX_SERVICES ? undefined : sampleCodec.encode(sample);
  if (whole !== undefined && (whole.length <= MAX_PAYLOAD_BYTES || entries.length === 0)) return whole;
  const busiestFirst = entries.toSorted(([, a], [, b]) => b.requests - a.requests);
  const ranked = [...Map.groupBy(busiestFirst, ([key]) => namespaceOf(key)).values()]
    .flatMap((own) => own.map((entry, rank) => ({ entry, rank })))
    .toSorted((a, b) => a.rank - b.rank);
  const { traffic: _, ...rest } = sample;
  for (let count = Math.min(MAX_SERVICES, ranked.length - 1); ; count = Math.floor(count * 0.75)) {
    const traffic: Record<string, Traffic> = Object.fromEntries(ranked.slice(0, count).map(({ entry }) => entry));
    const bytes = sampleCodec.encode(count === 0 ? rest : { ...rest, traffic, trafficLimit: ranked[count]!.rank });
    if (bytes.length <= MAX_PAYLOAD_BYTES || count === 0) return bytes;
  }
}

/** Whether a sample lists every Service of a namespace that had requests. */
export function hasAllTraffic({ traffic, trafficLimit }: Sample, namespace: string): boolean {
  if (traffic === undefined || trafficLimit === undefined) return traffic !== undefined;
  return Object.keys(traffic).filter((key) => namespaceOf(key) === namespace).length < trafficLimit;
}
