import { DEPLOYMENTS, NODES, type Node } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type Verdict, hasBackupAlert, unknownVerdict } from "@trireme/health";
import { Command } from "commander";
import { describeApiStatus, readApiStatus } from "../../access/api-status.ts";
import { damageText, machineDamage } from "../../addresses/store-damage.ts";
import { formatVerdict, isFailure, readOutage, readVerdict } from "../../access/verdict.ts";
import { painter, plainLine } from "../../colour.ts";
import { channelWarnings } from "../../access/failing-channels.ts";
import { checkNodeEscapes } from "../../doctor/escapes.ts";
import { formatLosses, readLosses } from "../../forecast/losses.ts";
import { observeActors } from "../../local/actors.ts";
import { adminAccess } from "../../local/api.ts";
import type { ClusterPlan, HostPlan } from "../../local/cluster-plan.ts";
import { observe } from "../../local/observe.ts";
import { findCluster, readCluster } from "../../local/state.ts";
import { type ClusterStatus, statusOf } from "../../local/status.ts";
import { isRunning, localVerdict } from "./verdict.ts";
import { printLine } from "../../objects/output.ts";
import { ignoreForbidden } from "../../objects/scope.ts";
import { isDataDirDenied } from "../../service-settings.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { backupWarnings, verificationLines } from "../../volumes/backup-notice.ts";

interface Health {
  readonly verdict: Verdict;
  /** Warnings and forecasts, for the text form. */
  readonly notes?: string;
}

export function statusCommand(): Command {
  const command = new Command("status")
    .description("show the health of the cluster and its services, with servers, nodes and addresses")
    .option("-o, --output <format>", "output format: json or text (default)")
    .addHelpText(
      "after",
      "\nThe text form exits with 1 while an application is down, or the cluster does not respond.",
    );
  return withAccess(command).action(async (options: AccessOptions & { output?: string }) => {
    const isJson = options.output === "json";
    const print = ({ verdict, notes = "" }: Health, status: object, text: string): void => {
      if (isJson) return printLine(JSON.stringify({ ...status, health: verdict }, null, 2));
      process.stdout.write(`${formatVerdict(verdict, painter(process.stdout)).join("\n")}${notes}\n${text}`);
      if (isFailure(verdict)) process.exitCode = 1;
    };
    const plan = selectedLocalCluster(options, command.getOptionValueSource("dataDir") === "cli");
    if (plan !== undefined) {
      const [observed, actors, health] = await Promise.all([
        observe(plan),
        isJson ? observeActors(plan) : [],
        localHealth(plan, isJson),
      ]);
      const status = statusOf(plan, observed);
      return print(health, { ...status, actors }, `\n${describe(status)}`);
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
        const notes = isJson ? "" : await notesOf(client, verdict, status.servers);
        return print({ verdict, notes }, status, `\n${describeApiStatus(status)}`);
      }
      // Throws for a user without access to the namespace.
      await client.resource(DEPLOYMENTS, namespace).list();
      const scope = `This covers project ${namespace}; only an administrator can see the servers and nodes.\n`;
      const lines = [...(await channelWarnings(client, namespace)), ...(await verificationLines(client, namespace))];
      const notes = lines.map((line) => `\n${line}`).join("");
      print({ verdict: await readVerdict(client, namespace), notes }, {}, scope);
    });
  });
}

async function notesOf(
  client: ApiClient,
  verdict: Verdict,
  servers: Parameters<typeof readLosses>[1],
): Promise<string> {
  const nodes = (await client.resource<Node>(NODES).list()).items;
  const escapes = checkNodeEscapes(nodes).map(({ message }) => plainLine(`warning: ${message}; see \`tri doctor\``));
  const warnings = [...escapes, ...(hasBackupAlert(verdict) ? [] : await backupWarnings(client))];
  warnings.push(...(await channelWarnings(client)), ...(await verificationLines(client)));
  return warnings.map((line) => `\n${line}`).join("") + formatLosses(await readLosses(client, servers));
}

async function localHealth(plan: ClusterPlan, isJson: boolean): Promise<Health> {
  if (!plan.hosts.some(isRunning)) {
    const summary = `cluster ${plan.name} does not run; \`tri up\` starts it`;
    return { verdict: { state: "Stopped", summary, problems: [] } };
  }
  const { client } = adminAccess(plan);
  try {
    const verdict = await localVerdict(plan);
    if (isJson || verdict.state === "Unknown") return { verdict };
    const { servers } = await readApiStatus(client);
    // A server that is down leaves the endpoints of the API.
    const ready = ({ address }: HostPlan): boolean => servers.some((it) => it.ready && it.address === address);
    const machines = plan.servers.map((it) => ({ ...it, ready: isRunning(it) && ready(it) }));
    return { verdict, notes: await notesOf(client, verdict, machines) };
  } catch (thrown) {
    return { verdict: unknownVerdict(errorFrom(thrown).message) };
  } finally {
    client.close();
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
