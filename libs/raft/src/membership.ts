import { isJoint, applyConfChange, isVoter } from "./conf-change.ts";
import { decodeConfChange, encodeConfChange } from "./conf-change-codec.ts";
import type { Core } from "./core.ts";
import { flushAppends } from "./leader.ts";
import { releaseReadsBeforeCommit, releaseReads } from "./reads.ts";
import { NONE } from "./types.ts";
import type { ConfChange, Entry, RefusalReason } from "./types.ts";

/** Returns why a leader must not append this change now, or undefined if it may. */
export function refuseConfChange(core: Core, change: ConfChange): RefusalReason | undefined {
  // Allow one change at a time, and none before the term's first commit. Otherwise changes made by two different
  // leaders could produce disjoint quorums (Ongaro 2015).
  if (core.pendingConfIndex > core.log.applied || !core.committedInTerm) return "confChangePending";
  if ("refused" in applyConfChange(core.conf, change)) return "invalidConfChange";
  return undefined;
}

/** Activates any configuration changes in the newly applied entries. */
export function applyConfEntries(core: Core, entries: readonly Entry[]): void {
  for (const entry of entries) {
    if (entry.type !== "confChange") continue;
    const result = applyConfChange(core.conf, decodeConfChange(entry.data));
    // Skipping an invalid change is safe: validation is deterministic, so every member skips it.
    if ("refused" in result) continue;
    switchTo(core, result.conf);
  }
}

function switchTo(core: Core, conf: Core["conf"]): void {
  if (core.role === "leader") {
    // Send the commit index to the old members before any of them leaves. In a two-voter cluster, the remaining voter
    // would otherwise wait forever for the vote of the removed one (B24).
    for (const [id, progress] of core.progress) {
      if (id !== core.id) core.scheduleAppend(id, progress.sentCommit < core.log.committed);
    }
    flushAppends(core);
  }
  core.conf = conf;
  core.trackMembers();
  if (core.role !== "leader") return;
  if (!isVoter(conf, core.id)) {
    core.becomeFollower(core.term, NONE);
    return;
  }
  // The new quorum may be smaller, so more entries may be committed. New members are probed immediately.
  const advanced = core.maybeCommit();
  core.broadcastAppend(advanced);
  if (advanced) releaseReadsBeforeCommit(core);
  releaseReads(core);
  if (core.transferTarget !== NONE && !isVoter(conf, core.transferTarget)) core.transferTarget = NONE;
}

/** Proposes leaving a joint configuration if `autoLeave` is set, even if an earlier leader entered it. */
export function maybeLeaveJoint(core: Core): void {
  if (core.role !== "leader" || core.transferTarget !== NONE) return;
  if (!isJoint(core.conf) || !core.conf.autoLeave) return;
  const change: ConfChange = { transition: "auto", operations: [], context: new Uint8Array(0) };
  if (refuseConfChange(core, change) !== undefined) return;
  core.pendingConfIndex = core.log.last + 1;
  core.appendAsLeader([{ type: "confChange", data: encodeConfChange(change) }]);
}
