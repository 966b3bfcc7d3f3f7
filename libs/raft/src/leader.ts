import { assert } from "@trireme/base";
import type { Core } from "./core.ts";
import { isVoter } from "./conf-change.ts";
import { entriesBytes } from "./log.ts";
import type { Progress } from "./progress.ts";
import { NONE } from "./types.ts";
import type { AppRespMessage, HeartbeatRespMessage, NodeId } from "./types.ts";
import { releaseReadsBeforeCommit, releaseReads } from "./reads.ts";

/** Sends the scheduled appends. Called once per Ready, so that new entries share one message. */
export function flushAppends(core: Core): void {
  for (const [to, sendIfEmpty] of core.scheduledAppends) {
    if (!sendAppend(core, to, sendIfEmpty)) continue;
    while (sendAppend(core, to, false));
  }
  core.scheduledAppends.clear();
}

/** Sends one append or snapshot to `to` if flow control allows it. Returns whether a message was sent. */
function sendAppend(core: Core, to: NodeId, sendIfEmpty: boolean): boolean {
  const progress = core.progress.get(to);
  if (progress === undefined || progress.isPaused) return false;
  const { log } = core;
  const prevIndex = progress.next - 1;
  const prevTerm = log.term(prevIndex);
  if (prevTerm === undefined) return sendSnapshot(core, to, progress);
  // Send an empty append even if the in-flight window is full: if all in-flight messages were lost, its rejection
  // restarts replication (B25).
  const open = progress.state !== "replicate" || !progress.windowFull;
  const entries = open ? log.slice(prevIndex + 1, log.last, core.config.maxMessageBytes) : [];
  if (entries.length === 0 && !sendIfEmpty) return false;
  core.send({ type: "app", to, prevIndex, prevTerm, entries, commit: log.committed });
  progress.sentAppend(entries.length, entriesBytes(entries), log.committed);
  return true;
}

function sendSnapshot(core: Core, to: NodeId, progress: Progress): boolean {
  // Streaming a snapshot to an inactive member would only tie up resources.
  if (!progress.recentActive) return false;
  const { snapshot } = core.log;
  assert(snapshot.index >= core.log.offset, "the snapshot must cover all compacted entries");
  core.send({ type: "snap", to, snapshot });
  progress.becomeSnapshot(snapshot.index);
  return true;
}

/** Handles the response to an append. */
export function handleAppResp(core: Core, message: AppRespMessage): void {
  const { from } = message;
  const progress = core.progress.get(from);
  if (progress === undefined) return;
  progress.recentActive = true;
  if (message.reject) {
    const { hintIndex, hintTerm } = message;
    // Skip whole terms on both sides: at most one probe per conflicting term.
    const probe = hintTerm > 0 ? core.log.conflictHint(hintIndex, hintTerm).index : hintIndex;
    if (!progress.maybeDecrement(message.index, probe)) return;
    if (progress.state === "replicate") progress.becomeProbe();
    core.scheduleAppend(from, true);
    return;
  }
  acknowledge(core, from, progress, message.index);
}

/**
 * Records that entries up to `index` are durable on `from`. Frees in-flight slots, advances the commit index, and
 * continues a pending leadership transfer.
 */
export function acknowledge(core: Core, from: NodeId, progress: Progress, index: number): void {
  assert(index <= core.log.last, `member ${from} acknowledged entry ${index}, which is beyond the leader's log`);
  const updated = progress.maybeUpdate(index);
  if (!updated && !(progress.match === index && progress.state === "probe")) return;
  if (progress.state === "probe") {
    progress.becomeReplicate();
  } else if (progress.state === "snapshot") {
    // The log continues from the acknowledged index, so the pending snapshot is no longer needed.
    if (progress.match >= core.log.offset) progress.becomeReplicate();
  } else {
    progress.free(index);
  }
  if (core.maybeCommit()) {
    releaseReadsBeforeCommit(core);
    for (const [id, each] of core.progress) if (id !== core.id) core.scheduleCommit(id, each);
  } else if (from !== core.id && progress.sentCommit < core.log.committed) {
    core.scheduleCommit(from, progress);
  }
  if (from === core.id) return;
  core.scheduleAppend(from, false);
  if (from === core.transferTarget && progress.match === core.log.last) core.send({ type: "timeoutNow", to: from });
}

/** Handles a heartbeat response: unpauses replication and records the acknowledgement for pending reads. */
export function handleHeartbeatResp(core: Core, message: HeartbeatRespMessage): void {
  const progress = core.progress.get(message.from);
  if (progress === undefined) return;
  progress.recentActive = true;
  progress.paused = false;
  if (progress.match < core.log.last || progress.state === "probe") core.scheduleAppend(message.from, true);
  core.reads.acknowledge(message.from, message.readSeq);
  releaseReads(core);
}

/** Starts a leadership transfer to `target`, replacing a transfer to another member. */
export function startTransfer(core: Core, target: NodeId): void {
  const progress = core.progress.get(target);
  if (progress === undefined || !isVoter(core.conf, target)) return;
  if (target === core.id || target === core.transferTarget) return;
  core.transferTarget = target;
  core.transferElapsed = 0;
  if (progress.match === core.log.last) core.send({ type: "timeoutNow", to: target });
  else core.scheduleAppend(target, true);
}

/** Handles a tick on the leader: checks for lost quorum, transfer timeout and hung storage, and sends heartbeats. */
export function tickLeader(core: Core): void {
  core.electionElapsed += 1;
  core.heartbeatElapsed += 1;
  if (core.transferTarget !== NONE) {
    core.transferElapsed += 1;
    // Abort the transfer after an election timeout and accept proposals again.
    if (core.transferElapsed >= core.config.electionTicks) core.transferTarget = NONE;
  }
  if (core.electionElapsed >= core.config.electionTicks) {
    core.electionElapsed = 0;
    if (!core.quorumActive()) {
      core.becomeFollower(core.term, NONE);
      return;
    }
    for (const [id, progress] of core.progress) if (id !== core.id) progress.recentActive = false;
  }
  if (core.oldestUnackedTicks >= core.config.appendTimeoutTicks) {
    stepDownOnHungStorage(core);
    return;
  }
  const { heartbeatTicks, idleHeartbeatTicks } = core.config;
  if (core.heartbeatElapsed >= (isIdle(core) ? idleHeartbeatTicks : heartbeatTicks)) core.broadcastHeartbeat();
}

/** Whether heartbeats only maintain leadership. Otherwise they also trigger the retransmission of lost messages. */
function isIdle(core: Core): boolean {
  for (const { state, match } of core.progress.values()) {
    if (state !== "replicate" || match < core.log.last) return false;
  }
  return core.reads.currentSeq === 0;
}

/** Steps down because the leader cannot persist entries, and its heartbeats would prevent an election (B26). */
function stepDownOnHungStorage(core: Core): void {
  const better = (a: Progress, b: Progress): boolean =>
    a.recentActive === b.recentActive ? a.match > b.match : a.recentActive;
  let best: NodeId = NONE;
  for (const [id, progress] of core.progress) {
    if (id === core.id || !isVoter(core.conf, id)) continue;
    const current = core.progress.get(best);
    if (current === undefined || better(progress, current)) best = id;
  }
  if (best !== NONE) core.send({ type: "timeoutNow", to: best });
  core.becomeFollower(core.term, NONE);
}
