/** Reads the facts on which `revert.ts` and `restore.ts` decide. */
import type { CustomResourceDefinition, KubeObject, PersistentVolume, PersistentVolumeClaim } from "@trireme/api";
import { hasCode } from "@trireme/base";
import { namespaceIdentity } from "@trireme/contracts";
import {
  type Change,
  type ChangeObjects,
  type HistoryQuery,
  type ObjectRef,
  byObject,
  qualifiedResource,
} from "../changes.ts";
import { readChange, readHistory } from "../read.ts";
import { collectionPath, objectPath, read, versionPath } from "./requests.ts";
import {
  type Deleted,
  contains,
  decideRestore,
  dependentsOf,
  isReplacedByController,
  isSameName,
  scaledSetOf,
  scalingsOf,
  volumeRef,
} from "./restore.ts";
import { type Decision, decideRevert, refusal } from "./revert.ts";
import { builtInKind, describeObject } from "./state.ts";
import type { Send } from "./types.ts";
import { decideVolumeUndo } from "./volumes.ts";

/** Later changes whose objects are read. A difference that none of them explains refuses the undo. */
const MAX_LATER_CHANGES = 20;
/** The servers that recorded two changes may have different clocks. */
const CLOCK_SKEW_MS = 60_000;
/** How long after the deletion of a cluster-scoped owner its dependents are searched for in all namespaces. */
const COLLECTION_MS = 600_000;
const PARALLEL_READS = 8;
/** Bounds the chain of a claim's owners, which may be a cycle. */
const MAX_OWNER_DEPTH = 8;

type Named = Parameters<typeof describeObject>[0];

/** `created` has the uids of the objects that the same undo deletes. */
export async function planRevert(send: Send, objects: ChangeObjects, created: ReadonlySet<string>): Promise<Decision> {
  const { change } = objects;
  const { object } = change;
  const live = await read(send, objectPath(object));
  const isReplaced = live !== undefined && live.metadata.uid !== object.uid;
  const conflict = isReplaced ? await namespaceConflict(send, change) : undefined;
  if (conflict !== undefined) return refusal(conflict);
  const ofVolume = decideVolumeUndo(objects, live);
  if (ofVolume !== undefined) return ofVolume;
  const query = { namespace: object.namespace, resource: qualifiedResource(object), name: object.name };
  const { changes } = await changesSince(send, change, query);
  const updates = changes.filter((one) => one.verb === "update" && isSameName(one.object, object));
  // An autoscaler repeats the same change, so only the newest of each sort is read.
  const sorts = Map.groupBy(updates, ({ bySystem, fields }) => `${bySystem} ${fields.join(" ")}`);
  const newest = [...sorts.values()].slice(0, MAX_LATER_CHANGES).map(([first]) => first!);
  const decision = decideRevert(objects, live, await inBatches(newest, (one) => readChange(send, one.id)));
  const content = decision.steps[0]?.verb === "delete" ? await findContent(send, change, live!, created) : undefined;
  if (content === undefined) return decision;
  return refusal(`${describeObject(object)} now has content, such as ${describeObject(content)}. Delete that first.`);
}

/** Returns a claim, a custom resource or a user's object that would be deleted with its Namespace or definition. */
async function findContent(
  send: Send,
  change: Change,
  live: KubeObject,
  except: ReadonlySet<string>,
): Promise<Named | undefined> {
  const kind = builtInKind(live);
  if (kind === "CustomResourceDefinition") {
    const { group, names, versions } = (live as CustomResourceDefinition).spec;
    const apiVersion = `${group}/${versions.find(({ served }) => served)?.name}`;
    return firstOf(send, names.kind, collectionPath({ apiVersion, resource: names.plural }), except);
  }
  if (kind !== "Namespace") return undefined;
  // A claim holds data even if a controller has created it.
  const claims = collectionPath({
    apiVersion: "v1",
    resource: "persistentvolumeclaims",
    namespace: change.object.name,
  });
  const claim = await firstOf(send, "PersistentVolumeClaim", claims, except);
  if (claim !== undefined) return claim;
  const { changes } = await changesSince(send, change, { namespace: change.object.name });
  const deleted = new Set(changes.filter(({ verb }) => verb === "delete").map(({ object }) => object.uid));
  return changes.find(
    ({ verb, bySystem, object }) =>
      verb === "create" &&
      !bySystem &&
      contains(change.object, object) &&
      !deleted.has(object.uid) &&
      !except.has(object.uid),
  )?.object;
}

