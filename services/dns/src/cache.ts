import { FairSet } from "@trireme/overload";
import type { Query } from "./message.ts";

/** Cache size limits, enforced by evicting the least recently used response of the client that has added the most. */
const MAX_ENTRIES = 10_000;
const MAX_BYTES = 4 * 1024 * 1024;

/** Maximum TTL. RFC 2308, section 5, recommends a few hours at most for negative responses. */
const MAX_TTL_SECONDS = 3600;

const HEADER_BYTES = 12;
const OPCODE = 0x7800;
const TRUNCATED = 0x0200;
const RECURSION_DESIRED = 0x0100;
const CHECKING_DISABLED = 0x0010;
const NOERROR = 0;
const NXDOMAIN = 3;
const SOA = 6;
const OPT = 41;

interface Entry {
  readonly response: Buffer;
  /** Offsets of the TTL fields in the response. */
  readonly ttlOffsets: readonly number[];
  readonly storedAtMs: number;
  readonly expiresAtMs: number;
}

/** Caches upstream responses, including negative ones (RFC 2308), until their TTL expires. */
export class ResponseCache {
  private readonly entries = new Map<string, Entry>();
  /** The keys, grouped by the client whose query was forwarded. */
  private readonly keys = new FairSet<string>({ members: Infinity });
  private bytes = 0;

  /** Returns the cached response, rewritten with the query's ID and name casing and the remaining TTLs. */
  get(query: Query, bytes: Buffer, nowMs: number): Buffer | undefined {
    const key = keyOf(query, bytes);
    const entry = this.entries.get(key);
    if (entry === undefined) return undefined;
    if (entry.expiresAtMs <= nowMs) {
      this.delete(key);
      return undefined;
    }
    this.keys.touch(key);
    const response = Buffer.from(entry.response);
    bytes.copy(response, 0, 0, 2);
    bytes.copy(response, HEADER_BYTES, HEADER_BYTES, endOfQuestion(bytes));
    const age = Math.floor((nowMs - entry.storedAtMs) / 1000);
    for (const at of entry.ttlOffsets) response.writeUInt32BE(Math.max(response.readUInt32BE(at) - age, 0), at);
    return response;
  }

  /** Caches a response unless it is truncated, malformed, an error, or otherwise uncacheable. */
  set(query: Query, bytes: Buffer, response: Buffer, nowMs: number, source: string): void {
    const lifetime = lifetimeOf(bytes, response);
    if (lifetime === undefined || lifetime.seconds === 0) return;
    const key = keyOf(query, bytes);
    this.delete(key);
    const expiresAtMs = nowMs + lifetime.seconds * 1000;
    this.entries.set(key, { response, ttlOffsets: lifetime.offsets, storedAtMs: nowMs, expiresAtMs });
    this.keys.add(key, source);
    this.bytes += response.length;
    while (this.entries.size > MAX_ENTRIES || this.bytes > MAX_BYTES) this.delete(this.keys.evict()!);
  }

  private delete(key: string): void {
    this.bytes -= this.entries.get(key)?.response.length ?? 0;
    this.entries.delete(key);
    this.keys.delete(key);
  }
}

/** Builds the cache key from all query fields that affect the response. */
function keyOf({ packet, question }: Query, bytes: Buffer): string {
  // Use the wire format, since a label may contain dots. Only ASCII letters are case-folded (RFC 4343).
  const name = bytes
    .toString("latin1", HEADER_BYTES, endOfName(bytes, HEADER_BYTES))
    .replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
  const flags = (packet.flags ?? 0) & (OPCODE | RECURSION_DESIRED | CHECKING_DISABLED);
  const opt = packet.additionals?.find((record) => record.type === "OPT");
  const edns = opt === undefined ? "" : "flag_do" in opt && opt.flag_do ? "do" : "edns";
  return [name, question.type, question.class, flags, edns].join(" ");
}

/**
 * Returns the minimum TTL of a response and the offsets of all TTL fields. Returns undefined if it must not be cached.
 */
function lifetimeOf(query: Buffer, response: Buffer): { seconds: number; offsets: number[] } | undefined {
  try {
    const flags = response.readUInt16BE(2);
    const code = flags & 0xf;
    if ((flags & TRUNCATED) !== 0 || (code !== NOERROR && code !== NXDOMAIN)) return undefined;
    let at = endOfQuestion(response);
    const question = query.subarray(HEADER_BYTES, endOfQuestion(query));
    if (response.readUInt16BE(4) !== 1 || !response.subarray(HEADER_BYTES, at).equals(question)) return undefined;
    const answers = response.readUInt16BE(6);
    const records = answers + response.readUInt16BE(8) + response.readUInt16BE(10);
    const offsets: number[] = [];
    let seconds = MAX_TTL_SECONDS;
    let hasSoa = false;
    for (let i = 0; i < records; i++) {
      at = endOfName(response, at);
      const type = response.readUInt16BE(at);
      const end = at + 10 + response.readUInt16BE(at + 8);
      if (type !== OPT) {
        offsets.push(at + 4);
        seconds = Math.min(seconds, response.readUInt32BE(at + 4));
      }
      // The SOA MINIMUM field caps the TTL of negative responses.
      if (type === SOA) seconds = Math.min(seconds, response.readUInt32BE(end - 4));
      hasSoa ||= type === SOA;
      at = end;
    }
    const isNegative = answers === 0 || code === NXDOMAIN;
    return at > response.length || (isNegative && !hasSoa) ? undefined : { seconds, offsets };
  } catch {
    return undefined; // Truncated or malformed message.
  }
}

function endOfQuestion(message: Buffer): number {
  return endOfName(message, HEADER_BYTES) + 4;
}

/** Returns the offset after a name, which ends in a zero-length label or a compression pointer (RFC 1035, 4.1.4). */
function endOfName(message: Buffer, start: number): number {
  let at = start;
  for (;;) {
    const length = message.readUInt8(at);
    if (length >= 0xc0) return at + 2;
    if (length === 0) return at + 1;
    at += length + 1;
  }
}
