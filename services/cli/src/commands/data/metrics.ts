import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ENDPOINTSLICES, type EndpointSlice, NODES, type Node, PODS, type Pod } from "@trireme/api";
import { Command, Option } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { readProxyUrl } from "../../lab/docker/forwarder.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { outsideConfig } from "../../admin/monitoring/prometheus-config.ts";
import type { Discovered } from "../../admin/monitoring/targets.ts";
import { readEndpoint } from "../../admin/users/kubeconfig.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";

interface ConfigOptions extends AccessOptions {
  readonly caFile?: string;
  readonly nodeCaFile?: string;
  readonly tokenFile: string;
  readonly admin?: true;
  readonly static?: boolean;
}

/** `metrics`: monitoring from outside the cluster. */
export function metricsCommand(): Command {
  const config = new Command("prometheus-config")
    .description("print a configuration for a Prometheus server outside the cluster")
    .option(
      "--ca-file <file>",
      "path of the cluster's CA on the Prometheus server (default: ca.crt, or a local cluster's file)",
    )
    .option("--node-ca-file <file>", "path of the CA of the nodes' certificates on the Prometheus server")
    .option("--token-file <file>", "a token of ServiceAccount monitoring/prometheus; see deploy/prometheus", "token")
    .addOption(new Option("--admin", "use a local cluster's administrator instead, for a trial").conflicts("tokenFile"))
    .option(
      "--static",
      "list the current targets, for Prometheus builds without Kubernetes discovery such as Debian's",
    );
  const command = new Command("metrics").description("connect a Prometheus server outside the cluster");
  withAccess(config).action((options: ConfigOptions) => withClient(options, (access) => printConfig(access, options)));
  return command.addCommand(config);
}

async function printConfig(access: Access, options: ConfigOptions): Promise<void> {
  const plan = localClusterOf(access);
  if (options.admin && plan === undefined) {
    throw cliError("usage", "--admin needs a local cluster", { fix: "use --token-file" });
  }
  const inside = readFileSync(join(process.env["TRIREME_ROOT"] ?? ".", "deploy/prometheus/prometheus.yml"), "utf8");
  const pki = plan === undefined ? "" : `${plan.dir}/pki/`;
  const { tokenFile, caFile = `${pki}ca.crt`, nodeCaFile = `${pki}node-ca.crt` } = options;
  const { servers } = await readEndpoint(access, undefined);
  const config = outsideConfig(inside, {
    apiServer: `https://${servers[0]}`,
    caFile,
    nodeCaFile,
    tokenFile,
    identity: options.admin && `${pki}admin`,
    proxyUrl: plan?.shape.driver === "docker" ? readProxyUrl(plan) : undefined,
    ...(options.static === true && { found: await discover(access) }),
  });
  process.stdout.write(config);
  if (plan !== undefined) return;
  process.stderr.write("The machines admit Prometheus after: tri cluster set network.metrics-clients=ITS_ADDRESS\n");
}

async function discover({ client }: Access): Promise<Discovered> {
  const [nodes, slices, pods] = await Promise.all([
    client.resource<Node>(NODES).list(),
    client.resource<EndpointSlice>(ENDPOINTSLICES).list(),
    client.resource<Pod>(PODS).list(),
  ]);
  return { nodes: nodes.items, slices: slices.items, pods: pods.items };
}
