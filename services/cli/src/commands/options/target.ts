/** The project and the cluster of `up` and `down`. */
import { existsSync } from "node:fs";
import { loadKubeconfig } from "@trireme/client";
import { chooseCluster } from "../../shared/access/choose-cluster.ts";
import { projectFiles, requireProjectFiles } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { localClusterAt } from "../../lab/local/api.ts";
import { STATE_ROOT, SYSTEM_STATE_ROOT } from "../../lab/local/state.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { type AccessOptions, describeContext, isServer, kubeconfigFiles, selectsDataDir } from "./access-options.ts";

export interface Target {
  /** For messages, such as "the local cluster". */
  readonly name: string;
  /** The name of the local cluster, which may not exist yet. Undefined for any other cluster. */
  readonly local?: string | undefined;
  /** Whether the current context selects the cluster, and no option does. */
  readonly isCurrentContext?: boolean;
  /** The options that select the cluster and its credentials for `withClient`. */
  readonly access: AccessOptions;
}

/**
 * Returns the files of `-f`, or else those of the working directory's project. Parent folders count only for
 * `tri compose`, so that a compose file in a home folder does not change what `tri up` and `tri down` do below it.
 */
export function filesOf({ file, asCompose }: { file?: string[]; asCompose?: boolean }): string[] | undefined {
  return file ?? (asCompose ? requireProjectFiles() : projectFiles());
}

export function localTarget(cluster: string, dataDir: string): Target {
  return { name: localName(cluster), local: cluster, access: { cluster, dataDir } };
}

/** Whether the everyday commands prefer the current context, which is that of another cluster, to the local one. */
export function prefersOtherContext(): boolean {
  const { address, context } = describeContext(loadKubeconfig(kubeconfigFiles().filter(existsSync)));
  return chooseCluster({ own: "local", context }, false) === "context" && localClusterAt(address)?.name !== "local";
}

const localName = (cluster: string): string => `the local cluster${cluster === "local" ? "" : ` ${cluster}`}`;

/**
 * Returns the cluster that the everyday commands use once `up` has run. Unlike them, it never falls back to a context
 * that Trireme did not create: it throws if KUBECONFIG selects one, and otherwise prefers this machine.
 */
export function selectTarget(access: AccessOptions): Target {
  const { cluster, dataDir, kubeconfig } = access;
  const isNamed = (access.context ?? kubeconfig) !== undefined;
  const server = { name: "the cluster of this server", access };
  if (!isNamed && cluster !== undefined) return localTarget(cluster, dataDir);
  if (!isNamed && selectsDataDir(access)) return server;
  const config = loadKubeconfig(kubeconfig === undefined ? kubeconfigFiles().filter(existsSync) : [kubeconfig]);
  const { address, context } = describeContext(config, access.context);
  const own = isServer(dataDir) ? "server" : "local";
  if (!isNamed && chooseCluster({ own, context }, false) !== "context") {
    if (own === "server") return server;
    if (context !== undefined)
      printNote(`Trireme did not create the current context; --context ${context.name} uses it`);
    return localTarget("local", dataDir);
  }
  if (!isNamed && !context!.isTrireme) {
    throw cliError("usage", `KUBECONFIG selects the context "${context!.name}", which Trireme did not create`, {
      fix: `add --context ${context!.name} to use it, or --cluster local for the local cluster`,
    });
  }
  const local = localClusterAt(address)?.name;
  if (local !== undefined) return { name: localName(local), local, access };
  // A purge leaves the merged context behind. For other users than root, it may be that of root's cluster.
  const seesAll = STATE_ROOT === SYSTEM_STATE_ROOT || !existsSync(SYSTEM_STATE_ROOT);
  const isPurged = seesAll && context?.name === "trireme-local" && address.startsWith("127.0.0.1:");
  if (isPurged && !isNamed) return localTarget("local", dataDir);
  return { name: `${context?.name ?? "the cluster"} at ${address}`, isCurrentContext: !isNamed, access };
}
