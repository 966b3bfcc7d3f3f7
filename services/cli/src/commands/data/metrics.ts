import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ENDPOINTSLICES, type EndpointSlice, NODES, type Node, PODS, type Pod } from "@trireme/api";
import { Command, Option } from "commander";
import { readProxyUrl } from "../../docker/forwarder.ts";
import { withAdminClient } from "../../local/api.ts";
import { apiAddressOf } from "../../local/cluster-plan.ts";
import { readCluster } from "../../local/state.ts";
import { outsideConfig } from "../../monitoring/prometheus-config.ts";
import { type ClusterOption, withCluster } from "../options/cluster-option.ts";

interface ConfigOptions extends ClusterOption {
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
    .option("--ca-file <file>", "path of the cluster's CA on the Prometheus server (default: the local cluster's file)")
    .option("--node-ca-file <file>", "path of the CA of the nodes' certificates on the Prometheus server")
    .option("--token-file <file>", "a token of ServiceAccount monitoring/prometheus; see deploy/prometheus", "token")
    .addOption(new Option("--admin", "use the administrator's certificate instead, for a trial").conflicts("tokenFile"))
    .option(
      "--static",
      "list the current targets, for Prometheus builds without Kubernetes discovery such as Debian's",
    );
  const command = new Command("metrics").description("connect a Prometheus server outside the cluster");
  command.addCommand(
    withCluster(config).action(async (options: ConfigOptions) => {
      const plan = readCluster(options.cluster);
      const inside = readFileSync(join(process.env["TRIREME_ROOT"] ?? ".", "deploy/prometheus/prometheus.yml"), "utf8");
      const { tokenFile, caFile = `${plan.dir}/pki/ca.crt`, nodeCaFile = `${plan.dir}/pki/node-ca.crt` } = options;
      const identity = options.admin && `${plan.dir}/pki/admin`;
      const proxyUrl = plan.shape.driver === "docker" ? readProxyUrl(plan) : undefined;
      const common = { apiServer: apiAddressOf(plan), caFile, nodeCaFile, tokenFile, identity, proxyUrl };
      if (options.static !== true) {
        process.stdout.write(outsideConfig(inside, common));
        return;
      }
      const [nodes, slices, pods] = await withAdminClient(plan, (client) =>
        Promise.all([
          client.resource<Node>(NODES).list(),
          client.resource<EndpointSlice>(ENDPOINTSLICES).list(),
          client.resource<Pod>(PODS).list(),
        ]),
      );
      const found = { nodes: nodes.items, slices: slices.items, pods: pods.items };
      process.stdout.write(outsideConfig(inside, { ...common, found }));
    }),
  );
  return command;
}