async function firstOf(
  send: Send,
  kind: string,
  collection: string,
  except: ReadonlySet<string>,
): Promise<Named | undefined> {
  const list = await read<{ items: KubeObject[] }>(send, `${collection}?limit=${except.size + 1}`);
  const first = list?.items.find(({ metadata }) => !except.has(metadata.uid ?? ""));
  return first && { kind, namespace: first.metadata.namespace, name: first.metadata.name };
}

/** Returns why the object of a change must not be written to the namespace that has the name of its own now. */
async function namespaceConflict(send: Send, change: Change): Promise<string | undefined> {
  const name = change.object.namespace;
  if (!name) return undefined;
  const live = await orForbidden(read(send, objectPath({ apiVersion: "v1", resource: "namespaces", name })));
  if (live === "forbidden") return undefined;
  const subject = `${change.release === undefined ? "Namespace" : "The project"} ${name}`;
  if (live === undefined || live.metadata.deletionTimestamp !== undefined) {
    return `${subject} has been deleted. Undo its deletion first.`;
  }
  if (await isNamespaceOf(send, change, live)) return undefined;
  return `${subject} has been deleted and created again since, and may belong to another user.`;
}

/** Whether a change happened in this Namespace, or in the one from which it was restored. */
async function isNamespaceOf(send: Send, change: Change, live: KubeObject): Promise<boolean> {
  const { name, uid, creationTimestamp = "" } = live.metadata;
  const { entries } = await readHistory(send, { type: "change", namespace: name, resource: "namespaces", name });
  const nearest = (entries.find(({ revision }) => revision <= change.revision) ?? entries.at(-1)) as Change | undefined;
  if (nearest?.verb === "create" && nearest.revision > change.revision) return false;
  if (nearest === undefined || nearest.object.uid === uid) {
    return Date.parse(creationTimestamp) <= change.time + CLOCK_SKEW_MS;
  }
  const { before, after } = await readChange(send, nearest.id);
  return namespaceIdentity((after ?? before)!) === namespaceIdentity(live);
}

/** Returns the namespaces to which deleted objects cannot return, with the reasons. Those among `roots` are restored. */
async function lostNamespaces(
  send: Send,
  roots: readonly Change[],
  deletions: readonly Change[],
): Promise<Map<string, string>> {
  const restored = roots.filter(({ object }) => builtInKind(object) === "Namespace");
  const others = deletions.filter(({ object }) => !restored.some((root) => contains(root.object, object)));
  const firsts = [...Map.groupBy(others, ({ object }) => object.namespace).values()].map(([first]) => first!);
  const conflicts = await inBatches(firsts, (one) => namespaceConflict(send, one));
  return new Map(conflicts.flatMap((conflict, i) => (conflict ? [[firsts[i]!.object.namespace!, conflict]] : [])));
}

