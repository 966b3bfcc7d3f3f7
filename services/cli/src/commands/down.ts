import { Command, Option } from "commander";
import { type ComposeOptions, withComposeOptions } from "../compose/read.ts";
import { cliError } from "../errors/problem.ts";
import { down, purge } from "../local/down.ts";
import { requireRoot, withClusterLock } from "../local/guards.ts";
import { findCluster } from "../local/state.ts";
import { createProgress } from "../progress.ts";
import { type ClusterOption, DATA_DIR, collect, withCluster } from "./cluster-option.ts";
import { deleteFiles } from "./delete.ts";
import { inScope } from "./scope-options.ts";

interface DownOptions extends ClusterOption, ComposeOptions {
  readonly file?: string[];
  readonly volumes?: boolean;
  readonly purge: boolean;
}

export function downCommand(): Command {
  const command = new Command("down")
    .description("stop the local cluster and its containers; with -f, remove only an application")
    .addOption(
      new Option("-f, --file <file>", "compose file, manifest or folder; repeatable")
        .argParser(collect)
        .conflicts("purge"),
    )
    .option("-v, --volumes", "with -f: also delete the volumes of the application, with their data")
    .option("--purge", "delete the cluster with all its data", false);
  return withCluster(withComposeOptions(command)).action(async (options: DownOptions) => {
    requireRoot();
    const { file } = options;
    if (file !== undefined) {
      const deletion = { ...options, dataDir: DATA_DIR, cascade: "background", ignoreNotFound: true } as const;
      return inScope(deletion, (scope) => deleteFiles(scope, file, deletion));
    }
    if (options.volumes || options.projectName !== undefined) {
      throw cliError("usage", "--volumes and -p require -f", { fix: "add -f compose.yaml to remove an application" });
    }
    await withClusterLock(options.cluster, async () => {
      const plan = findCluster(options.cluster);
      if (plan === undefined) {
        process.stdout.write(`there is no local cluster "${options.cluster}"\n`);
        return;
      }
      const progress = createProgress();
      if (options.purge) {
        await purge(plan, progress);
        process.stdout.write(
          `cluster ${plan.name} is deleted, including its data. Installed packages and the caches of this checkout ` +
            "(.tools, .build, node_modules) stay\n",
        );
      } else {
        await down(plan, progress);
        process.stdout.write(`cluster ${plan.name} is stopped. Its data stays in ${plan.dir}; ./tri up restarts it\n`);
      }
    });
  });
}
