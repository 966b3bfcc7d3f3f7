import {
  type DaemonSet,
  type Job,
  type KubeObject,
  type Namespace,
  type PersistentVolume,
  type Pod,
  type Resource,
  groupResource,
  qosClassOf,
  withMergedLabelKeys,
} from "@trireme/api";
import { deepEqual } from "./equality.ts";
import { hasStatus, rfc3339 } from "./metadata.ts";

/** Sets the fields of a new object that clients cannot choose (Kubernetes' `PrepareForCreate`). */
export function prepareForCreate(resource: Resource, object: KubeObject, nowMs: number): KubeObject {
  switch (groupResource(resource)) {
    case "pods":
      return withStatus(withMergedLabelKeys(object as Pod), { phase: "Pending", qosClass: qosClassOf(object as Pod) });
    case "daemonsets.apps":
      return withStatus(withTemplateGeneration(object, 1), undefined);
    case "persistentvolumes":
      return withStatus(object, { phase: "Pending", lastPhaseTransitionTime: rfc3339(nowMs) });
    case "persistentvolumeclaims":
      return withStatus(object, { phase: "Pending" });
    case "namespaces":
      return prepareNamespace(object as Namespace);
    case "nodes":
      // Keep the status, since agents set it when they register a Node.
      return object;
    default:
      return hasStatus(resource) ? withStatus(object, undefined) : object;
  }
}

/** Adds the derived fields that Kubernetes attributes to the creator of an object in managedFields. */
export function ownedByCreator(resource: Resource, sent: KubeObject): KubeObject {
  switch (groupResource(resource)) {
    case "daemonsets.apps":
      return withTemplateGeneration(sent, 1);
    case "jobs.batch": {
      const labels = sent.metadata.labels ?? (sent as Job).spec.template.metadata?.labels;
      return labels === undefined ? sent : { ...sent, metadata: { ...sent.metadata, labels } };
    }
    default:
      return sent;
  }
}

/** Sets the fields that the server derives from a change (Kubernetes' `PrepareForUpdate`). */
export function prepareForUpdate(resource: Resource, object: KubeObject, old: KubeObject, nowMs: number): KubeObject {
  switch (groupResource(resource)) {
    case "daemonsets.apps": {
      const generation = Number(old.metadata.annotations?.[TEMPLATE_GENERATION]) || 0;
      const isSame = deepEqual((object as DaemonSet).spec.template, (old as DaemonSet).spec.template);
      return isSame && generation === 0 ? object : withTemplateGeneration(object, generation + (isSame ? 0 : 1));
    }
    case "persistentvolumes": {
      const [{ status }, { status: before }] = [object, old] as [PersistentVolume, PersistentVolume];
      const given = status?.lastPhaseTransitionTime ?? before?.lastPhaseTransitionTime;
      const isStale = status?.phase !== before?.phase && given === before?.lastPhaseTransitionTime;
      const lastPhaseTransitionTime = isStale ? rfc3339(nowMs) : given;
      return lastPhaseTransitionTime ? withStatus(object, { ...status, lastPhaseTransitionTime }) : object;
    }
    default:
      return object;
  }
}

/** Counts the changes of a DaemonSet's pod template. */
const TEMPLATE_GENERATION = "deprecated.daemonset.template.generation";

function withTemplateGeneration(object: KubeObject, generation: number): KubeObject {
  const annotations = { ...object.metadata.annotations, [TEMPLATE_GENERATION]: String(generation) };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

function withStatus(object: KubeObject, status: object | undefined): KubeObject {
  const { status: _, ...rest } = object as KubeObject & { status?: unknown };
  return status === undefined ? rest : ({ ...rest, status } as KubeObject);
}

function prepareNamespace(namespace: Namespace): KubeObject {
  const { metadata, spec } = namespace;
  const labels = { ...metadata.labels, "kubernetes.io/metadata.name": metadata.name };
  const finalizers = [...new Set([...(spec?.finalizers ?? []), "kubernetes"])];
  const prepared = { ...namespace, metadata: { ...metadata, labels }, spec: { ...spec, finalizers } };
  return withStatus(prepared, { phase: "Active" });
}
