import type { Lease } from "@trireme/api";
import { tryGet, withAdminClient } from "./api.ts";
import type { ClusterPlan } from "./cluster-plan.ts";
import { hostPid } from "./keeper.ts";
import { memberStatus } from "./member-status.ts";
import type { ObservedState } from "./status.ts";

const LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const ELECTION_PREFIX = "trireme-";
/** Short, since `tri status` is interactive. */
const TIMEOUT_MS = 2_000;

/** Queries the current store leader and the holders of the leader election Leases. */
export async function observe(plan: ClusterPlan): Promise<ObservedState> {
  const [leaders, elections] = await Promise.all([findLeaders(plan), findElections(plan)]);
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

async function findElections(plan: ClusterPlan): Promise<Readonly<Record<string, string>>> {
  const leases = await withAdminClient(plan, (client) => tryGet<{ items: Lease[] }>(client, LEASES, TIMEOUT_MS));
  const held = (leases?.items ?? []).flatMap((lease) => {
    const name = lease.metadata?.name ?? "";
    const holder = lease.spec?.holderIdentity ?? "";
    return name.startsWith(ELECTION_PREFIX) && holder !== "" ? [[name.slice(ELECTION_PREFIX.length), holder]] : [];
  });
  return Object.fromEntries(held) as Record<string, string>;
}
