import { type KubeObject, NAMESPACES } from "@trireme/api";
import { PART_OF_LABEL, copyMarkOf, hasBudget } from "@trireme/contracts";
import { readCopyMark } from "@trireme/release";
import { Command, InvalidArgumentError, Option } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { parseDuration } from "../../shared/access/duration.ts";
import { parseServer } from "../../shared/access/export-kubeconfig.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { formatRows, formatYaml, printLine, printNote } from "../../kubectl/objects/output.ts";
import {
  ROLES,
  createNamespace,
  createUser,
  isBindingOf,
  isExpired,
  listBindings,
  listUsers,
  removeUser,
} from "../../admin/users/accounts.ts";
import {
  type BudgetChange,
  budgetAnnotations,
  budgetRows,
  listTenants,
  parseCpus,
  parseSize,
  readUsage,
} from "../../admin/users/budget.ts";
import { printCredentials, revokeCredentials, revokedAccounts } from "../../admin/users/credentials.ts";
import { readEndpoint, userKubeconfig } from "../../admin/users/kubeconfig.ts";
import { annotate, limitProject, olderPodsNote } from "../../admin/users/limits.ts";
import { enforceBaseline } from "../../admin/users/pod-security.ts";
import { type AccessOptions, asAdministrator, isServer, withAccess } from "../options/access-options.ts";
import { projectName } from "../options/project-name.ts";

interface UserOptions extends AccessOptions {
  readonly project?: string;
}

interface BudgetOptions extends UserOptions {
  readonly memory?: string;
  readonly cpus?: string;
  readonly disk?: string;
}

interface AddOptions extends BudgetOptions {
  readonly project: string;
  readonly role: string;
  /** In milliseconds. */
  readonly expires: number;
  readonly imagesFrom?: string;
  readonly server?: string;
  readonly force?: boolean;
}

const ADD_HELP = `
Roles:
  view    ps, logs, events and why; no Secrets
  edit    also plan, apply, build, rollback, exec and secret
  admin   also grants access to the project, with RoleBindings

The kubeconfig is printed once and not stored. With edit and admin, the project's pods lose access to
their nodes (Pod Security "baseline"). The project gets a quota, user namespaces, and no further
fixed ports, external addresses or system priorities. Its default budget on each node is 2Gi of
memory, 2 CPUs and 20Gi of disk, or twice what it uses.

Example:
  tri user add alice --project shop > alice.kubeconfig`;

const BUDGET_HELP = `
A budget applies on each node, to a project together with its clones. "none" lifts a limit.

Example:
  tri user budget --project shop --memory 4Gi --disk 100Gi`;

const changeOf = ({ cpus, disk, memory }: BudgetOptions): BudgetChange => ({ memory, cpu: cpus, disk });

function withBudget(command: Command): Command {
  return command
    .option("--memory <size>", "the project's memory on each node, e.g. 4Gi", parseSize)
    .option("--cpus <number>", "the project's CPUs on each node, e.g. 0.5", parseCpus)
    .option("--disk <size>", "the project's disk space on each node, e.g. 100Gi", parseSize);
}

export function userCommand(): Command {
  const project = (): Option => new Option("-p, --project <name>", "compose project").argParser(projectName);
  const expires = new Option("--expires <duration>", "validity, e.g. 12h or 90d").argParser(parseDuration);
  const add = new Command("add")
    .description("give a person or a CI job access to one project, and print the kubeconfig")
    .argument("<name>", "name of the user", userName)
    .addOption(project().makeOptionMandatory())
    .addOption(new Option("--role <role>", "what the user may do").choices(ROLES).default("edit"))
    .addOption(expires.default(parseDuration("365d"), "365d"))
    .option(
      "--images-from <project>",
      "also let the user read that project's images and Secrets, to promote them",
      projectName,
    )
    .option("--server <host>", "HOST[:PORT] at which the user reaches the API (default: all servers)")
    .option("--force", "add the user although the project has access to nodes or other namespaces")
    .addHelpText("after", ADD_HELP)
    .action((name: string, options: AddOptions) =>
      asAdministrator(options, (access) => addUser(access, name, options)),
    );
  const budget = new Command("budget")
    .description("show what projects use of their budgets, or change the budget of one")
    .addOption(project())
    .addHelpText("after", BUDGET_HELP)
    .action((options: BudgetOptions) => asAdministrator(options, (access) => runBudget(access, options)));
  const list = new Command("list")
    .alias("ls")
    .description("list the users of projects, and the certificates, sessions and OIDC users in use")
    .addOption(project())
    .action((options: UserOptions) =>
      asAdministrator(options, async (access) => {
        await printUsers(access, options);
        if (options.project === undefined) await printCredentials(access.client);
      }),
    );
  const remove = new Command("remove")
    .alias("rm")
    .description("revoke a user's kubeconfig at once; without --project, in all projects")
    .argument("<name>", "name of the user")
    .addOption(project())
    .action((name: string, options: UserOptions) =>
      asAdministrator(options, (access) => removeUsers(access, name, options)),
    );
  const revoke = new Command("revoke")
    .description("end a certificate or session, or all certificates, sessions and OIDC tokens of a name")
    .argument("<name-or-id>", "as in `tri user list`; admin ends all kubeconfigs of administrators")
    .option("--force", "revoke a name that has no credential in use")
    .action((target: string, options: AccessOptions & { readonly force?: boolean }) =>
      asAdministrator(options, ({ client }) => revokeCredentials(client, target, options.force ?? false)),
    );
  const command = new Command("user").description("add, list and remove users, set budgets, and revoke credentials");
  for (const one of [withBudget(add), list, withBudget(budget), remove, revoke]) command.addCommand(withAccess(one));
  return command;
}

