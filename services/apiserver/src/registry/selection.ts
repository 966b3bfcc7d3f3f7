import { TriremeError, ownValue } from "@trireme/base";
import {
  type FieldRequirement,
  type KubeObject,
  type LabelRequirement,
  type Resource,
  fieldsMatch,
  groupResource,
  parseFieldSelector,
  parseLabelSelector,
  requirementsMatch,
  servedForm,
} from "@trireme/api";
import type { StoredObject } from "../request/stored-object.ts";

/** A parsed label and field selector. */
export interface Selection {
  readonly matchesAll: boolean;
  /** The name in a field selector `metadata.name=<name>`. */
  readonly name: string | undefined;
  /** Set if objects must pass a conversion webhook before `matches`, which throws otherwise. */
  readonly prepare: Prepare | undefined;
  matches(object: KubeObject): boolean;
}

type Prepare = (states: readonly StoredObject[]) => Promise<void>;

/** Whether a stored object matches. An empty selector does not decode the object. */
export function isSelected(selection: Selection, state: StoredObject): boolean {
  return selection.matchesAll || selection.matches(state.object);
}

type Getter = (object: KubeObject) => string | undefined;

function at(...path: string[]): Getter {
  return (object) => {
    let value: unknown = object;
    for (const part of path) value = (value as Record<string, unknown> | undefined | null)?.[part];
    return value === undefined || value === null ? undefined : String(value);
  };
}

const META: Readonly<Record<string, Getter>> = {
  "metadata.name": at("metadata", "name"),
  "metadata.namespace": at("metadata", "namespace"),
};

/** Field selectors for an Event's `involvedObject`, which events.k8s.io calls `regarding`. */
const INVOLVED_OBJECT: Readonly<Record<string, Getter>> = Object.fromEntries(
  ["involvedObject", "regarding"].flatMap((name) =>
    ["kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath"].map((key) => [
      `${name}.${key}`,
      at("involvedObject", key),
    ]),
  ),
);

/** Supported field selectors per resource, as in Kubernetes (pkg/apis/core/v1/conversion.go). */
const FIELDS: Readonly<Record<string, Readonly<Record<string, Getter>>>> = {
  pods: {
    "spec.nodeName": at("spec", "nodeName"),
    "spec.restartPolicy": at("spec", "restartPolicy"),
    "spec.schedulerName": at("spec", "schedulerName"),
    "spec.serviceAccountName": at("spec", "serviceAccountName"),
    "spec.hostNetwork": (object) => at("spec", "hostNetwork")(object) ?? "false",
    "status.phase": at("status", "phase"),
    "status.podIP": at("status", "podIP"),
    "status.podIPs": at("status", "podIP"),
    "status.nominatedNodeName": at("status", "nominatedNodeName"),
  },
  nodes: { "spec.unschedulable": (object) => at("spec", "unschedulable")(object) ?? "false" },
  namespaces: { "status.phase": at("status", "phase") },
  secrets: { type: at("type") },
  services: { "spec.clusterIP": at("spec", "clusterIP"), "spec.type": at("spec", "type") },
  "replicasets.apps": { "status.replicas": (object) => at("status", "replicas")(object) ?? "0" },
  "jobs.batch": { "status.successful": (object) => at("status", "succeeded")(object) ?? "0" },
  replicationcontrollers: { "status.replicas": (object) => at("status", "replicas")(object) ?? "0" },
  "certificatesigningrequests.certificates.k8s.io": { "spec.signerName": at("spec", "signerName") },
  "resourceslices.resource.k8s.io": { "spec.nodeName": at("spec", "nodeName"), "spec.driver": at("spec", "driver") },
  events: {
    ...INVOLVED_OBJECT,
    reason: at("reason"),
    reportingComponent: (object) => at("reportingComponent")(object) ?? at("source", "component")(object),
    reportingController: (object) => at("reportingComponent")(object) ?? at("source", "component")(object),
    source: (object) => at("source", "component")(object) ?? at("reportingComponent")(object),
    type: at("type"),
  },
};

/**
 * Parses a label and a field selector. The fields of a custom resource are those of the version `resource`, to which
 * `prepare` converts stored objects. Throws BadRequest for unsupported fields.
 */
export function selectionOf(
  resource: Resource,
  labelSelector: string | undefined,
  fieldSelector: string | undefined,
  prepare?: Prepare,
): Selection {
  const labels: readonly LabelRequirement[] = parseLabelSelector(labelSelector ?? "");
  const fields: readonly FieldRequirement[] =
    fieldSelector === undefined || fieldSelector === "" ? [] : parseFieldSelector(fieldSelector);
  const selectable = resource.custom?.selectable;
  const getters: Readonly<Record<string, Getter>> = {
    ...META,
    ...(selectable === undefined ? ownValue(FIELDS, groupResource(resource)) : Object.fromEntries(selectable)),
  };
  for (const { field } of fields) {
    if (ownValue(getters, field) !== undefined) continue;
    // Name only the field, since kubectl already prints the whole selector.
    const known = Object.keys(getters).toSorted().join(", ");
    throw new TriremeError("BadRequest", `field label not supported: ${field}; supported fields: ${known}`);
  }
  const name = fields.find((one) => one.field === "metadata.name" && one.op === "=")?.value;
  const isVersioned = fields.some(({ field }) => selectable?.has(field));
  return {
    matchesAll: labels.length === 0 && fields.length === 0,
    name,
    prepare: isVersioned && resource.custom?.webhook !== undefined ? prepare : undefined,
    matches: (object) =>
      requirementsMatch(labels, object.metadata.labels) &&
      fieldsMatch(fields, (field) => ownValue(getters, field)?.(isVersioned ? servedForm(resource, object) : object)),
  };
}
