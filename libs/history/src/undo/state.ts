/** The part of an object that an undo compares and writes. */
import {
  COMMIT_FIELDS,
  type Job,
  type KubeObject,
  type PersistentVolumeClaim,
  type Project,
  type ProjectRevision,
  type ProjectSpec,
  SELECTED_NODE,
  type Secret,
  type Service,
} from "@trireme/api";
import {
  ADOPTED_REVISIONS,
  RESTORED_FROM,
  isFromComposeFile,
  nameInFile,
  namespaceIdentity,
  ownAnnotations,
} from "@trireme/contracts";
import type { ChangeObjects, ObjectRef } from "../changes.ts";
import { type Path, differences, fieldAt, withField, without } from "./fields.ts";
import type { UndoStep } from "./types.ts";

const annotation = (key: string): Path => ["metadata", "annotations", key];

const SET_BY_SERVER: readonly Path[] = [
  ["status"],
  ...[
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
  ].map((key) => ["metadata", key]),
  ...[
    "deployment.kubernetes.io/revision",
    "deprecated.daemonset.template.generation",
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/storage-provisioner",
    SELECTED_NODE,
    ...ownAnnotations(({ undo }) => undo === "ignores"),
  ].map(annotation),
];

const UNRECORDED = ownAnnotations(({ history }) => history === "omits").map(annotation);

/** Finalizers that belong to one deletion or to one run of a pod. */
const TRANSIENT_FINALIZERS = new Set([
  "foregroundDeletion",
  "orphan",
  "batch.kubernetes.io/job-tracking",
  "customresourcecleanup.apiextensions.k8s.io",
]);

const JOB_UID_LABELS = ["controller-uid", "batch.kubernetes.io/controller-uid"];

/** Fields that are assigned after the creation, by kind. The history does not record each of these writes. */
const ASSIGNED: Readonly<Record<string, readonly Path[]>> = {
  Pod: [["spec", "nodeName"]],
  PersistentVolumeClaim: [["spec", "volumeName"]],
  PersistentVolume: [["spec", "claimRef"]],
};

/** Returns the kind of a built-in object, and "" for a custom resource, whose kind may have the same name. */
export function builtInKind({ apiVersion = "", kind = "" }: Pick<KubeObject, "apiVersion" | "kind">): string {
  if (apiVersion === "trireme.dev/v1") return kind;
  const [group = "", version] = apiVersion.split("/");
  return version === undefined || !group.includes(".") || /^(?:[a-z]+\.){1,2}k8s\.io$/.test(group) ? kind : "";
}

/** Returns a name such as `Deployment shop/web`. */
export function describeObject({ kind, namespace, name }: Pick<ObjectRef, "kind" | "namespace" | "name">): string {
  return `${kind} ${namespace ? `${namespace}/` : ""}${name}`;
}

/** Whether a change is part of a release, or concerns an object of a compose file. */
export function isInProject({ change, before, after, managedFields = [] }: ChangeObjects): boolean {
  const object = (before ?? after)!;
  const managed = withField(object, ["metadata", "managedFields"], managedFields);
  return change.release !== undefined || isFromComposeFile(managed);
}

/** Names the object of a change: in a project as its file does, and otherwise with its kind. */
export function describeChanged(objects: ChangeObjects): string {
  const { change, before, after } = objects;
  return isInProject(objects) ? nameInFile((before ?? after)!) : describeObject(change.object);
}

/** Returns an object without its status and without the fields that the server and its controllers maintain. */
export function desiredState(object: KubeObject): KubeObject {
  return withoutEmpty(without(object, SET_BY_SERVER));
}

/** Returns the part that an undo compares and reverts, which excludes the annotations that the history omits. */
export const recordedState = (object: KubeObject): KubeObject => desiredState(without(object, UNRECORDED));

/** Returns the {@link UndoStep.status} that reverts a change of a custom resource, or the deletion of a volume. */
export function revertedStatus(before: KubeObject, after?: KubeObject): UndoStep["status"] {
  if (after === undefined && builtInKind(before) === "PersistentVolume")
    return { current: undefined, desired: fieldAt(before, ["status"]) };
  const [desired, current] = [before, after].map((object) => fieldAt(object, ["status"]));
  return builtInKind(before) === "" && differences(current, desired).length > 0 ? { current, desired } : undefined;
}

function withoutEmpty(object: KubeObject): KubeObject {
  const paths = ["annotations", "labels", "finalizers", "ownerReferences"].map((key) => ["metadata", key]);
  return without(
    object,
    paths.filter((path) => Object.keys(fieldAt(object, path) ?? {}).length === 0),
  );
}

/** Returns the fields in which two states differ, except those that change in the normal life of an object. */
export function driftOf(expected: KubeObject, current: KubeObject): Path[] {
  const ignored = [["metadata", "finalizers"], ...(ASSIGNED[builtInKind(current)] ?? [])];
  return differences(without(recordedState(expected), ignored), without(recordedState(current), ignored));
}