function userName(text: string): string {
  if (/^[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?$/.test(text)) return text;
  throw new InvalidArgumentError('must consist of at most 63 lower case letters, digits and "-"');
}

async function addUser(access: Access, name: string, options: AddOptions): Promise<void> {
  const { client } = access;
  const { project, role, dataDir, server } = options;
  if (role === "view" && Object.values(changeOf(options)).some(Boolean))
    throw cliError("usage", "the role view sets no budget", {
      fix: `run \`tri user budget -p ${project}\` with these options`,
    });
  const copy = await readCopyMark(client, project);
  if (copy !== undefined)
    throw cliError("conflict", `${project} is a temporary copy of ${copy.source}`, {
      fix: `add the user to ${copy.source}`,
    });
  const previous = (await listUsers(client)).filter((one) => one.name === name && one.project === project);
  if (previous.some((one) => !isExpired(one, Date.now()))) {
    throw cliError("conflict", `user ${name} already exists in project ${project}`, {
      place: `user ${name}`,
      fix: `to replace the kubeconfig or the role, first run \`tri user remove ${name} --project ${project}\``,
    });
  }
  const endpoint = {
    ...(await readEndpoint(access, isServer(dataDir) ? dataDir : undefined)),
    ...(server !== undefined && { servers: [parseServer(server).url.replace("https://", "")] }),
  };
  if (await createNamespace(client, project, { [PART_OF_LABEL]: project })) printNote(`Created project ${project}.`);
  if (role !== "view") {
    await enforceBaseline(client, project, options.force ?? false);
    await limitProject(client, project, changeOf(options));
  }
  for (const expired of previous) await removeUser(client, expired);
  const { user, token } = await createUser(client, { name, project, role }, options.expires, options.imagesFrom);
  process.stdout.write(formatYaml(userKubeconfig(user, token, endpoint)));
  printNote(`Added user ${name} with the role ${role} in project ${project}, until ${user.expires}.`);
  if (server === undefined && localClusterOf(access) !== undefined) {
    printNote("This is a local cluster, so the kubeconfig works only on this machine.");
  }
}

async function runBudget({ client }: Access, options: BudgetOptions): Promise<void> {
  const annotations = budgetAnnotations(changeOf(options));
  const isChange = Object.keys(annotations).length > 0;
  if (isChange && options.project === undefined)
    throw cliError("usage", "a budget belongs to one project", { fix: "add --project NAME" });
  const namespaces = client.resource<KubeObject>(NAMESPACES);
  let projects = options.project === undefined ? await listTenants(client) : [await namespaces.get(options.project)];
  const source = copyMarkOf(projects[0])?.source;
  if (source !== undefined) projects = [await namespaces.get(source)];
  if (isChange) {
    const { name } = projects[0]!.metadata;
    if (!hasBudget(projects[0]!)) printNote(olderPodsNote(name));
    projects = [await annotate(client, name, annotations)];
  }
  if (projects.length === 0) return printNote("No project has a budget; `tri user add` sets one.");
  const rows = [["PROJECT", "NODE", "MEMORY", "CPUS", "DISK (VOLUMES)"]];
  for (const one of projects) rows.push(...budgetRows(one, await readUsage(client, one.metadata.name)));
  process.stdout.write(formatRows(rows));
}

async function printUsers({ client }: Access, { project }: UserOptions): Promise<void> {
  const users = (await listUsers(client)).filter((one) => one.project === (project ?? one.project));
  if (users.length === 0)
    return printNote("No users of projects found; `tri user add NAME --project PROJECT` adds one.");
  const bindings = await listBindings(client, project);
  const revoked = await revokedAccounts(client);
  const rows = users.map((user) => {
    const binding = bindings.find((one) => isBindingOf(user, one));
    const ended = isExpired(user, Date.now()) ? "expired" : revoked.includes(user.account) ? "revoked" : undefined;
    const state = ended ?? (binding ? "active" : "RoleBinding changed or deleted");
    return [user.name, user.project, binding?.roleRef.name ?? user.role, user.expires, state];
  });
  process.stdout.write(formatRows([["NAME", "PROJECT", "ROLE", "EXPIRES", "STATE"], ...rows]));
}

async function removeUsers({ client }: Access, name: string, { project }: UserOptions): Promise<void> {
  const users = await listUsers(client);
  const removed = users.filter((one) => one.name === name && one.project === (project ?? one.project));
  if (removed.length === 0) {
    throw cliError("not-found", `there is no user "${name}"${project === undefined ? "" : ` in project ${project}`}`, {
      place: `user ${name}`,
      fix: "see `tri user list`; `tri user revoke` ends certificates, sessions and OIDC tokens",
    });
  }
  for (const user of removed) {
    await removeUser(client, user);
    printLine(`user ${name} removed from project ${user.project}`);
  }
  for (const { project: namespace } of removed) {
    // An admin can create a RoleBinding, and any member can use one that names a ServiceAccount of the project.
    const others = (await listBindings(client, namespace)).filter(
      (one) => !users.some((user) => isBindingOf(user, one)),
    );
    for (const { metadata, subjects = [] } of others) {
      const names = subjects.map((one) => `${one.kind} ${one.name}`).join(", ");
      printNote(
        `warning: RoleBinding ${metadata.name} still gives ${names} access to ${namespace}; ${name} may be able to use it`,
      );
    }
    if (others.length > 0) printNote(`To delete one, run: tri delete rolebinding NAME -p ${namespace}`);
  }
}
