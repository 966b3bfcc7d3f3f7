import { PART_OF_LABEL } from "@trireme/contracts";
import { Command, Option } from "commander";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { registryName, removeLogin, storeLogin } from "../../projects/project/logins.ts";
import { promptHidden, readInput } from "../../shared/stdin.ts";
import { createNamespace } from "../../admin/users/accounts.ts";
import { withClient } from "../options/access-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { projectOf } from "./secret.ts";

interface LoginOptions extends ScopeOptions {
  readonly username?: string;
  readonly passwordStdin?: boolean;
  readonly remove?: boolean;
}

const HELP = `
The nodes pull the project's images with this password, from the next \`tri up\` on. It is kept after
\`tri down\`. Each user who may deploy the project can read it, so prefer a token that only pulls.
A build runs on this machine, and pulls its base image with your \`docker login\`.

Example:
  echo "$TOKEN" | tri login ghcr.io -u alice --password-stdin`;

export function loginCommand(): Command {
  const command = new Command("login")
    .description("store the password of an image registry in the cluster, for one project")
    .argument("[registry]", "HOST or HOST:PORT", "docker.io")
    .option("-u, --username <name>", "user name at the registry")
    .option("--password-stdin", "read the password from stdin instead of a prompt")
    .addOption(new Option("--remove", "delete the stored password").conflicts(["username", "passwordStdin"]))
    .addHelpText("after", HELP);
  return withScope(command).action((given: string, options: LoginOptions) => {
    const registry = registryName(given);
    return withClient(options, async (access) => {
      const project = projectOf(access, options);
      if (options.remove) {
        await removeLogin(access.client, project, registry);
        return printLine(`login to ${registry} removed (${project})`);
      }
      const login = await readLogin(`${registry}, for project ${project}`, options);
      await createNamespace(access.client, project, { [PART_OF_LABEL]: project });
      await storeLogin(access.client, project, registry, login);
      printLine(`login to ${registry} stored (${project}); the next \`tri up\` pulls with it`);
    });
  });
}

async function readLogin(purpose: string, { username, passwordStdin }: LoginOptions) {
  if (!username) throw cliError("usage", "the user name is missing", { fix: "add -u USER" });
  if (!passwordStdin && !process.stdin.isTTY) {
    throw cliError("usage", "there is no terminal to read the password from", {
      fix: "pass it on stdin, with --password-stdin; unlike in `docker login`, -p names the project",
    });
  }
  const password = passwordStdin
    ? String(readInput("-")).replace(/\r?\n$/, "")
    : await promptHidden(`Password of ${username} at ${purpose}: `);
  if (password === "") throw cliError("usage", "the password is empty", { fix: "enter it at the prompt or on stdin" });
  return { username, password };
}
