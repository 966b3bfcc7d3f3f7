/** Plans the undo of a ProjectRestore: another one, which returns the data that it has replaced. */
import { type NodeRecovery, type ProjectRestore, type ProjectRestoreSpec, isConditionTrue } from "@trireme/api";
import { type Change, type ChangeObjects, qualifiedResource } from "../changes.ts";
import { readHistory } from "../read.ts";
import { collectionPath, objectPath, read } from "./requests.ts";
import { type Decision, nothingLeft, refusal } from "./revert.ts";
import { builtInKind } from "./state.ts";
import type { Send } from "./types.ts";

const RESTORES = { apiVersion: "trireme.dev/v1", kind: "ProjectRestore", resource: "projectrestores" };

export interface Reversal {
  readonly name: string;
  readonly spec: ProjectRestoreSpec;
  readonly loss: string;
}

/** Of all failures, only that of the switch has changed data. */
const hasReplacedData = (status: ProjectRestore["status"]): boolean =>
  status?.phase === "Succeeded" || status?.reason === "SwitchFailed";

/** Returns a sentence with the command that reverts the last restore that replaced data, or "" if there is none. */
async function adviseUndo(send: Send, namespace: string, restores: readonly ProjectRestore[]): Promise<string> {
  const { entries } = await readHistory(send, { type: "change", namespace, resource: qualifiedResource(RESTORES) });
  for (const { id, object, verb } of entries as Change[]) {
    const { status } = restores.find(({ metadata }) => metadata.uid === object.uid) ?? {};
    if (verb !== "create" || !hasReplacedData(status)) continue;
    if (!status?.volumes?.some(({ undoable }) => undoable)) break;
    return ` The last restore that replaced data is ${object.name}, and \`tri undo ${id}\` reverts it.`;
  }
  return "";
}

/** Returns the restore that reverts the one named `undo`, or why there is none. `id` is that of the undone change. */
export async function planReversal(
  send: Send,
  namespace: string,
  undo: string,
  id: string,
): Promise<Reversal | Decision> {
  const { items = [] } =
    (await read<{ items: ProjectRestore[] }>(send, collectionPath({ ...RESTORES, namespace }))) ?? {};
  const subject = `ProjectRestore ${namespace}/${undo}`;
  const { status } = items.find(({ metadata }) => metadata.name === undo) ?? {};
  if (status !== undefined && !isConditionTrue(status, "Finished")) return refusal(`${subject} is still running.`);
  if (status !== undefined && !hasReplacedData(status))
    return nothingLeft(`${subject} has failed, and has changed no data.${await adviseUndo(send, namespace, items)}`);
  const volumes = (status?.volumes ?? []).flatMap(({ name, undoable }) => (undoable ? name : []));
  if (volumes.length === 0) return nothingLeft(`${subject} has kept no earlier data.`);
  const attempts = items.filter(({ spec }) => spec.undo === undo);
  if (attempts.some((one) => one.status?.phase !== "Failed")) return nothingLeft(`${subject} is already undone.`);
  const loss =
    `The data of ${volumes.join(", ")} returns to its state before this change, and the pods restart. ` +
    "The present data is kept for a day, unless its node runs short of disk space. Any other volumes stay as they are.";
  return { name: `undo-${id}-${attempts.length + 1}`, spec: { undo, volumes, mixInstants: true }, loss };
}

/** Returns a decision for each restore that a change has started, or undefined if it is another kind of change. */
export async function planRestoreUndo(send: Send, { change, before }: ChangeObjects): Promise<Decision[] | undefined> {
  const { object } = change;
  const kind = builtInKind(object);
  if (before !== undefined || (kind !== "ProjectRestore" && kind !== "NodeRecovery")) return undefined;
  const recovery = object.namespace ? undefined : await read<NodeRecovery>(send, objectPath(object));
  const namespaces = object.namespace ? [object.namespace] : (recovery?.status?.projects ?? []).map(({ name }) => name);
  const decisions = namespaces.map(async (namespace) => {
    const found = await planReversal(send, namespace, object.name, change.id);
    if (!("spec" in found)) return found;
    const { name, spec, loss } = found;
    const desired = { apiVersion: RESTORES.apiVersion, kind: RESTORES.kind, metadata: { name, namespace }, spec };
    const step = {
      verb: "create",
      object: { ...RESTORES, namespace, name, uid: `${namespace}/${name}` },
      desired,
    } as const;
    return { steps: [step], losses: [loss], conflicts: [] };
  });
  return Promise.all(decisions);
}
