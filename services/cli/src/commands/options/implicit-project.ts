import type { Command } from "commander";
import { projectFiles, requireProjectFiles } from "../../compose/read.ts";
import { cliError } from "../../errors/problem.ts";
import { usualCluster } from "./access-options.ts";

/** The project and the cluster of `up` or `down` without `-f`. */
export interface ImplicitProject {
  readonly file: string[];
  /** The name of a local cluster. Undefined for the server of this machine. */
  readonly cluster: string | undefined;
}

const LOCAL_OPTIONS = ["driver", "small", "servers", "nodes", "offline", "online"];

/**
 * Returns the project of the working directory, if there is one. Parent folders count only for `tri compose`, so that a
 * compose file in a home folder does not change what `tri up` and `tri down` do below it. Throws if other commands would
 * use a remote cluster: `up` must neither deploy there nor start a second cluster without an option.
 */
export function implicitProject(command: Command): ImplicitProject | undefined {
  const { cluster = "local", asCompose } = command.opts<{ cluster?: string; asCompose?: boolean }>();
  const file = asCompose ? requireProjectFiles() : projectFiles();
  if (file === undefined) return undefined;
  const isGiven = (key: string): boolean => command.getOptionValueSource(key) === "cli";
  const isSelected = ["cluster", "context", "kubeconfig", "dataDir", ...LOCAL_OPTIONS].some(isGiven);
  if (isSelected || process.env.TRIREME_CLUSTER) return { file, cluster };
  const usual = usualCluster();
  if (!("context" in usual)) return { file, cluster: usual.local };
  const remote = command.name() === "up" ? "`tri apply` deploys the project" : "`tri delete -f .` removes the project";
  throw cliError("usage", `the current context "${usual.context}" is not a cluster of this machine`, {
    fix: `${remote} there; \`tri ${command.name()} --cluster local\` uses the local cluster`,
  });
}