/** Whether `current` is the result of creating `desired`, apart from the values that each new object receives. */
export function isRestored(desired: KubeObject, current: KubeObject): boolean {
  const kind = builtInKind(desired);
  if (kind === "Namespace") return namespaceIdentity(desired) === namespaceIdentity(current);
  if (kind === "Project") return (desired as Project).spec.requestID === (current as Project).spec.requestID;
  const comparable = (object: KubeObject): KubeObject =>
    without(withoutAddresses(withoutGenerated(object), "all"), [["metadata", "ownerReferences"]]);
  return driftOf(comparable(desired), comparable(current)).length === 0;
}

/** Returns the object that replaces a deleted one. */
export function replacementOf({ change, before, managedFields = [] }: ChangeObjects): KubeObject {
  const deleted = before!;
  const finalizers = deleted.metadata.finalizers?.filter((one) => !TRANSIENT_FINALIZERS.has(one));
  const kind = builtInKind(deleted);
  const dropped = ownAnnotations(({ kinds, undo }) => undo === "drops" && kinds.some((one) => one === kind));
  const kept = without(withoutGenerated(deleted), dropped.map(annotation));
  const object = desiredState(withField(kept, ["metadata", "finalizers"], finalizers));
  switch (kind) {
    case "Namespace":
      return withField(object, annotation(RESTORED_FROM), namespaceIdentity(deleted));
    case "PersistentVolumeClaim": {
      // A request would run again.
      const claim = without(object, [["spec", "replace"]]);
      if (!hasProvisionedVolume(deleted)) return claim;
      // With `volumeName` the claim would stay pending for ever if the volume is gone.
      return withField(without(claim, [["spec", "volumeName"]]), annotation(RESTORED_FROM), deleted.metadata.uid);
    }
    case "Project": {
      const project = deleted as Project;
      const spec = specFor(project, project.spec.suspend ? undefined : project.status?.revisions?.at(-1), change.id);
      return withRevisionsOf(project, withField(object, ["spec"], spec));
    }
    case "Pod": {
      const isPinned = managedFields.some(
        ({ subresource, fieldsV1 }) => !subresource && fieldAt(fieldsV1, ["f:spec", "f:nodeName"]) !== undefined,
      );
      return without(object, [["spec", "ephemeralContainers"], ...(isPinned ? [] : [["spec", "nodeName"]])]);
    }
    default:
      return object;
  }
}

export function withRevisionsOf({ status }: Project, object: KubeObject): KubeObject {
  return withField(object, annotation(ADOPTED_REVISIONS), JSON.stringify(status?.revisions));
}

/** Returns the spec that releases a revision for the undo of a change. It repeats no request to delete or restore. */
export function specFor({ spec }: Project, revision: ProjectRevision | undefined, id: string): ProjectSpec {
  const ofRequest = [
    "deleteVolumes",
    "removeOrphans",
    "remove",
    "restartServices",
    "readOnlyFolders",
    "workingSites",
    "changes",
    ...COMMIT_FIELDS,
    "restore",
    "rollbackTo",
    "skipBackup",
  ];
  const kept = without(
    spec,
    ofRequest.map((key) => [key]),
  );
  const request = { requestID: `tri-undo-${id}`, cause: "undo" };
  if (revision === undefined) return { ...kept, ...request };
  const { secretName, digest } = revision;
  return {
    ...without(kept, [["objects"], ["skipServices"], ["onFailure"]]),
    ...request,
    source: { secretName, digest },
  };
}

/** Whether a provisioner has created the claim's volume. */
export function hasProvisionedVolume(claim: KubeObject): boolean {
  return /^pvc-[0-9a-f-]{36}$/.test((claim as PersistentVolumeClaim).spec.volumeName ?? "");
}

/** Removes the fields that are derived from a uid. */
function withoutGenerated(object: KubeObject): KubeObject {
  const kind = builtInKind(object);
  if (kind === "Job" && !(object as Job).spec.manualSelector) {
    const labels = JOB_UID_LABELS.flatMap((key) => [
      ["metadata", "labels", key],
      ["spec", "template", "metadata", "labels", key],
    ]);
    return without(object, [["spec", "selector"], ...labels]);
  }
  const isToken = kind === "Secret" && (object as Secret).type === "kubernetes.io/service-account-token";
  return isToken ? without(object, [["data"], annotation("kubernetes.io/service-account.uid")]) : object;
}

/** Removes allocated values from a Service, so that the server allocates new ones. Returns other objects unchanged. */
export function withoutAddresses(object: KubeObject, which: "clusterIP" | "nodePort" | "all"): KubeObject {
  if (builtInKind(object) !== "Service") return object;
  let { spec } = object as Service;
  if (which !== "nodePort" && spec.clusterIP !== "None") spec = without(spec, [["clusterIP"], ["clusterIPs"]]);
  if (which !== "clusterIP") {
    const ports = spec.ports?.map((port) => without(port, [["nodePort"]]));
    spec = withField(without(spec, [["healthCheckNodePort"]]), ["ports"], ports);
  }
  return withField(object, ["spec"], spec);
}
