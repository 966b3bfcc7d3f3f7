import type { MemberInfo } from "@trireme/mvcc";
import type { ConfState } from "@trireme/raft";
import { serverError } from "../errors.ts";

/** Maximum number of learners, as in etcd. Learners use leader bandwidth without counting toward quorum. */
const MAX_LEARNERS = 1;

/** Fraction of the leader's log that a learner needs before promotion, so that it does not stall the new quorum. */
const READY_SHARE = 0.9;

/** The leader's view of the cluster, used to validate a membership change. */
export interface MembershipView {
  readonly self: bigint;
  readonly conf: ConfState;
  readonly members: readonly MemberInfo[];
  /** Whether the member has been connected long enough to count as healthy. */
  isHealthy(id: bigint): boolean;
  isConnected(id: bigint): boolean;
  /** The highest log index that the member has acknowledged. */
  matchOf(id: bigint): number;
  readonly lastIndex: number;
}

// These checks match etcd's strict reconfiguration check: after a change, the started and connected members must still
// form a quorum.

/** Throws unless a member with these peer URLs can be added. */
export function checkAdd(view: MembershipView, peerUrls: readonly string[], isLearner: boolean): void {
  checkUrls(view, peerUrls, undefined);
  if (isLearner && view.conf.learners.length >= MAX_LEARNERS) throw serverError("tooManyLearners");
  if (!isLearner) {
    const voters = votersOf(view);
    const started = voters.filter(isStarted).length;
    const total = voters.length + 1;
    // With a single started member a second one may be added before it starts, so that a cluster can be rebuilt from
    // one survivor.
    const isRebuild = started === 1 && total === 2;
    if (!isRebuild && started < majority(total)) throw serverError("notEnoughStarted");
  }
  // Unlike in etcd, adding a learner only requires voters to be connected, since it does not change the quorum.
  const isReady = (id: bigint): boolean => (isLearner ? view.isConnected(id) : view.isHealthy(id));
  if (!votersOf(view).every(({ id }) => id === view.self || isReady(id))) throw serverError("unhealthy");
}

/** Throws unless the member can be removed. */
export function checkRemove(view: MembershipView, id: bigint): void {
  const member = view.members.find((each) => each.id === id);
  if (member === undefined) throw serverError("memberNotFound");
  if (view.conf.learners.includes(id)) return;
  const voters = votersOf(view);
  const rest = voters.filter((each) => each.id !== id);
  const started = rest.filter(isStarted).length;
  if (rest.length === 0 || started < majority(rest.length)) throw serverError("notEnoughStarted");
  // Removing a disconnected member is safe, since it is not part of the active quorum.
  if (id !== view.self && !view.isConnected(id)) return;
  const active = voters.filter((each) => each.id === view.self || view.isHealthy(each.id)).length;
  if (active - 1 < 1 + Math.floor((voters.length - 1) / 2)) throw serverError("unhealthy");
}

/**
 * Returns the members that a damaged server may replace with a new learner: those with its peer URL, a voter first.
 * There are two after an interrupted replacement. Throws NotFound if there is none, so a removed server cannot return.
 */
export function checkReplace(view: MembershipView, name: string, peerUrl: string): bigint[] {
  const own = view.members.filter(({ peerUrls }) => peerUrls.includes(peerUrl));
  if (own.length === 0) throw serverError("memberNotFound");
  if (own.some((member) => isStarted(member) && member.name !== name)) throw serverError("peerUrlExists");
  // A damaged member does not listen, so a connection leads to another process.
  if (own.some(({ id }) => id === view.self || view.isConnected(id))) throw serverError("peerUrlExists");
  const ids = own.map(({ id }) => id);
  const { voters, learners } = view.conf;
  if (learners.some((id) => !ids.includes(id))) throw serverError("tooManyLearners");
  return [...voters, ...learners].filter((id) => ids.includes(id));
}

/** Throws unless the learner can be promoted. */
export function checkPromote(view: MembershipView, id: bigint): void {
  if (!view.members.some((each) => each.id === id)) throw serverError("memberNotFound");
  if (!view.conf.learners.includes(id)) throw serverError("memberNotLearner");
  if (!view.isConnected(id) || view.matchOf(id) < READY_SHARE * view.lastIndex) throw serverError("learnerNotReady");
  const voters = votersOf(view);
  if (voters.filter(isStarted).length + 1 < majority(voters.length + 1)) throw serverError("notEnoughStarted");
}

/** Throws unless the peer URLs of the member can be changed. */
export function checkUpdate(view: MembershipView, id: bigint, peerUrls: readonly string[]): void {
  if (!view.members.some((each) => each.id === id)) throw serverError("memberNotFound");
  checkUrls(view, peerUrls, id);
}

/** Requires https://HOST:PORT URLs that no other member uses. */
function checkUrls(view: MembershipView, peerUrls: readonly string[], own: bigint | undefined): void {
  const valid = peerUrls.every((url) => /^https:\/\/([^/:?#@[\]\s]+|\[[0-9a-fA-F:]+\]):\d{1,5}$/.test(url));
  if (peerUrls.length === 0 || !valid) throw serverError("badMemberUrls");
  const taken = view.members.filter(({ id }) => id !== own).flatMap((member) => member.peerUrls);
  if (peerUrls.some((url) => taken.includes(url))) throw serverError("peerUrlExists");
}

function votersOf(view: MembershipView): MemberInfo[] {
  return view.members.filter(({ id }) => view.conf.voters.includes(id));
}

function isStarted(member: MemberInfo): boolean {
  return member.name !== "";
}

function majority(members: number): number {
  return Math.floor(members / 2) + 1;
}
