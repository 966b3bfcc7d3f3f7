import { readFileSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { CUSTOMRESOURCEDEFINITIONS, type CustomResourceDefinition, type KubeObject, apiVersionOf } from "@trireme/api";
import { type ErrorCode, TriremeError, errorFrom, sleep } from "@trireme/base";
import { type ApiClient, type RawResponse, discoverResources } from "@trireme/client";
import { parseResponse } from "../local/api.ts";
import { type ManifestObject, type ManifestResource, parseManifests } from "./parse.ts";

export type { ManifestObject } from "./parse.ts";

/** A manifest whose kind has been resolved to an API resource. */
export interface ResolvedManifest extends ManifestObject {
  readonly resource: ManifestResource;
}

/** The result of applying one object. */
export interface Applied {
  readonly manifest: ResolvedManifest;
  readonly result: "created" | "configured" | "unchanged";
  readonly object: KubeObject;
}

/** Field manager name used for server-side apply. */
const FIELD_MANAGER = "tri";
const DEFAULT_NAMESPACE = "default";

const MANIFEST = /\.(ya?ml|json)$/;

/** Returns a folder's manifest files sorted by name, as kubectl does, or the path itself if it is not a folder. */
export function manifestFiles(path: string): string[] {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return [path];
  const files = readdirSync(path).filter((name) => MANIFEST.test(name));
  if (files.length === 0)
    throw new TriremeError("NotFound", `${path}: no *.yaml, *.yml or *.json files in this folder`);
  return files.toSorted().map((name) => join(path, name));
}

/** Reads manifest files and folders. Aggregates all errors into a single BadRequest. */
export function readManifests(paths: readonly string[]): ManifestObject[] {
  const problems: string[] = [];
  const found: ManifestObject[] = [];
  for (const file of paths.flatMap(manifestFiles)) {
    try {
      const name = file === "-" ? "stdin" : file;
      found.push(...parseManifests(name, readFileSync(file === "-" ? 0 : file, "utf8")));
    } catch (thrown) {
      const code = (thrown as NodeJS.ErrnoException).code;
      problems.push(code === "ENOENT" ? `${file}: no such file` : errorFrom(thrown).message);
    }
  }
  if (problems.length > 0) throw new TriremeError("BadRequest", problems.join("\n"));
  return found;
}

/**
 * Dry-runs the objects and then applies them in order, so that an invalid object does not cause a partial apply. The
 * dry run skips objects whose Namespace or CRD is defined in the same manifests.
 */
export async function applyManifests(client: ApiClient, given: readonly ManifestObject[]): Promise<Applied[]> {
  const defined = resourcesDefinedBy(given);
  const manifests = await resolve(client, given, defined);
  const newNamespaces = new Set(
    manifests.filter((it) => it.resource.kind === "Namespace").map((it) => it.object.metadata?.name ?? ""),
  );
  const problems: string[] = [];
  for (const manifest of manifests) {
    if (defined.includes(manifest.resource)) continue;
    if (manifest.resource.namespaced && newNamespaces.has(namespaceOf(manifest.object))) continue;
    try {
      parseResponse(await send(client, manifest, true));
    } catch (thrown) {
      problems.push(`${manifest.place}: ${displayNameOf(manifest)}: ${errorFrom(thrown).message}`);
    }
  }
  if (problems.length > 0) throw new TriremeError("Invalid", `${problems.join("\n")}\nnothing was applied`);
  const applied: Applied[] = [];
  for (const manifest of manifests) {
    try {
      applied.push(await applyOne(client, manifest));
    } catch (thrown) {
      const done =
        applied.length === 0 ? "nothing was" : `${applied.map((it) => displayNameOf(it.manifest)).join(", ")} were`;
      throw new TriremeError(
        "Invalid",
        `${manifest.place}: ${displayNameOf(manifest)}: ${errorFrom(thrown).message}\n${done} applied before it`,
        { cause: thrown },
      );
    }
  }
  return applied;
}

/** Returns the API resources defined by CRDs in the manifests. */
function resourcesDefinedBy(manifests: readonly ManifestObject[]): ManifestResource[] {
  return manifests.flatMap(({ resource, object }) => {
    if (resource !== CUSTOMRESOURCEDEFINITIONS) return [];
    const { group, names, scope, versions } = (object as CustomResourceDefinition & KubeObject).spec;
    const { kind, plural, singular = kind.toLowerCase() } = names;
    const namespaced = scope === "Namespaced";
    return versions.map(({ name }) => ({ group, version: name, resource: plural, kind, namespaced, singular }));
  });
}

/** Maps custom kinds to their resources. Throws a NotFound error that lists all unknown kinds. */
async function resolve(
  client: ApiClient,
  manifests: readonly ManifestObject[],
  defined: readonly ManifestResource[],
): Promise<ResolvedManifest[]> {
  const isCustom = manifests.some(({ resource }) => resource === undefined);
  const served = isCustom ? [...defined, ...(await discoverResources(client))] : [];
  const problems: string[] = [];
  const resolved = manifests.flatMap((manifest) => {
    const { apiVersion, kind } = manifest.object;
    const known = served.find((one) => one.kind === kind && apiVersionOf(one) === apiVersion);
    const resource = manifest.resource ?? known;
    if (resource !== undefined) return [{ ...manifest, resource }];
    problems.push(`${manifest.place}: no matches for kind "${kind}" in version "${apiVersion}"`);
    return [];
  });
  if (problems.length > 0) throw new TriremeError("NotFound", problems.join("\n"));
  return resolved;
}

/** Formats an object's name like kubectl: `deployment.apps/hello`. */
export function displayNameOf(manifest: ResolvedManifest): string {
  const { singular, group } = manifest.resource;
  return `${singular}${group === "" ? "" : `.${group}`}/${manifest.object.metadata?.name ?? ""}`;
}

export function namespaceOf(object: KubeObject): string {
  return object.metadata?.namespace ?? DEFAULT_NAMESPACE;
}

/** Returns the API path of an object. */
export function pathOf(manifest: ResolvedManifest): string {
  const { resource, object } = manifest;
  const prefix = resource.group === "" ? `/api/${resource.version}` : `/apis/${resource.group}/${resource.version}`;
  const scope = resource.namespaced ? `/namespaces/${encodeURIComponent(namespaceOf(object))}` : "";
  return `${prefix}${scope}/${resource.resource}/${encodeURIComponent(object.metadata?.name ?? "")}`;
}

async function applyOne(client: ApiClient, manifest: ResolvedManifest): Promise<Applied> {
  const before = await client.raw("GET", pathOf(manifest));
  const object = parseResponse<KubeObject>(await send(client, manifest, false));
  if (before.status !== 200) return { manifest, result: "created", object };
  const old = JSON.parse(before.body.toString()) as KubeObject;
  const same = old.metadata?.resourceVersion === object.metadata?.resourceVersion;
  return { manifest, result: same ? "unchanged" : "configured", object };
}

/** Server-side apply is idempotent, so it is retried while a server fails over. */
const SEND_TIMEOUT_MS = 20_000;
const RETRY_MS = 200;
const TRANSIENT_CODES: ReadonlySet<ErrorCode> = new Set([
  "Unknown",
  "ServiceUnavailable",
  "Timeout",
  "TooManyRequests",
]);

async function send(client: ApiClient, manifest: ResolvedManifest, dryRun: boolean): Promise<RawResponse> {
  const query = new URLSearchParams({ fieldManager: FIELD_MANAGER, force: "true", fieldValidation: "Strict" });
  if (dryRun) query.set("dryRun", "All");
  const deadline = performance.now() + SEND_TIMEOUT_MS;
  for (;;) {
    try {
      const response = await client.raw("PATCH", `${pathOf(manifest)}?${query.toString()}`, {
        body: manifest.object,
        headers: { "content-type": "application/apply-patch+yaml" },
      });
      if (response.status < 500 || performance.now() > deadline) return response;
    } catch (thrown) {
      if (!TRANSIENT_CODES.has(errorFrom(thrown).code) || performance.now() > deadline) throw thrown;
    }
    await sleep(RETRY_MS);
  }
}

/** Formats a result like kubectl. */
export function describeApplied(applied: Applied): string {
  const where = applied.manifest.resource.namespaced ? ` (${namespaceOf(applied.object)})` : "";
  return `${displayNameOf(applied.manifest)} ${applied.result}${where === " (default)" ? "" : where}`;
}
