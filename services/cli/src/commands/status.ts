import { Command } from "commander";
import { observeActors } from "../local/actors.ts";
import { observe } from "../local/observe.ts";
import { readCluster } from "../local/state.ts";
import { type ClusterStatus, statusOf } from "../local/status.ts";
import { type ClusterOption, withCluster } from "./cluster-option.ts";

export function statusCommand(): Command {
  const command = new Command("status")
    .description("show servers, nodes, leaders and addresses")
    .option("-o, --output <format>", "output format: json or text (default)");
  return withCluster(command).action(async (options: ClusterOption & { output?: string }) => {
    const plan = readCluster(options.cluster);
    const isJson = options.output === "json";
    const [observed, actors] = await Promise.all([observe(plan), isJson ? observeActors(plan) : []]);
    const status = statusOf(plan, observed);
    process.stdout.write(isJson ? `${JSON.stringify({ ...status, actors }, null, 2)}\n` : describe(status));
  });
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
