/** Decides the undo of a deletion. */
import {
  type Job,
  type KubeObject,
  type PersistentVolume,
  type Pod,
  type Service,
  controllerOf,
  finishedCondition,
  isPodTerminal,
  podTemplateOf,
} from "@trireme/api";
import {
  PART_OF_LABEL,
  VOLUME_NAMESPACE,
  isDiscarded,
  isFromComposeFile,
  isReleased,
  nameInFile,
  standbysNameOf,
} from "@trireme/contracts";
import { type Change, type ChangeObjects, type ObjectRef, qualifiedResource } from "../changes.ts";
import { fieldAt, withField, without } from "./fields.ts";
import { type Decision, nothingLeft, refusal } from "./revert.ts";
import {
  builtInKind,
  describeChanged,
  describeObject,
  desiredState,
  hasProvisionedVolume,
  isRestored,
  replacementOf,
  revertedStatus,
} from "./state.ts";
import type { UndoStep } from "./types.ts";

/** A deleted object and the present state of what it refers to. */
export interface Deleted extends ChangeObjects {
  readonly before: KubeObject;
  /** The object that has its name now. */
  readonly live: KubeObject | undefined;
  /** The volume of a claim. */
  readonly volume?: PersistentVolume | "forbidden" | undefined;
}

/** Kinds that their controller creates again. */
const REPLACEABLE = new Set(["Pod", "ReplicaSet", "ControllerRevision", "Job", "EndpointSlice"]);
const NEVER_RESTORED = new Set(["Event", "Lease", "Endpoints", "ProjectRestore", "NodeRecovery"]);
const BINDING = ["uid", "resourceVersion"].map((key) => ["spec", "claimRef", key]);
const WORKLOADS = [
  "Deployment",
  "StatefulSet",
  "DaemonSet",
  "ReplicaSet",
  "ReplicationController",
  "CronJob",
  "Job",
  "Pod",
];

/**
 * The order of creation; "" stands for all other kinds. Pods start after their configuration and their policies. A
 * quota comes last, because it rejects objects until its usage is computed.
 */
const ORDER = [
  ["Namespace", "CustomResourceDefinition"],
  ["PersistentVolume"],
  ["ServiceAccount", "Role", "ClusterRole"],
  ["Secret", "ConfigMap", "PersistentVolumeClaim", "Service", "NetworkPolicy", "RoleBinding"],
  ["LimitRange"],
  [""],
  WORKLOADS,
  ["HorizontalPodAutoscaler", "ResourceQuota"],
];

export function isSameName(a: ObjectRef, b: ObjectRef): boolean {
  return qualifiedResource(a) === qualifiedResource(b) && a.namespace === b.namespace && a.name === b.name;
}

/** Whether an object is in the Namespace, or is a custom resource of the definition. */
export function contains(container: ObjectRef, object: ObjectRef): boolean {
  const kind = builtInKind(container);
  if (kind === "Namespace") return object.namespace === container.name;
  return kind === "CustomResourceDefinition" && qualifiedResource(object) === container.name;
}

/** Returns the deletions that followed from `root`: its content, and what the garbage collector deleted. */
export function dependentsOf(root: Change, changes: readonly Change[]): Change[] {
  const later = changes.filter(({ revision }) => revision >= root.revision).toSorted((a, b) => a.revision - b.revision);
  const successor = later.find(({ verb, object }) => verb === "create" && isSameName(object, root.object));
  const found = new Map([[root.object.uid, root]]);
  // The deletion of an owner is requested before that of its dependents, so one pass finds all levels.
  for (const change of later) {
    if (change.verb !== "delete" || found.has(change.object.uid)) continue;
    const isContent = contains(root.object, change.object) && change.revision < (successor?.revision ?? Infinity);
    if (isContent || (change.bySystem && change.owners.some((uid) => found.has(uid)))) {
      found.set(change.object.uid, change);
    }
  }
  // An operator may have created an object again while its namespace was emptied.
  const key = ({ object }: Change): string => `${qualifiedResource(object)}/${object.namespace}/${object.name}`;
  const firsts = [...Map.groupBy(found.values(), key).values()].map(([first]) => first!);
  return firsts.filter((one) => one !== root && !NEVER_RESTORED.has(builtInKind(one.object)));
}

/** Whether the cluster creates the object again by itself. */
export function isReplacedByController(object: KubeObject): boolean {
  const kind = builtInKind(object);
  const controller = controllerOf(object);
  if (kind === "ConfigMap") return object.metadata.name === "kube-root-ca.crt";
  if (kind === "PersistentVolumeClaim") return controller?.kind === "Pod" && scaledSetOf(object) === undefined;
  if (kind === "PodDisruptionBudget")
    return controller?.kind === "StatefulSet" && object.metadata.name === standbysNameOf(controller.name);
  return controller !== undefined && REPLACEABLE.has(kind);
}

