import { DEPLOYMENTS, NODES, type Node } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type Verdict, hasBackupAlert, unknownVerdict } from "@trireme/health";
import { Command } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { type ApiStatus, describeApiStatus, readApiStatus } from "../../shared/access/api-status.ts";
import { readEncryptionWarnings } from "../../shared/addresses/encryption.ts";
import { damageText, machineDamage } from "../../shared/addresses/store-damage.ts";
import { formatVerdict, isFailure, readOutage, readServers, readVerdict } from "../../shared/access/verdict.ts";
import { painter } from "../../shared/colour.ts";
import { checkNodeEscapes } from "../../shared/doctor/escapes.ts";
import { readAddressLine } from "../../admin/forecast/address.ts";
import { formatLosses, readLosses } from "../../admin/forecast/losses.ts";
import { observeActors } from "../../lab/local/actors.ts";
import { adminAccess } from "../../lab/local/api.ts";
import type { ClusterPlan, HostPlan } from "../../lab/local/cluster-plan.ts";
import { observe } from "../../lab/local/observe.ts";
import { findCluster, readCluster } from "../../lab/local/state.ts";
import { type ClusterStatus, localClusterStatus } from "../../lab/local/status.ts";
import { type Machine, formatMachines, readProjects } from "./overview.ts";
import { formatSafeguards, safeguardLines } from "./safeguards.ts";
import { isHostRunning, localVerdict } from "./verdict.ts";
import { budgetWarnings } from "../../admin/users/budget.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { isVerbose } from "../../shared/progress.ts";
import { isDataDirDenied } from "../../shared/service-settings.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { prefersOtherContext } from "../options/target.ts";
import { withVerbose } from "../options/verbose.ts";
import { backupWarnings, verificationLines } from "../../projects/volumes/backup-notice.ts";

const UNSAFE_RUNTIME = "warning: containerd, runc or Node has known security holes; see `tri doctor`";

/** The verdict, and what the text form adds to it if the cluster responds. */
interface Health {
  readonly verdict: Verdict;
  readonly projects?: string;
  readonly nodes?: ApiStatus["nodes"];
  /** Paragraphs of warnings and forecasts. */
  readonly notes?: readonly string[];
}

export function statusCommand(): Command {
  const command = new Command("status")
    .description("show the health of the cluster, its projects with their URLs, and its machines")
    .option("-o, --output <format>", "output format: json or text (default)")
    .addHelpText(
      "after",
      "\nThe text form exits with 1 while an application is down, or a second server runs on the data of a database.\nIt also fails if the cluster does not respond.",
    );
  withVerbose(command, "also show addresses, process IDs, the safeguards, and all that the loss of a node costs");
  return withAccess(command).action(async (options: AccessOptions & { output?: string }) => {
    const isJson = options.output === "json";
    const print = ({ verdict, projects = "", notes = [] }: Health, status: object, machines: string): void => {
      if (isJson) return printLine(JSON.stringify({ ...status, health: verdict }, null, 2));
      const summary = formatVerdict(verdict, painter(process.stdout)).join("\n");
      const paragraphs = [summary, projects, machines, isVerbose() ? formatSafeguards(verdict) : "", ...notes];
      printLine(paragraphs.flatMap((text) => text.trim() || []).join("\n\n"));
      if (isFailure(verdict)) process.exitCode = 1;
    };
    const plan = selectedLocalCluster(options, command.getOptionValueSource("dataDir") === "cli");
    if (plan !== undefined) {
      const [observed, actors, health] = await Promise.all([
        observe(plan),
        isJson ? observeActors(plan) : [],
        localHealth(plan, isJson),
      ]);
      const status = localClusterStatus(plan, observed);
      return print(health, { ...status, actors }, isVerbose() ? describe(status) : localMachines(status, health));
    }
    // Before the request, which fails if the damage has stopped the API.
    const isOwn = (options.context ?? options.kubeconfig) === undefined && !isDataDirDenied(options.dataDir);
    const damage = isOwn ? machineDamage(options.dataDir) : undefined;
    if (damage !== undefined) process.stderr.write(`warning: ${damageText(damage)}\n`);
    await withClient(options, async ({ client, namespace }) => {
      // The user of one project may not list the machines.
      const isLimited = !isJson && namespace !== "default";
      const request = readApiStatus(client);
      let status;
      try {
        status = await (isLimited ? ignoreForbidden(request) : request);
      } catch (thrown) {
        const verdict = await readOutage(client);
        if (verdict === undefined) throw thrown;
        // Also for JSON, which lacks the machines.
        process.exitCode = 1;
        return print({ verdict }, {}, "");
      }
      if (status !== undefined) {
        const verdict = await readVerdict(client, undefined);
        if (isJson) return print({ verdict }, status, "");
        const machines = isVerbose() ? describeApiStatus(status) : await remoteMachines(client, status);
        const [health, address, encryption] = await Promise.all([
          withDetails(client, verdict, status.servers),
          readAddressLine(client),
          readEncryptionWarnings(client),
        ]);
        const notes = [...(health.notes ?? []), ...encryption];
        return print({ ...health, notes }, status, `${machines.trimEnd()}\n${address}`);
      }
      // Throws for a user without access to the namespace.
      await client.resource(DEPLOYMENTS, namespace).list();
      const scope = `This covers project ${namespace}; only an administrator can see the servers and nodes.`;
      const verdict = await readVerdict(client, namespace);
      const lines = [...safeguardLines(verdict), ...(await verificationLines(client, namespace))];
      const projects = verdict.state === "Unknown" ? "" : await readProjects(client, namespace);
      print({ verdict, projects, notes: [lines.join("\n")] }, {}, scope);
    });
  });
}

