/** Plans the undo of a command from the plans for its objects. */
import { ignoring } from "@trireme/base";
import { PART_OF_LABEL } from "@trireme/contracts";
import { type Change, type ChangeObjects, byObject } from "../changes.ts";
import {
  commandId,
  groupByCommand,
  isByRelease,
  isCommandId,
  isOfProject,
  isOfRevision,
  readCommand,
} from "../commands.ts";
import { readChange, readHistory } from "../read.ts";
import { fieldAt } from "./fields.ts";
import { inBatches, planRestore, planRevert, planScaledClaims } from "./plan.ts";
import { releaseConflict } from "./releases.ts";
import { isReplacedByController, isSameName } from "./restore.ts";
import { planRestoreUndo } from "./restores.ts";
import { type Decision, nothingLeft, refusal } from "./revert.ts";
import { builtInKind, describeObject } from "./state.ts";
import type { Send, UndoPlan } from "./types.ts";

/** How many changes are searched for the last one of the caller. */
const CANDIDATES = 5000;

const isStorage = ({ object }: Change): boolean => builtInKind(object).startsWith("PersistentVolume");

/**
 * Returns the writes that revert a change, or its whole command if `id` is that of a command. A change of a release
 * stands for its command, and so does the deletion of a Project or of its Namespace. Sends only reads.
 */
export async function planUndo(send: Send, id: string): Promise<UndoPlan> {
  const objects = await readChange(send, id);
  const { change } = objects;
  // A deleted volume can return without its services.
  const isWhole = isCommandId(id) || (change.release !== undefined && !(change.verb === "delete" && isStorage(change)));
  if (isWhole || (change.verb === "delete" && ["Namespace", "Project"].includes(builtInKind(change.object)))) {
    const { changes, problems } = await readCommand(send, change);
    if (isWhole || changes.some(isOfProject)) {
      const decision = await planCommand(send, changes);
      const losses = new Set([...decision.losses, ...problems.map((one) => `Objects may be missing: ${one}`)]);
      const command = changes.length > 1 ? groupByCommand(changes)[0] : undefined;
      return { change, command, ...decision, losses: [...losses] };
    }
  }
  return { change, ...merge(await planObjects(send, [objects])) };
}

/** Returns the id of the caller's last command. If that is an incomplete undo, returns the id that continues it. */
export async function lastCommand(send: Send, namespace?: string): Promise<string | undefined> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const review = await send("POST", `/apis/${body.apiVersion}/selfsubjectreviews`, body);
  const caller = fieldAt(review, ["status", "userInfo", "username"]);
  const { entries } = await readHistory(send, { type: "change", system: false, namespace, limit: CANDIDATES });
  const own = (entries as Change[]).filter((one) => one.user === caller && !isByRelease(one));
  const last = await firstRevertible(send, own);
  const undone = /^tri undo (\d+c?)$/.exec(last?.command?.name ?? "")?.[1];
  const rest = undone === undefined ? undefined : await ignoring("NotFound", planUndo(send, undone));
  const done = own.filter(({ command }) => command?.id === last?.command?.id);
  const isIncomplete = rest?.steps.some((step) => !done.some(({ object }) => isSameName(object, step.object)));
  return isIncomplete ? undone : last && commandId(last);
}

/** Skips the starts of verifications. They change nothing, and their undo would only delete the result. */
async function firstRevertible(send: Send, changes: readonly Change[]): Promise<Change | undefined> {
  for (const change of changes) {
    if (change.verb !== "create" || builtInKind(change.object) !== "ProjectClone") return change;
    const { after } = await readChange(send, change.id);
    if (fieldAt(after, ["spec", "verify"]) !== true) return change;
  }
  return undefined;
}

