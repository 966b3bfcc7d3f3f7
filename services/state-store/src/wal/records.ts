import { crc32 } from "node:zlib";
import { assert } from "@trireme/base";
import type { ConfState, Entry, EntryType, HardState, SnapshotMeta } from "@trireme/raft";
import { entryMemory } from "../entry-memory.ts";
import { FRAME, type FrameWriter } from "./frame.ts";

/** Format version of the records below. */
const FORMAT = 1;
const ENTRY_TYPES: readonly EntryType[] = ["normal", "confChange", "empty"];
/** Identifies the first frame of a batch without following the CRC chain. */
const BATCH_MAGIC = Buffer.from("TRIWAL\x01B", "latin1");

/** Identifies the owner of a WAL, so that a member cannot start from another member's disk. */
export interface LogIdentity {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

export interface SegmentHeader extends LogIdentity {
  /** CRC of the previous segment's last frame, which seeds this segment's CRC chain. */
  readonly crc: number;
}

export function writeSegmentHeader(writer: FrameWriter, header: SegmentHeader): void {
  writer.frame(FRAME.segment, 21, (buffer, at) => {
    buffer[at] = FORMAT;
    buffer.writeUInt32LE(header.crc, at + 1);
    buffer.writeBigUInt64LE(header.clusterId, at + 5);
    buffer.writeBigUInt64LE(header.memberId, at + 13);
  });
}

/** Returns the `crc` of a header that is not verified yet, or undefined if it is too short. */
export function initialCrc(payload: Buffer): number | undefined {
  return payload.length < 5 ? undefined : payload.readUInt32LE(1);
}

export function readSegmentHeader(payload: Buffer): SegmentHeader {
  assert(payload[0] === FORMAT, `unsupported WAL format ${payload[0]}`);
  return {
    crc: payload.readUInt32LE(1),
    clusterId: payload.readBigUInt64LE(5),
    memberId: payload.readBigUInt64LE(13),
  };
}

export function writeEntry(writer: FrameWriter, entry: Entry): void {
  writer.frame(FRAME.entry, 17 + entry.data.length, (buffer, at) => {
    buffer[at] = ENTRY_TYPES.indexOf(entry.type);
    buffer.writeBigUInt64LE(BigInt(entry.term), at + 1);
    buffer.writeBigUInt64LE(BigInt(entry.index), at + 9);
    buffer.set(entry.data, at + 17);
  });
}

export function readEntry(payload: Buffer): Entry {
  const type = ENTRY_TYPES[payload[0]!];
  assert(type !== undefined, `unsupported entry type ${payload[0]} in the WAL`);
  return {
    type,
    term: Number(payload.readBigUInt64LE(1)),
    index: Number(payload.readBigUInt64LE(9)),
    data: entryMemory.copy(payload.subarray(17)),
  };
}

export function writeHardState(writer: FrameWriter, state: HardState): void {
  writer.frame(FRAME.hardState, 24, (buffer, at) => {
    buffer.writeBigUInt64LE(BigInt(state.term), at);
    buffer.writeBigUInt64LE(state.vote, at + 8);
    buffer.writeBigUInt64LE(BigInt(state.commit), at + 16);
  });
}

export function readHardState(payload: Buffer): HardState {
  return {
    term: Number(payload.readBigUInt64LE(0)),
    vote: payload.readBigUInt64LE(8),
    commit: Number(payload.readBigUInt64LE(16)),
  };
}

export function writeSnapshotRecord(writer: FrameWriter, meta: SnapshotMeta, installed: boolean): void {
  const json = Buffer.from(encodeSnapshotMeta(meta), "utf8");
  writer.frame(installed ? FRAME.snapshotInstalled : FRAME.snapshotTaken, json.length, (buffer, at) => {
    json.copy(buffer, at);
  });
}

export function readSnapshotRecord(payload: Buffer): SnapshotMeta {
  return decodeSnapshotMeta(payload.toString("utf8"));
}

/** Encodes IDs as strings, because JSON numbers would round uint64 values. */
export function encodeSnapshotMeta(meta: SnapshotMeta): string {
  const ids = (list: readonly bigint[]): string[] => list.map(String);
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = meta.conf;
  const conf = {
    voters: ids(voters),
    learners: ids(learners),
    votersOutgoing: ids(votersOutgoing),
    learnersNext: ids(learnersNext),
    autoLeave,
  };
  return JSON.stringify({ index: meta.index, term: meta.term, conf });
}

export function decodeSnapshotMeta(text: string): SnapshotMeta {
  type Ids = Record<Exclude<keyof ConfState, "autoLeave">, string[]>;
  const parsed = JSON.parse(text) as { index: number; term: number; conf: Ids & { autoLeave: boolean } };
  const ids = (list: readonly string[]): bigint[] => list.map(BigInt);
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = parsed.conf;
  return {
    index: parsed.index,
    term: parsed.term,
    conf: {
      voters: ids(voters),
      learners: ids(learners),
      votersOutgoing: ids(votersOutgoing),
      learnersNext: ids(learnersNext),
      autoLeave,
    },
  };
}

/** Writes the first frame of a batch. Everything before offset `synced` of this segment is durable. */
export function writeBatch(writer: FrameWriter, synced: number): void {
  writer.frame(FRAME.batch, 20, (buffer, at) => {
    BATCH_MAGIC.copy(buffer, at);
    buffer.writeBigUInt64LE(BigInt(synced), at + 8);
    buffer.writeUInt32LE(crc32(buffer.subarray(at, at + 16)), at + 16);
  });
}

/**
 * Whether a later batch recorded offset `at` as durable. If so, an invalid frame there is corruption rather than a torn
 * write. Scans for batch markers, since the CRC chain ends at the invalid frame.
 */
export function wasSynced(segment: Buffer, at: number): boolean {
  for (let found = segment.indexOf(BATCH_MAGIC, at); found !== -1; found = segment.indexOf(BATCH_MAGIC, found + 8)) {
    if (found + 20 > segment.length) return false;
    const crc = segment.readUInt32LE(found + 16);
    if (crc32(segment.subarray(found, found + 16)) === crc && segment.readBigUInt64LE(found + 8) > BigInt(at))
      return true;
  }
  return false;
}
