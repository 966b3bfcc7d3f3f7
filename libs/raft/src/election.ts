import type { Core } from "./core.ts";
import { isVoter } from "./conf-change.ts";
import { quorumVote } from "./quorum.ts";
import { NONE } from "./types.ts";
import type { VoteMessage, VoteRespMessage } from "./types.ts";

/** `transfer` skips the pre-vote and the voters' recent-leader check, because the current leader requested it. */
export type CampaignKind = "preVote" | "vote" | "transfer";

/** Whether this member may become leader. */
export function isPromotable(core: Core): boolean {
  return isVoter(core.conf, core.id) && core.log.incoming === undefined;
}

/** Starts a campaign if this member is eligible: see {@link isPromotable} and the checks below. */
export function campaign(core: Core, kind: CampaignKind): void {
  if (core.role === "leader" || !isPromotable(core)) return;
  // With a committed but unapplied configuration change, votes would be counted in an outdated configuration (B22).
  const { log } = core;
  if (log.some(log.applied, log.committed, (entry) => entry.type === "confChange")) return;
  // A member that cannot persist entries would win elections without being able to serve requests (B27).
  if (core.oldestUnackedTicks >= core.config.electionTicks) return;
  if (kind === "preVote") core.becomePreCandidate();
  else core.becomeCandidate();
  const type = kind === "preVote" ? "preVote" : "vote";
  const term = kind === "preVote" ? core.term + 1 : core.term;
  for (const to of new Set([...core.conf.voters, ...core.conf.votersOutgoing])) {
    if (to === core.id) {
      // The candidate's own vote also counts only once it is durable.
      core.send({ type: `${type}Resp`, to, term, reject: false });
    } else {
      const { last: lastIndex, lastTerm } = log;
      core.send({ type, to, term, lastIndex, lastTerm, transfer: kind === "transfer" });
    }
  }
}

/** Whether a leader has been in contact within the election timeout. If so, vote requests are ignored. */
export function hasRecentLeader(core: Core): boolean {
  return core.leader !== NONE && core.electionElapsed < core.config.electionTicks;
}

/** Responds to a vote or pre-vote request. Learners respond too: a promotion may not have reached them yet (B23). */
export function handleVote(core: Core, message: VoteMessage): void {
  const canVote =
    core.vote === message.from ||
    (core.vote === NONE && core.leader === NONE) ||
    (message.type === "preVote" && message.term > core.term);
  const type = `${message.type}Resp` as const;
  if (canVote && core.log.isUpToDate(message.lastIndex, message.lastTerm)) {
    // Respond with the request's term, since the sender ignores responses with a lower term.
    core.send({ type, to: message.from, term: message.term, reject: false });
    if (message.type === "vote") {
      core.electionElapsed = 0;
      core.vote = message.from;
    }
  } else {
    core.send({ type, to: message.from, reject: true });
  }
}

/** Counts a response to this member's campaign. */
export function handleVoteResp(core: Core, message: VoteRespMessage): void {
  if (core.role !== (message.type === "preVoteResp" ? "preCandidate" : "candidate")) return;
  // A granted pre-vote carries the term we would campaign in. Any other term means that it is stale.
  if (message.type === "preVoteResp" && !message.reject && message.term !== core.term + 1) return;
  if (!core.votes.has(message.from)) core.votes.set(message.from, !message.reject);
  switch (quorumVote(core.conf, (id) => core.votes.get(id))) {
    case "won":
      if (core.role === "preCandidate") campaign(core, "vote");
      else core.becomeLeader();
      return;
    case "lost":
      core.becomeFollower(core.term, NONE);
      return;
    case "pending":
  }
}
