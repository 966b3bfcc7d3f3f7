import { COMPUTED_RESOURCES } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import {
  type DeleteRequest,
  type ObjectRef,
  PatchType as WirePatchType,
  PropagationPolicy,
  type ResourceRef,
} from "@trireme/proto/trireme/api/v1/manifest";
import type { LiveCatalog } from "../storage/catalog.ts";
import { type DeletionOptions, type NamedTarget, type PatchType, type Target, versionsOf } from "../request/request.ts";

/** Resolves a resource reference to a request target. Throws BadRequest, NotFound or MethodNotAllowed. */
export async function targetOf(catalog: LiveCatalog, ref: ResourceRef | undefined, namespace: string): Promise<Target> {
  const { group = "", version = "", resource = "" } = ref ?? {};
  // NotFound would mean to the caller of Delete that the object is gone.
  if (resource === "") throw required("resource.resource");
  if (version === "") throw required("resource.version");
  const found = await catalog.find((served) => served.resourceFor(group, version, resource));
  if (found === undefined) {
    throw new TriremeError("NotFound", `no resource "${resource}" in group "${group}", version "${version}"`);
  }
  if (COMPUTED_RESOURCES.includes(found)) {
    throw new TriremeError("MethodNotAllowed", `resource "${resource}" is not stored: use the REST API`);
  }
  return { ...versionsOf(found), namespace: found.namespaced ? namespace || undefined : undefined };
}

/** Resolves an object reference to a request target. Throws BadRequest if a required field is missing. */
export async function objectTargetOf(catalog: LiveCatalog, ref: ObjectRef | undefined): Promise<NamedTarget> {
  if (ref === undefined || ref.name === "") throw required("object.name");
  const of = await targetOf(catalog, ref.resource, ref.namespace);
  if (of.resource.namespaced && of.namespace === undefined) throw required("object.namespace");
  return { ...of, name: ref.name };
}

/**
 * Adds a subresource to the target. Only subresources that serve the object itself or its Scale are allowed, so that
 * permissions on `exec` or `proxy` do not grant access to the object. Throws NotFound otherwise.
 */
export function withSubresource(target: NamedTarget, name: string): NamedTarget {
  if (name === "") return target;
  const { kind, subresources } = target.served ?? target.resource;
  const found = subresources.find((one) => one.name === name);
  const isObject = found?.kind === kind || found?.kind === "Scale";
  if (isObject && found.verbs.includes("patch")) return { ...target, subresource: name };
  throw new TriremeError("NotFound", `${kind} has no subresource "${name}" that can be read or patched`);
}

const PATCH_TYPES: Readonly<Record<number, PatchType>> = {
  [WirePatchType.JSON]: "json",
  [WirePatchType.MERGE]: "merge",
  [WirePatchType.STRATEGIC]: "strategic",
  [WirePatchType.APPLY]: "apply",
};

/** Returns the type of a patch. Throws BadRequest if it is missing or unknown. */
export function patchTypeOf(type: WirePatchType): PatchType {
  if (type === WirePatchType.UNSPECIFIED) throw required("type");
  return known("type", PATCH_TYPES, type);
}

const POLICIES: Readonly<Record<number, string>> = {
  [PropagationPolicy.BACKGROUND]: "Background",
  [PropagationPolicy.FOREGROUND]: "Foreground",
  [PropagationPolicy.ORPHAN]: "Orphan",
};

/** Returns the options of a deletion. Throws BadRequest. */
export function deletionOptionsOf(request: DeleteRequest): DeletionOptions {
  const { gracePeriodSeconds: grace, uid, resourceVersion, dryRun } = request;
  if (uid === "") throw required("uid");
  if (resourceVersion === "") throw required("resource_version");
  // kubectl takes -1 for the default, and the registry for one second.
  if (grace !== undefined && grace < 0) {
    throw new TriremeError("BadRequest", `grace_period_seconds: Invalid value: ${grace}: must not be negative`);
  }
  const gracePeriodSeconds = grace === undefined ? undefined : Number(grace);
  return { gracePeriodSeconds, propagationPolicy: propagationOf(request), uid, resourceVersion, dryRun };
}

function propagationOf({ propagation }: DeleteRequest): string {
  return propagation === PropagationPolicy.UNSPECIFIED ? "Background" : known("propagation", POLICIES, propagation);
}

/** Looks up the value of an enum, which a newer client may have extended. */
function known<T>(field: string, values: Readonly<Record<number, T>>, value: number): T {
  const found = values[value];
  if (found === undefined) throw new TriremeError("BadRequest", `${field}: Unsupported value: ${value}`);
  return found;
}

/** Returns the error for a missing field. */
export function required(field: string): TriremeError {
  const message = `${field}: Required value`;
  return new TriremeError("BadRequest", message, {
    details: { causes: [{ reason: "FieldValueRequired", message: "Required value", field }] },
  });
}
