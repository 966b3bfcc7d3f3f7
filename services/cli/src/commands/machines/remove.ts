import type { Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { knownServers, readHostFile } from "@trireme/machine";
import { Command, Option } from "commander";
import { removeNode, removeServer } from "../../shared/access/remove.ts";
import { createProgress } from "../../shared/progress.ts";
import { recoverNode } from "../../admin/recovery/node.ts";
import { type AccessOptions, withAccess, asAdministrator, isServer } from "../options/access-options.ts";
import { confirm } from "../options/confirm.ts";
import { shutdownCommand } from "./machine.ts";

const NEXT_STEP =
  "if its machine still runs, stop its processes; delete its data directory unless you need a volume in it";

/** A removal is finished only once the pods of the machine can start elsewhere. */
function rejectKeptPods(machine: string, kept: readonly Pod[]): void {
  if (kept.length === 0) return;
  const names = kept.map(({ metadata }) => metadata.name).join(", ");
  throw new TriremeError("Conflict", `these pods of ${machine} remain, and keep their volumes in use: ${names}`, {
    fix: `power ${machine} off, and then delete them with the commands above`,
  });
}

export function removeServerCommand(): Command {
  const command = new Command("remove")
    .description("remove a running or failed server; run this on another server")
    .argument("<name>", "e.g. server2")
    .option("--force", "do not drain the server's node, and give up the volumes on it", false);
  return withAccess(command).action(async (name: string, _: unknown, self: Command) => {
    const options: AccessOptions & { force: boolean } = self.optsWithGlobals();
    const file = readHostFile(options.dataDir);
    if (file?.role !== "server") {
      throw new TriremeError(
        "BadRequest",
        `${options.dataDir} is not a server's data directory: run this on another server`,
      );
    }
    if (file.name === name) {
      throw new TriremeError("BadRequest", `server "${name}" cannot remove itself: run this on another server`);
    }
    const servers = knownServers(options.dataDir, file).filter((server) => server.name !== name);
    const at = { pkiDir: `${options.dataDir}/pki`, servers };
    // Use this server's own credentials, so that the store and the API belong to the same cluster.
    const kept = await asAdministrator({ dataDir: options.dataDir }, (access) =>
      removeServer(access, at, name, options.force, createProgress()),
    );
    process.stdout.write(
      `server "${name}" is removed; ${NEXT_STEP}\n` +
        "its disk has the keys of the cluster; unless you erase that disk, run `tri cluster certs rotate --all`\n",
    );
    rejectKeptPods(name, kept);
  });
}

export function nodeCommands(): Command[] {
  const remove = new Command("remove")
    .description("drain a node, remove it and revoke its certificates")
    .argument("<name>", "e.g. node2")
    .option("--force", "do not drain, and give up the volumes on it, e.g. because the machine has failed", false)
    .action(async (name: string, options: AccessOptions & { force: boolean }) => {
      const kept = await asAdministrator(options, (access) =>
        removeNode(access, name, options.force, createProgress()),
      );
      process.stdout.write(`node "${name}" is removed; ${NEXT_STEP}\n`);
      rejectKeptPods(name, kept);
    });
  return [recoverNodeCommand(), withAccess(remove), shutdownCommand()];
}

const RECOVER_HELP = `
Shows each volume of the node with the age of its newest copy, and prompts. The cluster then removes
the machine and restores its volumes on other nodes, even if the command is interrupted. The other
volumes keep their data, so rows and files may not match. The command waits for the services, and
exits with 1 if a volume has no copy. For a lost server, run it on another server: elsewhere it
cannot remove the member of the store, and exits with 1.`;

interface RecoverOptions extends AccessOptions {
  readonly to?: string;
  readonly restoreSurviving: boolean;
  readonly dryRun: boolean;
  readonly output?: "json";
  readonly wait: boolean;
  readonly yes: boolean;
}

function recoverNodeCommand(): Command {
  const command = new Command("recover")
    .description("continue without a lost machine, from the backups of its volumes")
    .argument("<node>", "a node that is not ready, or was removed")
    .option("--to <node>", "the node for all volumes (default: nodes that can run their pods)")
    .option("--restore-surviving", "return the intact volumes of a project to the same backup", false)
    .option("--dry-run", "only show the plan", false)
    .addOption(new Option("-o, --output <format>", "print the plan as json; implies --dry-run").choices(["json"]))
    .option("--no-wait", "wait for the volumes, but not for the services")
    .option("-y, --yes", "do not ask for confirmation", false)
    .addHelpText("after", RECOVER_HELP);
  return withAccess(command).action((node: string, options: RecoverOptions) =>
    asAdministrator(options, (access) =>
      recoverNode(access, {
        spec: {
          node,
          ...(options.to && { to: options.to }),
          ...(options.restoreSurviving && { survivingVolumes: "Restore" }),
        },
        serverDir: isServer(options.dataDir) ? options.dataDir : undefined,
        dryRun: options.output ?? (options.dryRun ? "text" : undefined),
        waits: options.wait,
        confirm: options.yes ? async () => {} : confirm,
        progress: createProgress(),
      }),
    ),
  );
}
