import { type DiscoveredResource, type DiscoveredVersion, type ServedGroups, isObject } from "@trireme/api";

/** Maximum number of resources per aggregated API. Metrics adapters expose one resource per metric. */
const MAX_RESOURCES = 10_000;

const text = (value: unknown): string => (typeof value === "string" ? value : "");
const texts = (value: unknown): string[] =>
  Array.isArray(value) ? value.filter((one) => typeof one === "string") : [];

/** Parses the `APIResourceList` of an aggregated API server. Ignores malformed entries. */
export function resourcesInList(group: string, version: string, list: unknown): DiscoveredResource[] {
  const entries: readonly unknown[] = isObject(list) && Array.isArray(list["resources"]) ? list["resources"] : [];
  const found = new Map<string, DiscoveredResource & { subresources: DiscoveredResource["subresources"][number][] }>();
  for (const entry of entries.slice(0, MAX_RESOURCES)) {
    if (!isObject(entry) || text(entry["name"]) === "") continue;
    const [resource = "", subresource] = text(entry["name"]).split("/", 2);
    const kind = {
      group: text(entry["group"]) || group,
      version: text(entry["version"]) || version,
      kind: text(entry["kind"]),
    };
    const verbs = texts(entry["verbs"]);
    const known = found.get(resource);
    const own = {
      ...(subresource === undefined ? kind : { group, version, kind: "" }),
      resource,
      namespaced: entry["namespaced"] === true,
      singular: subresource === undefined ? text(entry["singularName"]) : "",
      shortNames: texts(entry["shortNames"]),
      categories: texts(entry["categories"]),
      verbs: subresource === undefined ? verbs : [],
      subresources: known?.subresources ?? [],
    };
    // Metrics adapters list subresources without listing the parent resource.
    if (known === undefined || subresource === undefined) found.set(resource, own);
    if (subresource !== undefined) own.subresources.push({ ...kind, name: subresource, verbs });
  }
  return [...found.values()];
}

/** Merges aggregated group versions into the catalog's groups. They override local versions of the same name. */
export function withVersions(catalog: ServedGroups, others: readonly DiscoveredVersion[]): ServedGroups {
  const groups = new Map(catalog.groups);
  for (const other of others) {
    const versions = groups.get(other.group) ?? [];
    groups.set(other.group, [...versions.filter(({ version }) => version !== other.version), other]);
  }
  return { groups };
}
