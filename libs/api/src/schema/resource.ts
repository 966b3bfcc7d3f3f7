import type { Type } from "@trireme/cel";
import type { FieldError } from "../values/field-error.ts";
import type { Message } from "./message.ts";
import type { ObjectMeta } from "./meta.ts";
import type { PrinterOf } from "./printer.ts";

/** Merge strategy for a value. Leaves are replaced, objects merge field by field, and lists element by element. */
export type Shape =
  | { readonly type: "leaf" }
  | {
      readonly type: "object";
      readonly child: (key: string) => Shape;
      readonly isMap: boolean;
      /** Whether Kubernetes omits a field with this value (`omitempty`). Comparisons treat such a field as absent. */
      readonly omits?: (key: string, value: unknown) => boolean;
    }
  | { readonly type: "set" }
  | { readonly type: "keyed"; readonly keys: readonly string[]; readonly item: Shape };

/** Fields common to all API objects. Typed kinds (Pod, Deployment, ...) are assignable to this type. */
export interface KubeObject {
  apiVersion?: string;
  kind?: string;
  metadata: ObjectMeta;
}

/** A subresource, such as `status`. `kind` is the kind of its request bodies. */
export interface Subresource {
  readonly name: string;
  readonly group: string;
  readonly version: string;
  readonly kind: string;
  readonly verbs: readonly string[];
}

/** Describes an API resource whose objects have type `T`. */
export interface Resource<T extends KubeObject = KubeObject> {
  readonly group: string;
  readonly version: string;
  /** The plural name used in URL paths, such as `pods`. */
  readonly resource: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly singular: string;
  readonly shortNames: readonly string[];
  readonly categories: readonly string[];
  readonly verbs: readonly string[];
  readonly subresources: readonly Subresource[];
  /** The object schema. For custom resources, it covers only apiVersion, kind and metadata. */
  readonly schema: Message;
  /**
   * Converts to and from the stored form. Set for non-storage versions, and for all custom resources, since their
   * stored objects may predate the current schema.
   */
  readonly conversion?: Conversion;
  /** Set only for custom resources. */
  readonly custom?: CustomKind;
  /** Type-level only; never set. */
  readonly phantom?: T;
}

/** Behavior that a CRD defines for its objects. Built-in resources derive the equivalent from their schema. */
export interface CustomKind {
  /** Name of the CustomResourceDefinition. */
  readonly definition: string;
  readonly listKind: string | undefined;
  /** All served versions of the resource. */
  readonly versions: readonly Resource[];
  /** Whether the CRD is being deleted. If so, new custom objects are rejected. */
  readonly isTerminating: boolean;
  /** Deprecation warning sent with every response, if this version is deprecated. */
  readonly warning: string | undefined;
  /** Returns a copy without unknown fields, and the paths of the pruned fields. */
  prune(object: KubeObject): { object: KubeObject; unknown: readonly string[] };
  /** Returns the object with schema defaults applied. */
  withDefaults(object: KubeObject): KubeObject;
  validate(object: KubeObject, old?: KubeObject): readonly FieldError[];
  /** Returns the CEL type of the objects. */
  type(): Type | undefined;
  /** Returns the merge strategy for server-side apply. */
  shape(): Shape;
  readonly printer: PrinterOf<KubeObject>;
  /** Getters for the fields that can be used in field selectors, keyed by field name. */
  readonly selectable: ReadonlyMap<string, (object: KubeObject) => string | undefined>;
  readonly scale: ScalePaths | undefined;
  /** The conversion webhook. Undefined if the conversion strategy is `None`. */
  readonly webhook: ConversionWebhook | undefined;
  /** Returns the published OpenAPI schema. */
  published(): Record<string, unknown>;
  /** Changes whenever the published schema does. */
  readonly hash: string;
}

export interface ConversionWebhook {
  /** Identifier that changes when the CRD changes. */
  readonly id: string;
  readonly config: {
    readonly url?: string;
    readonly caBundle?: string;
    readonly service?: {
      readonly namespace: string;
      readonly name: string;
      readonly path?: string;
      readonly port?: number;
    };
  };
}

/** Paths of the custom resource fields that back the scale subresource. */
export interface ScalePaths {
  readonly specReplicas: readonly string[];
  readonly statusReplicas: readonly string[];
  readonly selector: readonly string[] | undefined;
}

/** Lossless conversion between a served version and the storage version. */
export interface Conversion {
  readonly stored: Resource;
  /** Converts to the storage version. Decode the result before use: it may hold unvalidated data from annotations. */
  readonly toStored: (served: KubeObject) => KubeObject;
  readonly fromStored: (stored: KubeObject) => KubeObject;
  /** Extra create validation specific to the served version. Receives the object in the storage version. */
  readonly validateNew?: (stored: KubeObject) => readonly FieldError[];
}

/** Returns the apiVersion: `<group>/<version>`, or just the version for the core group. */
export function apiVersionOf(of: { readonly group: string; readonly version: string }): string {
  return of.group === "" ? of.version : `${of.group}/${of.version}`;
}

/** Returns the group of an apiVersion, which is empty for the core group. */
export function apiGroupOf(apiVersion: string): string {
  return apiVersion.slice(0, Math.max(0, apiVersion.indexOf("/")));
}

const VERBS = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];
export const STATUS_VERBS = ["get", "patch", "update"];

interface Options {
  verbs?: readonly string[];
  namespaced?: boolean;
  shortNames?: readonly string[];
  categories?: readonly string[];
  status?: boolean;
  subresources?: readonly Subresource[];
}

/** Defines the resource for a kind. `options.status` enables the status subresource. */
export function define<T extends KubeObject>(schema: Message, plural: string, options: Options = {}): Resource<T> {
  const gvk = schema.kind!;
  const status = { name: "status", ...gvk, verbs: STATUS_VERBS };
  return {
    ...gvk,
    resource: plural,
    namespaced: options.namespaced ?? true,
    singular: gvk.kind.toLowerCase(),
    shortNames: options.shortNames ?? [],
    categories: options.categories ?? [],
    verbs: options.verbs ?? VERBS,
    subresources: [...(options.status ? [status] : []), ...(options.subresources ?? [])],
    schema,
  };
}

/** The `scale` subresource of workloads. */
export const SCALE: Subresource = {
  name: "scale",
  group: "autoscaling",
  version: "v1",
  kind: "Scale",
  verbs: STATUS_VERBS,
};

/** Returns the storage version of a served resource. */
export function storedResource(served: Resource): Resource {
  return served.conversion?.stored ?? served;
}

/** Converts a stored object to the served version of a resource. */
export function servedForm(served: Resource, stored: KubeObject): KubeObject {
  const { conversion } = served;
  // Subresource responses such as Scale need no conversion.
  return conversion === undefined || stored.kind !== served.kind ? stored : conversion.fromStored(stored);
}

/** Returns the group-qualified resource name, such as `deployments.apps`, or just `pods` for the core group. */
export function groupResource(resource: Pick<Resource, "group" | "resource">): string {
  return resource.group === "" ? resource.resource : `${resource.resource}.${resource.group}`;
}

/** Returns `<namespace>/<name>`. The namespace of cluster-scoped objects is "". */
export function keyOf(object: { metadata: { namespace?: string; name: string } }): string {
  return `${object.metadata.namespace ?? ""}/${object.metadata.name}`;
}

/** Splits a key returned by {@link keyOf} into namespace and name. */
export function splitKey(key: string): { namespace: string; name: string } {
  const slash = key.indexOf("/");
  return { namespace: key.slice(0, slash), name: key.slice(slash + 1) };
}
