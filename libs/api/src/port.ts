/** The port through which shared code reaches the API. The client of libs/client fits it, and the web interface adapts. */
import type { AppliedObject } from "./manifests.ts";
import type { KubeObject, Resource } from "./schema/resource.ts";

/** Sends requests with the caller's credentials. They reject with a TriremeError. */
export interface Api {
  resource<T extends KubeObject>(resource: ResourceName, namespace?: string): ResourceApi<T>;
  /** Posts a list to `APPLY_PATH`. Without this method, its objects are sent one by one. */
  applyManifest?(
    list: { readonly items: readonly KubeObject[] },
    query: { readonly fieldManager: string; readonly force: string; readonly dryRun?: string },
  ): Promise<{ readonly items: readonly AppliedObject[] }>;
}

export type ResourceName = Pick<Resource, "group" | "version" | "resource" | "namespaced">;

export interface ResourceApi<T> {
  get(name: string): Promise<T>;
  /** The items have their `apiVersion` and `kind`. */
  list(options?: {
    labelSelector?: string;
    fieldSelector?: string;
    limit?: number;
  }): Promise<{ readonly items: readonly T[] }>;
  create(object: T): Promise<T>;
  update(object: T): Promise<T>;
  patch(name: string, patch: Patch): Promise<T>;
  delete(name: string, options?: Deletion): Promise<unknown>;
}

interface Patch {
  readonly type: "merge" | "json" | "apply";
  readonly body: unknown;
  readonly fieldManager?: string;
  readonly force?: boolean;
  readonly fieldValidation?: "Strict";
  readonly dryRun?: boolean;
  /** Receives the `Warning` headers of the response, joined with commas. */
  readonly onWarnings?: (headers: string) => void;
}

interface Deletion {
  readonly gracePeriodSeconds?: number;
  readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
  readonly propagationPolicy?: "Background" | "Foreground";
}
