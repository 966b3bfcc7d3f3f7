import {
  type AdmissionPolicy,
  type AdmissionPolicyBinding,
  type KubeObject,
  type Resource,
  type ResourceCatalog,
  labelSelectorMatches,
  storedResource,
} from "@trireme/api";
import type { ReviewedRequest } from "../reviewed-request.ts";

/** Stored objects, and the version in which the policy reads them. */
type Params = { readonly version: Resource; readonly objects: readonly KubeObject[] };
type Problem = { readonly problem: string };

/**
 * Returns the params that a binding selects; the policy is evaluated once for each. Returns undefined if the policy
 * has no params. Error messages match Kubernetes.
 */
export function paramsOf(
  { paramKind }: AdmissionPolicy["spec"],
  { paramRef }: AdmissionPolicyBinding["spec"],
  request: ReviewedRequest,
  catalog: ResourceCatalog,
): Params | Problem | undefined {
  if (paramKind === undefined || paramRef === undefined) return undefined;
  const { apiVersion = "", kind = "" } = paramKind;
  const resource = catalog.resourceForKind(apiVersion, kind);
  if (resource === undefined) {
    return { problem: `failed to find resource referenced by paramKind: '${apiVersion}, Kind=${kind}'` };
  }
  const namespace = namespaceOfParams(resource, paramRef.namespace, request);
  if (typeof namespace === "object") return namespace;
  const { name, selector } = paramRef;
  const stored = storedResource(resource);
  const cached =
    name === undefined
      ? [...request.cluster.list(stored, namespace)]
      : [request.cluster.peek(stored, namespace, name)].filter((one) => one !== undefined);
  const found = cached.filter(
    ({ metadata }) => selector === undefined || labelSelectorMatches(selector, metadata.labels),
  );
  if (found.length > 0 || paramRef.parameterNotFoundAction !== "Deny") {
    return { version: resource, objects: found };
  }
  return { problem: "no params found for policy binding with `Deny` parameterNotFoundAction" };
}

function namespaceOfParams(
  { namespaced }: Resource,
  given: string | undefined,
  { object, old }: ReviewedRequest,
): string | undefined | Problem {
  if (!namespaced) {
    return given ? { problem: "paramRef.namespace must not be provided for a cluster-scoped `paramKind`" } : undefined;
  }
  const namespace = given || (object ?? old)!.metadata.namespace;
  if (namespace) return namespace;
  return { problem: "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources" };
}
