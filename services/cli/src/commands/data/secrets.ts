import type { RotationReport, SealingReport } from "@trireme/contracts";
import { Command } from "commander";
import { rotateSealingKey } from "../../shared/access/rotate-all.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { parseResponse } from "../../lab/local/api.ts";
import { type AccessOptions, withAccess, asAdministrator } from "../options/access-options.ts";

const ROTATE_HELP = `
The new key is distributed to all servers, which then encrypt with it. After that every Secret is
re-encrypted, including those stored unencrypted, and the old key is dropped. Secrets stay available.
An interrupted rotation is resumed by running the command again. Existing backups contain the old
key.`;

/** `cluster keys`. Its short name is `secrets`, which is easily typed for `secret`. */
export function keysCommand(): Command {
  const command = new Command("keys").description("show or rotate the key that encrypts the secrets of all projects");
  command.on("command:*", ([word = ""]: string[]) => {
    const fix = /^(?:set|list|ls|remove|rm)$/.test(word)
      ? `for a project's values, run \`tri secret ${word}\``
      : "use status or rotate-key";
    throw cliError("usage", `unknown command '${word}'`, { place: "tri cluster keys", fix });
  });
  command.addCommand(
    withAccess(
      new Command("rotate-key")
        .description("encrypt all Secrets with a new key and drop the old one")
        .addHelpText("after", ROTATE_HELP),
    ).action(async (options: AccessOptions) => {
      const rotated = await asAdministrator(options, ({ client }) => rotateSealingKey(client));
      process.stdout.write(describeRotation(rotated));
      if (rotated.stillHeldBy.length > 0) process.exitCode = 1;
    }),
  );
  command.addCommand(
    withAccess(
      new Command("status").description("show the keys of each server and the number of Secrets per key"),
    ).action(async (options: AccessOptions) => {
      const response = await asAdministrator(options, ({ client }) => client.raw("GET", "/trireme/v1/sealing"));
      process.stdout.write(describeSealing(parseResponse<SealingReport>(response)));
    }),
  );
  return command;
}

function describeRotation({ key, resumed, rewritten, dropped, stillHeldBy }: RotationReport): string {
  const what = resumed ? "completed an interrupted rotation" : "created a new key";
  const lines = [
    `${what}: Secrets are encrypted with key ${key}; ${rewritten} re-encrypted`,
    stillHeldBy.length === 0
      ? `dropped: ${dropped.join(", ") || "none"}`
      : `the old keys (${dropped.join(", ")}) are still on ${stillHeldBy.join(", ")}: run this command again when they respond`,
  ];
  return `${lines.join("\n")}\n`;
}

function describeSealing({ writer, servers, values }: SealingReport): string {
  const lines = [
    `write key  ${writer}`,
    ...servers.map((one) => `${one.address.padEnd(22)} ${one.error ?? one.keys.join(", ")}`),
    ...Object.entries(values).map(([id, count]) => `${(id === "" ? "not encrypted" : id).padEnd(22)} ${count} Secrets`),
  ];
  return `${lines.join("\n")}\n`;
}
