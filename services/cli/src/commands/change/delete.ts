import { TriremeError } from "@trireme/base";
import { Command, Option } from "commander";
import { cliError } from "../../shared/errors/problem.ts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { deadlineAfter } from "../../shared/access/duration.ts";
import { type ComposeOptions, withComposeOptions } from "../../shared/compose/read.ts";
import { type Deletion, deleteTargets } from "../../kubectl/objects/delete.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import {
  type Target,
  findResource,
  formatCandidates,
  parseReferences,
  qualified,
  resolveAll,
  resolveReference,
} from "../../kubectl/objects/resolve.ts";
import { type Scope, narrowed } from "../../kubectl/objects/scope.ts";
import { removeProject, withoutVolumes } from "../../projects/project/remove.ts";
import { readSource } from "../../projects/project/source.ts";
import { collect, count } from "../options/cluster-option.ts";
import { type ScopeOptions, inScope, namespaceOf, withScope } from "../options/scope-options.ts";

const CASCADES = { background: "Background", foreground: "Foreground", orphan: "Orphan" } as const;

interface DeleteOptions extends ScopeOptions, ComposeOptions {
  readonly volumes?: boolean;
  /** Unlike `delete`, `down` also keeps the volumes of manifests without `volumes`. */
  readonly isDown?: boolean;
  readonly file?: string[];
  readonly all?: boolean;
  readonly ignoreNotFound?: boolean;
  readonly gracePeriod?: number;
  readonly removeOrphans?: boolean;
  readonly now?: boolean;
  readonly force?: boolean;
  readonly cascade: keyof typeof CASCADES;
  readonly dryRun?: true | string;
  readonly wait?: true | string;
  readonly timeout?: string;
}

export function deleteCommand(): Command {
  const command = new Command("delete")
    .description("delete objects by name, by label or from files")
    .argument("[objects...]", "KIND NAME..., KIND/NAME..., or KIND with -l or --all")
    .option("-f, --file <file>", "compose file, manifest or folder, - for stdin; repeatable", collect)
    .option("-v, --volumes", "also delete the volumes of a compose project, with their data")
    .option("--remove-orphans", "include the services and volumes that the compose file does not name")
    .option("--all", "all objects of the kind in the namespace")
    .option("--field-selector <fields>", "only objects with these fields, e.g. status.phase=Failed")
    .option("--ignore-not-found", "succeed if an object does not exist")
    .option("--grace-period <seconds>", "time for a pod to terminate", count(0))
    .option("--now", "same as --grace-period 1")
    .option("--force", "remove a pod from the API at once; its containers may still be running")
    .addOption(
      new Option("--cascade <policy>", "how dependents are deleted")
        .choices(Object.keys(CASCADES))
        .default("background"),
    )
    .addOption(new Option("--dry-run [mode]", "only print the objects").choices(["none", "client"]))
    .addOption(new Option("--wait [boolean]", "wait until the objects are gone (default)").choices(["true", "false"]))
    .option("--timeout <duration>", "maximum time to wait, e.g. 30s");
  return withScope(withComposeOptions(command), { all: true, selector: true }).action(
    (words: string[], options: DeleteOptions) => {
      const { file } = options;
      if ((file === undefined) === (words.length === 0)) {
        throw cliError("usage", "specify either objects, such as deployment/web, or -f FILE");
      }
      const project = file === undefined ? options.projectName : undefined;
      if (project !== undefined && options.namespace !== undefined) throw cliError("usage", "specify either -n or -p");
      const namespace = project === undefined ? options.namespace : namespaceOf(project);
      return inScope({ ...options, namespace }, (scope) =>
        file === undefined ? deleteNamed(scope, words, options) : deleteFiles(scope, file, options),
      );
    },
  );
}

async function deleteNamed(scope: Scope, words: readonly string[], options: DeleteOptions): Promise<void> {
  const parsing = parseReferences(scope.client, words);
  if ((await ignoreNotFound(parsing)) === undefined) {
    const candidates = await ignoreNotFound(resolveAll(scope, words));
    if (candidates !== undefined) throw unspecific("kind", candidates);
  }
  const isBulk = options.all === true || Object.keys(scope.selectors).length > 0;
  const targets: Target[] = [];
  const missing: string[] = [];
  for (const reference of await parsing) {
    const { resource, name } = reference;
    if (isBulk !== (name === undefined)) {
      throw cliError("usage", `specify either the names of ${resource.resource}, or -l or --all`);
    }
    const found = await ignoreNotFound(
      resolveReference(options.ignoreNotFound ? narrowed(scope, scope.namespace) : scope, reference),
    );
    if (found === undefined) missing.push(`${qualified(resource.resource, resource)} "${name}" not found`);
    else if (isBulk || !resource.namespaced || found[0]?.object.metadata.namespace === scope.namespace)
      targets.push(...found);
    else throw unspecific("namespace", found);
  }
  if (isBulk && targets.length === 0) printNote("No resources found.");
  await deleteFound(scope, targets, missing, options);
}

export async function deleteFiles(scope: Scope, files: readonly string[], options: DeleteOptions): Promise<void> {
  if (options.all || scope.namespace === undefined || Object.keys(scope.selectors).length > 0) {
    throw cliError("usage", "-f cannot be combined with --all, -A or a selector");
  }
  const source = readSource(files, options);
  const project = source.convert("trireme", { isRemoval: true });
  const targets: Target[] = [];
  const missing: string[] = [];
  for (const { object, place, resource: builtIn } of source.manifests) {
    const { name, namespace = project?.name ?? scope.namespace } = object.metadata;
    const resource =
      builtIn ??
      (await ignoreNotFound(findResource(scope.client, `${object.kind}.${object.apiVersion?.split("/")[0]}`)));
    const found = resource && (await ignoreNotFound(resolveReference(narrowed(scope, namespace), { resource, name })));
    if (found === undefined) missing.push(`${place}: ${object.kind} "${name}" not found`);
    else targets.push(...found);
  }
  const due = options.isDown && !options.volumes ? await withoutVolumes(scope.client, targets) : targets;
  await deleteFound(scope, due, missing, options);
  if (project) await removeProject(scope.client, project, deletionOf(options), options);
}

async function deleteFound(scope: Scope, targets: Target[], missing: string[], options: DeleteOptions): Promise<void> {
  await deleteTargets(scope.client, targets, deletionOf(options));
  if (missing.length > 0 && !options.ignoreNotFound) throw new TriremeError("NotFound", missing.join("\n"));
}

function deletionOf({ cascade, dryRun = "none", force, gracePeriod, now, timeout, wait }: DeleteOptions): Deletion {
  const seconds = gracePeriod ?? (force || now ? 0 : undefined);
  return {
    // As in kubectl, only --force removes a pod before its node has confirmed the termination.
    ...(seconds === undefined ? {} : { gracePeriodSeconds: Math.max(seconds, force ? 0 : 1) }),
    propagationPolicy: CASCADES[cascade],
    dryRun: dryRun !== "none",
    wait: wait !== "false",
    deadline: deadlineAfter(timeout),
  };
}

function unspecific(what: string, candidates: readonly Target[]): TriremeError {
  return cliError("ambiguous-name", `nothing was deleted, because the ${what} is not specified`, {
    fix: `use ${formatCandidates(candidates)}`,
  });
}
