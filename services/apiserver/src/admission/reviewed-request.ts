import { type KubeObject, NAMESPACES, type Resource, apiVersionOf, groupResource, servedForm } from "@trireme/api";
import { applyDefaults, withoutOmittedFields } from "@trireme/api-machinery";
import type { AdmissionRequest, DeletionRequest, SubresourceRequest } from "../registry/admission.ts";
import { adoptPath } from "../registry/metadata.ts";
import { APISERVER } from "../request/user.ts";
import type { Matched } from "./matching.ts";

/** A request as evaluated by webhooks and admission policies. */
export type ReviewedRequest = Omit<AdmissionRequest, "newUid" | "object"> & Matched;

/** Exempt from webhooks and policies, so that a broken webhook or policy cannot block its own removal. */
const EXEMPT_GROUP = "admissionregistration.k8s.io";

/**
 * Whether a request bypasses webhooks and policies. The apiserver's own writes do, because its start depends on them.
 * So do HealthReports, which would otherwise go stale.
 * The user is compared by identity, so a client with the same name is not exempt.
 */
export function isExempt({ resource, user }: ReviewedRequest): boolean {
  return (
    resource.group === EXEMPT_GROUP || user === APISERVER || groupResource(resource) === "healthreports.trireme.dev"
  );
}

export function reviewedWrite(request: AdmissionRequest): ReviewedRequest {
  return { ...request, operation: request.old === undefined ? "CREATE" : "UPDATE" };
}

export function reviewedDeletion(request: DeletionRequest): ReviewedRequest {
  return { ...request, subresource: undefined, operation: "DELETE", object: undefined, old: request.object };
}

export function reviewedSubresource(request: SubresourceRequest): ReviewedRequest {
  return { ...request, old: undefined };
}

/** Returns the Namespace that namespace selectors match against. For a Namespace, this is the object itself. */
export function namespaceOf({ cluster, object, old, resource }: ReviewedRequest): KubeObject | undefined {
  const current = object ?? old;
  if (groupResource(resource) === "namespaces") return current;
  const name = current?.metadata.namespace;
  return resource.namespaced && name !== undefined ? cluster.get(NAMESPACES as Resource, undefined, name) : undefined;
}

/**
 * Returns an object that a webhook or policy has mutated in `version`, in its storage version and with defaults. The
 * caller must await its conversion first. Throws BadRequest if the name or the namespace has changed.
 */
export function storedMutation(request: ReviewedRequest, version: Resource, mutated: KubeObject): KubeObject {
  const { resource, object, old } = request;
  const { name, namespace } = object!.metadata;
  const stored = adoptPath(resource, version.conversion?.toStored(mutated) ?? mutated, namespace, name);
  return withoutOmittedFields(resource, applyDefaults(resource, stored), old);
}

/** The `request` of an AdmissionReview, without its uid. */
export interface ReviewBody {
  readonly object: object | null;
  readonly oldObject: object | null;
  readonly [field: string]: unknown;
}

/** Returns the `request` of an AdmissionReview, with the objects converted to `version`. */
export function reviewBody(
  version: Resource,
  { dryRun, object, old, operation, resource, subresource, user }: ReviewedRequest,
): ReviewBody {
  const resourceOf = (of: Resource): object => ({ group: of.group, version: of.version, resource: of.resource });
  const { name, namespace } = (object ?? old)!.metadata;
  const shown = (one: KubeObject | undefined): object | null =>
    one === undefined ? null : { apiVersion: apiVersionOf(version), kind: version.kind, ...servedForm(version, one) };
  const options = { CREATE: "CreateOptions", UPDATE: "UpdateOptions", DELETE: "DeleteOptions", CONNECT: undefined }[
    operation
  ];
  return {
    kind: kindOf(version, object),
    resource: resourceOf(version),
    requestKind: kindOf(resource, object),
    requestResource: resourceOf(resource),
    ...(subresource === undefined ? {} : { subResource: subresource, requestSubResource: subresource }),
    name,
    ...(namespace === undefined ? {} : { namespace }),
    operation,
    userInfo: { username: user.name, uid: user.uid, groups: user.groups, extra: user.extra },
    // The options of a connection have metadata only inside the server, to identify their target.
    object: operation === "CONNECT" ? withoutMetadata(object!) : shown(object),
    oldObject: shown(old),
    dryRun,
    ...(options === undefined ? {} : { options: { kind: options, apiVersion: "meta.k8s.io/v1" } }),
  };
}

function withoutMetadata(object: KubeObject): object {
  const { metadata: _, ...options } = object;
  return options;
}

/** Returns the object's GroupVersionKind. Subresource bodies, such as an Eviction, keep their own kind. */
function kindOf({ group, version, kind }: Resource, object: KubeObject | undefined): object {
  if (object?.kind === undefined || object.kind === kind) return { group, version, kind };
  const [ownVersion, ownGroup = ""] = object.apiVersion!.split("/").toReversed();
  return { group: ownGroup, version: ownVersion, kind: object.kind };
}
