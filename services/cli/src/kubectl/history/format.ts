import { type KubeObject, type Project, humanDuration } from "@trireme/api";
import { projectUserOf } from "@trireme/contracts";
import {
  type Change,
  type CommandEntry,
  type UndoPlan,
  describeEntry,
  describeObject,
  desiredState,
} from "@trireme/history";
import { type Paint, plainLine, printable } from "../../shared/colour.ts";
import { differenceLines } from "../manifests/diff.ts";
import { type StepGroup, outcomeOf } from "./project-steps.ts";

export interface DiffStyle {
  readonly paint: Paint;
  readonly showSecrets?: boolean | undefined;
}

/** A plan with more steps names the objects that it creates or deletes, without their content. */
const MAX_DETAILED_STEPS = 3;

/** Shortens the ServiceAccount of a user of `tri user add` to `NAME@PROJECT`. */
export function shownUser(user: string): string {
  const account = projectUserOf(user);
  return account ? `${account.name}@${account.project}` : user || "<unknown>";
}

function changesColumn({ text, revision, outcome }: ReturnType<typeof describeEntry>): string {
  return plainLine(revision?.outcome === "failed" ? `${text} (${outcome})` : text);
}

/** Returns the header and a row for each command. */
export function commandRows(
  entries: readonly CommandEntry[],
  projects: readonly Project[],
  now: number,
  hasNamespace: boolean,
): string[][] {
  const rows = entries.map((entry) => [
    entry.id,
    humanDuration(now - entry.time),
    shownUser(entry.user),
    entry.name,
    [...new Set(entry.changes.flatMap(({ object }) => object.namespace ?? []))].join(","),
    changesColumn(describeEntry(entry, projects)),
  ]);
  const all = [["ID", "AGE", "USER", "COMMAND", "PROJECT", "CHANGES"], ...rows];
  return hasNamespace ? all : all.map((row) => row.toSpliced(4, 1));
}

export function describeChange({ id, time, user, verb, object }: Change, now: number, action?: string): string {
  return `change ${id}: ${shownUser(user)} ${action ?? `${verb}d ${describeObject(object)}`} ${humanDuration(now - time)} ago`;
}

/** Formats a heading and the difference of two states. Returns "" if they are the same. */
export function formatDifference(
  heading: string,
  before: KubeObject | undefined,
  after: KubeObject | undefined,
  { paint, showSecrets }: DiffStyle,
): string {
  const lines = differenceLines(before && desiredState(before), after && desiredState(after), paint, showSecrets);
  return lines.length === 0 ? "" : `${[paint("bold", heading), ...lines].join("\n")}\n`;
}

function formatSteps(steps: UndoPlan["steps"], style: DiffStyle): string[] {
  return steps.map(({ verb, object, current, desired }) => {
    const heading = `${verb} ${describeObject(object)}`;
    const isBrief = verb !== "update" && steps.length > MAX_DETAILED_STEPS;
    return (isBrief ? "" : formatDifference(heading, current, desired, style)) || `${style.paint("bold", heading)}\n`;
  });
}

function formatGroup(heading: string, details: readonly string[], { paint }: DiffStyle): string {
  return [paint("bold", plainLine(heading)), ...details.map((line) => `  ${plainLine(line)}`), ""].join("\n");
}

/** One change, or the whole command that it is part of. */
type Subject = Pick<UndoPlan, "change" | "command">;

function describeSubject({ change, command }: Subject, isInProject: boolean, now: number): string {
  if (command === undefined) {
    const action = change.command?.name ? `ran ${change.command.name}` : "made it";
    return describeChange(change, now, isInProject ? action : undefined);
  }
  const { id, name, time, user } = command;
  return `command ${id}: ${shownUser(user)} ran ${name || "a release"} ${humanDuration(now - time)} ago`;
}

/** Formats what a command has changed in a project. */
export function formatCommand(plan: Subject, groups: readonly StepGroup[], now: number, style: DiffStyle): string {
  const sections = groups.map((group) => formatGroup(`${group.subject}: ${outcomeOf(group)}`, group.details, style));
  return `${printable(describeSubject(plan, true, now))}\n\n${sections.join("")}`;
}

/** Formats the plan of an undo: its `groups` if there are any, and otherwise the difference of each object. */
export function formatUndo(plan: UndoPlan, groups: readonly StepGroup[] | undefined, now: number, style: DiffStyle) {
  const { steps, losses } = plan;
  const sections =
    groups?.map(({ action, details, subject }) => formatGroup(`${action.planned} ${subject}`, details, style)) ??
    formatSteps(steps, style);
  const notes = losses.length === 0 ? "" : `\nNote:\n${losses.map((loss) => `- ${printable(loss)}\n`).join("")}`;
  const subject = describeSubject(plan, groups !== undefined, now);
  return `Undo ${printable(subject)}\n\n${sections.join("")}${notes}`;
}
