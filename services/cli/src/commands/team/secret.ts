import { INGRESSES, type Ingress, PODS, type Pod, SECRETS, type Secret } from "@trireme/api";
import { PART_OF_LABEL, SECRET_LABEL, ingressSecrets } from "@trireme/contracts";
import { isSecretName, secretConflict, secretRemoval, secretUser, secretWith, secretsIn } from "@trireme/release";
import { Command, InvalidArgumentError } from "commander";
import { type Access, ignoreNotFound } from "../../shared/access/access.ts";
import { currentProject } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { formatRows, printLine, printNote } from "../../kubectl/objects/output.ts";
import { namedNamespace } from "../../kubectl/objects/scope.ts";
import { listManagedSecrets } from "../../projects/project/secrets.ts";
import { promptHidden, readInput } from "../../shared/stdin.ts";
import { createNamespace } from "../../admin/users/accounts.ts";
import { requiredContent } from "./proxy-secret.ts";
import { withClient } from "../options/access-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

interface SecretOptions extends ScopeOptions {
  readonly fromFile?: string;
  readonly force?: boolean;
}

const HELP = `
The compose file uses a secret as a variable or as a file:
  environment: { POSTGRES_PASSWORD: "\${DB_PASSWORD}" }
  secrets: { DB_PASSWORD: { external: true } }

A changed value reaches its services at the next tri up, and a rollback returns to the old one.
The value for x-trireme.certificate or x-trireme.password applies at once, and stays after a rollback.
For the key that encrypts all Secrets of the cluster, see tri cluster keys.`;

export function secretCommand(): Command {
  const inProject = (options: SecretOptions, work: (access: Access, project: string) => Promise<void>) =>
    withClient(options, (access) => work(access, projectOf(access, options)));
  const set = new Command("set")
    .description("store a value from a prompt, from stdin (without its last line break) or from a file")
    .argument("<name>", "name of the variable or of the external secret", secretName)
    .option("--from-file <file>", "store the exact content of this file, - for stdin")
    .action((name: string, options: SecretOptions) =>
      inProject(options, async (access, project) => setSecret(access, project, name, await readValue(name, options))),
    );
  const list = new Command("list")
    .alias("ls")
    .description("list the names of the project's secrets")
    .action((options: SecretOptions) => inProject(options, printSecrets));
  const remove = new Command("remove")
    .alias("rm")
    .description("delete a secret")
    .argument("<name>", "as listed by `secret list`")
    .option("--force", "even if a pod or a host uses it")
    .action((name: string, options: SecretOptions) =>
      inProject(options, (access, project) => removeSecret(access, project, name, options)),
    );
  const command = new Command("secret")
    .description("keep a project's passwords in the cluster, for its compose file to refer to")
    .addHelpText("after", HELP);
  for (const one of [set, list, remove]) command.addCommand(withScope(one));
  return command;
}

function secretName(text: string): string {
  if (isSecretName(text)) return text;
  // Commander would quote the argument, which may contain the value.
  if (text.includes("="))
    throw cliError("usage", "the value is not an argument", {
      fix: "give only the name, and enter the value at the prompt or on stdin",
    });
  throw new InvalidArgumentError('must consist of letters, digits, "_", "." and "-"');
}

/** The compose file takes precedence over the context, as in the `tri apply` that reads the secret. */
export function projectOf(access: Access, { namespace }: ScopeOptions): string {
  const project = namespace ?? currentProject() ?? namedNamespace(access, {});
  if (project !== undefined) return project;
  throw cliError("usage", "there is no compose file in this folder", { fix: "name the project with -p" });
}

async function readValue(name: string, { fromFile }: SecretOptions): Promise<Buffer> {
  let value: Buffer;
  if (fromFile !== undefined) value = readInput(fromFile);
  else if (process.stdin.isTTY) value = Buffer.from(await promptHidden(`Value of ${name}: `));
  else
    value = Buffer.from(
      Buffer.concat(await process.stdin.toArray())
        .toString("latin1")
        .replace(/\r?\n$/, ""),
      "latin1",
    );
  if (value.length > 0) return value;
  throw cliError("usage", `the value of ${name} is empty`, { fix: "pass it on stdin or with --from-file" });
}

async function setSecret({ client }: Access, project: string, name: string, value: Buffer): Promise<void> {
  await createNamespace(client, project, { [PART_OF_LABEL]: project });
  const secrets = client.resource<Secret>(SECRETS, project);
  const secret = secretWith(name, value.toString("base64"));
  const old = await ignoreNotFound(secrets.get(secret.metadata.name));
  const isManaged = old?.metadata.labels?.[SECRET_LABEL] !== undefined;
  if (isManaged && old?.data?.[name] === secret.data?.[name]) return printLine(`secret ${name} unchanged (${project})`);
  const conflict = secretConflict(old, name);
  if (conflict !== undefined)
    throw cliError("conflict", conflict, { place: `project ${project}`, fix: "choose another name" });
  const { items: ingresses } = await client.resource<Ingress>(INGRESSES, project).list();
  const users = ingresses.filter((one) => ingressSecrets(one).includes(secret.metadata.name));
  const content = requiredContent(users, { ...secret, data: { ...old?.data, ...secret.data } }, Date.now());
  if (content !== undefined) {
    throw cliError("invalid-request", `the proxy cannot use this value of ${name}`, {
      fix: `store ${content}; the old value stays`,
    });
  }
  if (old === undefined) await secrets.create(secret);
  else await secrets.patch(secret.metadata.name, { type: "merge", body: secret });
  const effect = users.length > 0 ? "the proxy uses it at once" : "`tri up` passes it to the services";
  printLine(`secret ${name} ${old === undefined ? "created" : "changed"} (${project}); ${effect}`);
}

async function printSecrets({ client }: Access, project: string): Promise<void> {
  const rows = secretsIn(await listManagedSecrets(client, project)).map(({ name, changed }) => [name, changed]);
  if (rows.length === 0) printNote(`Project ${project} has no secrets; \`tri secret set NAME\` stores one.`);
  else process.stdout.write(formatRows([["NAME", "CHANGED"], ...rows]));
}

async function removeSecret(
  { client }: Access,
  project: string,
  name: string,
  { force }: SecretOptions,
): Promise<void> {
  const found = (await listManagedSecrets(client, project)).find(({ data = {} }) => Object.hasOwn(data, name));
  const place = `project ${project}`;
  if (found === undefined)
    throw cliError("not-found", `there is no secret ${name}`, { place, fix: "see `tri secret list`" });
  const object = found.metadata.name;
  const { items: ingresses } = await client.resource<Ingress>(INGRESSES, project).list();
  const ingress = ingresses.find((one) => ingressSecrets(one).includes(object));
  const user = ingress ?? secretUser((await client.resource<Pod>(PODS, project).list()).items, found);
  if (user !== undefined && !force) {
    throw cliError(
      "conflict",
      `${ingress ? "ingress" : "pod"} ${user.metadata.name} uses ${name}, which the next apply would lack`,
      {
        place,
        fix: "first apply a compose file that does not use it, or add --force",
      },
    );
  }
  const secrets = client.resource<Secret>(SECRETS, project);
  const body = secretRemoval(found, name);
  if (body === undefined) await secrets.delete(object);
  else await secrets.patch(object, { type: "merge", body });
  printLine(`secret ${name} removed (${project})`);
}
