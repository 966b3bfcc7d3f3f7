import {
  backUpProject,
  moveClaims,
  moveToClass,
  readRestorePlan,
  restoreProject,
  savedClaims,
} from "@trireme/operations";
import { MOVE_STATE } from "@trireme/contracts";
import { Command } from "commander";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { ignoreForbidden, selectedNamespace } from "../../kubectl/objects/scope.ts";
import { createProgress, formatBytes } from "../../shared/progress.ts";
import { interruptible } from "../../shared/interrupt.ts";
import { currentProject, readProject } from "../../shared/compose/read.ts";
import { moveOut } from "../../projects/project/move-out.ts";
import { openDestination, openSource } from "../../projects/volumes/endpoints.ts";
import { describeConflicts } from "../../projects/volumes/conflicts.ts";
import { describeVolumes, listVolumes } from "../../projects/volumes/list.ts";
import { digestOfOrigin, recordImport } from "../../projects/volumes/local-changes.ts";
import { createClaim, findVolume } from "../../projects/volumes/resolve.ts";
import { describeSnapshots, movedClaims } from "../../projects/volumes/restore.ts";
import { annotate, exportVolume, importVolume } from "../../projects/volumes/transfer.ts";
import { withClient } from "../options/access-options.ts";
import { collect } from "../options/cluster-option.ts";
import { confirmRestore, confirmUnless } from "../options/confirm.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

const HELP = `
VOLUME is a volume, a service, or SERVICE:/PATH. It is looked up in the project of the current
folder. Backups and --to need \`tri backup enable\`. A restore, import or move fills a new folder
first, and then restarts the pods. \`tri undo\` reverts a restore or an import for a day.`;

const IMPORT_HELP = `
The volume keeps its data and its pods until all of the source has arrived. A
missing volume is created. Owners, modes, times and links are kept.`;

const VOLUME = ["<volume>", "a volume, a service, or SERVICE:/PATH"] as const;

interface RestoreOptions extends ScopeOptions {
  readonly snapshot?: string;
  readonly node?: string;
  readonly yes?: boolean;
}

interface MoveOptions extends ScopeOptions {
  readonly to?: string;
  readonly class?: string;
  readonly yes?: boolean;
}

interface ImportOptions extends ScopeOptions {
  readonly replace?: boolean;
  readonly size?: string;
}

interface ExportOptions extends ScopeOptions {
  readonly all?: boolean;
  readonly skip?: string[];
  readonly replace?: boolean;
  readonly yes?: boolean;
}

/** `volume ls`, `import`, `export`, `backup`, `snapshots`, `restore` and `move`. */
export function volumeCommand(): Command {
  const command = new Command("volume")
    .description("import, export, back up, restore and move volumes")
    .addHelpText("after", HELP);
  const list = withScope(new Command("ls").description("show the volumes of all projects with their backups"));
  command.addCommand(
    list.action((options: ScopeOptions) =>
      withClient(options, async (access) => {
        const { client } = access;
        const volumes =
          (await ignoreForbidden(listVolumes(client, options.namespace))) ??
          (await listVolumes(client, selectedNamespace(access, options)));
        process.stdout.write(describeVolumes(volumes, Date.now()));
      }),
    ),
  );
  for (const create of [importCommand, exportCommand, backupCommand, snapshotsCommand, restoreCommand, moveCommand])
    command.addCommand(create());
  return command;
}

function backupCommand(): Command {
  const command = new Command("backup")
    .description("back up all volumes of the project now, like tri backup now")
    .argument("[volume]", "a volume, a service, or SERVICE:/PATH that the backup must include");
  return withScope(command).action((word: string | undefined, options: ScopeOptions) =>
    withClient(options, async (access) => {
      const named = word === undefined ? undefined : await findVolume(access, word, { ...options, mayBeSeveral: true });
      const namespace = selectedNamespace(access, options);
      const { status } = await backUpProject(access.client, namespace, printLine, interruptible);
      if (!named || status?.volumes?.some(({ name }) => named.claims.some(({ metadata }) => metadata.name === name)))
        return;
      throw cliError("invalid-request", `volume ${named.name} is unused, read-only or excluded from backups`, {
        fix: `to copy it, run \`tri volume export ${named.name} FILE.tar.gz -p ${namespace}\``,
      });
    }),
  );
}

function snapshotsCommand(): Command {
  const command = new Command("snapshots").description("list the backups of a volume").argument(...VOLUME);
  return withScope(command).action((word: string, options: ScopeOptions) =>
    withClient(options, async (access) => {
      const { claims } = await findVolume(access, word, { ...options, mayBeSeveral: true });
      process.stdout.write(describeSnapshots(claims, Date.now()));
    }),
  );
}

