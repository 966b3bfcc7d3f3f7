import { TriremeError } from "@trireme/base";
import { type Alarm, type AlarmType, Alarms } from "./alarms.ts";
import { storeError } from "./errors.ts";
import { FRAME_BYTES, FrameReader, FrameWriter } from "./frames.ts";
import type { Lease } from "./leases.ts";
import { type MemberInfo, Members } from "./members.ts";
import { MvccStore } from "./store.ts";
import { type Version, isTombstone, versionAt } from "./version.ts";

/**
 * Snapshot format version, stored in the first byte. Increment it when the format changes, and keep older formats
 * readable. Every frame after the first starts with its kind.
 */
const FORMAT = 2;

const FRAME = { keys: 1, leases: 2, alarms: 3, members: 4, removedMembers: 5, checkpoints: 6 } as const;

const ALARM_TYPES: readonly AlarmType[] = ["noSpace", "corrupt"];

/** A sequence of byte frames that are created on demand. */
export interface FrameSource {
  /** The next frame, or undefined at the end. */
  next(): Uint8Array | undefined;
  /** Releases the pinned history. Call it after the last frame and on errors. */
  release(): void;
}

/** A consistent snapshot of the store, serialized incrementally without blocking writes. */
export interface StoreSnapshot extends FrameSource {
  readonly revision: number;
  readonly appliedIndex: number;
}

/**
 * Starts a snapshot of the current state. Frames are canonical: replicas with the same applied index produce the same
 * bytes, however much each has trimmed.
 */
export function takeSnapshot(store: MvccStore): StoreSnapshot {
  const { revision, compactRevision, appliedIndex } = store;
  // Keys are read later from the pinned history; all other state is small and copied now.
  const head = [headFrame(revision, compactRevision, appliedIndex), ...systemFrames(store)];
  const keys = keyFrames(store, revision, compactRevision);
  const next = (): Uint8Array | undefined => head.shift() ?? keys.next();
  return { revision, appliedIndex, next, release: keys.release };
}

/**
 * Returns the snapshot frames that hold key data: every version readable at revisions in `[compactRevision, revision]`.
 * They depend only on these two revisions, so replicas can compare their hashes later, as long as both revisions are
 * readable.
 */
export function keyFrames(store: MvccStore, revision: number, compactRevision: number): FrameSource {
  if (revision > store.revision) throw storeError("futureRevision");
  if (compactRevision < store.compactRevision || compactRevision > revision) throw storeError("compacted");
  const release = store.pin();
  const { restores } = store;
  let cursor: string | undefined = "";
  const next = (): Uint8Array | undefined => {
    if (cursor === undefined) return undefined;
    if (store.restores !== restores) {
      // Continuing would mix data from before and after the snapshot restore (B15).
      throw new TriremeError("Cancelled", "the leader's snapshot replaced the state during the read; retry");
    }
    const writer = new FrameWriter();
    writer.byte(FRAME.keys);
    const finished = store.scanHeads(cursor, (key, head) => {
      if (writer.length >= FRAME_BYTES) {
        cursor = key;
        return false;
      }
      const chain = readableChain(head, revision, compactRevision);
      if (chain.length > 0) writeChain(writer, key, chain);
      return true;
    });
    if (finished) cursor = undefined;
    return writer.length > 1 ? writer.bytes() : undefined;
  };
  return { next, release };
}

function headFrame(...numbers: readonly number[]): Uint8Array {
  const writer = new FrameWriter();
  writer.byte(FORMAT);
  for (const number of numbers) writer.integer(number);
  return writer.bytes();
}

/** Encodes all state other than keys into frames of bounded size. */
function systemFrames({ leases, alarms, members }: MvccStore): Uint8Array[] {
  return [
    ...framesOf(FRAME.leases, leases.list(), (writer, lease) => {
      writer.int64(lease.id);
      writer.integer(lease.ttl);
    }),
    ...framesOf(
      FRAME.checkpoints,
      leases.list().filter(({ remaining }) => remaining !== undefined),
      (writer, { id, remaining = 0 }) => {
        writer.int64(id);
        writer.integer(remaining);
      },
    ),
    ...framesOf(FRAME.alarms, alarms.list(), (writer, alarm) => {
      writer.uint64(alarm.member);
      writer.integer(ALARM_TYPES.indexOf(alarm.type));
    }),
    ...framesOf(FRAME.members, members.list(), (writer, member) => {
      writer.uint64(member.id);
      writer.utf8(member.name);
      for (const urls of [member.peerUrls, member.clientUrls]) {
        writer.integer(urls.length);
        for (const url of urls) writer.utf8(url);
      }
    }),
    ...framesOf(FRAME.removedMembers, members.removed(), (writer, id) => writer.uint64(id)),
  ];
}

