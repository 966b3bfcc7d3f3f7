import { type Problem, type Verdict, CLUSTER_NAMESPACE, serverOf, unknownVerdict } from "@trireme/health";
import { PORTS } from "@trireme/machine";
import { readOutage, readVerdict } from "../../shared/access/verdict.ts";
import { isMember } from "../../shared/doctor/quorum.ts";
import { adminAccess, tryGetText, withAdminClient } from "../../lab/local/api.ts";
import { type ClusterPlan, type HostPlan, isIsolated } from "../../lab/local/cluster-plan.ts";
import { hostPid } from "../../lab/local/keeper.ts";

/** How long the API of a local cluster may take to respond. */
const API_TIMEOUT_MS = 5_000;

export const isHostRunning = (host: HostPlan): boolean => hostPid(host, "supervisor") !== undefined;

/** Returns the verdict of a local cluster, with the commands of its hosts as the fixes for servers. */
export async function localVerdict(plan: ClusterPlan): Promise<Verdict> {
  const verdict = await withAdminClient(plan, async (client) =>
    (await tryGetText(client, "/readyz", API_TIMEOUT_MS)) === undefined
      ? outageOf(plan)
      : readVerdict(client, undefined),
  );
  return { ...verdict, problems: verdict.problems.map((one) => ({ ...one, fix: fixOf(plan, one) ?? one.fix })) };
}

/** Requests the cause from the servers themselves, since the balancer forwards nothing to one that is not ready. */
async function outageOf(plan: ClusterPlan): Promise<Verdict> {
  const members = plan.servers.filter(({ dir }) => isMember(dir));
  const running = members.filter(isHostRunning).map(({ address }) => `${address}:${PORTS.https}`);
  if (running.length > 0) {
    const { client } = adminAccess(plan, running);
    const outage = await readOutage(client).finally(() => client.close());
    if (outage !== undefined) return outage;
  }
  const problem =
    running.length > members.length / 2 ? "the API does not respond" : "the majority of the servers is lost";
  if (running.length === 0 || running.length < members.length)
    return unknownVerdict(`${problem}; \`tri up\` starts the hosts that are down`);
  const names = members.map(({ name }) => name).join(", ");
  return unknownVerdict(`${problem} on ${names}; \`${doctorOn(plan, members[0]!)}\` checks the disk and the processes`);
}

function fixOf(plan: ClusterPlan, problem: Problem): string | undefined {
  if (problem.namespace !== CLUSTER_NAMESPACE) return undefined;
  const host = plan.servers.find(({ name }) => name === serverOf(problem));
  const affected = host
    ? [host]
    : problem.id === "cluster/majority"
      ? plan.servers.filter(({ dir }) => isMember(dir))
      : [];
  const stopped = affected.filter((one) => !isHostRunning(one)).map(({ name }) => name);
  if (stopped.length > 0) return `tri local start ${stopped.join(" ")} --cluster ${plan.name}`;
  return host && doctorOn(plan, host);
}

function doctorOn(plan: ClusterPlan, host: HostPlan): string {
  return !isIsolated(host)
    ? `tri doctor --data-dir ${host.dir}`
    : `tri local exec ${host.name} --cluster ${plan.name} -- tri doctor`;
}
