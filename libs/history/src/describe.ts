/** Describes an entry of the history in the words of `tri plan`. */
import type { Project, ProjectRevision } from "@trireme/api";
import { NAME_LABEL, PART_OF_LABEL, STOPPED, nameInFile } from "@trireme/contracts";
import { describeCommit, keyOfField } from "@trireme/release";
import type { Change, CommandEntry } from "./changes.ts";
import { isByRelease, isOfProject, isOfRevision } from "./commands.ts";

const LISTED = 4;

export interface Description {
  /** Such as `web: image 1 -> 2; cache: new`, after the commit of a release. */
  readonly text: string;
  /** The revision that the command has requested, while its Project has it. */
  readonly revision: ProjectRevision | undefined;
  /** Its result, such as `failed, rollback to 3`. */
  readonly outcome: string | undefined;
}

const isWorkload = ({ object }: Change): boolean => /^(?:apps|batch)\//.test(object.apiVersion);

/**
 * The history has the paths of changed fields, but no values. A revision has the plan, which its client has written. So
 * services and volumes that have changed are listed even if that plan omits them.
 */
export function describeEntry({ changes }: Pick<CommandEntry, "changes">, projects: readonly Project[]): Description {
  const [revision, rollback] = projects.flatMap(({ metadata, status }) =>
    (status?.revisions ?? []).filter((one) => changes.some((it) => it.release === `${metadata.uid}/${one.generation}`)),
  );
  const planned = revision?.changes ?? [];
  const services = new Set(changes.filter(isWorkload).map(({ labels }) => labels[NAME_LABEL]));
  const isRelease = changes.some(({ release }) => release !== undefined);
  const isMinor = (one: Change): boolean => {
    const service = one.labels[NAME_LABEL];
    if (isWorkload(one) || (one.object.kind === "PersistentVolumeClaim" && one.verb !== "update")) return false;
    if (service !== undefined)
      return isRelease && (services.has(service) || planned.some((it) => it.startsWith(`${service}: `)));
    return isRelease && (isByRelease(one) || isOfProject(one) || one.object.kind === "Namespace");
  };
  const major = changes.filter((one) => !isMinor(one));
  const seen = (major.length + planned.length > 0 ? major : changes)
    .filter((one) => !planned.some((line) => line.startsWith(`${subjectOfChange(one)}: `)))
    .toSorted((a, b) => Number(isWorkload(b)) - Number(isWorkload(a)));
  const lines = [...new Set([...planned, ...seen.map((one) => `${subjectOfChange(one)}: ${wordsOf(one)}`)])];
  const more = lines.length > LISTED ? ["…"] : [];
  const outcome = revision?.outcome && [revision.outcome, rollback?.cause ?? []].flat().join(", ");
  const commit = revision?.commit ? [describeCommit(revision)] : [];
  return { text: [...commit, ...lines.slice(0, LISTED), ...more].join("; "), revision, outcome };
}

function subjectOfChange(change: Change): string {
  if (isOfRevision(change)) return "stored version";
  const { kind, name } = change.object;
  if (isWorkload(change)) return name;
  if (kind === "ProjectRestore" && change.verb === "create") return "data";
  // The objects of a manifest, and those that kubectl has changed, keep their kind.
  if (change.release === undefined && kind !== "PersistentVolumeClaim" && change.labels[PART_OF_LABEL] !== name)
    return `${kind.toLowerCase()} ${name}`;
  return nameInFile({ kind, metadata: { name, labels: change.labels } });
}

function wordsOf(change: Change): string {
  const { verb, fields } = change;
  if (change.object.kind === "ProjectRestore" && verb === "create") return "restore requested";
  if (verb !== "update") return verb === "create" ? "new" : "removed";
  if (isOfProject(change) && change.release !== undefined) return "release requested";
  // The paths do not show whether the annotation came or went.
  const isOfTri = isByRelease(change) || /^(?:tri|web) (?!undo)/.test(change.command?.name ?? "");
  if (isOfTri && fields.includes(`metadata.annotations[${STOPPED}]`))
    return change.command?.name.endsWith(" stop") ? "stopped" : "started";
  if (fields.every((path) => /restartedAt\]$/.test(path))) return "restarted";
  return `${[...new Set(fields.map(keyOfField))].join(", ")} changed`;
}
