/** What the apiserver and its clients share about the apply of a manifest. */
import { resourceForKind } from "./resources.ts";
import type { Status } from "./schema/meta.ts";
import type { KubeObject } from "./schema/resource.ts";

/**
 * POST applies the manifest in the body, as the gRPC method Apply does. The query has `fieldManager`, `force`,
 * `namespace` and `dryRun`. The response is `{items}`, with one {@link AppliedObject} for each object.
 */
export const APPLY_PATH = "/trireme/v1/apply";

/** kube-prometheus, with its definitions, has 5.4 MiB. */
export const MAX_MANIFEST_BYTES = 8 * 1024 * 1024;

/** The references to this many objects fit into a gRPC response. */
export const MAX_MANIFEST_OBJECTS = 5000;

/** The objects are applied unless an item has an `error`. In that case, only those with a `result` were written. */
export interface AppliedObject {
  readonly result?: "created" | "configured" | "unchanged";
  /** Both states are absent for an existing object that the caller may not read. */
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject | undefined;
  readonly warnings?: readonly string[];
  readonly error?: Status;
}

/** Whether a document is a list of `items`, such as a `List` or a `RoleList`. */
export function isManifestList(value: unknown): value is { readonly items: readonly unknown[] } {
  const { kind, items } = (value ?? {}) as { kind?: unknown; items?: unknown };
  return typeof kind === "string" && kind.endsWith("List") && Array.isArray(items);
}

/** The kinds that admission reads for other objects, in the order in which they are written. */
const PREREQUISITES = [
  "Namespace",
  "CustomResourceDefinition",
  "PriorityClass",
  "RuntimeClass",
  "StorageClass",
  "IngressClass",
  "LimitRange",
  "ServiceAccount",
  "ClusterRole",
  "Role",
  "MutatingAdmissionPolicy",
  "ValidatingAdmissionPolicy",
];

/** A new webhook would reject all objects until its pods run. */
const WRITTEN_LAST = ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"];

/** Returns the kind of an object, or "" for a custom resource, which may have the name of a built-in kind. */
export const builtInKindOf = ({ apiVersion = "", kind = "" }: KubeObject): string =>
  resourceForKind(apiVersion, kind)?.kind ?? "";

export const isPrerequisite = (object: KubeObject): boolean => PREREQUISITES.includes(builtInKindOf(object));

/** Returns the objects with their positions, in the order in which they are written. */
export function inWriteOrder(objects: readonly KubeObject[]): [index: number, object: KubeObject][] {
  const rankOf = (object: KubeObject): number =>
    isPrerequisite(object)
      ? PREREQUISITES.indexOf(builtInKindOf(object))
      : PREREQUISITES.length + Number(WRITTEN_LAST.includes(builtInKindOf(object)));
  const ranks = objects.map(rankOf);
  return [...objects.entries()].toSorted(([a], [b]) => ranks[a]! - ranks[b]!);
}
