import {
  type KubeObject,
  type Namespace,
  type Pod,
  type Resource,
  groupResource,
  qosClassOf,
  withMergedLabelKeys,
} from "@trireme/api";
import { hasStatus } from "./metadata.ts";

/** Sets the fields of a new object that clients cannot choose (Kubernetes' `PrepareForCreate`). */
export function prepareForCreate(resource: Resource, object: KubeObject): KubeObject {
  switch (groupResource(resource)) {
    case "pods":
      return withStatus(withMergedLabelKeys(object as Pod), { phase: "Pending", qosClass: qosClassOf(object as Pod) });
    case "persistentvolumes":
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