/**
 * Returns the name of the StatefulSet that has passed a claim to the pod of a removed replica, so that both are deleted
 * together. Such a claim is named `TEMPLATE-POD`, and that of an ephemeral volume `POD-VOLUME`.
 */
export function scaledSetOf(object: KubeObject): string | undefined {
  const pod = builtInKind(object) === "PersistentVolumeClaim" ? controllerOf(object) : undefined;
  if (pod?.kind !== "Pod" || !object.metadata.name.endsWith(`-${pod.name}`)) return undefined;
  return /^(.+)-\d+$/.exec(pod.name)?.[1];
}

/** Returns the changes of replicas that an update has caused: in its own StatefulSet, or in those that its object owns. */
export function scalingsOf(root: Change, changesOfSets: readonly Change[]): Change[] {
  return [root, ...changesOfSets.filter(({ owners }) => owners.includes(root.object.uid))].filter(
    ({ fields, object }) =>
      builtInKind(object) === "StatefulSet" && fields.some((field) => /^spec\.(?:replicas|ordinals)/.test(field)),
  );
}

const LOST_TOKENS = "Tokens of deleted ServiceAccounts stay invalid. New pods receive new ones.";

/**
 * Returns the steps that create `roots` and their dependents again. `owners` maps the uids of other owners to those of the
 * objects that have their names now; an owner that no longer exists has no entry.
 */
export function decideRestore(
  roots: readonly Deleted[],
  dependents: readonly Deleted[],
  owners: ReadonlyMap<string, string>,
): Decision {
  const obstacles = roots.flatMap((root) => {
    const obstacle = obstacleOf(root);
    return obstacle === undefined ? [] : `${describeChanged(root)} ${obstacle}.`;
  });
  if (obstacles.length > 0) return refusal(...obstacles);
  const terminating = [...roots, ...dependents].filter(({ live }) => live?.metadata.deletionTimestamp !== undefined);
  if (terminating.length > 0) {
    const conflicts = terminating.map((one) => `${describeChanged(one)} is still terminating.`);
    return { ...refusal(...conflicts), isWaiting: true };
  }
  const finished = dependents.filter(isFinished);
  // A former user could have attached the binding to any object.
  const bindings = dependents.filter(
    ({ change: { object } }) =>
      builtInKind(object) === "RoleBinding" && !roots.some((root) => contains(root.change.object, object)),
  );
  const wanted = dependents.filter((one) => !finished.includes(one) && !bindings.includes(one));
  const restored = inCreationOrder(withReservedVolumes([...roots, ...wanted]));
  // The run replaces the uids of the owners that it creates.
  const uids = new Map(owners);
  for (const { change, live } of restored) uids.set(change.object.uid, live?.metadata.uid ?? change.object.uid);
  const decisions = restored.map((one) => restoreOne(one, uids));
  const steps = decisions.flatMap((one) => one.steps);
  if (steps.length === 0) return nothingLeft(`${describeChanged(roots[0]!)} has already been restored.`);
  // The pods of a compose project have no tokens.
  const isProject = roots.some(({ before: { metadata } }) => metadata.labels?.[PART_OF_LABEL] === metadata.name);
  const losses = [
    ...decisions.flatMap((one) => one.losses).filter((loss) => !isProject || loss !== LOST_TOKENS),
    ...finished.map((one) => `${describeChanged(one)} had finished, and is not run again.`),
    ...bindings.map(({ change }) => `${describeObject(change.object)} grants access: undo change ${change.id} for it.`),
  ];
  return { steps, losses: [...new Set(losses)], conflicts: [] };
}

/** Reserves a volume that was deleted with its claim, such as that of a folder, for the claim that replaces it. */
function withReservedVolumes(all: readonly Deleted[]): Deleted[] {
  const changed = new Map<Deleted, Deleted>();
  for (const one of all.filter(({ before, live }) => builtInKind(before) === "PersistentVolume" && !live)) {
    const claim = all.find(({ change }) => change.object.uid === fieldAt(one.before, ["spec", "claimRef", "uid"]));
    if (claim === undefined || hasProvisionedVolume(claim.before)) continue;
    const volume = without(one.before as PersistentVolume, BINDING);
    changed.set(one, { ...one, before: volume }).set(claim, { ...claim, volume });
  }
  return all.map((one) => changed.get(one) ?? one);
}

function obstacleOf(root: Deleted): string | undefined {
  const { before, live } = root;
  if (builtInKind(before) === "Node") return "can only come back by joining the cluster again";
  if (["ProjectRestore", "NodeRecovery"].includes(builtInKind(before))) return "would replace the data again";
  if (live === undefined || live.metadata.deletionTimestamp !== undefined) return undefined;
  if (isRestored(replacementOf(root), live) || isDefaultAccount(live)) return undefined;
  return "has been created again since. Delete that one first";
}

