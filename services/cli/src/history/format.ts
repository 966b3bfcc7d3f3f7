import { type KubeObject, humanDuration } from "@trireme/api";
import { USERS_NAMESPACE } from "@trireme/extensions";
import { type Change, type UndoPlan, describeObject, desiredState } from "@trireme/history";
import { type Paint, printable } from "../colour.ts";
import { differenceLines } from "../manifests/diff.ts";

export interface DiffStyle {
  readonly paint: Paint;
  readonly showSecrets?: boolean | undefined;
}

/** A plan with more steps names the objects that it creates, without their content. */
const MAX_DETAILED_STEPS = 3;

/** Shortens the ServiceAccount of a user of `tri user add` to `NAME@PROJECT`. */
export function shownUser(user: string): string {
  const account = new RegExp(`^system:serviceaccount:${USERS_NAMESPACE}:user\\.([^.]+)\\.(.+)\\.[^.]+$`);
  return user.replace(account, "$2@$1") || "<unknown>";
}

/** Returns the header and a row for each change. */
export function changeRows(changes: readonly Change[], now: number, hasNamespace: boolean): string[][] {
  const rows = changes.map(({ id, time, user, verb, object, fields }) => [
    id,
    humanDuration(now - time),
    shownUser(user),
    verb,
    object.namespace ?? "",
    `${object.kind.toLowerCase()}/${object.name}`,
    fields.slice(0, 3).join(", ") + (fields.length > 3 ? ", ..." : ""),
  ]);
  const all = [["ID", "AGE", "USER", "VERB", "NAMESPACE", "OBJECT", "FIELDS"], ...rows];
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

export function formatUndo({ change, steps, losses }: UndoPlan, now: number, style: DiffStyle): string {
  const sections = steps.map(({ verb, object, current, desired }) => {
    const heading = `${verb} ${describeObject(object)}`;
    const isBrief = verb === "create" && steps.length > MAX_DETAILED_STEPS;
    return (isBrief ? "" : formatDifference(heading, current, desired, style)) || `${style.paint("bold", heading)}\n`;
  });
  const notes = losses.length === 0 ? "" : `\nNote:\n${losses.map((loss) => `- ${printable(loss)}\n`).join("")}`;
  return `Undo ${printable(describeChange(change, now))}\n\n${sections.join("")}${notes}`;
}
