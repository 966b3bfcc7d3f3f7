import { withAdminClient } from "./api.ts";
import type { ClusterPlan } from "./cluster-plan.ts";
import { findElections } from "./elections.ts";
import { hostPid } from "./keeper.ts";
import { memberStatus } from "./member-status.ts";
import type { ObservedState } from "./status.ts";

/** Queries the current store leader and the holders of the leader election Leases. */
export async function observe(plan: ClusterPlan): Promise<ObservedState> {
  const [leaders, elections] = await Promise.all([findLeaders(plan), withAdminClient(plan, findElections)]);
  return { leaders, elections };
}

async function findLeaders(plan: ClusterPlan): Promise<ReadonlySet<string>> {
  const running = plan.servers.filter((host) => hostPid(host, "store") !== undefined);
  if (running.length === 0) return new Set();
  const members = (await Promise.all(running.map((host) => memberStatus(plan, host)))).filter((it) => it !== undefined);
  // A partitioned leader may not have stepped down yet; its term is lower.
  const term = members.reduce((highest, member) => (member.term > highest ? member.term : highest), 0n);
  return new Set(members.filter((member) => member.isLeader && member.term === term).map((member) => member.name));
}