function restoreCommand(): Command {
  const command = new Command("restore")
    .description("restore a volume, or all volumes of a service, from a backup")
    .argument(...VOLUME)
    .option("--snapshot <id>", "id of a backup or snapshot (default: the newest)")
    .option("--node <name>", "the node to restore to (default: the volume's current node)")
    .option("-y, --yes", "do not prompt for confirmation");
  return withScope(command).action((word: string, options: RestoreOptions) =>
    withClient(options, async (access) => {
      const volume = await findVolume(access, word, { ...options, mayBeSeveral: true });
      const volumes = savedClaims(volume.claims).map(({ metadata }) => metadata.name);
      const { node, snapshot = "latest" } = options;
      const wanted = { volumes, ...(snapshot !== "latest" && { backup: snapshot }) };
      const plan = await readRestorePlan(access.client, volume.namespace, wanted);
      await confirmRestore(plan, options.yes);
      const nodes = node && { nodes: Object.fromEntries(volumes.map((name) => [name, node])) };
      // Without a question, the node selects the newest snapshot, and refuses if that may not be the intended one.
      const { backup: _, ...newest } = plan.spec;
      const spec = { ...(options.yes ? newest : plan.spec), ...wanted, ...nodes };
      await restoreProject(access.client, volume.namespace, spec, printLine, interruptible);
    }),
  );
}

function moveCommand(): Command {
  const command = new Command("move")
    .description("move a service's volumes to another node, or a volume to another class")
    .argument(...VOLUME)
    .option("--to <node>", "the destination node")
    .option("--class <name>", "the destination StorageClass")
    .option("-y, --yes", "choose between the folders of a volume in conflict without a prompt");
  return withScope(command).action((word: string, options: MoveOptions) =>
    withClient(options, async (access) => {
      if (!options.to === !options.class) throw cliError("usage", "a move needs either --to or --class");
      const volume = await findVolume(access, word, { ...options, mayBeSeveral: !options.class });
      if (options.class) return moveToClass(volume, options.class, printLine, interruptible);
      const claims = movedClaims(volume);
      const loss = await describeConflicts(access.client, volume.namespace, claims, options.to!);
      if (loss !== undefined) await confirmUnless(options.yes)(loss);
      await moveClaims(access.client, volume.namespace, claims, options.to!, printLine, interruptible);
    }),
  );
}

function importCommand(): Command {
  const command = new Command("import")
    .description("copy a folder, an archive or a Docker volume into a volume")
    .argument(...VOLUME)
    .argument("<source>", "a folder, a tar archive (also with gzip), - for stdin, or docker:NAME")
    .option("--replace", "overwrite the data in the volume")
    .option("--size <quantity>", "size of the volume if it is created (default: 10Gi)")
    .addHelpText("after", IMPORT_HELP);
  return withScope(command).action((word: string, from: string, options: ImportOptions) =>
    withClient(options, async (access) => {
      const source = await openSource(from);
      const volume = await findVolume(access, word, { ...options, mayBeNew: true });
      if (!volume.existing.includes(volume.name)) {
        await createClaim(volume, options.size);
        printLine(`volume ${volume.name}: created in ${volume.namespace}`);
      }
      const replace = options.replace === true;
      const progress = createProgress();
      const digest = await digestOfOrigin(volume.claims[0], from);
      const bytes = await importVolume(volume, source, { replace, workloads: volume.objects, progress });
      await annotate(volume, { [MOVE_STATE]: null });
      if (digest !== undefined) await recordImport(volume, digest);
      printLine(`volume ${volume.name}: copied ${formatBytes(bytes)} from ${from === "-" ? "stdin" : from}`);
    }),
  );
}

function exportCommand(): Command {
  const command = new Command("export")
    .description("copy a volume into a new folder, archive or Docker volume")
    .argument("[volume]", VOLUME[1])
    .argument("[destination]", "a folder, FILE.tar, FILE.tar.gz, - for stdout, or docker:NAME")
    .option("--all", "take the project of this folder down, and copy all its volumes to Docker Compose")
    .option("--replace", "with --all, overwrite the data that Docker has")
    .option("--skip <volume>", "with --all, do not copy this volume; repeatable", collect)
    .option("-y, --yes", "do not prompt for confirmation");
  return withScope(command).action((word: string | undefined, to: string | undefined, options: ExportOptions) =>
    withClient(options, async (access) => {
      const { all, replace, skip, yes } = options;
      if (all && word === undefined) {
        const project = selectedNamespace(access, options);
        if (project !== currentProject())
          throw cliError("usage", `--all needs the compose file of ${project}`, {
            fix: "run it in the project's folder; COMPOSE_FILE and COMPOSE_PROJECT_NAME select other files and names",
          });
        return moveOut(access, project, {
          readProject: (named) => readProject([], { named, secrets: "unknown" }),
          replace,
          skip,
          confirm: confirmUnless(yes),
          progress: createProgress(),
        });
      }
      if (all || replace || skip || word === undefined || to === undefined)
        throw cliError(
          "usage",
          "an export needs either a volume and a destination, or --all [--replace] [--skip VOLUME]",
        );
      const destination = await openDestination(to);
      const volume = await findVolume(access, word, options);
      const bytes = await exportVolume(volume, destination, createProgress());
      const [print, name] = to === "-" ? [printNote, "stdout"] : [printLine, to];
      print(`volume ${volume.name}: copied ${formatBytes(bytes)} to ${name}`);
    }),
  );
}
