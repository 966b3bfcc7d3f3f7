import { SERVED_RESOURCES, resourceFor, resourceForKind } from "./resources.ts";
import { type Resource, apiVersionOf } from "./schema/resource.ts";
import { compareVersions } from "./values/version-order.ts";

/** The subset of a resource's properties that API discovery uses. */
export type DiscoveredResource = Omit<Resource, "schema" | "conversion" | "custom" | "phantom">;

/** A group version in discovery, served locally or by an aggregated API server. */
export interface DiscoveredVersion {
  readonly group: string;
  readonly version: string;
  readonly resources: readonly DiscoveredResource[];
  /** True if the aggregated API server is unavailable. */
  readonly isStale?: boolean;
}

/** Served versions by API group, preferred version first. The core group's name is "". */
export interface ServedGroups {
  readonly groups: ReadonlyMap<string, readonly DiscoveredVersion[]>;
}

/** An API group version and its resources. */
export interface GroupVersion extends DiscoveredVersion {
  readonly resources: readonly Resource[];
}

/** Immutable catalog of all served resources, both built-in and custom. */
export class ResourceCatalog {
  readonly custom: readonly Resource[];
  private readonly byPlural: ReadonlyMap<string, Resource>;
  private readonly byKind: ReadonlyMap<string, Resource>;
  private versions: ReadonlyMap<string, readonly GroupVersion[]> | undefined;

  constructor(custom: readonly Resource[] = []) {
    this.custom = custom;
    this.byPlural = new Map(custom.map((one) => [`${apiVersionOf(one)}/${one.resource}`, one]));
    this.byKind = new Map(custom.map((one) => [`${apiVersionOf(one)}/${one.kind}`, one]));
  }

  /** Returns the resource at `/apis/<group>/<version>/<plural>`. The core group is "". */
  resourceFor(group: string, version: string, plural: string): Resource | undefined {
    return resourceFor(group, version, plural) ?? this.byPlural.get(`${group}/${version}/${plural}`);
  }

  /** Looks up a resource by apiVersion and kind. Excludes kinds that are never stored, such as metrics. */
  resourceForKind(apiVersion: string, kind: string): Resource | undefined {
    return resourceForKind(apiVersion, kind) ?? this.byKind.get(`${apiVersion}/${kind}`);
  }

  /** Served versions by API group, preferred version first. The core group's name is "". */
  get groups(): ReadonlyMap<string, readonly GroupVersion[]> {
    this.versions ??= groupsOf([
      ...SERVED_RESOURCES,
      ...this.custom.toSorted((a, b) => compareVersions(a.version, b.version)),
    ]);
    return this.versions;
  }
}

/** Catalog containing only the built-in resources. */
export const BUILT_IN = new ResourceCatalog();

function groupsOf(resources: readonly Resource[]): ReadonlyMap<string, readonly GroupVersion[]> {
  const versions = [...Map.groupBy(resources, apiVersionOf).values()].map((ofVersion): GroupVersion => {
    const { group, version } = ofVersion[0]!;
    return { group, version, resources: ofVersion };
  });
  return Map.groupBy(versions, ({ group }) => group);
}