/** Whether the object is a task that has run. One-shot services of compose are excepted: others wait for them. */
function isFinished({ before, managedFields = [] }: Deleted): boolean {
  const kind = builtInKind(before);
  if (kind === "Pod") return isPodTerminal(before as Pod);
  if (kind !== "Job" || isReleased({ metadata: { managedFields } })) return false;
  return finishedCondition((before as Job).status) !== undefined;
}

/** Whether the object is a ServiceAccount as the cluster creates it in each namespace. */
export function isDefaultAccount(object: KubeObject): boolean {
  const { apiVersion: _a, kind: _k, metadata, ...rest } = desiredState(object);
  const isPlain = Object.keys(rest).length === 0 && !metadata.annotations && !metadata.labels;
  return builtInKind(object) === "ServiceAccount" && metadata.name === "default" && isPlain;
}

/** Sorts by {@link ORDER}, with owners before their dependents. Claims do not wait: their owner would create empty ones. */
function inCreationOrder(all: readonly Deleted[]): Deleted[] {
  const byUid = new Map(all.map((one) => [one.change.object.uid, one]));
  const indexOf = (kind: string): number => ORDER.findIndex((kinds) => kinds.includes(kind));
  const rankOf = ({ before }: Deleted): number => {
    const index = indexOf(builtInKind(before));
    return index < 0 ? indexOf("") : index;
  };
  const seen = new Set<Deleted>();
  const visit = (one: Deleted | undefined): Deleted[] => {
    if (one === undefined || seen.has(one)) return [];
    seen.add(one);
    const owners = isClaim(one) ? [] : one.change.owners;
    return [...owners.flatMap((uid) => visit(byUid.get(uid))), one];
  };
  const isClaim = ({ before }: Deleted): boolean => builtInKind(before) === "PersistentVolumeClaim";
  const sorted = all.toSorted((a, b) => rankOf(a) - rankOf(b));
  const isEarly = (one: Deleted): boolean => rankOf(one) <= indexOf("PersistentVolume") || isClaim(one);
  const hasOwner = ({ change }: Deleted): boolean => change.owners.some((uid) => byUid.has(uid));
  // An owned object must not move its owner, such as a Deployment, ahead of the owner's configuration.
  const rest = [...sorted.filter((one) => !hasOwner(one)), ...sorted];
  return [...sorted.filter(isEarly), ...rest].flatMap(visit);
}

/** Whether a step must not run because an earlier one has failed or was skipped. */
export function dependsOn({ object, desired }: UndoStep, failed: UndoStep): boolean {
  const owns = (owner: ObjectRef, owned: KubeObject | undefined): boolean =>
    owned?.metadata.ownerReferences?.some(({ uid }) => uid === owner.uid) === true;
  if (contains(failed.object, object) || owns(failed.object, desired)) return true;
  const kind = builtInKind(object);
  const isNear = object.namespace === failed.object.namespace;
  // A release would replace a missing claim with an empty one, and a deleted container takes its content along.
  if ((kind === "Project" && isNear) || (desired === undefined && contains(object, failed.object))) return true;
  switch (builtInKind(failed.object)) {
    case "Namespace":
      return fieldAt(desired, ["spec", "claimRef", "namespace"]) === failed.object.name;
    case "PersistentVolume":
      return fieldAt(desired, ["spec", "volumeName"]) === failed.object.name;
    case "PersistentVolumeClaim": {
      // Its controller would create an empty claim of that name.
      const isOfSet = kind === "StatefulSet" && failed.object.name.replace(/\d+$/, "").endsWith(`-${object.name}-`);
      return (isNear && isOfSet) || owns(object, failed.desired);
    }
    case "NetworkPolicy":
      return isNear && WORKLOADS.includes(kind);
    default:
      return false;
  }
}