/** Plans the undo of the deletions of one command. */
export async function planRestore(send: Send, all: readonly ChangeObjects[]): Promise<Decision> {
  const requested = all.map(({ change }) => change).toSorted((a, b) => a.revision - b.revision);
  const [conflict] = (await lostNamespaces(send, requested, requested)).values();
  if (conflict !== undefined) return refusal(conflict);
  const roots = await inBatches(all, (one) => observe(send, one));
  // Read before the history, so that a claim that is collected meanwhile is in one of the two.
  const scopes = new Set(
    requested.flatMap(({ object }) => (builtInKind(object) === "Namespace" ? [] : [object.namespace])),
  );
  const condemned = (await inBatches([...scopes], (namespace) => condemnedClaims(send, namespace))).flat();
  const queries = requested.flatMap(({ object }) => dependentQueries(object, requested.at(-1)!.time));
  const distinct = [...new Map(queries.map((query) => [JSON.stringify(query), query])).values()];
  const results = await inBatches(distinct, (query) => changesSince(send, requested[0]!, query));
  const later = results.flatMap(({ changes }) => changes);
  const deletions = byObject([...requested, ...requested.flatMap((root) => dependentsOf(root, later))])
    .slice(requested.length)
    .map(([first]) => first!);
  const uids = new Set([...requested, ...deletions].map(({ object }) => object.uid));
  const next = condemned.find(({ deletedOwner }) => uids.has(deletedOwner));
  if (next !== undefined) return waitFor(next.claim);
  const lost = [...(await lostNamespaces(send, requested, deletions)).keys()];
  const restorable = deletions.filter(({ object }) => !lost.includes(object.namespace ?? ""));
  const recorded = await inBatches(restorable, ({ id }) => readChange(send, id));
  const dependents = await inBatches(
    recorded.filter(({ before }) => !isReplacedByController(before!)),
    (one) => observe(send, one),
  );
  const decision = decideRestore(roots, dependents, await readOwners(send, [...roots, ...dependents]));
  if (decision.steps.length === 0) return decision;
  const problems = new Set(results.flatMap((one) => one.problems));
  const losses = [
    ...decision.losses,
    ...lost.map((name) => `The objects in namespace ${name} are not restored, because it has been deleted since.`),
    ...[...problems].map((one) => `Objects may be missing: ${one}`),
  ];
  return { ...decision, losses };
}

/** Plans the return of the claims that an update has cost. Without them, the reverted replicas would start empty. */
export async function planScaledClaims(send: Send, change: Change): Promise<Decision[]> {
  const { namespace } = change.object;
  if (!["StatefulSet", ""].includes(builtInKind(change.object))) return [];
  const scalings = scalingsOf(
    change,
    (await changesSince(send, change, { namespace, resource: "statefulsets.apps" })).changes,
  );
  if (scalings.length === 0) return [];
  const isCaused = (claim: KubeObject): boolean =>
    scalings.some(({ object }) => object.namespace === claim.metadata.namespace && object.name === scaledSetOf(claim));
  const next = (await condemnedClaims(send, namespace)).find(({ claim }) => isCaused(claim));
  if (next !== undefined) return [waitFor(next.claim)];
  const { changes } = await changesSince(send, change, { namespace, resource: "persistentvolumeclaims" });
  const deletions = byObject(changes.filter(({ verb }) => verb === "delete")).map(([newest]) => newest!);
  const deleted = await inBatches(deletions, async ({ id }) => observe(send, await readChange(send, id)));
  const lost = deleted.filter(({ before, live }) => isCaused(before) && live === undefined);
  return lost.length === 0 ? [] : [await planRestore(send, lost)];
}

/** Returns the claims with an owner, direct or not, that is deleted or terminating. Each has the uid of that owner. */
async function condemnedClaims(
  send: Send,
  namespace: string | undefined,
): Promise<{ claim: KubeObject; deletedOwner: string }[]> {
  const path = collectionPath({ apiVersion: "v1", resource: "persistentvolumeclaims", namespace });
  const list = await orForbidden(read<{ items: KubeObject[] }>(send, path));
  const owners = new Map<string, Promise<KubeObject | "forbidden" | undefined>>();
  const deletedOwnerOf = async ({ metadata }: KubeObject, depth: number): Promise<string | undefined> => {
    const [owner] = metadata.ownerReferences ?? [];
    if (owner === undefined || depth === MAX_OWNER_DEPTH) return undefined;
    if (!owners.has(owner.uid))
      owners.set(owner.uid, orForbidden(readByKind(send, { ...owner, namespace: metadata.namespace })));
    const live = await owners.get(owner.uid);
    if (live === "forbidden") return undefined;
    const exists = live?.metadata.uid === owner.uid && live.metadata.deletionTimestamp === undefined;
    return exists ? deletedOwnerOf(live, depth + 1) : owner.uid;
  };
  const found = await inBatches(list === "forbidden" ? [] : (list?.items ?? []), async (item) => {
    const deletedOwner = await deletedOwnerOf(item, 0);
    return deletedOwner ? [{ claim: { ...item, apiVersion: "v1", kind: "PersistentVolumeClaim" }, deletedOwner }] : [];
  });
  return found.flat();
}

