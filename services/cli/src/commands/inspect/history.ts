import { PROJECTS, type Project, type ProjectRestore, type PersistentVolumeClaim } from "@trireme/api";
import { errorFrom, pollUntil, sleep } from "@trireme/base";
import { commandHeaders, replaceRequestOf } from "@trireme/contracts";
import {
  type ChangeObjects,
  type Send,
  type UndoPlan,
  byObject,
  describeObject,
  groupByCommand,
  isCommandId,
  isOfProject,
  lastCommand,
  planUndo,
  readChange,
  readEntry,
  runUndo,
} from "@trireme/history";
import { awaitRestore, runRequest } from "@trireme/operations";
import { Command, Option } from "commander";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { currentCommand } from "../../shared/access/command.ts";
import { parseMoment } from "../../shared/access/duration.ts";
import { painter } from "../../shared/colour.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { announceOnInterrupt, interruptible } from "../../shared/interrupt.ts";
import { isVerbose } from "../../shared/progress.ts";
import {
  type DiffStyle,
  commandRows,
  describeChange,
  formatCommand,
  formatDifference,
  formatUndo,
  shownUser,
} from "../../kubectl/history/format.ts";
import { groupSteps } from "../../kubectl/history/project-steps.ts";
import { changesOf, isChangeId, searchedNamespace, sender, withRestores } from "../../kubectl/history/query.ts";
import { selectChange } from "../../kubectl/history/select.ts";
import { formatRows, printLine, printNote } from "../../kubectl/objects/output.ts";
import { type Scope, ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { followRelease } from "../../projects/project/release.ts";
import { count } from "../options/cluster-option.ts";
import { confirm } from "../options/confirm.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";
import { withVerbose } from "../options/verbose.ts";

interface HistoryOptions extends ScopeOptions {
  readonly since?: number;
  readonly system?: boolean;
  readonly showSecrets?: boolean;
  readonly limit?: number;
  readonly output?: "json";
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const DEFAULT_LIMIT = 50;
const CHANGES_PER_COMMAND = 50;
/** How long an undo waits for a deletion to finish. Pods have 30 s to terminate by default. */
const TERMINATION_TIMEOUT_MS = 120_000;
const TERMINATION_POLL_MS = 2000;

const UNDO_HELP = `
An undo reverts a whole command, or one change. It is refused if an object has changed since.

Examples:
  tri undo                    your last command, such as up, down --volumes or volume restore
  tri undo 4711c --dry-run    an entry that tri history lists
  tri undo deployment/web     the last change of an object, by any user
  tri undo namespace/shop     a deleted namespace, with its content and its volumes`;

export function historyCommands(): Command[] {
  const since = (): Option =>
    new Option("--since <time>", "only changes after a time, such as 2h or 2026-01-31T12:00:00Z").argParser(
      parseMoment,
    );
  const system = "also changes by controllers and other components of the cluster";
  const historyCommand = new Command("history")
    .description("list who changed what, oldest first, or show one entry")
    .argument("[objects...]", "NAME, KIND [NAME] or KIND/NAME, also of deleted objects; or the ID of an entry")
    .addOption(since())
    .option("--system", system)
    .option(
      "--limit <count>",
      `number of commands, of which the newest are printed (default: ${DEFAULT_LIMIT})`,
      count(1),
    )
    .addOption(new Option("-o, --output <format>", "print json instead of a table or a difference").choices(["json"]));
  const diffCommand = new Command("diff")
    .description("show how objects have changed since a time")
    .argument("[objects...]", "NAME, KIND [NAME] or KIND/NAME, also of deleted objects")
    .addOption(since().makeOptionMandatory())
    .option("--system", system);
  const undoCommand = new Command("undo")
    .description("revert a command, or one change")
    .argument("[objects...]", "ID of an entry, or NAME or KIND/NAME for its last change (default: your last command)")
    .option("--dry-run", "only show what would be changed")
    .option("-y, --yes", "do not prompt for confirmation")
    .addHelpText("after", UNDO_HELP);
  for (const one of [historyCommand, undoCommand])
    withVerbose(one, "show the difference of each object, also in a project");
  const commands = [
    [historyCommand, history],
    [diffCommand, diff],
    [undoCommand, undo],
  ] as const;
  return commands.map(([command, run]) =>
    withScope(command.option("--show-secrets", "show the values of Secrets in differences"), { all: true }).action(
      (words: string[], options: HistoryOptions) => inScope(options, (scope) => run(scope, words, options)),
    ),
  );
}

function styleOf({ showSecrets }: HistoryOptions): DiffStyle {
  return { paint: painter(process.stdout), showSecrets };
}

async function history(scope: Scope, words: readonly string[], options: HistoryOptions): Promise<void> {
  if (isChangeId(words)) return show(sender(scope.client), words[0]!, options);
  const { since, system = false, limit = DEFAULT_LIMIT } = options;
  const wanted = limit * CHANGES_PER_COMMAND;
  const changes = await changesOf(scope, words, { since, system, limit: wanted });
  const found = groupByCommand(changes);
  const entries = found.slice(0, limit).toReversed();
  if (options.output === "json") printJson(entries.flatMap((entry) => entry.changes));
  else if (entries.length === 0)
    printNote(`No changes found.${system ? "" : " For those of controllers, add --system."}`);
  else {
    const namespace = await searchedNamespace(scope);
    const projects = await ignoreForbidden(ignoreNotFound(scope.client.resource<Project>(PROJECTS, namespace).list()));
    process.stdout.write(formatRows(commandRows(entries, projects?.items ?? [], Date.now(), !namespace)));
  }
  if (found.length > limit || changes.length === wanted) printNote("Older changes also match: use --limit.");
}

async function show(send: Send, id: string, options: HistoryOptions): Promise<void> {
  const entry = isCommandId(id) ? await readEntry(send, id) : undefined;
  if (options.output === "json") return printJson(entry?.changes ?? masked(await readChange(send, id), options));
  const all: ChangeObjects[] = [];
  for (const one of entry?.changes ?? [{ id }]) all.push(await readChange(send, one.id));
  const steps = all.map(({ change, before, after }) => ({ ...change, current: before, desired: after }));
  const groups = isVerbose() || options.showSecrets ? undefined : groupSteps(steps);
  if (groups !== undefined) {
    const subject = { change: all[0]!.change, command: entry };
    process.stdout.write(formatCommand(subject, groups, Date.now(), styleOf(options)));
    return;
  }
  for (const { change, before, after } of all) {
    const heading = describeChange(change, Date.now());
    const text = formatDifference(heading, before, after, styleOf(options));
    if (text === "") printLine(heading);
    else process.stdout.write(text);
  }
}

/** Leaves out the content of a Secret, unless it is requested. */
function masked({ change, before, after }: ChangeObjects, { showSecrets }: HistoryOptions): ChangeObjects {
  if (change.object.kind !== "Secret" || showSecrets) return { change, before, after };
  printNote("The Secret is left out: add --show-secrets.");
  return { change };
}

function printJson(value: unknown): void {
  process.stdout.write(`${JSON.stringify(value, null, 2)}\n`);
}

async function diff(scope: Scope, words: readonly string[], options: HistoryOptions): Promise<void> {
  const send = sender(scope.client);
  const changes = await changesOf(scope, words, { since: options.since, system: options.system ?? false });
  let printed = 0;
  for (const group of byObject(changes.toReversed())) {
    const first = await readChange(send, group[0]!.id);
    const { after } = group.length === 1 ? first : await readChange(send, group.at(-1)!.id);
    const verb = first.before === undefined ? "created" : after === undefined ? "deleted" : "changed";
    const users = [...new Set(group.map(({ user }) => shownUser(user)))].join(", ");
    const heading = `${describeObject(first.change.object)} ${verb} by ${users}`;
    const text = formatDifference(heading, first.before, after, styleOf(options));
    if (text !== "") process.stdout.write(printed++ === 0 ? text : `\n${text}`);
  }
  if (printed === 0) printNote("No differences found.");
}

async function undo(scope: Scope, words: readonly string[], options: HistoryOptions): Promise<void> {
  const selected = isChangeId(words) ? words[0]! : await lastId(scope, words);
  const plan = await planWhenTerminated(sender(scope.client), selected);
  // Each change of a command selects it, but `tri history` lists it under one id.
  const id = plan.command?.id ?? selected;
  const send = sender(scope.client, commandHeaders({ ...currentCommand, name: `tri undo ${id}` }));
  if (plan.conflicts.length > 0) throw cliError("undo-refused", plan.conflicts.join(" "), { place: `change ${id}` });
  const groups = isVerbose() ? undefined : groupSteps(plan.steps);
  process.stdout.write(formatUndo(plan, groups, Date.now(), styleOf(options)));
  if (options.dryRun) return;
  if (!options.yes) await confirm(`This reverts ${plan.command ? "command" : "change"} ${id}.`);
  printLine("");
  using _state = announceOnInterrupt(`the steps above are done; \`tri undo ${id}\` runs any others`);
  let done = 0;
  const releases: Project[] = [];
  const restores: ProjectRestore[] = [];
  const report = (step: UndoPlan["steps"][number], response: unknown): void => {
    const { verb, object } = step;
    if (isOfProject({ object })) releases.push(response as Project);
    if (object.apiVersion === "trireme.dev/v1" && object.kind === "ProjectRestore")
      restores.push(response as ProjectRestore);
    done++;
    const group = groups?.find(({ steps }) => steps.at(-1) === step);
    if (groups === undefined) printLine(`${describeObject(object)} ${verb}d`);
    // A release and a restore have only begun, and report their own outcome.
    else if (group && !releases.includes(response as Project) && !restores.includes(response as ProjectRestore))
      printLine(`${group.subject}: ${group.action.done}`);
  };
  try {
    for (const loss of await runUndo(send, plan, report, sleep)) printNote(loss);
  } catch (cause) {
    if (done === 0) throw cause;
    const outcome = `${done} of ${plan.steps.length} steps are done; \`tri undo ${id}\` runs the others`;
    throw new CliError(problemsOf(errorFrom(cause)), { outcome, cause });
  }
  for (const one of releases) if (!one.spec.suspend) await followRelease(scope.client, one, true);
  for (const one of restores) await awaitRestore(scope.client, one, printLine, interruptible);
  for (const { object, desired } of plan.steps) {
    const request =
      desired && object.kind === "PersistentVolumeClaim" && replaceRequestOf(desired as PersistentVolumeClaim);
    const claim = { client: scope.client, namespace: object.namespace ?? "", name: object.name };
    if (request) await runRequest(claim, request, printLine, interruptible, { isSubmitted: true });
  }
}

async function planWhenTerminated(send: Send, id: string): Promise<UndoPlan> {
  let plan = await planUndo(send, id);
  if (!plan.isWaiting) return plan;
  printNote(`${plan.conflicts[0]} Waiting for the deletion to finish.`);
  const isTerminated = async (): Promise<boolean> => !(plan = await planUndo(send, id)).isWaiting;
  await pollUntil(isTerminated, { intervalMs: TERMINATION_POLL_MS, timeoutMs: TERMINATION_TIMEOUT_MS });
  return plan;
}

/** Returns the id of the last change of an object, or without arguments that of the caller's last command. */
async function lastId(scope: Scope, words: readonly string[]): Promise<string> {
  const fix = "`tri history` lists the changes that are kept";
  if (words.length === 0) {
    const id = await lastCommand(sender(scope.client), await searchedNamespace(scope));
    if (id === undefined) throw cliError("not-found", "the history has no recent command of yours", { fix });
    return id;
  }
  const name = words.join(" ");
  const changes = await withRestores(scope.client, await changesOf(scope, words, {}));
  const change = selectChange(changes, name, scope.namespace);
  if (change === undefined) throw cliError("not-found", `the history has no change of ${name}`, { fix });
  return change.id;
}
