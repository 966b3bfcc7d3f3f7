import type { NodeId } from "@trireme/raft";

/** Number of heartbeat intervals to wait for an existing leader once a majority is reachable. */
const WAIT_TICKS = 3;

/**
 * Speeds up the first election of a starting cluster: the member with the lowest ID campaigns as soon as it can reach a
 * majority and no leader appears. An existing leader is not disturbed, because its followers ignore the pre-vote.
 */
export class EarlyCampaign {
  /** Ticks since a majority became reachable; undefined when an early campaign is no longer possible. */
  private ticks: number | undefined = 0;

  /** Returns true when the member should campaign now. Called once per tick. */
  tick(self: NodeId, voters: readonly NodeId[], hasLeader: boolean, canReach: (id: NodeId) => boolean): boolean {
    if (this.ticks === undefined) return false;
    const isFirst = voters.every((id) => id >= self);
    if (!isFirst || hasLeader) this.ticks = undefined;
    else if (voters.filter(canReach).length * 2 > voters.length) this.ticks += 1;
    if (this.ticks !== WAIT_TICKS) return false;
    this.ticks = undefined;
    return true;
  }
}