/** An undo cannot save a claim from the garbage collector, and restores only those whose deletion is in the history. */
function waitFor({ kind = "", metadata }: KubeObject): Decision {
  return { ...refusal(`${describeObject({ ...metadata, kind })} is still being deleted.`), isWaiting: true };
}

function dependentQueries(object: ObjectRef, time: number): HistoryQuery[] {
  const anywhere = { until: time + COLLECTION_MS };
  const kind = builtInKind(object);
  if (kind === "Namespace") return [{ namespace: object.name }, anywhere];
  if (kind === "CustomResourceDefinition") return [{ resource: object.name }, anywhere];
  return [object.namespace ? { namespace: object.namespace } : anywhere];
}

/** Returns the changes after `change`, newest first. */
async function changesSince(
  send: Send,
  change: Change,
  query: HistoryQuery,
): Promise<{ changes: Change[]; problems: readonly string[] }> {
  const page = await readHistory(send, { ...query, type: "change", since: change.time - CLOCK_SKEW_MS });
  return {
    changes: (page.entries as Change[]).filter(({ id, revision }) => revision >= change.revision && id !== change.id),
    problems: [...page.problems, ...(page.continue === undefined ? [] : ["too many changes have followed"])],
  };
}

async function observe(send: Send, objects: ChangeObjects): Promise<Deleted> {
  const before = objects.before!;
  const live = await read(send, objectPath(objects.change.object));
  const name = builtInKind(before) === "PersistentVolumeClaim" && (before as PersistentVolumeClaim).spec.volumeName;
  const volume = name ? await orForbidden(read<PersistentVolume>(send, objectPath(volumeRef(name)))) : undefined;
  return { ...objects, before, live, volume };
}

/** Maps the uids of owners that are not restored to those of the objects that have their names now. */
async function readOwners(send: Send, all: readonly Deleted[]): Promise<Map<string, string>> {
  const seen = new Set(all.map(({ change }) => change.object.uid));
  const uids = new Map<string, string>();
  for (const { metadata } of all.map(({ before }) => before)) {
    for (const owner of metadata.ownerReferences ?? []) {
      if (seen.has(owner.uid)) continue;
      seen.add(owner.uid);
      const live = await orForbidden(readByKind(send, { ...owner, namespace: metadata.namespace }));
      if (live === "forbidden") uids.set(owner.uid, owner.uid);
      else if (live !== undefined && !live.metadata.deletionTimestamp) uids.set(owner.uid, live.metadata.uid ?? "");
    }
  }
  return uids;
}

async function readByKind(send: Send, object: Omit<ObjectRef, "resource">): Promise<KubeObject | undefined> {
  type Discovery = { resources: { name: string; kind: string; namespaced: boolean }[] };
  const { resources = [] } = (await read<Discovery>(send, versionPath(object.apiVersion))) ?? {};
  const found = resources.find(({ name, kind }) => kind === object.kind && !name.includes("/"));
  if (found === undefined) return undefined;
  const namespace = found.namespaced ? object.namespace : undefined;
  return read(send, objectPath({ ...object, resource: found.name, namespace }));
}

async function orForbidden<T>(request: Promise<T>): Promise<T | "forbidden"> {
  try {
    return await request;
  } catch (thrown) {
    if (hasCode(thrown, "Forbidden")) return "forbidden";
    throw thrown;
  }
}

export async function inBatches<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let i = 0; i < items.length; i += PARALLEL_READS) {
    results.push(...(await Promise.all(items.slice(i, i + PARALLEL_READS).map(work))));
  }
  return results;
}