async function withDetails(
  client: Access["client"],
  verdict: Verdict,
  servers: Parameters<typeof readLosses>[1],
): Promise<Health> {
  const [projects, nodes, backups, budgets, verifications, losses = []] = await Promise.all([
    // The states of the projects may be stale.
    verdict.state === "Unknown" ? "" : readProjects(client, undefined),
    client.resource<Node>(NODES).list(),
    hasBackupAlert(verdict) ? [] : backupWarnings(client),
    budgetWarnings(client),
    verificationLines(client),
    readLosses(client, servers),
  ]);
  const escapes = checkNodeEscapes(nodes.items).length > 0 ? [UNSAFE_RUNTIME] : [];
  const serious = losses.filter(({ cost }) => isVerbose() || (cost !== "a pause" && cost !== "nothing"));
  const warnings = [...backups, ...safeguardLines(verdict), ...budgets, ...escapes, ...verifications];
  return { verdict, projects, notes: [formatLosses(serious), warnings.join("\n")] };
}

async function localHealth(plan: ClusterPlan, isJson: boolean): Promise<Health> {
  if (!plan.hosts.some(isHostRunning)) {
    const summary = `cluster ${plan.name} does not run; \`tri up\` starts it`;
    return { verdict: { state: "Stopped", summary, problems: [] } };
  }
  const { client } = adminAccess(plan);
  try {
    const verdict = await localVerdict(plan);
    if (isJson || verdict.state === "Unknown") return { verdict };
    const { nodes, servers } = await readApiStatus(client);
    // A server that is down leaves the endpoints of the API.
    const ready = ({ address }: HostPlan): boolean => servers.some((it) => it.ready && it.address === address);
    const machines = plan.servers.map((it) => ({ ...it, ready: isHostRunning(it) && ready(it) }));
    return { ...(await withDetails(client, verdict, machines)), nodes };
  } catch (thrown) {
    return { verdict: unknownVerdict(errorFrom(thrown).message) };
  } finally {
    client.close();
  }
}

const nodeOf = ({ name, ready, cordoned }: ApiStatus["nodes"][number]): Machine => ({
  name,
  remarks: [!ready && "not ready", cordoned && "cordoned"],
});

function localMachines({ kubeconfig, nodes, servers }: ClusterStatus, health: Health): string {
  const ofServers = servers.map(({ name, leader, pids }) => ({
    name,
    remarks: [leader && "leader", pids.supervisor === null && "stopped"],
  }));
  const ofNodes = nodes.map(({ name, pids }) => {
    const known = health.nodes?.find((one) => one.name === name);
    return pids.supervisor === null ? { name, remarks: ["stopped"] } : known ? nodeOf(known) : { name, remarks: [] };
  });
  const faults = servers.flatMap(({ name, removed, damaged }) =>
    [removed ?? damaged ?? []].flat().map((text) => `${name}: ${text}`),
  );
  return formatMachines(ofServers, ofNodes, ["kubeconfig", kubeconfig]) + faults.join("\n");
}

async function remoteMachines(client: ApiClient, { apiAddress, nodes, servers }: ApiStatus): Promise<string> {
  // The endpoints of the API lack a server that is down.
  const members = (await readServers(client))?.servers.map(({ name, problem, raft }) => ({
    name,
    remarks: [raft?.role === "leader" && "leader", problem !== undefined && "not responding"],
  }));
  const listed = servers.map(({ name, ready }) => ({ name, remarks: [!ready && "not ready"] }));
  return formatMachines(members ?? listed, nodes.map(nodeOf), ["api", apiAddress]);
}

/** Returns the local cluster that `--cluster` names, or else the default one unless another cluster is selected. */
function selectedLocalCluster(
  { cluster, context, kubeconfig }: AccessOptions,
  hasDataDir: boolean,
): ClusterPlan | undefined {
  if (context !== undefined || kubeconfig !== undefined) return undefined;
  if (cluster !== undefined) return readCluster(cluster);
  return hasDataDir || prefersOtherContext() ? undefined : findCluster("local");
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
        [it.removed ?? it.damaged ?? []]
          .flat()
          .map((note) => `\n${" ".repeat(12)}${note}`)
          .join(""),
    ),
    ...(status.servers.some((it) => it.leader) ? [] : ["store       leader unknown: no leader responded in time"]),
    ...status.nodes.map((it) => `${it.name.padEnd(11)} ${it.address}  ${running(it.pids)}`),
    ...Object.entries(status.elections).map(([name, holder]) => `${name.padEnd(11)} elected: ${holder}`),
  ];
  return `${lines.join("\n")}\n`;
}
