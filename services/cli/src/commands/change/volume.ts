import { BACKUP_REQUEST, MOVE_REQUEST } from "@trireme/extensions";
import { Command } from "commander";
import { printLine, printNote } from "../../objects/output.ts";
import { ignoreForbidden } from "../../objects/scope.ts";
import { createProgress, formatBytes } from "../../progress.ts";
import { openDestination, openSource } from "../../volumes/endpoints.ts";
import { describeVolumes, listVolumes } from "../../volumes/list.ts";
import { requestVolumeTask } from "../../volumes/request.ts";
import { createClaim, defaultNamespace, findVolume } from "../../volumes/resolve.ts";
import { type RestoreOptions, restoreVolume } from "../../volumes/restore.ts";
import { exportVolume, importVolume } from "../../volumes/transfer.ts";
import { withClient } from "../options/access-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

const HELP = `
VOLUME is a claim, a service with one volume, or SERVICE:/PATH. It is looked up in the project of
the current folder. Backups need \`tri backup enable\`. Pods with the claim are restarted after a
restore or a move. An interrupted command can be repeated.`;

const IMPORT_HELP = `
The volume keeps its data until all of the source has arrived. No pod may use it meanwhile. A
missing claim is created. Owners, modes, times and links are kept.`;

const VOLUME = ["<volume>", "a claim, a service, or SERVICE:/PATH"] as const;

interface ImportOptions extends ScopeOptions {
  readonly replace?: boolean;
  readonly size?: string;
}

/** `volume ls`, `import`, `export`, `backup`, `restore` and `move`. */
export function volumeCommand(): Command {
  const command = new Command("volume")
    .description("import, export, back up, restore and move volumes")
    .addHelpText("after", HELP);
  const list = withScope(new Command("ls").description("show the claims of all namespaces with their backups"));
  command.addCommand(
    list.action((options: ScopeOptions) =>
      withClient(options, async (access) => {
        const { client } = access;
        const volumes =
          (await ignoreForbidden(listVolumes(client, options.namespace))) ??
          (await listVolumes(client, options.namespace ?? defaultNamespace(access)));
        process.stdout.write(describeVolumes(volumes, Date.now()));
      }),
    ),
  );
  command.addCommand(importCommand()).addCommand(exportCommand());
  const add = (verb: Command, annotationsOf: (options: Record<string, string | undefined>) => object): void => {
    command.addCommand(
      withScope(verb.argument(...VOLUME)).action((word: string, options: ScopeOptions & Record<string, string>) =>
        withClient(options, async (access) => {
          const { client, namespace, name } = await findVolume(access, word, options);
          await requestVolumeTask(client, namespace, name, annotationsOf(options), printLine);
        }),
      ),
    );
  };
  add(new Command("backup").description("back up a volume now"), () => ({
    [BACKUP_REQUEST]: new Date().toISOString(),
  }));
  command.addCommand(restoreCommand());
  add(
    new Command("move")
      .description("back up a volume and restore it on another node")
      .requiredOption("--to <node>", "the destination node"),
    ({ to }) => ({ [MOVE_REQUEST]: to }),
  );
  return command;
}

function restoreCommand(): Command {
  const command = new Command("restore")
    .description("restore the contents of a volume from a backup")
    .argument(...VOLUME)
    .option("--snapshot <id>", "id of the snapshot", "latest")
    .option("--node <name>", "the node to restore to (default: the volume's current node)")
    .option("--replace", "overwrite a volume that is a folder of the machine");
  return withScope(command).action((word: string, options: ScopeOptions & RestoreOptions) =>
    withClient(options, async (access) => restoreVolume(await findVolume(access, word, options), options)),
  );
}

function importCommand(): Command {
  const command = new Command("import")
    .description("copy a folder, an archive or a Docker volume into a volume")
    .argument(...VOLUME)
    .argument("<source>", "a folder, a tar archive (also with gzip), - for stdin, or docker:NAME")
    .option("--replace", "overwrite the data in the volume")
    .option("--size <quantity>", "size of the claim if it is created (default: 10Gi)")
    .addHelpText("after", IMPORT_HELP);
  return withScope(command).action((word: string, from: string, options: ImportOptions) =>
    withClient(options, async (access) => {
      const source = await openSource(from);
      const volume = await findVolume(access, word, { ...options, mayBeNew: true });
      if (!volume.existing.includes(volume.name)) {
        await createClaim(volume, options.size);
        printLine(`persistentvolumeclaim/${volume.name} created (${volume.namespace})`);
      }
      const replace = options.replace ? "data" : "nothing";
      const progress = createProgress();
      const bytes = await importVolume(volume, source, { replace, workloads: volume.objects, progress });
      printLine(`volume ${volume.name}: copied ${formatBytes(bytes)} from ${from === "-" ? "stdin" : from}`);
    }),
  );
}

function exportCommand(): Command {
  const command = new Command("export")
    .description("copy a volume into a new folder, archive or Docker volume")
    .argument(...VOLUME)
    .argument("<destination>", "a folder, FILE.tar, FILE.tar.gz, - for stdout, or docker:NAME");
  return withScope(command).action((word: string, to: string, options: ScopeOptions) =>
    withClient(options, async (access) => {
      const destination = await openDestination(to);
      const volume = await findVolume(access, word, options);
      const bytes = await exportVolume(volume, destination, createProgress());
      const [print, name] = to === "-" ? [printNote, "stdout"] : [printLine, to];
      print(`volume ${volume.name}: copied ${formatBytes(bytes)} to ${name}`);
    }),
  );
}
