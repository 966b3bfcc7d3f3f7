import { type KubeObject, MAX_MANIFEST_BYTES, MAX_MANIFEST_OBJECTS, isManifestList } from "@trireme/api";
import { TriremeError, isRecord } from "@trireme/base";
import { parseDocuments } from "../http/body.ts";
import type { User } from "../request/user.ts";

/**
 * Parses a YAML or JSON manifest, and expands its lists. Each object has an apiVersion, a kind and a name. Throws
 * BadRequest or RequestEntityTooLarge.
 */
export async function readManifest(manifest: Buffer, user: User): Promise<KubeObject[]> {
  if (manifest.length > MAX_MANIFEST_BYTES) throw tooLarge(`${manifest.length} bytes`, MAX_MANIFEST_BYTES);
  const objects = (await parseDocuments(manifest, user)).flatMap(({ value, repeated }, i) => {
    if (repeated.length > 0) throw new TriremeError("BadRequest", `document ${i + 1}: ${repeated.join(", ")}`);
    if (value === null || value === undefined) return [];
    return isManifestList(value) ? value.items : [value];
  });
  if (objects.length === 0) throw new TriremeError("BadRequest", "the manifest has no objects");
  if (objects.length > MAX_MANIFEST_OBJECTS) throw tooLarge(`${objects.length} objects`, MAX_MANIFEST_OBJECTS);
  return objects.map((value, i) => identified(value, `object ${i + 1}`));
}

function tooLarge(size: string, limit: number): TriremeError {
  const message = `the manifest has ${size}, and the limit is ${limit}`;
  return new TriremeError("RequestEntityTooLarge", message, { fix: "apply it in parts" });
}

function identified(value: unknown, where: string): KubeObject {
  if (!isRecord(value)) throw new TriremeError("BadRequest", `${where} is not an object`);
  const { apiVersion, kind, metadata } = value;
  if (kind === undefined && ("services" in value || "include" in value)) {
    const fix = "send it as `compose` to DeployService.Deploy, or use `tri up`";
    throw new TriremeError("BadRequest", `${where} is a compose file, not a manifest`, { fix });
  }
  if (typeof apiVersion !== "string" || typeof kind !== "string") {
    throw new TriremeError("BadRequest", `${where} has no apiVersion and kind`);
  }
  const { name, namespace } = (metadata ?? {}) as { name?: unknown; namespace?: unknown };
  if (typeof name !== "string" || name === "") {
    throw new TriremeError("BadRequest", `${where} (${kind}): metadata.name: Required value: apply needs a name`);
  }
  if (typeof (namespace ?? "") !== "string") {
    throw new TriremeError("BadRequest", `${where} (${kind}): metadata.namespace: Invalid value: must be a string`);
  }
  return value as unknown as KubeObject;
}
