import { Command } from "commander";
import { describeApiStatus, readApiStatus } from "../access/api-status.ts";
import { observeActors } from "../local/actors.ts";
import type { ClusterPlan } from "../local/cluster-plan.ts";
import { observe } from "../local/observe.ts";
import { findCluster, readCluster } from "../local/state.ts";
import { type ClusterStatus, statusOf } from "../local/status.ts";
import { type AccessOptions, withAccess, withClient } from "./access-options.ts";

export function statusCommand(): Command {
  const command = new Command("status")
    .description("show servers, nodes, leaders and addresses")
    .option("-o, --output <format>", "output format: json or text (default)");
  return withAccess(command).action(async (options: AccessOptions & { output?: string }) => {
    const isJson = options.output === "json";
    const plan = selectedLocalCluster(options, command.getOptionValueSource("dataDir") === "cli");
    if (plan === undefined) {
      const status = await withClient(options, ({ client }) => readApiStatus(client));
      process.stdout.write(isJson ? `${JSON.stringify(status, null, 2)}\n` : describeApiStatus(status));
      return;
    }
    const [observed, actors] = await Promise.all([observe(plan), isJson ? observeActors(plan) : []]);
    const status = statusOf(plan, observed);
    process.stdout.write(isJson ? `${JSON.stringify({ ...status, actors }, null, 2)}\n` : describe(status));
  });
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
