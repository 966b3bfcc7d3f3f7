import type { KubeObject, Resource, Subresource } from "./resource.ts";
import type { Message } from "./schema/message.ts";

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
export function define<T extends KubeObject>(schema: Message, plural: string, options: Options): Resource<T> {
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
