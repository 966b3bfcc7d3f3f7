import { assert } from "@trireme/base";
import type { ConfChange, ConfState, NodeId } from "./types.ts";

/** The next configuration, or the reason why the change is invalid. */
export type ConfResult = { readonly conf: ConfState } | { readonly refused: string };

interface Draft {
  voters: Set<NodeId>;
  learners: Set<NodeId>;
  learnersNext: Set<NodeId>;
  readonly outgoing: ReadonlySet<NodeId>;
}

/** Whether `conf` is joint, so that decisions need both majorities. */
export function isJoint(conf: ConfState): boolean {
  return conf.votersOutgoing.length > 0;
}

/** All members that replicate the log (voters of both configurations and learners), sorted by ID. */
export function membersOf(conf: ConfState): NodeId[] {
  return sorted(new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext]));
}

/** Whether `id` is a voter of the incoming or the outgoing configuration. */
export function isVoter(conf: ConfState, id: NodeId): boolean {
  return conf.voters.includes(id) || conf.votersOutgoing.includes(id);
}

/**
 * Applies a configuration change. Depends on its arguments only, so all members reach the same configuration from the
 * same log.
 */
export function applyConfChange(conf: ConfState, change: ConfChange): ConfResult {
  if (change.operations.length === 0) return leaveJoint(conf);
  if (isJoint(conf)) return { refused: "the configuration is already joint" };
  const draft: Draft = {
    voters: new Set(conf.voters),
    learners: new Set(conf.learners),
    learnersNext: new Set(),
    outgoing: new Set(),
  };
  const forceJoint = change.transition !== "auto";
  for (const operation of change.operations) {
    if (operation.id <= 0n) return { refused: "member ID must be positive" };
  }
  applyOperations(draft, change);
  const joint = forceJoint || symmetricDifference(new Set(conf.voters), draft.voters) > 1;
  if (draft.voters.size === 0) return { refused: "the change removes the last voter" };
  if (!joint) return { conf: finish(draft, [], false) };
  // Reapply the operations as a joint change: a demoted voter keeps voting until joint consensus ends.
  if (conf.voters.length === 0) return { refused: "joint consensus needs an outgoing configuration with voters" };
  const jointDraft: Draft = {
    voters: new Set(conf.voters),
    learners: new Set(conf.learners),
    learnersNext: new Set(),
    outgoing: new Set(conf.voters),
  };
  applyOperations(jointDraft, change);
  return { conf: finish(jointDraft, conf.voters, change.transition !== "jointExplicit") };
}

function applyOperations(draft: Draft, change: ConfChange): void {
  for (const { op, id } of change.operations) {
    if (op === "addLearner" && (draft.learners.has(id) || draft.learnersNext.has(id))) continue;
    draft.voters.delete(id);
    draft.learners.delete(id);
    draft.learnersNext.delete(id);
    if (op === "addVoter") draft.voters.add(id);
    if (op === "addLearner") (draft.outgoing.has(id) ? draft.learnersNext : draft.learners).add(id);
  }
}

function leaveJoint(conf: ConfState): ConfResult {
  if (!isJoint(conf)) return { refused: "the configuration is not joint" };
  return {
    conf: checked({
      voters: conf.voters,
      learners: sorted(new Set([...conf.learners, ...conf.learnersNext])),
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    }),
  };
}

function finish(draft: Draft, outgoing: readonly NodeId[], autoLeave: boolean): ConfState {
  return checked({
    voters: sorted(draft.voters),
    learners: sorted(draft.learners),
    votersOutgoing: [...outgoing],
    learnersNext: sorted(draft.learnersNext),
    autoLeave,
  });
}

/** Asserts the invariants of a configuration and returns it. */
export function checked(conf: ConfState): ConfState {
  for (const id of conf.learners) assert(!isVoter(conf, id), `member ${id} is both learner and voter`);
  for (const id of conf.learnersNext) {
    assert(conf.votersOutgoing.includes(id), `member ${id} is in learnersNext but not an outgoing voter`);
  }
  assert(
    isJoint(conf) || (conf.learnersNext.length === 0 && !conf.autoLeave),
    "learnersNext and autoLeave need a joint configuration",
  );
  return conf;
}

function symmetricDifference(a: ReadonlySet<NodeId>, b: ReadonlySet<NodeId>): number {
  let count = 0;
  for (const id of a) if (!b.has(id)) count += 1;
  for (const id of b) if (!a.has(id)) count += 1;
  return count;
}

function sorted(ids: ReadonlySet<NodeId>): NodeId[] {
  return [...ids].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
