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
  const all = [["ID", "AGE", "USER", "COMMAND", "NAMESPACE", "CHANGES"], ...rows];
  return hasNamespace ? all : all.map((row) => row.toSpliced(4, 1));
}

export function describeChange({ id, time, user, verb, object }: Change, now: number): string {
  return `change ${id}: ${shownUser(user)} ${verb}d ${describeObject(object)} ${humanDuration(now - time)} ago`;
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

export function formatUndo({ change, command, steps, losses }: UndoPlan, now: number, style: DiffStyle): string {
  const sections = steps.map(({ verb, object, current, desired }) => {
    const heading = `${verb} ${describeObject(object)}`;
    const isBrief = verb !== "update" && steps.length > MAX_DETAILED_STEPS;
    return (isBrief ? "" : formatDifference(heading, current, desired, style)) || `${style.paint("bold", heading)}\n`;
  });
  const notes = losses.length === 0 ? "" : `\nNote:\n${losses.map((loss) => `- ${printable(loss)}\n`).join("")}`;
  const subject = command
    ? `command ${command.id}: ${shownUser(command.user)} ran ${command.name || "a release"} ${humanDuration(now - command.time)} ago`
    : describeChange(change, now);
  return `Undo ${printable(subject)}\n\n${sections.join("")}${notes}`;
}
