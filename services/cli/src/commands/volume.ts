import { BACKUP_REQUEST, MOVE_REQUEST, RESTORE_REQUEST } from "@trireme/api";
import { Command } from "commander";
import { describeVolumes, listVolumes } from "../volumes/list.ts";
import { requestVolumeTask } from "../volumes/request.ts";
import { type AccessOptions, withAccess, withClient } from "./access-options.ts";

const HELP = `
Backups need the cluster settings backup.repository and backup.schedule and the Secret
kube-system/trireme-backup, see "Backups" in deploy/README.md. Pods with the claim are restarted by
their controllers after a restore or a move. An interrupted command can be repeated.`;

interface VolumeOptions extends AccessOptions {
  readonly namespace: string;
}

/** `volume ls`, `backup`, `restore` and `move`. */
export function volumeCommand(): Command {
  const command = new Command("volume")
    .description("back up, restore and move persistent volumes")
    .addHelpText("after", HELP);
  const list = withAccess(new Command("ls").description("show the claims of all namespaces with their backups"));
  command.addCommand(
    list.action((options: AccessOptions) =>
      withClient(options, async ({ client }) => {
        process.stdout.write(describeVolumes(await listVolumes(client), Date.now()));
      }),
    ),
  );
  const add = (verb: Command, annotationsOf: (options: Record<string, string | undefined>) => object): void => {
    verb
      .argument("<claim>", "name of a PersistentVolumeClaim")
      .option("-n, --namespace <name>", "namespace", "default");
    command.addCommand(
      withAccess(verb).action((claim: string, options: VolumeOptions & Record<string, string | undefined>) =>
        withClient(options, ({ client }) =>
          requestVolumeTask(client, options.namespace, claim, annotationsOf(options), (line) => {
            process.stdout.write(`${line}\n`);
          }),
        ),
      ),
    );
  };
  add(new Command("backup").description("back up a volume now"), () => ({
    [BACKUP_REQUEST]: new Date().toISOString(),
  }));
  add(
    new Command("restore")
      .description("restore the contents of a volume from a backup")
      .option("--snapshot <id>", "id of the snapshot", "latest")
      .option("--node <name>", "the node to restore to (default: the volume's current node)"),
    ({ snapshot, node }) => ({ [RESTORE_REQUEST]: snapshot, ...(node === undefined ? {} : { [MOVE_REQUEST]: node }) }),
  );
  add(
    new Command("move")
      .description("back up a volume and restore it on another node")
      .requiredOption("--to <node>", "the destination node"),
    ({ to }) => ({ [MOVE_REQUEST]: to }),
  );
  return command;
}