async function planCommand(send: Send, all: readonly Change[]): Promise<Decision> {
  const own = all.filter((one) => !isByRelease(one));
  if (own.length === 0) {
    return refusal(
      `The start of this release is not in the history. Use \`tri rollback ${all[0]!.object.namespace}\`.`,
    );
  }
  const specs = own.filter((one) => isOfProject(one) && (one.release !== undefined || one.verb === "delete"));
  if (specs.length === 0) {
    // The other writes of an import only prepare its request.
    const requests = own.filter(
      ({ fields, object }) =>
        builtInKind(object) === "PersistentVolumeClaim" && fields.some((one) => one.startsWith("spec.replace")),
    );
    const changes = requests.length > 0 ? byObject(requests).map((same) => same.at(-1)!) : own;
    // `down` also deletes the revisions of a project whose Project is gone already.
    const withProject = own.some((one) => isOfRevision(one) && one.command?.name === "tri down");
    return merge(await planObjects(send, await netChanges(send, changes), withProject));
  }
  const { after } = await readChange(send, specs[0]!.id);
  const isDown = after === undefined || fieldAt(after, ["spec", "suspend"]) === true;
  const projects = await netChanges(send, specs);
  const names = new Set(specs.map(({ object }) => object.name));
  const others = all.filter((one) => {
    if (isOfProject(one) || (isOfRevision(one) && one.verb !== "delete")) return false;
    if (isDown) return true;
    return isStorage(one) ? one.verb === "delete" : !isByRelease(one) && !isPreparation(one, names);
  });
  const deleted = projects.filter((one) => one.after === undefined);
  const decisions = await planObjects(send, [...(await netChanges(send, others)), ...deleted], true);
  const restored = decisions.flatMap(({ steps }) => steps.flatMap(({ desired }) => desired ?? []));
  // Deferred, because it needs the schemas of the API, which the first page of the web interface must not load.
  const { planRelease } = await import("./project.ts");
  for (const one of projects)
    if (one.after !== undefined) decisions.push(await planRelease(send, one, { changes: all, restored, isDown }));
  return merge(decisions);
}

/** Whether a client has made the change for a release, or for the cluster that it has started with it. */
function isPreparation(
  { object: { name, namespace = "kube-system" }, labels }: Change,
  projects: Set<string>,
): boolean {
  if (namespace === "kube-system") return true;
  return projects.has(namespace) && (labels[PART_OF_LABEL] === namespace || name.startsWith("tri."));
}

/** Returns one change for each object, from its state before the first change to that after the last. */
async function netChanges(send: Send, changes: readonly Change[]): Promise<ChangeObjects[]> {
  const lasting = byObject(changes).filter((same) => same[0]!.verb !== "create" || same.at(-1)!.verb !== "delete");
  return inBatches(lasting, async (same) => {
    const first = await readChange(send, same[0]!.id);
    const { change, after } = same.length === 1 ? first : await readChange(send, same.at(-1)!.id);
    // A new claim of the same name has other data, however equal the objects are.
    if (isStorage(change) && first.change.verb === "delete") return first;
    return { ...first, change, after };
  });
}

/** Deleted objects return first, since the reverted ones may refer to them. */
async function planObjects(send: Send, all: readonly ChangeObjects[], withProject = false): Promise<Decision[]> {
  const conflict = withProject ? undefined : all.map(releaseConflict).find(Boolean);
  if (conflict !== undefined) return [refusal(conflict)];
  const deleted = all.filter(({ after }) => after === undefined);
  const roots = deleted.filter(({ before }) => !isReplacedByController(before!));
  const created = new Set(all.flatMap(({ before, change }) => (before ? [] : change.object.uid)));
  const written = all.filter(({ after }) => after !== undefined).toReversed();
  const revert = async (one: ChangeObjects): Promise<Decision[]> => {
    const ofRestores = await planRestoreUndo(send, one);
    if (ofRestores !== undefined) return ofRestores;
    const decision = await planRevert(send, one, created);
    return [...(decision.steps[0]?.verb === "update" ? await planScaledClaims(send, one.change) : []), decision];
  };
  const replaced = deleted.find((one) => !roots.includes(one))?.change.object;
  const reason = "is managed by a controller, which replaces it if it is needed";
  return [
    ...(roots.length > 0 ? [await planRestore(send, roots)] : []),
    ...(await inBatches(written, revert)).flat(),
    ...(replaced ? [nothingLeft(`${describeObject(replaced)} ${reason}.`)] : []),
  ];
}

/** One conflict refuses the whole undo. Parts that are done are skipped, so that an interrupted undo can continue. */
function merge(decisions: readonly Decision[]): Decision {
  const open = decisions.filter(({ isDone }) => !isDone);
  if (open.length === 0) return decisions.at(-1) ?? refusal("The command has left no change.");
  const refused = open.filter(({ conflicts }) => conflicts.length > 0);
  if (refused.length > 0) {
    return { ...refusal(...refused.flatMap((one) => one.conflicts)), isWaiting: refused.every((one) => one.isWaiting) };
  }
  const steps = open.flatMap((one) => one.steps);
  // The controller of a Project starts once all its objects are back.
  steps.sort((a, b) => Number(isOfProject(a)) - Number(isOfProject(b)));
  return { steps, losses: open.flatMap((one) => one.losses), conflicts: [] };
}
