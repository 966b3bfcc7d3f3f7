import { type ConfigMap, type Node, isNodeReady } from "@trireme/api";
import { TriremeError, pollUntil } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { HOST_LABEL, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { waitReady } from "@trireme/machine";
import { hostRecordName } from "@trireme/pki";
import type { Progress } from "../../shared/progress.ts";
import { tryGet, withAdminClient } from "./api.ts";
import type { ClusterPlan } from "./cluster-plan.ts";
import { findElections } from "./elections.ts";
import { requireStores } from "./hosts.ts";

/** Startup usually takes seconds, but minutes on an overloaded machine. */
const READY_TIMEOUT_MS = 120_000;
/** Poll interval. Not shorter, because requests take CPU time from the starting cluster. */
const POLL_MS = 100;

/**
 * Waits until a server is reachable through the load balancer and ready to accept joins. Returns the names of the hosts
 * that have already joined.
 */
export async function waitForApi(plan: ClusterPlan, isNew: boolean, progress: Progress): Promise<ReadonlySet<string>> {
  return withAdminClient(plan, (client) =>
    progress.step("API ready", async () => {
      if (isNew) await waitForBootstrap(plan, client);
      return waitForServerRecord(plan, client);
    }),
  );
}

/** Waits until every node is Ready and the control plane has its leaders. */
export async function waitForNodes(plan: ClusterPlan, progress: Progress): Promise<void> {
  await withAdminClient(plan, async (client) => {
    await progress.step("nodes ready", () => waitForNodesReady(plan, client));
    await progress.step("controllers ready", () => waitForLeaders(plan, client));
  });
}

/** Waits until the first server of a new cluster has created the default objects. The settings are created last. */
async function waitForBootstrap(plan: ClusterPlan, client: ApiClient): Promise<void> {
  // Polling the server directly is much cheaper than failed requests through the load balancer.
  await waitReady({ ...plan.servers[0]!, withNode: undefined });
  const path = `/api/v1/namespaces/${SETTINGS_CONFIGMAP.namespace}/configmaps/${SETTINGS_CONFIGMAP.name}`;
  await poll(
    async () => (await tryGet(client, path)) !== undefined,
    () => ["the default objects were not created", `see control.log in ${plan.dir}/hosts/server1/log`],
  );
}

function waitForLeaders(plan: ClusterPlan, client: ApiClient): Promise<void> {
  return poll(
    () => findElections(client).then((leaders) => "scheduler" in leaders && "controllers" in leaders),
    () => ["scheduler and controllers have no leader", `see control.log in ${plan.dir}/hosts/server1/log`],
  );
}

/** Waits for a server's host record. The first server of a new cluster creates its own before it accepts joins. */
async function waitForServerRecord(plan: ClusterPlan, client: ApiClient): Promise<ReadonlySet<string>> {
  const path = `/api/v1/namespaces/kube-system/configmaps?labelSelector=${HOST_LABEL}`;
  let records: readonly ConfigMap[] = [];
  await poll(
    async () => {
      requireStores(plan, plan.servers);
      records = (await tryGet<{ items: ConfigMap[] }>(client, path))?.items ?? [];
      return records.some((record) => record.data?.["role"] === "server");
    },
    () => ["no server is ready", `see control.log and store.log in ${plan.dir}/hosts/server1/log`],
  );
  const recorded = new Set(records.map(({ metadata }) => metadata.name));
  return new Set(plan.hosts.map(({ name }) => name).filter((name) => recorded.has(hostRecordName(name))));
}

async function waitForNodesReady(plan: ClusterPlan, client: ApiClient): Promise<void> {
  let missing: string[] = plan.nodes.map((node) => node.name);
  await poll(
    async () => {
      const nodes = await tryGet<{ items: Node[] }>(client, "/api/v1/nodes");
      const ready = new Set((nodes?.items ?? []).filter(isNodeReady).map((node) => node.metadata?.name));
      missing = plan.nodes.map((node) => node.name).filter((name) => !ready.has(name));
      return missing.length === 0;
    },
    () => [`not ready: ${missing.join(", ")}`, `see agent.log in ${plan.dir}/hosts/${missing[0]}/log`],
  );
}

/** Polls until `done` returns true. Throws Timeout with the message and fix returned by `problem`. */
async function poll(done: () => Promise<boolean>, problem: () => [message: string, fix: string]): Promise<void> {
  if (await pollUntil(done, { intervalMs: POLL_MS, timeoutMs: READY_TIMEOUT_MS })) return;
  const [message, fix] = problem();
  throw new TriremeError("Timeout", message, { fix });
}
