/**
 * Authenticates stream messages. The messages of a batch are the leaves of a Merkle tree, and the relay signs its root
 * and the time. Each payload gets a last field `proof`:
 *
 *     sibling hashes (32 bytes each) | time (6) | signature (64) | number of sibling hashes (1)
 *
 * A leaf covers the subject and all bytes before the proof, so a payload is verified before it is decoded.
 */
import { type KeyObject, createPublicKey, generateKeyPairSync, hash, sign, verify } from "node:crypto";
import { assert } from "@trireme/base";
import type { Envelope } from "./memory-bus.ts";
import { pack } from "./msgpack.ts";

/** Maximum difference between a proof's time and the consumer's clock. Bounds how long a replay can stall a cache. */
const MAX_AGE_MS = 30_000;

const HASH_BYTES = 32;
const TIME_BYTES = 6;
const SEAL_BYTES = TIME_BYTES + 64;
const dsaEncoding = "ieee-p1363";
/** The MessagePack type of an encoded message. Two bytes with the number of fields follow it. */
const MAP_16 = 0xde;

/** Recent valid signatures, shared by the components of a process so that it verifies each batch once. */
const verified = new Set<string>();
const MAX_VERIFIED = 256;

/** Signs messages with a new key that never leaves the process. P-256 verifies faster than Ed25519 in OpenSSL. */
export class StreamSigner {
  private readonly keys = generateKeyPairSync("ec", { namedCurve: "P-256" });
  readonly publicKey = this.keys.publicKey.export({ type: "spki", format: "der" }).toString("base64");

  /** Returns the messages with their proofs. */
  sign(batch: readonly Envelope[], nowMs: number): Envelope[] {
    if (batch.length === 0) return [];
    const depth = Math.ceil(Math.log2(batch.length));
    const proofBytes = depth * HASH_BYTES + SEAL_BYTES + 1;
    const fieldHead = Buffer.concat([pack("proof"), pack(Buffer.alloc(proofBytes))]).subarray(0, -proofBytes);
    const leaves = batch.map(({ subject, payload }) => {
      assert(payload[0] === MAP_16, "a payload must be a map");
      const body = Buffer.concat([payload, fieldHead]);
      body.writeUInt16BE(body.readUInt16BE(1) + 1, 1);
      return { subject, body };
    });
    const levels: Buffer[][] = [];
    let top = leaves.map(({ subject, body }) => leafHash(subject, body));
    while (top.length > 1) {
      levels.push(top);
      top = top.flatMap((node, i, level) => (i % 2 === 0 ? [parentHash(node, siblingOf(level, i))] : []));
    }
    const time = Buffer.alloc(TIME_BYTES);
    time.writeUIntBE(Math.floor(nowMs), 0, TIME_BYTES);
    const signature = sign("sha256", Buffer.concat([...top, time]), { key: this.keys.privateKey, dsaEncoding });
    const tail = Buffer.concat([time, signature, Buffer.of(depth)]);
    return leaves.map(({ subject, body }, i) => {
      const path = levels.map((level, height) => siblingOf(level, i >> height));
      return { subject, payload: Buffer.concat([body, ...path, tail]) };
    });
  }
}

/** Whether a payload ends in a proof with a current time. Does not verify the proof. */
export function hasFreshProof(payload: Uint8Array, nowMs: number): boolean {
  const at = payload.length - 1 - SEAL_BYTES;
  return at >= 0 && Math.abs(nowMs - bufferOf(payload).readUIntBE(at, TIME_BYTES)) <= MAX_AGE_MS;
}

/** The public key of a {@link StreamSigner}. */
export class StreamKey {
  private readonly text: string;
  private readonly key: KeyObject;

  /** Throws if the text is not such a key. */
  constructor(text: string) {
    this.text = text;
    this.key = createPublicKey({ key: Buffer.from(text, "base64"), type: "spki", format: "der" });
    if (this.key.asymmetricKeyDetails?.namedCurve !== "prime256v1") throw new Error("a stream key must be P-256");
  }

  /** Whether this key recently signed the payload for the subject. */
  verifies(subject: string, payload: Uint8Array, nowMs: number): boolean {
    if (!hasFreshProof(payload, nowMs)) return false;
    const bytes = bufferOf(payload);
    const sealAt = bytes.length - 1 - SEAL_BYTES;
    const pathAt = sealAt - bytes.readUInt8(bytes.length - 1) * HASH_BYTES;
    if (pathAt < 0) return false;
    let root = leafHash(subject, bytes.subarray(0, pathAt));
    for (let at = pathAt; at < sealAt; at += HASH_BYTES) root = parentHash(root, bytes.subarray(at, at + HASH_BYTES));
    const id = root.toString("latin1") + bytes.toString("latin1", sealAt) + this.text;
    if (verified.has(id)) return true;
    const signed = Buffer.concat([root, bytes.subarray(sealAt, sealAt + TIME_BYTES)]);
    const signature = bytes.subarray(sealAt + TIME_BYTES, -1);
    if (!verify("sha256", signed, { key: this.key, dsaEncoding }, signature)) return false;
    if (verified.size >= MAX_VERIFIED) verified.clear();
    verified.add(id);
    return true;
  }
}

/** The first byte separates leaves from inner nodes, as in RFC 6962. Subjects contain no spaces. */
function leafHash(subject: string, body: Buffer): Buffer {
  return hashOf([Buffer.from(`\0${subject} `), body]);
}

const INNER = Buffer.of(1);

/** Sorts the children, so that a proof needs no position. */
function parentHash(a: Buffer, b: Buffer): Buffer {
  return hashOf(a.compare(b) < 0 ? [INNER, a, b] : [INNER, b, a]);
}

/** The detour through a string uses the buffer pool instead of one allocation per digest. */
function hashOf(parts: readonly Buffer[]): Buffer {
  return Buffer.from(hash("sha256", Buffer.concat(parts), "binary"), "binary");
}

function siblingOf(level: readonly Buffer[], index: number): Buffer {
  return level[index ^ 1] ?? level[index]!;
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
