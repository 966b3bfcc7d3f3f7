import { retryUntil } from "@trireme/base";
import {
  type HostFile,
  type Programs,
  becomeMember,
  isFounder,
  joinCluster,
  joinedFile,
  readHostFile,
  waitReady,
  writeHostFile,
} from "@trireme/machine";
import type { Access } from "../../shared/access/access.ts";
import { createToken, revokeToken } from "../../shared/access/tokens.ts";
import type { Progress } from "../../shared/progress.ts";
import { adminAccess } from "./api.ts";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";
import { hostPid, startProcesses } from "./keeper.ts";

/** Join token lifetime. `up` uses each token immediately and then revokes it. */
const TOKEN_MS = 10 * 60_000;

/** How long to retry a join. A server that is still starting may not accept joins for a few seconds. */
const JOIN_TIMEOUT_MS = 60_000;
const RETRY_MS = 200;

/**
 * Returns the hosts that need to join: those that have not finished joining, and nodes that the cluster has no record
 * of, e.g. after an older backup was restored.
 */
function joiningHosts(plan: ClusterPlan, recorded: ReadonlySet<string>): HostPlan[] {
  const isUnknown = ({ name, role }: HostPlan): boolean => role === "node" && !recorded.has(name);
  return plan.managed.filter((host) => readHostFile(host.dir)?.phase !== "joined" || isUnknown(host));
}

/**
 * Joins hosts concurrently over the network, as real machines do. `recorded` names the hosts that are already
 * registered. The store accepts one learner at a time, so added servers wait for each other. The next `up` resumes an
 * interrupted join.
 */
export async function joinHosts(
  plan: ClusterPlan,
  programs: Programs,
  recorded: ReadonlySet<string>,
  progress: Progress,
): Promise<void> {
  for (const { name, dir } of plan.servers) {
    if (recorded.has(name) || readHostFile(dir)?.phase !== "joined") continue;
    progress.note(
      `${name} was removed from the cluster; to add it again: tri local kill ${name}, rm -r ${dir}, tri up`,
    );
  }
  const joining = joiningHosts(plan, recorded);
  if (joining.length === 0) return;
  const access = adminAccess(plan);
  // Admit all hosts before starting any, because starting processes would slow down the remaining admissions.
  const admitAll = () => Promise.all(joining.map((host) => admit({ plan, access, host }, recorded)));
  await progress.step("hosts admitted", admitAll).finally(() => access.client.close());
  await startProcesses(plan, programs);
  const servers = joining.filter(({ role }) => role === "server");
  await Promise.all(
    servers.map((host) => progress.step(`${host.name} joins`, () => finishJoin(plan, host, programs, progress))),
  );
}

interface Join {
  readonly plan: ClusterPlan;
  readonly access: Access;
  readonly host: HostPlan;
}

async function admit(joining: Join, recorded: ReadonlySet<string>): Promise<void> {
  const { dir, name } = joining.host;
  const file = (recorded.has(name) ? readHostFile(dir) : undefined) ?? (await requestJoin(joining));
  if (isFounder(file)) writeHostFile(dir, joinedFile(file));
}

/** Makes an admitted server a voting member, and waits until it is ready. */
async function finishJoin(plan: ClusterPlan, host: HostPlan, programs: Programs, progress: Progress): Promise<void> {
  const file = readHostFile(host.dir);
  if (file?.phase === "admitted") {
    // The host's supervisor already runs the store, which retries until its member has been added.
    const starter = { isRunning: () => hostPid(host, "store") !== undefined, start: async () => {} };
    await becomeMember(host, file, starter, progress.note);
    writeHostFile(host.dir, joinedFile(file));
    await startProcesses(plan, programs);
  }
  await waitReady(host);
}

/** Retries with a new token each time: the response to a successful request may have been lost. */
async function requestJoin(joining: Join): Promise<HostFile> {
  return retryUntil(() => requestJoinOnce(joining), {
    intervalMs: RETRY_MS,
    timeoutMs: JOIN_TIMEOUT_MS,
    retryIf: (error) => error.retryable,
  });
}

/**
 * A host that lost its data directory is still known to the cluster, so the token allows it to replace itself. The
 * token contains the host's address because this process connects on its behalf, through the load balancer.
 */
async function requestJoinOnce({ plan, access, host }: Join): Promise<HostFile> {
  const { name, role, address } = host;
  const token = await createToken(access, role, TOKEN_MS, { replace: name, address });
  try {
    const join = `https://127.0.0.1:${plan.shape.httpsPort}`;
    return await joinCluster(host, { join, token });
  } finally {
    await revokeToken(access, token);
  }
}
