import type { NodeId } from "@trireme/raft";

/**
 * Speeds up the first election of a starting cluster: the member with the lowest ID campaigns once, as soon as it is
 * connected to a majority. An existing leader is not disturbed, because its followers ignore the pre-vote.
 */
export class EarlyCampaign {
  private isPossible = true;

  /**
   * Returns true when the member should campaign now. Called once per tick. `isConnected` must hold for both
   * directions, or the responses would be dropped.
   */
  tick(self: NodeId, voters: readonly NodeId[], hasLeader: boolean, isConnected: (id: NodeId) => boolean): boolean {
    this.isPossible &&= !hasLeader && voters.every((id) => id >= self);
    if (!this.isPossible || voters.filter((id) => id === self || isConnected(id)).length * 2 <= voters.length)
      return false;
    this.isPossible = false;
    return true;
  }
}
