import { TriremeError } from "@trireme/base";
import { knownServers, readHostFile } from "@trireme/machine";
import { Command } from "commander";
import { removeNode, removeServer } from "../../access/remove.ts";
import { createProgress } from "../../progress.ts";
import { type AccessOptions, withAccess, asAdministrator } from "../options/access-options.ts";
import { shutdownCommand } from "./machine.ts";

export function removeServerCommand(): Command {
  const command = new Command("remove")
    .description("remove a running or failed server; run this on another server")
    .argument("<name>", "e.g. server2")
    .option("--force", "do not drain the server's node", false);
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
    await asAdministrator({ dataDir: options.dataDir }, (access) =>
      removeServer(access, at, name, options.force, createProgress()),
    );
    process.stdout.write(
      `server "${name}" is removed; if its machine still runs, stop its processes and delete its data directory\n`,
    );
  });
}

export function nodeCommand(): Command {
  const command = new Command("node").description("manage nodes");
  const remove = new Command("remove")
    .description("drain a node, remove it and revoke its certificates")
    .argument("<name>", "e.g. node2")
    .option("--force", "do not drain, e.g. because the machine has failed", false)
    .action(async (name: string, options: AccessOptions & { force: boolean }) => {
      await asAdministrator(options, (access) => removeNode(access, name, options.force, createProgress()));
      process.stdout.write(
        `node "${name}" is removed; if its machine still runs, stop its processes and delete its data directory\n`,
      );
    });
  command.addCommand(withAccess(remove));
  command.addCommand(shutdownCommand());
  return command;
}
