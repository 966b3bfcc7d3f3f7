import { assert } from "@trireme/base";
import type { Core } from "./core.ts";
import { checked } from "./conf-change.ts";
import type { AppMessage, HeartbeatMessage, SnapMessage, SnapshotMeta } from "./types.ts";

/** Appends the leader's entries, or rejects them with a hint at the last index where the logs may match. */
export function handleApp(core: Core, message: AppMessage): void {
  const { log } = core;
  const { from: to, prevIndex, prevTerm, entries } = message;
  const accept = (index: number): void => {
    core.send({ type: "appResp", to, index, reject: false, hintIndex: 0, hintTerm: 0 });
  };
  // Committed entries match every leader's log, so an older append adds nothing.
  if (prevIndex < log.committed) {
    accept(log.committed);
    return;
  }
  if (log.tryAppend(prevIndex, prevTerm, entries)) {
    const last = prevIndex + entries.length;
    // The log is known to match the leader's only up to `last`; an old leader's entries may follow.
    const onlyCommits = entries.length === 0 && Math.min(message.commit, last) > log.committed;
    core.commitTo(Math.min(message.commit, last));
    // If the leader lacks an earlier response, it repeats the append after the next heartbeat, and then gets one.
    if (!onlyCommits || !core.config.piggybackCommit) accept(last);
    return;
  }
  const hint = log.conflictHint(Math.min(prevIndex, log.last), prevTerm);
  core.send({ type: "appResp", to, index: prevIndex, reject: true, hintIndex: hint.index, hintTerm: hint.term });
}

/** The heartbeat's commit index never exceeds what this member has acknowledged. */
export function handleHeartbeat(core: Core, message: HeartbeatMessage): void {
  core.commitTo(message.commit);
  core.send({ type: "heartbeatResp", to: message.from, readSeq: message.readSeq });
}

/** Handles a snapshot whose data the caller has received and verified. */
export function handleSnap(core: Core, message: SnapMessage): void {
  const restored = restore(core, message.snapshot);
  const index = restored ? core.log.last : core.log.committed;
  core.send({ type: "appResp", to: message.from, index, reject: false, hintIndex: 0, hintTerm: 0 });
}

function restore(core: Core, snapshot: SnapshotMeta): boolean {
  const { log } = core;
  assert(core.role === "follower", "only a follower can install a snapshot");
  if (snapshot.index <= log.committed) return false;
  if (log.matches(snapshot.index, snapshot.term)) {
    // The log already has every entry that the snapshot covers, and the snapshot proves that they are committed.
    // Replacing the log would drop later entries that may be acknowledged already (B14).
    core.commitTo(snapshot.index);
    return false;
  }
  // The snapshot's configuration may not include this member yet: a later entry may add it.
  log.restore(snapshot);
  core.conf = checked(snapshot.conf);
  core.progress.clear();
  core.trackMembers();
  return true;
}
