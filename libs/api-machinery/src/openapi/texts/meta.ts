import {
  Condition,
  DeleteOptions,
  LabelSelector,
  LabelSelectorRequirement,
  ManagedFieldsEntry,
  ObjectMeta,
  OwnerReference,
  Scale,
  ScaleSpec,
  ScaleStatus,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

export const META_TEXTS: readonly Text[] = [
  text(ObjectMeta, "Metadata of an object.", {
    name: "Name of the object, unique per kind and namespace. Immutable.",
    generateName: "Prefix for a name that the server generates if name is unset.",
    namespace: "Namespace of the object. Immutable.",
    uid: "Unique ID of the object. Distinguishes it from deleted ones with the same name. Set by the server.",
    resourceVersion: "Version of the object. A write that includes it fails if the object was changed since.",
    generation: "Incremented by the server when the spec changes.",
    // Kubernetes' conformance tests match the first words.
    creationTimestamp: "CreationTimestamp is a timestamp that the server sets when it creates the object.",
    deletionTimestamp: "Time at which the grace period of a deletion ends. Set by the server.",
    deletionGracePeriodSeconds: "Grace period of the deletion in seconds. Set by the server.",
    labels: "Key-value pairs for selectors.",
    annotations: "Key-value pairs that selectors cannot use.",
    ownerReferences: "Owners of the object. It is deleted after all of them are deleted.",
    finalizers:
      "Names of controllers that must finish their cleanup and remove their entry before the object is deleted.",
    managedFields: "Fields by manager, for server-side apply. Set by the server.",
    selfLink: "Deprecated.",
  }),
  text(OwnerReference, "Reference to an owner in the same namespace.", {
    apiVersion: "API version of the owner.",
    kind: "Kind of the owner.",
    name: "Name of the owner.",
    uid: "UID of the owner.",
    controller: "Whether the owner is the managing controller.",
    blockOwnerDeletion: "Whether a foreground deletion of the owner waits for this object.",
  }),
  text(ManagedFieldsEntry, "Fields that a manager set by one kind of write.", {
    manager: "Name of the manager.",
    operation: "Apply or Update.",
    time: "Time of the manager's last change.",
    fieldsV1: "The fields as a tree.",
    apiVersion: "API version of the fields.",
    fieldsType: "Format of the fields: FieldsV1.",
    subresource: "Subresource of the write, such as status.",
  }),
  text(
    LabelSelector,
    "Selects objects by their labels. All requirements must match. An empty selector matches everything.",
    {
      matchLabels: "Required labels with their values.",
      matchExpressions: "Requirements with operators.",
    },
  ),
  text(LabelSelectorRequirement, "Requirement for a label.", {
    key: "Key of the label.",
    operator: "In, NotIn, Exists or DoesNotExist.",
    values: "Values for In and NotIn.",
  }),
  text(Condition, "A condition of an object."),
  text(DeleteOptions, "Options of a delete request.", {
    gracePeriodSeconds: "Grace period in seconds. 0 deletes the object immediately.",
    propagationPolicy: "Handling of dependents: Background, Foreground or Orphan.",
    preconditions: "The request fails if the object does not meet these.",
    dryRun: "All validates the request without storing a change.",
  }),
  text(Scale, "Scale of a workload."),
  text(ScaleSpec, "Desired scale.", { replicas: "Desired number of replicas." }),
  text(ScaleStatus, "Observed scale.", {
    replicas: "Current number of replicas.",
    selector: "Label selector of the replicas.",
  }),
];
