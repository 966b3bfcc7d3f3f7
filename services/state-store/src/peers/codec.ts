import { TriremeError } from "@trireme/base";
import * as wire from "@trireme/proto/trireme/raft/v1/raft";
import type { ConfState, Entry, EntryType, Message, SnapshotMeta } from "@trireme/raft";
import { entryMemory } from "../entry-memory.ts";

const TO_WIRE: Record<EntryType, wire.EntryType> = {
  normal: wire.EntryType.NORMAL,
  confChange: wire.EntryType.CONF_CHANGE,
  empty: wire.EntryType.EMPTY,
};

function fromWireType(type: wire.EntryType): EntryType {
  switch (type) {
    case wire.EntryType.NORMAL:
      return "normal";
    case wire.EntryType.CONF_CHANGE:
      return "confChange";
    case wire.EntryType.EMPTY:
      return "empty";
    case wire.EntryType.UNSPECIFIED:
      throw new TriremeError("BadRequest", "unsupported entry type from peer");
  }
}

/** Converts a term or index to a number. Throws BadRequest unless it is a safe integer. */
function toSafeInteger(value: bigint): number {
  const result = Number(value);
  if (!Number.isSafeInteger(result))
    throw new TriremeError("BadRequest", `${value} from peer is not a valid term or index`);
  return result;
}

type Body = NonNullable<wire.RaftMessage["body"]>;

/** Approximate size of a message without its entries. */
const MESSAGE_BYTES = 32;

/** Estimates the wire size of messages. Accurate enough for metrics, and avoids encoding them twice. */
export function bytesOf(messages: readonly wire.RaftMessage[]): number {
  let bytes = 0;
  for (const { body } of messages) {
    bytes += MESSAGE_BYTES;
    if (body?.$case !== "append" && body?.$case !== "propose") continue;
    for (const entry of body.value.entries) bytes += entry.data.length;
  }
  return bytes;
}

export function toWire(message: Message): wire.RaftMessage {
  return { from: message.from, to: message.to, term: BigInt(message.term), body: toBody(message) };
}

function toBody(message: Message): Body {
  switch (message.type) {
    case "app":
      return {
        $case: "append",
        value: {
          prevIndex: BigInt(message.prevIndex),
          prevTerm: BigInt(message.prevTerm),
          commit: BigInt(message.commit),
          entries: message.entries.map((entry) => ({
            term: BigInt(entry.term),
            index: 0n,
            type: TO_WIRE[entry.type],
            data: entry.data as Buffer,
          })),
        },
      };
    case "appResp":
      return {
        $case: "appendResponse",
        value: {
          index: BigInt(message.index),
          reject: message.reject,
          hintIndex: BigInt(message.hintIndex),
          hintTerm: BigInt(message.hintTerm),
        },
      };
    case "heartbeat":
      return {
        $case: "heartbeat",
        value: { commit: BigInt(message.commit), readSeq: BigInt(message.readSeq) },
      };
    case "heartbeatResp":
      return { $case: "heartbeatResponse", value: { readSeq: BigInt(message.readSeq) } };
    case "preVote":
    case "vote":
      return {
        $case: "vote",
        value: {
          pre: message.type === "preVote",
          lastIndex: BigInt(message.lastIndex),
          lastTerm: BigInt(message.lastTerm),
          transfer: message.transfer,
        },
      };
    case "preVoteResp":
    case "voteResp":
      return { $case: "voteResponse", value: { pre: message.type === "preVoteResp", reject: message.reject } };
    case "snap":
      return { $case: "snapshot", value: toWireSnapshot(message.snapshot) };
    case "timeoutNow":
      return { $case: "timeoutNow", value: {} };
    case "prop":
      return {
        $case: "propose",
        value: {
          entries: message.entries.map((entry) => ({
            term: 0n,
            index: 0n,
            type: TO_WIRE[entry.type],
            data: entry.data as Buffer,
          })),
          proposalId: message.proposalId,
        },
      };
    case "propRefused":
      return {
        $case: "proposeRefused",
        value: { proposalId: message.proposalId, overloaded: message.overloaded },
      };
    case "readIndex":
      return { $case: "readIndex", value: { readId: message.readId } };
    case "readIndexResp":
      return { $case: "readIndexResponse", value: { readId: message.readId, index: BigInt(message.index) } };
    case "transferLeader":
      return { $case: "transferLeader", value: { target: message.target } };
  }
}

