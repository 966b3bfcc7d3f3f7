import { dnsLabel } from "@trireme/compose";
import { Command, Option } from "commander";
import { removeCopy } from "../../projects/clones/copies.ts";
import { type ComposeOptions, withComposeOptions } from "../../shared/compose/read.ts";
import { containerOf } from "../../lab/docker/container.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { down, purge } from "../../lab/local/down.ts";
import { requireControl, withClusterLock } from "../../lab/local/guards.ts";
import { findCluster, requireReadable } from "../../lab/local/state.ts";
import { checkAvailable, installedRelease } from "../../shared/host/release.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { createProgress } from "../../shared/progress.ts";
import { readSource } from "../../projects/project/source.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { collect, withCluster } from "../options/cluster-option.ts";
import { prompt } from "../options/confirm.ts";
import { deleteFiles } from "../change/delete.ts";
import { type Target, filesOf, selectTarget } from "../options/target.ts";
import { inScope } from "../options/scope-options.ts";

interface DownOptions extends AccessOptions, ComposeOptions {
  readonly file?: string[];
  readonly volumes?: boolean;
  readonly all?: boolean;
  readonly purge: boolean;
}

const HELP = `
The cluster is the one that \`tri up\` uses. Without a project, or with --purge, this command is
\`tri local down\`.`;

const PURGE = "delete the local cluster with all its data";

export function downCommand(): Command {
  const command = new Command("down")
    .description("remove the project of this folder, or the objects of the given files; volumes are kept")
    .addOption(
      new Option("-f, --file <file>", "compose file, manifest or folder; repeatable")
        .argParser(collect)
        .conflicts("purge"),
    )
    .option("-v, --volumes", "also delete the volumes of the project, with their data")
    .addOption(new Option("--all").conflicts("file").hideHelp())
    .option("--remove-orphans", "include the services and volumes that the compose file does not name")
    .addOption(new Option("--as-compose").hideHelp())
    .option("--purge", PURGE, false)
    .allowExcessArguments()
    .addHelpText("after", HELP);
  return withAccess(withComposeOptions(command)).action((options: DownOptions) => {
    if (command.args.length > 0)
      throw cliError("usage", "down removes a whole project, and takes no services", {
        fix: "use `tri stop SERVICE`, or delete the service from the file and run `tri up --remove-orphans`",
      });
    const files = options.purge || options.all ? undefined : filesOf(options);
    if (files !== undefined) return removeFiles(files, options);
    if (options.volumes || options.projectName !== undefined) return removeNamed(options);
    const selectsOther = ["context", "kubeconfig", "dataDir"].some(
      (key) => command.getOptionValueSource(key) === "cli",
    );
    if (selectsOther)
      throw cliError("usage", "--context, --kubeconfig and --data-dir require -f, or the folder of a project");
    if (options.envFile !== undefined && !options.purge && !options.all)
      throw cliError("usage", "this folder has no compose file", { fix: "change to the project's folder, or add -f" });
    return stopCluster(options);
  });
}

export function localDownCommand(): Command {
  const command = new Command("down").description("stop the local cluster and its containers; its data is kept");
  return withCluster(command.option("--purge", PURGE, false)).action(stopCluster);
}

const DELETION = { cascade: "background", ignoreNotFound: true, isDown: true } as const;

async function removeFiles(files: readonly string[], options: DownOptions): Promise<void> {
  const target = selectTarget(options);
  await checkUnambiguous(target);
  const subject = readSource(files, options).projectName ?? files.join(", ");
  createProgress().note(`removing ${subject} from ${target.name}`);
  await inScope(target.access, (scope) => deleteFiles(scope, files, { ...options, ...DELETION }));
}

/** Only a copy can be removed without its file. */
async function removeNamed(options: DownOptions): Promise<void> {
  const { projectName: name, all, purge: isPurged } = options;
  if (name && !all && !isPurged && (await withClient(options, ({ client }) => removeCopy(client, dnsLabel(name)))))
    return;
  throw cliError("usage", "--volumes and -p require -f", { fix: "add -f compose.yaml to remove a project" });
}

async function stopCluster({ cluster = "local", purge: isPurged }: DownOptions): Promise<void> {
  checkAvailable("tri local down");
  await withClusterLock(cluster, async () => {
    const plan = findCluster(cluster);
    if (plan === undefined) {
      requireReadable(cluster);
      const hint = process.env.SUDO_USER ? "; to stop one that was started without sudo, omit sudo" : "";
      return printLine(`there is no local cluster "${cluster}"${hint}`);
    }
    requireControl(cluster);
    // Loaded on demand, because it includes all of `up`.
    const docker = plan.shape.driver === "docker" ? await import("../../lab/docker/driver.ts") : undefined;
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

/** `up --small` deploys to the local cluster whatever the context is, so the caller may mean that project. */
async function checkUnambiguous({ name, isCurrentContext }: Target): Promise<void> {
  if (!isCurrentContext) return;
  if (findCluster("local") === undefined || (await prompt(`Remove the project from ${name}?`))) return;
  throw cliError("usage", `the project may be in the local cluster or in ${name}`, {
    fix: "add --cluster local for the first, or --context NAME for the second",
  });
}