function restoreOne(deleted: Deleted, uids: ReadonlyMap<string, string>): Pick<Decision, "steps" | "losses"> {
  const { change, before, live, managedFields } = deleted;
  const { object } = change;
  const name = describeChanged(deleted);
  // With a reference to the pod of its replica, the claim would be deleted again.
  const removedPod = scaledSetOf(before) && controllerOf(before);
  const references = (before.metadata.ownerReferences ?? []).filter((owner) => owner !== removedPod);
  const owners = references.flatMap((owner) => (uids.has(owner.uid) ? [{ ...owner, uid: uids.get(owner.uid) }] : []));
  const desired = desiredState(withField(replacementOf(deleted), ["metadata", "ownerReferences"], owners));
  if (isDefaultAccount(desired)) return { steps: [], losses: lossesOf(before, name) };
  if (live !== undefined && isDefaultAccount(live)) {
    const current = desiredState(live);
    const present = { ...object, uid: live.metadata.uid ?? "" };
    return { steps: [{ verb: "update", object: present, current, desired, managedFields }], losses: [] };
  }
  if (live !== undefined) {
    return { steps: [], losses: isRestored(desired, live) ? [] : [`${name} exists again, and stays as it is.`] };
  }
  const orphaned = references
    .filter(({ uid }) => !uids.has(uid))
    .map((owner) => `${name} comes back without its owner ${describeObject(owner)}, which no longer exists.`);
  const data = restoreData(deleted, desired);
  const managed = withField(before, ["metadata", "managedFields"], managedFields);
  return {
    steps: [
      ...data.steps,
      { verb: "create", object, desired: data.desired, status: revertedStatus(before), managedFields },
    ],
    losses: [...orphaned, ...data.losses, ...lossesOf(managed, name)],
  };
}

/** Decides how a claim gets its volume back. The volume controller binds a local volume again, also for a tenant. */
function restoreData(
  { change, before, volume }: Deleted,
  desired: KubeObject,
): { steps: UndoStep[]; losses: string[]; desired: KubeObject } {
  const volumeName = fieldAt(before, ["spec", "volumeName"]) as string | undefined;
  if (builtInKind(before) !== "PersistentVolumeClaim" || !volumeName) return { steps: [], losses: [], desired };
  const name = isFromComposeFile(before) ? `The ${nameInFile(before)}` : describeObject(change.object);
  const loss = (text: string): ReturnType<typeof restoreData> => ({ steps: [], losses: [`${name} ${text}.`], desired });
  const isProvisioned = hasProvisionedVolume(before);
  if (volume === "forbidden") {
    return isProvisioned
      ? loss(
          "starts empty if its volume has been removed. By default that happens after a day, if the disk is full, or at once to a CSI volume outside of a project",
        )
      : loss(`stays pending until an administrator makes the volume ${volumeName} available`);
  }
  const holder = volume?.spec.claimRef?.uid;
  if (volume === undefined || isDiscarded(volume) || (holder !== undefined && holder !== change.object.uid)) {
    const result = isProvisioned ? "starts empty" : "stays pending";
    return loss(`${result}: its data in ${volumeName} has been removed, or is in use elsewhere`);
  }
  if (holder !== undefined && isProvisioned && volume.metadata.annotations?.[VOLUME_NAMESPACE] !== undefined) {
    return { steps: [], losses: [], desired };
  }
  const current = desiredState(volume);
  const reserved = without(current, BINDING);
  const object = { ...volumeRef(volumeName), uid: volume.metadata.uid ?? "" };
  return {
    steps: holder === undefined ? [] : [{ verb: "update", object, current, desired: reserved }],
    losses: [],
    desired: withField(desired, ["spec", "volumeName"], volumeName),
  };
}

export function volumeRef(name: string): Omit<ObjectRef, "uid"> {
  return { apiVersion: "v1", kind: "PersistentVolume", resource: "persistentvolumes", name };
}

/** A project keeps its revisions, and publishes the same ports again. */
function lossesInProject(object: KubeObject): string[] {
  if (object.kind === "Job") return [`${nameInFile(object)} runs again from the start.`];
  if (object.kind === "CronJob") return [`${nameInFile(object)} skips the runs that it has missed.`];
  return podTemplateOf(object) ? ["Pods are replaced: their memory and their files outside of volumes are lost."] : [];
}

function lossesOf(object: KubeObject, name: string): string[] {
  if (isFromComposeFile(object) && object.kind !== "Namespace") return lossesInProject(object);
  const pods = "Pods are replaced: their memory and their files outside of claims, as in emptyDir volumes, are lost.";
  switch (builtInKind(object)) {
    case "Namespace":
      return [
        `Images that were pushed to ${object.metadata.name} are kept as long as deleted volumes, by default for a day.`,
      ];
    case "Deployment":
    case "StatefulSet":
    case "DaemonSet":
      return [pods, "The earlier revisions of workloads, which `tri rollout undo` uses, are lost."];
    case "Pod":
    case "ReplicaSet":
    case "ReplicationController":
      return [pods];
    case "Job":
      return [`${name} runs again from the start.`];
    case "CronJob":
      return [`The past Jobs of ${name} are lost, and missed runs are skipped.`];
    case "ServiceAccount":
      return [LOST_TOKENS];
    case "Service": {
      const { selector, type } = (object as Service).spec ?? {};
      if (type === "LoadBalancer") return [`${name} may receive another external address.`];
      return selector === undefined && type !== "ExternalName" ? [`The endpoints of ${name} are lost.`] : [];
    }
    default:
      return [];
  }
}
