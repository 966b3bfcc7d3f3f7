/** Groups changes by the command that caused them. */
import type { Change, CommandEntry, HistoryEntry } from "./changes.ts";
import { readChange, readHistory } from "./read.ts";
import { builtInKind } from "./undo/state.ts";
import type { Send } from "./undo/types.ts";

/** A gap in the history that is this close to a command may hide some of its changes. */
const MARGIN_MS = 60_000;

/** Returns the id that selects the whole command of a change. */
export const commandId = ({ id }: Pick<Change, "id">): string => `${id}c`;
export const isCommandId = (id: string): boolean => id.endsWith("c");

export const isOfProject = ({ object }: Pick<Change, "object">): boolean => builtInKind(object) === "Project";

/** Whether the project controller has made the change. */
export const isByRelease = (change: Change): boolean => change.release !== undefined && !isOfProject(change);

export function isOfRevision({ object }: Pick<Change, "object">): boolean {
  return builtInKind(object) === "Secret" && object.name.startsWith("tri.revision.");
}

/** Returns the entries, newest first. A client chooses the id of its command, so an entry has the changes of one user. */
export function groupByCommand(history: readonly HistoryEntry[]): CommandEntry[] {
  const all = history.filter((entry) => entry.type === "change");
  const starts = new Map(all.filter(isOfProject).map((change) => [change.release, change]));
  const keyOf = (change: Change): string => {
    const { command, release, id } = (isByRelease(change) && starts.get(change.release)) || change;
    return `${command ? `:${command.id}` : (release ?? id)} ${change.user}`;
  };
  const sorted = all.toSorted((a, b) => a.revision - b.revision);
  const entries = [...Map.groupBy(sorted, keyOf).values()].map((group) => {
    const shown = group.filter((one) => !isOfRevision(one) && !(isOfProject(one) && one.verb === "update"));
    const changes = [shown, group.filter(isOfProject), group].find(({ length }) => length > 0)!;
    const { id, time, user, command } = group[0]!;
    return { id: group.length === 1 ? id : commandId(changes[0]!), time, user, name: command?.name ?? "", changes };
  });
  return entries.toReversed();
}

/** Returns all changes of the command of `change` that the caller may read, oldest first, and why some may be missing. */
export async function readCommand(send: Send, change: Change): Promise<{ changes: Change[]; problems: string[] }> {
  const found = new Map([[change.id, change]]);
  const searched = new Set<string>();
  const problems = new Set<string>();
  // The loop also visits the changes that it adds: that of a Project links a command and a release.
  for (const one of found.values()) {
    for (const command of [one.command?.id, one.release]) {
      if (command === undefined || searched.has(command)) continue;
      searched.add(command);
      const page = await readHistory(send, { type: "change", system: change.bySystem, command });
      for (const entry of page.entries as Change[]) if (entry.user === change.user) found.set(entry.id, entry);
      if (page.continue !== undefined) problems.add("the command has too many changes");
    }
  }
  const changes = [...found.values()].toSorted((a, b) => a.revision - b.revision);
  const period = { since: changes[0]!.time - MARGIN_MS, until: changes.at(-1)!.time + MARGIN_MS };
  const gaps = await readHistory(send, { type: "change", system: false, command: "none", ...period });
  return { changes, problems: [...problems, ...gaps.problems] };
}

/** Returns the entry with the id of a command. Throws NotFound. */
export async function readEntry(send: Send, id: string): Promise<CommandEntry> {
  const { changes } = await readCommand(send, (await readChange(send, id)).change);
  return groupByCommand(changes)[0]!;
}
