import type { Attributes } from "../../request/policy.ts";
import { isTrue } from "../../request/query.ts";
import { decodePart, noSuchPath, withoutSlash } from "../request-info.ts";

const VERBS: Readonly<Record<string, readonly [ofObject: string, ofCollection: string]>> = {
  GET: ["get", "list"],
  HEAD: ["get", "list"],
  POST: ["create", "create"],
  PUT: ["update", "update"],
  PATCH: ["patch", "patch"],
  DELETE: ["delete", "deletecollection"],
};

/**
 * Returns the authorization attributes of a request to a resource that this server does not serve. Returns undefined
 * for other paths, such as discovery. Throws for invalid paths.
 */
export function attributesOfPath(method: string, path: string, query: URLSearchParams): Attributes | undefined {
  const parts = withoutSlash(path).slice(1).split("/");
  // The aggregated server might normalize this to a different path.
  if (parts.includes("")) throw noSuchPath();
  const [root, group = "", , ...rest] = parts.map(decodePart);
  if (root !== "apis" || rest.length === 0) return undefined;
  const isInNamespace = rest[0] === "namespaces" && rest.length > 2;
  const [resource = "", name, ...subresource] = isInNamespace ? rest.slice(2) : rest;
  const isWatch = method === "GET" && isTrue(query, "watch");
  return {
    verb: isWatch ? "watch" : (VERBS[method]?.[name === undefined ? 1 : 0] ?? method.toLowerCase()),
    group,
    resource,
    namespace: isInNamespace ? rest[1] : undefined,
    name,
    subresource: subresource.length === 0 ? undefined : subresource.join("/"),
  };
}
