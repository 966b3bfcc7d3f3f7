import {
  DEPLOYMENTS,
  EVENTS,
  type Event,
  NODES,
  type Node,
  PODS,
  PROJECTS,
  type Pod,
  type Project,
} from "@trireme/api";
import { errorFrom, ignoring } from "@trireme/base";
import { isVolumeFailing } from "@trireme/diagnosis";
import { Command } from "commander";
import type { Access } from "../../access/access.ts";
import { describeApiStatus, readApiStatus } from "../../access/api-status.ts";
import { plainLine } from "../../colour.ts";
import { recoveryKeyWarnings } from "../../backup/recovery-files.ts";
import { checkNodeEscapes } from "../../doctor/escapes.ts";
import { formatLosses, readLosses } from "../../forecast/losses.ts";
import { observeActors } from "../../local/actors.ts";
import { adminAccess, tryGetText } from "../../local/api.ts";
import type { ClusterPlan, HostPlan } from "../../local/cluster-plan.ts";
import { hostPid } from "../../local/keeper.ts";
import { observe } from "../../local/observe.ts";
import { findCluster, readCluster } from "../../local/state.ts";
import { type ClusterStatus, statusOf } from "../../local/status.ts";
import { listWorkloads } from "../../objects/resolve.ts";
import { printLine } from "../../objects/output.ts";
import { createScope, ignoreForbidden } from "../../objects/scope.ts";
import { type HealthFacts, describeHealth } from "../../project/health.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { backupWarnings } from "../../volumes/backup-notice.ts";

export function statusCommand(): Command {
  const command = new Command("status")
    .description("show the health of the cluster and its services, with servers, nodes and addresses")
    .option("-o, --output <format>", "output format: json or text (default)");
  return withAccess(command).action(async (options: AccessOptions & { output?: string }) => {
    const isJson = options.output === "json";
    const plan = selectedLocalCluster(options, command.getOptionValueSource("dataDir") === "cli");
    if (plan === undefined) {
      await withClient(options, async (access) => {
        // The user of one project may not list the machines.
        const isLimited = !isJson && access.namespace !== "default";
        const request = readApiStatus(access.client);
        const status = await (isLimited ? ignoreForbidden(request) : request);
        if (status === undefined) return printLine(await projectHealth(access));
        const text = isJson ? undefined : `${await healthOf(access, status)}\n\n${describeApiStatus(status)}`;
        process.stdout.write(text ?? `${JSON.stringify(status, null, 2)}\n`);
      });
      return;
    }
    const [observed, actors, health] = await Promise.all([
      observe(plan),
      isJson ? observeActors(plan) : [],
      isJson ? "" : localHealth(plan),
    ]);
    const status = statusOf(plan, observed);
    process.stdout.write(
      isJson ? `${JSON.stringify({ ...status, actors }, null, 2)}\n` : `${health}\n\n${describe(status)}`,
    );
  });
}

async function projectHealth(access: Access): Promise<string> {
  // Throws for a user without access to the namespace, whose lists of services would be empty.
  await access.client.resource(DEPLOYMENTS, access.namespace).list();
  return `${await healthOf(access, {})}\nThis covers project ${access.namespace}; only an administrator can see the servers and nodes.`;
}

async function healthOf(access: Access, machines: Omit<HealthFacts, "workloads">): Promise<string> {
  const found = await listWorkloads(createScope(access, { allNamespaces: machines.nodes !== undefined }));
  const namespace = machines.nodes ? undefined : access.namespace;
  const failingMounts = (await ignoreForbidden(listFailingMounts(access, namespace))) ?? [];
  const health = plainLine(
    describeHealth({
      ...machines,
      failingMounts,
      workloads: found.map(({ object, resource: { kind } }) => ({ ...object, kind })),
    }),
  );
  const projects = access.client.resource<Project>(PROJECTS, namespace);
  // Ready pods may serve the errors of a release that was not rolled back.
  const failed = ((await ignoring(["Forbidden", "NotFound"], projects.list()))?.items ?? [])
    .filter(({ status }) => status?.phase === "Failed")
    .map(({ metadata, status }) =>
      plainLine(`warning: the last release of ${metadata.name} has failed: ${status?.message}`),
    );
  const nodes = machines.nodes ? (await access.client.resource<Node>(NODES).list()).items : [];
  const escapes = checkNodeEscapes(nodes).map(({ message }) => plainLine(`warning: ${message}; see \`tri doctor\``));
  const losses = machines.servers && (await readLosses(access.client, machines.servers));
  const ofKey = (await ignoreForbidden(recoveryKeyWarnings(access.client))) ?? [];
  return (
    [health, ...failed, ...escapes, ...ofKey, ...(await backupWarnings(access.client))].join("\n") +
    formatLosses(losses)
  );
}

