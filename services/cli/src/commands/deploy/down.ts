import { dnsLabel } from "@trireme/compose";
import { Command, Option } from "commander";
import { removeCopy } from "../../clones/copies.ts";
import { type ComposeOptions, withComposeOptions } from "../../compose/read.ts";
import { containerOf } from "../../docker/container.ts";
import { cliError } from "../../errors/problem.ts";
import { localClusterAt } from "../../local/api.ts";
import { down, purge } from "../../local/down.ts";
import { requireControl, withClusterLock } from "../../local/guards.ts";
import { findCluster, requireReadable } from "../../local/state.ts";
import { installedRelease } from "../../machine/release.ts";
import { printLine } from "../../objects/output.ts";
import { createProgress } from "../../progress.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { collect } from "../options/cluster-option.ts";
import { deleteFiles } from "../change/delete.ts";
import { implicitProject } from "../options/implicit-project.ts";
import { inScope } from "../options/scope-options.ts";

interface DownOptions extends AccessOptions, ComposeOptions {
  readonly file?: string[];
  readonly volumes?: boolean;
  readonly all?: boolean;
  readonly purge: boolean;
}

export function downCommand(): Command {
  const command = new Command("down")
    .description("remove the project of this folder or of -f; elsewhere, stop the local cluster and its containers")
    .addOption(
      new Option("-f, --file <file>", "compose file, manifest or folder; repeatable")
        .argParser(collect)
        .conflicts("purge"),
    )
    .option("-v, --volumes", "also delete the volumes of the project, with their data")
    .addOption(new Option("--all", "stop the local cluster, also in a project's folder").conflicts("file"))
    .option("--remove-orphans", "include the services and volumes that the compose file does not name")
    .addOption(new Option("--as-compose").hideHelp())
    .option("--purge", "delete the cluster with all its data", false);
  return withAccess(withComposeOptions(command)).action((options: DownOptions) => {
    const selectsOther = ["context", "kubeconfig", "dataDir"].some(
      (key) => command.getOptionValueSource(key) === "cli",
    );
    if (options.file !== undefined) return removeFiles(options.file, options, selectsOther);
    const project = options.purge || options.all ? undefined : implicitProject(command);
    if (project !== undefined)
      return removeProject(project.file, { ...options, cluster: selectsOther ? undefined : project.cluster });
    if (options.volumes || options.projectName !== undefined) return removeNamed(options);
    if (selectsOther) throw cliError("usage", "--context, --kubeconfig and --data-dir require -f");
    return stopCluster(options);
  });
}

const DELETION = { cascade: "background", ignoreNotFound: true, isDown: true } as const;

/** Removes the project of the working directory. */
async function removeProject(files: readonly string[], options: DownOptions): Promise<void> {
  await inScope(options, (scope) => deleteFiles(scope, files, { ...options, ...DELETION }));
  const { cluster } = options;
  if (cluster !== undefined) createProgress().note(`cluster ${cluster} keeps running; \`tri down --all\` stops it`);
}

/** Only a copy can be removed without its file. */
async function removeNamed(options: DownOptions): Promise<void> {
  const { projectName: name, all, purge: isPurged } = options;
  if (name && !all && !isPurged && (await withClient(options, ({ client }) => removeCopy(client, dnsLabel(name)))))
    return;
  throw cliError("usage", "--volumes and -p require -f", { fix: "add -f compose.yaml to remove a project" });
}

function removeFiles(files: readonly string[], options: DownOptions, selectsOther: boolean): Promise<void> {
  return inScope(options, (scope) => {
    // A user of one project has a context with its namespace, and no access to a local cluster.
    const isProjectUser = scope.namespace !== "default" && process.getuid?.() !== 0;
    const isSelected = selectsOther || isProjectUser || options.cluster !== undefined;
    if (!isSelected) checkUnambiguous(scope.client.currentServer);
    return deleteFiles(scope, files, { ...options, ...DELETION });
  });
}

async function stopCluster({ cluster = "local", purge: isPurged }: DownOptions): Promise<void> {
  await withClusterLock(cluster, async () => {
    const plan = findCluster(cluster);
    if (plan === undefined) {
      requireReadable(cluster);
      const hint = process.env.SUDO_USER ? "; to stop one that was started without sudo, omit sudo" : "";
      return printLine(`there is no local cluster "${cluster}"${hint}`);
    }
    requireControl(cluster);
    // Loaded on demand, because it includes all of `up`.
    const docker = plan.shape.driver === "docker" ? await import("../../docker/driver.ts") : undefined;
    if (!isPurged) {
      await docker?.requireVolume(plan);
      await (docker?.downInDocker ?? down)(plan, createProgress());
      const place = docker ? `the Docker volume ${containerOf(plan)}` : plan.dir;
      return printLine(`cluster ${plan.name} is stopped. Its data stays in ${place}; ./tri up restarts it`);
    }
    const lacksVolume = await docker?.lacksVolume(plan);
    await (docker?.purgeInDocker ?? purge)(plan, createProgress());
    if (lacksVolume) {
      const reason = `this Docker engine has no volume ${containerOf(plan)}`;
      return printLine(`cluster ${plan.name} is removed, but no data was deleted: ${reason}`);
    }
    const caches =
      installedRelease() === undefined ? "and the caches of this checkout (.tools, .build, node_modules) " : "";
    printLine(`cluster ${plan.name} is deleted, including its data. Installed packages ${caches}stay`);
  });
}

/** `down -f` undoes both `up -f` and `apply -f`. Throws if these use different clusters. */
function checkUnambiguous(server: string): void {
  if (findCluster("local") === undefined) return requireReadable("local");
  if (localClusterAt(server)?.name === "local") return;
  throw cliError("usage", `the project may be in the local cluster or in the cluster at ${server}`, {
    fix: "add --cluster local for the first, or use `tri delete -f` for the second",
  });
}
