/** Plans the undo of a change of a Project's spec, as a release of the earlier version. */
import {
  type KubeObject,
  MEMBER_KINDS,
  type Project,
  type ProjectRevision,
  type ProjectSpec,
  SECRETS,
  type Secret,
  apiVersionOf,
} from "@trireme/api";
import { memberSelector } from "@trireme/compose";
import { NAME_LABEL } from "@trireme/contracts";
import { WEB_CODEC, decodeVersion, rollbackProblems, serviceNames } from "@trireme/release";
import type { Change, ChangeObjects } from "../changes.ts";
import { collectionPath, objectPath, read } from "./requests.ts";
import { planReversal } from "./restores.ts";
import { type Decision, nothingLeft, refusal } from "./revert.ts";
import { desiredState, specFor, withRevisionsOf } from "./state.ts";
import type { Send } from "./types.ts";

interface Command {
  readonly changes: readonly Change[];
  /** The objects that its undo creates first. */
  readonly restored: readonly KubeObject[];
  /** Whether it has suspended the Project. `restored` then includes the workloads. */
  readonly isDown: boolean;
}

export async function planRelease(
  send: Send,
  { change, ...states }: ChangeObjects,
  command: Command,
): Promise<Decision> {
  const { changes, restored, isDown } = command;
  const { name } = change.object;
  const { before, after } = states as { before?: Project; after: Project };
  const live = await read<Project>(send, objectPath(change.object));
  // The data from before a restore belongs to the latest revision, even if that has failed.
  const takesLatest = isDown || after.spec.restore !== undefined;
  const target = before?.status?.revisions?.findLast(({ outcome }) => takesLatest || outcome === "good");
  const fix = `\`tri rollback ${name} --history\` lists its revisions.`;
  if (live === undefined) return refusal(`Project ${name} has been deleted since. Undo the deletion first.`);
  if (isDown && (before === undefined || before.spec.suspend)) return nothingLeft(`Project ${name} was not running.`);
  if (before === undefined || before.spec.suspend || (target === undefined && !isDown)) {
    return refusal(`No good release of ${name} ran before this one. \`tri down\` removes the project, and ${fix}`);
  }
  const { uid = "", generation } = live.metadata;
  const present = live.status?.observedGeneration === generation ? live.status?.revisions?.at(-1) : live.spec.source;
  const found = after.spec.restore && (await planReversal(send, name, after.spec.restore.name, change.id));
  if (found && !("spec" in found) && !found.isDone) return found;
  const data = found && "spec" in found ? found : undefined;
  if (!live.spec.suspend && present?.digest === target?.digest && data === undefined) {
    return nothingLeft(`Project ${name} already has the version from before this command.`);
  }
  const isLatest = uid === after.metadata.uid && generation === after.metadata.generation;
  const isBack = live.spec.suspend ? isDown : present?.digest === after.spec.source?.digest;
  if (!isLatest && !isBack) return refusal(`Project ${name} has had another release since. ${fix}`);

  const current = desiredState(live);
  const release = (base: KubeObject, scope: ProjectSpec, losses: string[]): Decision => {
    const desired = { ...base, spec: { ...specFor(before, target, change.id), ...scope } };
    return { steps: [{ verb: "update", object: { ...change.object, uid }, current, desired }], losses, conflicts: [] };
  };
  if (isDown) return release(withRevisionsOf(before, current), {}, []);

  const { revision } = target!;
  const { version, members } = await readProject(send, name, target!);
  if (typeof version === "string") return refusal(`Revision ${revision} of ${name} cannot be read: ${version}.`);
  const problems = rollbackProblems([...members, ...restored], { revision, version });
  if (problems.length > 0) return refusal(...problems.map((one) => `${one.message}; ${one.fix}.`));
  // A revision lacks the services that had left the file and kept running. Only those that the command has added leave.
  const isOther = (service: string): boolean => !serviceNames(version.objects).includes(service);
  const touched = (verb: string): string[] =>
    changes.flatMap((one) => (one.verb === verb && one.object.namespace === name && one.labels[NAME_LABEL]) || []);
  const isAdded = (service: string): boolean =>
    touched("create").includes(service) && !touched("update").includes(service);
  const skipServices = serviceNames(members).filter((one) => isOther(one) && !isAdded(one));
  const lost = touched("delete").filter(isOther);
  const restore = data && { restore: { name: data.name, spec: data.spec }, onFailure: "Keep" };
  const scope = { rollbackTo: revision, removeOrphans: true, ...(skipServices.length > 0 && { skipServices }) };
  return release(current, { ...scope, ...restore }, [
    `${name} returns to revision ${revision}. ${data?.loss ?? "Its volumes keep their present data."}`,
    ...lost.map((one) => `The service ${one} is not part of that revision, and does not come back.`),
  ]);
}

async function readProject(send: Send, name: string, target: ProjectRevision) {
  const list = async (kind: (typeof MEMBER_KINDS)[number], query = ""): Promise<KubeObject[]> => {
    const path = collectionPath({ apiVersion: apiVersionOf(kind), resource: kind.resource, namespace: name });
    const { items } = (await send("GET", path + query)) as { items: KubeObject[] };
    return items.map((item) => ({ ...item, apiVersion: apiVersionOf(kind), kind: kind.kind }));
  };
  const selector = `?labelSelector=${encodeURIComponent(memberSelector(name))}`;
  return {
    version: await decodeVersion({ ...WEB_CODEC, name }, (await list(SECRETS)) as Secret[], target),
    members: (await Promise.all(MEMBER_KINDS.map((kind) => list(kind, selector)))).flat(),
  };
}