/** Converts a received message. Throws BadRequest when it is invalid. */
export function fromWire(message: wire.RaftMessage): Message {
  const envelope = { from: message.from, to: message.to, term: toSafeInteger(message.term) };
  const { body } = message;
  if (body === undefined) throw new TriremeError("BadRequest", "unsupported message from peer");
  switch (body.$case) {
    case "append": {
      const prevIndex = toSafeInteger(body.value.prevIndex);
      const entries: Entry[] = body.value.entries.map((entry, at) => ({
        term: toSafeInteger(entry.term),
        index: prevIndex + 1 + at,
        type: fromWireType(entry.type),
        data: entryMemory.copy(entry.data),
      }));
      const prevTerm = toSafeInteger(body.value.prevTerm);
      return { ...envelope, type: "app", prevIndex, prevTerm, entries, commit: toSafeInteger(body.value.commit) };
    }
    case "appendResponse":
      return {
        ...envelope,
        type: "appResp",
        index: toSafeInteger(body.value.index),
        reject: body.value.reject,
        hintIndex: toSafeInteger(body.value.hintIndex),
        hintTerm: toSafeInteger(body.value.hintTerm),
      };
    case "heartbeat":
      return {
        ...envelope,
        type: "heartbeat",
        commit: toSafeInteger(body.value.commit),
        readSeq: toSafeInteger(body.value.readSeq),
      };
    case "heartbeatResponse":
      return { ...envelope, type: "heartbeatResp", readSeq: toSafeInteger(body.value.readSeq) };
    case "vote":
      return {
        ...envelope,
        type: body.value.pre ? "preVote" : "vote",
        lastIndex: toSafeInteger(body.value.lastIndex),
        lastTerm: toSafeInteger(body.value.lastTerm),
        transfer: body.value.transfer,
      };
    case "voteResponse":
      return { ...envelope, type: body.value.pre ? "preVoteResp" : "voteResp", reject: body.value.reject };
    case "snapshot":
      return { ...envelope, type: "snap", snapshot: fromWireSnapshot(body.value) };
    case "timeoutNow":
      return { ...envelope, type: "timeoutNow" };
    case "propose":
      return {
        ...envelope,
        type: "prop",
        entries: body.value.entries.map((entry) => ({
          type: fromWireType(entry.type),
          data: entryMemory.copy(entry.data),
        })),
        proposalId: body.value.proposalId,
      };
    case "proposeRefused":
      return {
        ...envelope,
        type: "propRefused",
        proposalId: body.value.proposalId,
        overloaded: body.value.overloaded,
      };
    case "readIndex":
      return { ...envelope, type: "readIndex", readId: body.value.readId };
    case "readIndexResponse":
      return { ...envelope, type: "readIndexResp", readId: body.value.readId, index: toSafeInteger(body.value.index) };
    case "transferLeader":
      return { ...envelope, type: "transferLeader", target: body.value.target };
  }
}

function toWireSnapshot(meta: SnapshotMeta): wire.Snapshot {
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = meta.conf;
  return {
    index: BigInt(meta.index),
    term: BigInt(meta.term),
    conf: {
      voters: [...voters],
      learners: [...learners],
      votersOutgoing: [...votersOutgoing],
      learnersNext: [...learnersNext],
      autoLeave,
    },
  };
}

function fromWireSnapshot(snapshot: wire.Snapshot): SnapshotMeta {
  const conf: ConfState | undefined = snapshot.conf;
  if (conf === undefined) throw new TriremeError("BadRequest", "snapshot message from peer has no configuration");
  return { index: toSafeInteger(snapshot.index), term: toSafeInteger(snapshot.term), conf };
}
