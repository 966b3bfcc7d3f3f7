import {
  decode,
  encode,
  AUTHORITATIVE_ANSWER,
  RECURSION_AVAILABLE,
  RECURSION_DESIRED,
  TRUNCATED_RESPONSE,
} from "dns-packet";
import type { Answer, DecodedPacket, Packet, Question } from "dns-packet";
import type { Resolution } from "./zone.ts";

/** A received query. */
export interface Query {
  readonly packet: DecodedPacket;
  readonly question: Question;
  /** Maximum size of a UDP response. */
  readonly maxBytes: number;
}

/** DNS response codes. */
export const RCODE = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5 } as const;
const RCODE_MASK = 0xf;
/** Maximum UDP payload without and with EDNS. The EDNS limit avoids IP fragmentation. */
const PLAIN_BYTES = 512;
export const EDNS_BYTES = 1232;

/** Parses a query. Returns undefined for invalid messages. */
export function parseQuery(bytes: Buffer): Query | undefined {
  // Chains of compression pointers make decoding quadratic. A real query has one name, of at most 255 bytes.
  if (bytes.length > EDNS_BYTES) return undefined;
  let packet: DecodedPacket;
  try {
    packet = decode(bytes);
  } catch {
    return undefined; // No response: the source address may be spoofed.
  }
  const question = packet.questions?.[0];
  if (packet.type !== "query" || question === undefined) return undefined;
  const opt = packet.additionals?.find((record) => record.type === "OPT");
  const size = opt !== undefined && "udpPayloadSize" in opt ? opt.udpPayloadSize : PLAIN_BYTES;
  return { packet, question, maxBytes: Math.min(EDNS_BYTES, Math.max(PLAIN_BYTES, size)) };
}

/** Encodes a query to an upstream server. */
export function queryOf(question: Question): Buffer {
  return encode({ type: "query", flags: RECURSION_DESIRED, questions: [question] });
}

/** Merges an upstream response's answers and RCODE into `packet`. Returns undefined if the response is malformed. */
export function withAnswers(packet: Packet, response: Buffer): Packet | undefined {
  try {
    const { answers = [], flags = 0 } = decode(response);
    const found = answers.filter(({ type }) => type === "A" || type === "AAAA" || type === "CNAME");
    const added = flags & (TRUNCATED_RESPONSE | RCODE_MASK);
    return { ...packet, flags: (packet.flags ?? 0) | added, answers: [...(packet.answers ?? []), ...found] };
  } catch {
    return undefined;
  }
}

/** Builds the response for a zone lookup. `rotation` is the round-robin offset of the records. */
export function responseOf(query: Query, result: Exclude<Resolution, { type: "notzone" }>, rotation: number): Packet {
  const code = result.type === "nxdomain" ? RCODE.NXDOMAIN : RCODE.NOERROR;
  const records = result.type === "records" ? result.records : [];
  // Resolvers expect a CNAME to precede the records of its target.
  const aliases = records.filter(({ type }) => type === "CNAME");
  const answers = [...aliases, ...rotate(records.slice(aliases.length), rotation)];
  return {
    ...header(query, code, AUTHORITATIVE_ANSWER),
    answers: answers as unknown as Answer[],
    authorities: result.type === "records" ? [] : ([result.soa] as unknown as Answer[]),
    additionals: [...((result.type === "records" ? result.additionals : []) as unknown as Answer[]), ...optOf(query)],
  };
}

/** Returns a response without records. */
export function responseWithCode(query: Query, code: number): Packet {
  return { ...header(query, code, 0), answers: [], authorities: [], additionals: optOf(query) };
}

function header(query: Query, code: number, flags: number): Packet {
  const desired = (query.packet.flags ?? 0) & RECURSION_DESIRED;
  return {
    type: "response",
    id: query.packet.id ?? 0,
    flags: flags | desired | RECURSION_AVAILABLE | code,
    questions: [query.question],
  };
}

function optOf(query: Query): Answer[] {
  const hasOpt = query.packet.additionals?.some((record) => record.type === "OPT") ?? false;
  if (!hasOpt) return [];
  const opt = { type: "OPT", name: ".", udpPayloadSize: EDNS_BYTES, extendedRcode: 0, ednsVersion: 0, flags: 0 };
  return [{ ...opt, flag_do: false, options: [] } as unknown as Answer];
}

/** Size of the smallest record: a compression pointer, type, class, TTL, length and IPv4 address. */
const RECORD_BYTES = 16;

/** Encodes a response of at most `maxBytes`. Answers that do not fit are left out, and the truncation flag is set. */
export function encodeWithin(packet: Packet, maxBytes: number): Buffer {
  const all = packet.answers ?? [];
  // Answers that cannot fit are not encoded: a headless Service can have tens of thousands.
  let answers = all.slice(0, Math.floor(maxBytes / RECORD_BYTES));
  const additionals = (packet.additionals ?? []).filter((record) => record.type === "OPT");
  if (answers.length === all.length) {
    const bytes = encode(packet);
    if (bytes.length <= maxBytes) return bytes;
    const lean = encode({ ...packet, additionals });
    if (lean.length <= maxBytes) return lean;
  }
  const flags = (packet.flags ?? 0) | TRUNCATED_RESPONSE;
  for (;;) {
    const bytes = encode({ ...packet, answers, additionals, flags });
    if (bytes.length <= maxBytes || answers.length === 0) return bytes;
    answers = answers.slice(0, Math.floor(answers.length / 2));
  }
}

function rotate<T>(items: readonly T[], by: number): readonly T[] {
  const at = items.length === 0 ? 0 : by % items.length;
  return [...items.slice(at), ...items.slice(0, at)];
}
