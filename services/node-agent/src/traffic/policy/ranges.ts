import { type IPBlock, type Ipv4, type NetworkPolicyPort, formatIpv4 } from "@trireme/api";
import { ipv4Number, parseIpv4, parsePort } from "@trireme/api";

/** Numbers from `first` to `last`, inclusive. */
export interface Range {
  readonly first: number;
  readonly last: number;
}

const LAST_ADDRESS = 2 ** 32 - 1;
const PREFIX_LENGTH = /^(?:3[0-2]|[12]?\d)$/;

/** Returns the union as sorted ranges that neither overlap nor touch. nft rejects overlapping ranges. */
export function mergeRanges(ranges: readonly Range[]): Range[] {
  const out: Range[] = [];
  for (const range of ranges.toSorted((a, b) => a.first - b.first)) {
    const previous = out.at(-1);
    if (previous === undefined || range.first > previous.last + 1) out.push(range);
    else out[out.length - 1] = { first: previous.first, last: Math.max(previous.last, range.last) };
  }
  return out;
}

/**
 * Returns the IPv4 ranges of the ipBlocks minus their `except` ranges. Ignores IPv6. A block with an invalid `except`
 * entry matches nothing, so that it fails closed.
 */
export function rangesOf(blocks: readonly IPBlock[]): Range[] {
  return mergeRanges(
    blocks.flatMap(({ cidr, except = [] }) => {
      const range = rangeOf(cidr);
      const holes = except.filter((text) => !text.includes(":")).map(rangeOf);
      if (range === undefined || holes.includes(undefined)) return [];
      return without(range, mergeRanges(holes as Range[]));
    }),
  );
}

/** Adds or removes each alias, so that the ranges contain it if and only if they contain its primary address. */
export function withAliases(ranges: readonly Range[], aliases: readonly (readonly [Ipv4, Ipv4])[]): readonly Range[] {
  if (ranges.length === 0 || aliases.length === 0) return ranges;
  const rangeAt = (address: Ipv4): Range => ({ first: ipv4Number(address), last: ipv4Number(address) });
  const contains = (address: Ipv4): boolean =>
    ranges.some(({ first, last }) => first <= ipv4Number(address) && ipv4Number(address) <= last);
  const contained = aliases.filter(([address]) => contains(address));
  const others = mergeRanges(aliases.filter(([address]) => !contains(address)).map(([, alias]) => rangeAt(alias)));
  return mergeRanges([
    ...ranges.flatMap((range) => without(range, others)),
    ...contained.map(([, alias]) => rangeAt(alias)),
  ]);
}

export function coversAll(ranges: readonly Range[]): boolean {
  return ranges[0]?.first === 0 && ranges[0].last === LAST_ADDRESS;
}

/** Formats an address range in nft syntax. */
export function addressRange({ first, last }: Range): string {
  return first === last ? formatIpv4(first) : `${formatIpv4(first)}-${formatIpv4(last)}`;
}

/** Returns the range from a numeric `port` to `endPort`, or undefined if invalid. An unset port matches all ports. */
export function portRange({ port, endPort }: NetworkPolicyPort): Range | undefined {
  if (port === undefined) return { first: 0, last: 65_535 };
  const first = parsePort(port);
  const last = parsePort(endPort ?? port);
  return first === undefined || last === undefined || last < first ? undefined : { first, last };
}

/** Parses a CIDR. Host bits are accepted and ignored, as in Kubernetes. */
function rangeOf(cidr: string | undefined): Range | undefined {
  const [text, length = "", ...rest] = (cidr ?? "").split("/");
  const address = parseIpv4(text);
  if (address === undefined || rest.length > 0 || !PREFIX_LENGTH.test(length)) return undefined;
  const size = 2 ** (32 - Number(length));
  const first = Math.floor(ipv4Number(address) / size) * size;
  return { first, last: first + size - 1 };
}

/** Subtracts `holes`, which must be sorted and disjoint, from a range. */
function without({ first, last }: Range, holes: readonly Range[]): Range[] {
  const out: Range[] = [];
  let next = first;
  for (const hole of holes) {
    if (hole.last < next || hole.first > last) continue;
    if (hole.first > next) out.push({ first: next, last: hole.first - 1 });
    next = hole.last + 1;
  }
  if (next <= last) out.push({ first: next, last });
  return out;
}