function framesOf<T>(kind: number, items: readonly T[], write: (writer: FrameWriter, item: T) => void): Uint8Array[] {
  const frames: Uint8Array[] = [];
  let writer: FrameWriter | undefined;
  for (const item of items) {
    if (writer === undefined || writer.length >= FRAME_BYTES) {
      if (writer !== undefined) frames.push(writer.bytes());
      writer = new FrameWriter();
      writer.byte(kind);
    }
    write(writer, item);
  }
  if (writer !== undefined) frames.push(writer.bytes());
  return frames;
}

/** Restores a store from the frames of a snapshot, in order. */
export class SnapshotReader {
  private state: { revision: number; compactRevision: number; appliedIndex: number } | undefined;
  private readonly heads: Version[] = [];
  private readonly leases: Lease[] = [];
  private readonly checkpoints: { id: bigint; remaining: number }[] = [];
  private readonly alarms: Alarm[] = [];
  private readonly members: MemberInfo[] = [];
  private readonly removed: bigint[] = [];

  push(frame: Uint8Array): void {
    const reader = new FrameReader(frame);
    if (this.state === undefined) {
      const format = reader.byte();
      if (format !== FORMAT) throw new TriremeError("Invalid", `unknown snapshot format ${format}`);
      this.state = { revision: reader.integer(), compactRevision: reader.integer(), appliedIndex: reader.integer() };
      return;
    }
    const kind = reader.byte();
    while (!reader.atEnd) this.item(kind, reader);
  }

  finish(): MvccStore {
    if (this.state === undefined) throw new TriremeError("Invalid", "empty snapshot");
    const store = MvccStore.fromChains(this.state, this.heads, {
      leases: this.leases,
      alarms: new Alarms(this.alarms),
      members: new Members(this.members, this.removed),
    });
    for (const { id, remaining } of this.checkpoints) store.leases.checkpoint(id, remaining);
    return store;
  }

  private item(kind: number, reader: FrameReader): void {
    switch (kind) {
      case FRAME.keys:
        this.heads.push(readChain(reader));
        return;
      case FRAME.leases:
        this.leases.push({ id: reader.int64(), ttl: reader.integer() });
        return;
      case FRAME.checkpoints:
        this.checkpoints.push({ id: reader.int64(), remaining: reader.integer() });
        return;
      case FRAME.alarms:
        this.alarms.push({ member: reader.uint64(), type: readAlarmType(reader) });
        return;
      case FRAME.members:
        this.members.push({
          id: reader.uint64(),
          name: reader.utf8(),
          peerUrls: readUrls(reader),
          clientUrls: readUrls(reader),
        });
        return;
      case FRAME.removedMembers:
        this.removed.push(reader.uint64());
        return;
      default:
        throw new TriremeError("Invalid", `unknown snapshot frame kind ${kind}`);
    }
  }
}

function readAlarmType(reader: FrameReader): AlarmType {
  const type = ALARM_TYPES[reader.integer()];
  if (type === undefined) throw new TriremeError("Invalid", "unknown alarm type in the snapshot");
  return type;
}

function readUrls(reader: FrameReader): string[] {
  return Array.from({ length: reader.integer() }, () => reader.utf8());
}

/** The versions readable at some revision in `[compactRevision, revision]`, newest first. */
function readableChain(head: Version, revision: number, compactRevision: number): Version[] {
  const chain: Version[] = [];
  const base = versionAt(head, compactRevision);
  for (let version = versionAt(head, revision); version !== undefined; version = version.prev) {
    if (version === base) {
      if (!isTombstone(base) || base.modRevision >= compactRevision) chain.push(base);
      break;
    }
    chain.push(version);
  }
  return chain;
}

function writeChain(writer: FrameWriter, key: string, chain: readonly Version[]): void {
  writer.text(key);
  writer.integer(chain.length);
  for (const version of chain.toReversed()) {
    for (const number of [version.createRevision, version.modRevision, version.version, version.sub]) {
      writer.integer(number);
    }
    writer.int64(version.lease);
    writer.blob(version.value);
  }
}

function readChain(reader: FrameReader): Version {
  const key = reader.text();
  const length = reader.integer();
  let head: Version | undefined;
  for (let i = 0; i < length; i++) {
    const createRevision = reader.integer();
    const modRevision = reader.integer();
    const version = reader.integer();
    const sub = reader.integer();
    const lease = reader.int64();
    head = { key, value: reader.blob(), createRevision, modRevision, version, lease, sub, prev: head };
  }
  if (head === undefined) throw new TriremeError("Invalid", "key without versions in the snapshot");
  return head;
}
