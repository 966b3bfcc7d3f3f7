import { TriremeError } from "@trireme/base";
import type { ObjectRef, ResourceRef } from "@trireme/proto/trireme/api/v1/manifest";
import type { LiveCatalog } from "../storage/catalog.ts";
import { type NamedTarget, type PatchType, type Target, versionsOf } from "../request/request.ts";

/** Resolves a resource reference to a request target. Throws NotFound. */
export async function targetOf(catalog: LiveCatalog, ref: ResourceRef | undefined, namespace: string): Promise<Target> {
  const { group = "", version = "", resource = "" } = ref ?? {};
  const found = await catalog.find((served) => served.resourceFor(group, version, resource));
  if (found !== undefined) {
    return { ...versionsOf(found), namespace: found.namespaced ? namespace || undefined : undefined };
  }
  throw new TriremeError("NotFound", `no resource "${resource}" in group "${group}", version "${version}"`);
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

export function patchTypeOf(text: string): PatchType {
  if (text === "json" || text === "merge" || text === "strategic" || text === "apply") return text;
  throw new TriremeError(
    "BadRequest",
    `type: Unsupported value: "${text}": supported values: json, merge, strategic, apply`,
  );
}

/** Returns the error for a missing field. */
export function required(field: string): TriremeError {
  const message = `${field}: Required value`;
  return new TriremeError("BadRequest", message, {
    details: { causes: [{ reason: "FieldValueRequired", message: "Required value", field }] },
  });
}