async function listFailingMounts({ client }: Access, namespace: string | undefined): Promise<Pod[]> {
  const { items } = await client
    .resource<Event>(EVENTS, namespace)
    .list({ fieldSelector: "reason=VolumeConditionAbnormal" });
  const uids = new Set(items.filter((one) => isVolumeFailing(one, Date.now())).map((one) => one.involvedObject.uid));
  if (uids.size === 0) return [];
  return (await client.resource<Pod>(PODS, namespace).list()).items.filter(({ metadata }) => uids.has(metadata.uid));
}

/** How long the API of a local cluster may take to respond. */
const API_TIMEOUT_MS = 5_000;

async function localHealth(plan: ClusterPlan): Promise<string> {
  const isRunning = (host: HostPlan): boolean => hostPid(host, "supervisor") !== undefined;
  if (!plan.hosts.some(isRunning)) return `Stopped: cluster ${plan.name} does not run; \`tri up\` starts it.`;
  const access = adminAccess(plan);
  try {
    if ((await tryGetText(access.client, "/readyz", API_TIMEOUT_MS)) === undefined)
      return "Not healthy: the API does not respond; `tri up` starts the hosts that are down.";
    const { servers, nodes } = await readApiStatus(access.client);
    // A server that is down leaves the endpoints of the API.
    const ready = ({ address }: HostPlan): boolean => servers.some((it) => it.ready && it.address === address);
    return await healthOf(access, {
      nodes,
      servers: plan.servers.map((it) => ({ ...it, ready: isRunning(it) && ready(it) })),
    });
  } catch (thrown) {
    return `Not healthy: ${plainLine(errorFrom(thrown).message)}.`;
  } finally {
    access.client.close();
  }
}

/** Returns the local cluster that `--cluster` names, or else the default one unless an option selects another cluster. */
function selectedLocalCluster(
  { cluster, context, kubeconfig }: AccessOptions,
  hasDataDir: boolean,
): ClusterPlan | undefined {
  if (context !== undefined || kubeconfig !== undefined) return undefined;
  if (cluster !== undefined) return readCluster(cluster);
  return hasDataDir ? undefined : findCluster("local");
}

function describe(status: ClusterStatus): string {
  const running = (pids: Readonly<Record<string, number | null>>): string =>
    Object.entries(pids)
      .map(([name, pid]) => `${name} ${pid ?? "-"}`)
      .join("  ");
  const lines = [
    `api         ${status.apiAddress}, gRPC ${status.grpcAddress} (balancer ${status.balancer.pid ?? "-"})`,
    `kubeconfig  ${status.kubeconfig}`,
    ...status.servers.map(
      (it) =>
        `${it.name.padEnd(11)} ${it.address}  ${running(it.pids)}${it.leader ? "  leader" : ""}` +
        (it.removed === undefined ? "" : `\n${" ".repeat(12)}${it.removed}`),
    ),
    ...(status.servers.some((it) => it.leader) ? [] : ["store       leader unknown: no leader responded in time"]),
    ...status.nodes.map((it) => `${it.name.padEnd(11)} ${it.address}  ${running(it.pids)}`),
    ...Object.entries(status.elections).map(([name, holder]) => `${name.padEnd(11)} elected: ${holder}`),
  ];
  return `${lines.join("\n")}\n`;
}
