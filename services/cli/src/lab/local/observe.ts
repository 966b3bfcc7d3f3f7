import { storeChannel } from "@trireme/machine";
import { withAdminClient } from "./api.ts";
import type { ClusterPlan } from "./cluster-plan.ts";
import { findElections } from "./elections.ts";
import { hostPid } from "./keeper.ts";
import { memberStatus } from "../../shared/doctor/member-status.ts";
import type { ObservedState } from "./status.ts";

/** Short, since `tri status` is interactive. */
const RESPONSE_TIMEOUT_MS = 1_000;

/** Queries the current store leader and the holders of the leader election Leases. */
export async function observe(plan: ClusterPlan): Promise<ObservedState> {
  const [leaders, elections] = await Promise.all([findLeaders(plan), withAdminClient(plan, findElections)]);
  return { leaders, elections };
}

async function findLeaders(plan: ClusterPlan): Promise<ReadonlySet<string>> {
  const running = plan.servers.filter((host) => hostPid(host, "store") !== undefined);
  if (running.length === 0) return new Set();
  const channel = storeChannel(`${plan.dir}/pki`, "operator");
  const statuses = await Promise.all(running.map(({ address }) => memberStatus(address, channel, RESPONSE_TIMEOUT_MS)));
  const members = running.flatMap(({ name }, i) => (statuses[i] === undefined ? [] : { name, ...statuses[i] }));
  // A partitioned leader may not have stepped down yet; its term is lower.
  const term = members.reduce((highest, member) => (member.term > highest ? member.term : highest), 0n);
  return new Set(members.filter((member) => member.isLeader && member.term === term).map((member) => member.name));
}
