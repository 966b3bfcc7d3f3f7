import type { Core } from "./core.ts";
import { quorumVote } from "./quorum.ts";
import { NONE } from "./types.ts";
import type { NodeId, ReadIndexMessage, ReadIndexRespMessage, ReadIndexResult } from "./types.ts";

/** Reads without a response are dropped after an election timeout; the caller retries them. */
function deadline(core: Core): number {
  return core.ticks + core.config.electionTicks;
}

function pendingReads(core: Core): number {
  return core.reads.size + core.readsBeforeCommit.length + core.forwardedReads.size;
}

/** Starts a local ReadIndex request. A follower forwards it to the leader. */
export function beginRead(core: Core): ReadIndexResult {
  if (core.leader === NONE) return { kind: "refused", reason: "noLeader" };
  if (pendingReads(core) >= core.config.maxPendingReads) return { kind: "refused", reason: "tooManyReads" };
  const id = core.nextReadId();
  if (core.role === "leader") {
    queueRead(core, id, core.id);
  } else {
    core.forwardedReads.set(id, deadline(core));
    core.send({ type: "readIndex", to: core.leader, readId: id });
  }
  return { kind: "waiting", id };
}

/** Leader: handles a follower's read. At the limit the request is dropped, and the follower's read times out. */
export function handleReadIndex(core: Core, message: ReadIndexMessage): void {
  if (core.role !== "leader" || pendingReads(core) >= core.config.maxPendingReads) return;
  core.awaitCommit(message.from, core.log.committed);
  const { from, readId } = message;
  if (confirmsLeader(core, message)) core.send({ type: "readIndexResp", to: from, readId, index: core.log.committed });
  else queueRead(core, readId, from);
}

/**
 * Whether a request replaces the round of heartbeats, as it does among three voters. Its sender and this leader were both
 * in this term after the read began. If they are a quorum, no later leader was elected before the read.
 */
function confirmsLeader(core: Core, { from, term }: ReadIndexMessage): boolean {
  if (term !== core.term || !core.committedInTerm) return false;
  return quorumVote(core.conf, (id) => id === core.id || id === from) === "won";
}

function queueRead(core: Core, id: bigint, from: NodeId): void {
  if (core.committedInTerm) core.reads.add({ id, from, index: core.log.committed }, deadline(core));
  else core.readsBeforeCommit.push({ id, from, deadline: deadline(core) });
}

/** Starts one heartbeat round for all new reads. Called once per Ready. */
export function flushReads(core: Core): void {
  if (!core.reads.needsRound) return;
  core.reads.startRound();
  core.broadcastHeartbeat();
  // A single-voter leader needs no response.
  releaseReads(core);
}

/** Queues the reads that waited for the first commit of the term. */
export function releaseReadsBeforeCommit(core: Core): void {
  if (!core.committedInTerm) return;
  for (const { id, from, deadline: at } of core.readsBeforeCommit.splice(0)) {
    core.reads.add({ id, from, index: core.log.committed }, at);
  }
}

/** Sends the responses for reads whose round a quorum has confirmed. */
export function releaseReads(core: Core): void {
  for (const read of core.reads.takeConfirmed(core.conf, core.id)) {
    if (read.from === core.id) core.readStates.push({ id: read.id, index: read.index });
    else core.send({ type: "readIndexResp", to: read.from, readId: read.id, index: read.index });
  }
}

/** Follower: handles a ReadIndex response. Ignores it if the read was dropped or predates a restart. */
export function handleReadIndexResp(core: Core, message: ReadIndexRespMessage): void {
  if (core.forwardedReads.delete(message.readId)) {
    core.readStates.push({ id: message.readId, index: message.index });
  }
}

export function expireReads(core: Core): void {
  for (const read of core.reads.takeExpired(core.ticks)) if (read.from === core.id) core.readsDropped.push(read.id);
  while (core.readsBeforeCommit[0] !== undefined && core.readsBeforeCommit[0].deadline <= core.ticks) {
    const read = core.readsBeforeCommit.shift()!;
    if (read.from === core.id) core.readsDropped.push(read.id);
  }
  for (const [id, at] of core.forwardedReads) {
    if (at > core.ticks) break;
    core.forwardedReads.delete(id);
    core.readsDropped.push(id);
  }
}
