import { CUSTOMRESOURCEDEFINITIONS, type CustomResourceDefinition, type KubeObject, apiVersionOf } from "@trireme/api";
import { type ApiClient, discoverResources } from "@trireme/client";
import { CliError, type Problem } from "../../shared/errors/problem.ts";
import type { ManifestObject, ManifestResource } from "./parse.ts";

/** A manifest whose kind has been resolved to an API resource. */
export interface ResolvedManifest extends ManifestObject {
  readonly resource: ManifestResource;
  /** The field manager for server-side apply, if it is not the default. */
  readonly fieldManager?: string;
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

/** Maps custom kinds to their resources, and puts objects without a namespace into `namespace`. */
export async function resolveManifests(
  client: ApiClient,
  manifests: readonly ManifestObject[],
  namespace: string,
): Promise<ResolvedManifest[]> {
  const isCustom = manifests.some(({ resource }) => resource === undefined);
  const served = isCustom ? [...resourcesDefinedBy(manifests), ...(await discoverResources(client))] : [];
  const problems: Problem[] = [];
  const resolved = manifests.flatMap((manifest) => {
    const { apiVersion, kind, metadata } = manifest.object;
    const resource = manifest.resource ?? served.find((one) => one.kind === kind && apiVersionOf(one) === apiVersion);
    if (resource === undefined) {
      const message = `no matches for kind "${kind}" in version "${apiVersion}"`;
      problems.push({ id: "unknown-kind", message, place: manifest.locate?.("kind") ?? manifest.place });
      return [];
    }
    const scope = resource.namespaced ? { namespace: metadata.namespace || namespace } : {};
    return [{ ...manifest, resource, object: { ...manifest.object, metadata: { ...metadata, ...scope } } }];
  });
  if (problems.length > 0) throw new CliError(problems);
  return resolved;
}

export function namespaceOf(object: KubeObject): string {
  return object.metadata?.namespace ?? "default";
}

/** Returns the API path of an object. */
export function pathOf(manifest: ResolvedManifest): string {
  const { resource, object } = manifest;
  const prefix = resource.group === "" ? `/api/${resource.version}` : `/apis/${resource.group}/${resource.version}`;
  const scope = resource.namespaced ? `/namespaces/${encodeURIComponent(namespaceOf(object))}` : "";
  return `${prefix}${scope}/${resource.resource}/${encodeURIComponent(object.metadata?.name ?? "")}`;
}
