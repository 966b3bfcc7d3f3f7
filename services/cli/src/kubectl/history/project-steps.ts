/** The steps of a command, or of its undo, in the terms of a compose file. */
import { type KubeObject, MANIFEST_SERVICE, type PersistentVolume, SECRET_LABEL, podTemplateOf } from "@trireme/api";
import { NAME_LABEL, isFromComposeFile, nameInFile } from "@trireme/contracts";
import { type UndoPlan, isOfProject, isOfRevision } from "@trireme/history";
import { summarize } from "@trireme/release";

type Step = UndoPlan["steps"][number];

/** The steps for one service or volume, or for the project itself. */
export interface StepGroup {
  readonly subject: string;
  readonly action: (typeof ACTIONS)[number];
  readonly steps: readonly Step[];
  /** The changes of a service, as `tri plan` words them. */
  readonly details: readonly string[];
}

/** The first action that one of its steps has describes a group. */
const ACTIONS = [
  { verb: "create", planned: "restore", done: "restored" },
  { verb: "delete", planned: "remove", done: "removed" },
  { verb: "update", planned: "revert", done: "reverted" },
] as const;

function objectOf({ current, desired, object: { kind, name } }: Step): KubeObject {
  return { metadata: { name }, ...(desired ?? current), kind };
}

function subjectOf(step: Step): string {
  const { kind, name, namespace = name } = step.object;
  if (isOfProject(step) || isOfRevision(step)) return `project ${namespace}`;
  if (kind === "ProjectRestore") return `the data of ${namespace}`;
  const object = objectOf(step);
  if (kind === "PersistentVolume") return `volume ${(object as PersistentVolume).spec?.claimRef?.name ?? name}`;
  const { annotations = {}, labels = {} } = object.metadata;
  return (MANIFEST_SERVICE in annotations ? undefined : labels[NAME_LABEL]) ?? nameInFile(object);
}

function detailsOf({ current: before, desired: after }: Step): string[] {
  if (before === undefined || after === undefined || podTemplateOf(after) === undefined) return [];
  return summarize([{ object: after, result: "configured", before, after }]).map(({ text }) => text);
}

/** Words what a command did to a group. A service is new or removed only with its workload, not with a port or host. */
export function outcomeOf({ steps, subject }: StepGroup): "changed" | "new" | "removed" {
  const isPart = (object: KubeObject): boolean =>
    object.metadata.labels?.[NAME_LABEL] === subject && podTemplateOf(object) === undefined;
  const verbs = new Set(steps.filter((step) => !isPart(objectOf(step))).map(({ verb }) => verb));
  if (verbs.has("create") === verbs.has("delete")) return "changed";
  return verbs.has("create") ? "new" : "removed";
}

/** Groups the steps of a command or an undo. Returns undefined unless they change a project. */
export function groupSteps(steps: readonly Step[]): StepGroup[] | undefined {
  const isOwn = (step: Step): boolean => {
    const object = objectOf(step);
    const isStoredSecret = object.metadata.labels?.[SECRET_LABEL] !== undefined;
    return isOfProject(step) || object.kind === "ProjectRestore" || isStoredSecret || isFromComposeFile(object);
  };
  if (!steps.some(isOwn)) return undefined;
  return [...Map.groupBy(steps, subjectOf)].map(([subject, own]) => ({
    subject,
    action: ACTIONS.find(({ verb }) => own.some((step) => step.verb === verb))!,
    steps: own,
    details: own.flatMap(detailsOf),
  }));
}
