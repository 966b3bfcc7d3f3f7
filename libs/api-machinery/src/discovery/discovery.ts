import { type DiscoveredResource, type ServedGroups, type Subresource, apiVersionOf } from "@trireme/api";

/**
 * Returns the aggregated discovery document (`APIGroupDiscoveryList` v2) of `/api` (core) or `/apis` (named groups).
 */
export function aggregatedDiscovery(catalog: ServedGroups, root: "/api" | "/apis"): Record<string, unknown> {
  const groups = [...catalog.groups].filter(([group]) => (group === "") === (root === "/api"));
  return {
    kind: "APIGroupDiscoveryList",
    apiVersion: "apidiscovery.k8s.io/v2",
    metadata: {},
    items: groups.map(([group, versions]) => ({
      metadata: group === "" ? {} : { name: group },
      versions: versions.map(({ version, resources, isStale }) => ({
        version,
        resources: resources.map(discoveryOf),
        freshness: isStale === true ? "Stale" : "Current",
      })),
    })),
  };
}

function discoveryOf(resource: DiscoveredResource): Record<string, unknown> {
  return {
    resource: resource.resource,
    responseKind: responseKind(resource),
    scope: resource.namespaced ? "Namespaced" : "Cluster",
    singularResource: resource.singular,
    verbs: resource.verbs,
    ...(resource.shortNames.length > 0 ? { shortNames: resource.shortNames } : {}),
    ...(resource.categories.length > 0 ? { categories: resource.categories } : {}),
    ...(resource.subresources.length > 0
      ? {
          subresources: resource.subresources.map((sub) => ({
            subresource: sub.name,
            responseKind: responseKind(sub),
            verbs: sub.verbs,
          })),
        }
      : {}),
  };
}

function responseKind({ group, version, kind }: DiscoveredResource | Subresource): Record<string, string> {
  return { group, version, kind };
}

/** Returns the `APIVersions` document of `/api`. */
export function apiVersions(catalog: ServedGroups): Record<string, unknown> {
  const versions = (catalog.groups.get("") ?? []).map(({ version }) => version);
  return { kind: "APIVersions", versions, serverAddressByClientCIDRs: [] };
}

/** Returns the `APIGroupList` document of `/apis`. */
export function apiGroupList(catalog: ServedGroups): Record<string, unknown> {
  const groups = [...catalog.groups.values()].filter(([gv]) => gv!.group !== "").map(groupOf);
  return { kind: "APIGroupList", apiVersion: "v1", groups };
}

/** Returns the `APIGroup` document of `/apis/<group>`, or undefined if the group is not served. */
export function apiGroup(catalog: ServedGroups, group: string): Record<string, unknown> | undefined {
  const found = group === "" ? undefined : catalog.groups.get(group);
  return found === undefined ? undefined : { kind: "APIGroup", apiVersion: "v1", ...groupOf(found) };
}

function groupOf(of: readonly { readonly group: string; readonly version: string }[]): Record<string, unknown> {
  const versions = of.map((gv) => ({ groupVersion: apiVersionOf(gv), version: gv.version }));
  return { name: of[0]!.group, versions, preferredVersion: versions[0] };
}

/** Returns the `APIResourceList` of a group ("" for core) and version, or undefined if it is not served. */
export function apiResourceList(
  catalog: ServedGroups,
  group: string,
  version: string,
): Record<string, unknown> | undefined {
  const found = catalog.groups.get(group)?.find((gv) => gv.version === version);
  if (found === undefined) return undefined;
  const resources = found.resources.flatMap((resource) => {
    const { resource: name, singular: singularName, namespaced, kind, verbs, shortNames, categories } = resource;
    const own = {
      name,
      singularName,
      namespaced,
      kind,
      verbs,
      ...(shortNames.length > 0 ? { shortNames } : {}),
      ...(categories.length > 0 ? { categories } : {}),
    };
    const subresources = resource.subresources.map((sub) => ({
      name: `${name}/${sub.name}`,
      singularName: "",
      namespaced,
      // Include the subresource's group and version only if they differ from the list's.
      ...(sub.group === group && sub.version === version ? {} : { group: sub.group, version: sub.version }),
      kind: sub.kind,
      verbs: sub.verbs,
    }));
    return [own, ...subresources];
  });
  return { kind: "APIResourceList", apiVersion: "v1", groupVersion: apiVersionOf(found), resources };
}
