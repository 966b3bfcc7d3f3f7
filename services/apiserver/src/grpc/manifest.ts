import { TriremeError, errorFrom } from "@trireme/base";
import {
  CUSTOMRESOURCEDEFINITIONS,
  type CustomResourceDefinition,
  type Resource,
  apiVersionOf,
  decodeStrict,
} from "@trireme/api";
import type { User } from "../request/user.ts";
import type { LiveCatalog } from "../storage/catalog.ts";
import { parseYaml } from "../yaml/yaml-thread.ts";

/** Maximum number of objects per manifest. */
const MAX_OBJECTS = 1000;

export interface ManifestObject {
  /** Resolves the resource lazily, since a CRD in the same manifest may define it. Throws BadRequest. */
  resource(): Promise<Resource>;
  /** Ignored for cluster-scoped resources. */
  readonly namespace: string;
  readonly name: string;
  readonly body: object;
}

/**
 * Parses a YAML or JSON manifest, expanding each `List` into its items. The whole manifest is parsed up front, so
 * nothing is written if any document is malformed.
 */
export async function readManifest(
  text: string,
  defaultNamespace: string,
  user: User,
  catalog: LiveCatalog,
): Promise<ManifestObject[]> {
  const objects = (await parseYaml(text, user)).flatMap(({ value, repeated }, i) => {
    if (repeated.length > 0) throw new TriremeError("BadRequest", `document ${i + 1}: ${repeated.join(", ")}`);
    if (value === null || value === undefined) return [];
    const { kind, items } = value as { kind?: unknown; items?: unknown };
    return kind === "List" && Array.isArray(items) ? (items as unknown[]) : [value];
  });
  if (objects.length === 0) throw new TriremeError("BadRequest", "the manifest has no objects");
  if (objects.length > MAX_OBJECTS) {
    throw new TriremeError("BadRequest", `the manifest has ${objects.length} objects; the limit is ${MAX_OBJECTS}`);
  }
  const defined = new Set(objects.flatMap(kindsDefinedBy));
  return Promise.all(objects.map((value, i) => check(value, `object ${i + 1}`, defaultNamespace, catalog, defined)));
}

/** Returns `<apiVersion>/<kind>` for each version of a CustomResourceDefinition. */
function kindsDefinedBy(value: unknown): string[] {
  const { kind, spec } = (value ?? {}) as { kind?: unknown; spec?: Partial<CustomResourceDefinition["spec"]> };
  if (kind !== CUSTOMRESOURCEDEFINITIONS.kind || !Array.isArray(spec?.versions)) return [];
  return spec.versions.map((version) => `${spec.group}/${version?.name}/${spec.names?.kind}`);
}

async function check(
  value: unknown,
  where: string,
  defaultNamespace: string,
  catalog: LiveCatalog,
  defined: ReadonlySet<string>,
): Promise<ManifestObject> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new TriremeError("BadRequest", `${where} is not an object`);
  }
  const { apiVersion, kind, metadata } = value as { apiVersion?: unknown; kind?: unknown; metadata?: unknown };
  if (typeof apiVersion !== "string" || typeof kind !== "string") {
    throw new TriremeError("BadRequest", `${where} has no apiVersion and kind`);
  }
  const find = (): Promise<Resource | undefined> => catalog.find((served) => served.resourceForKind(apiVersion, kind));
  const unknown = (): TriremeError =>
    new TriremeError("BadRequest", `${where}: no matches for kind "${kind}" in version "${apiVersion}"`);
  const known = await find();
  if (known === undefined && !defined.has(`${apiVersion}/${kind}`)) throw unknown();
  const { name, namespace } = (metadata ?? {}) as { name?: unknown; namespace?: unknown };
  if (typeof name !== "string" || name === "") {
    throw new TriremeError("BadRequest", `${where} (${kind}): metadata.name: Required value: apply needs a name`);
  }
  const resource = async (): Promise<Resource> => {
    const found = known ?? (await find());
    if (found === undefined) throw unknown();
    return found;
  };
  const placed = { resource, namespace: (namespace as string | undefined) || defaultNamespace, name };
  if (known === undefined) return { ...placed, body: value };
  try {
    return { ...placed, body: decodeStrict(known, value, "Strict").object };
  } catch (thrown) {
    const error = errorFrom(thrown);
    const message = `${kind} "${name}" (${apiVersionOf(known)}, ${where}): ${error.message}`;
    throw new TriremeError(error.code, message, { details: error.details, cause: thrown });
  }
}
