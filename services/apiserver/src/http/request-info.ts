import { TriremeError } from "@trireme/base";
import type { Resource } from "@trireme/api";
import type { LiveCatalog } from "../storage/catalog.ts";

/** The resource or object that a request path names. */
export interface RequestInfo {
  readonly resource: Resource;
  readonly namespace: string | undefined;
  readonly name: string | undefined;
  readonly subresource: string | undefined;
  /** The part of the path after `/proxy`, still percent-encoded. */
  readonly proxyPath: string;
}

/** The path and query of a request URL. */
export interface RequestTarget {
  readonly path: string;
  readonly query: URLSearchParams;
}

/** Supported HTTP methods. OPTIONS is also allowed, but only on proxy paths. */
const METHODS: ReadonlySet<string> = new Set(["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"]);

/** Splits a path into the proxy prefix and the upstream path. */
const PROXY = /^(\/api\/v1\/(?:namespaces\/[^/]+\/(?:pods|services)|nodes)\/[^/]+\/proxy)(\/.*)?$/s;

/** Matches Kubernetes' deprecated watch paths, such as `/api/v1/watch/namespaces/default/pods`. */
const WATCH = /^(\/api\/[^/]+|\/apis\/[^/]+\/[^/]+)\/watch(?=\/)/;

/** Parses a request target (RFC 9112, section 3.2). Throws BadRequest if it is not a path, or MethodNotAllowed. */
export function targetOfRequest(method: string, target: string): RequestTarget {
  if (!METHODS.has(method) && !(method === "OPTIONS" && PROXY.test(target.split("?")[0]!)))
    throw new TriremeError("MethodNotAllowed", `the server does not allow the method ${method}`);
  // Accept absolute-form targets, which clients send to proxies, but ignore the host.
  const origin = /^https?:\/\/[^/?]*/i.exec(target)?.[0] ?? "";
  const [path = "", ...query] = target.slice(origin.length).split("?");
  if (path === "" && origin !== "") return { path: "/", query: new URLSearchParams(query.join("?")) };
  if (!path.startsWith("/") || path.startsWith("//"))
    throw new TriremeError("BadRequest", "the request target is not a path");
  const parameters = new URLSearchParams(query.join("?"));
  if (method !== "GET" || !WATCH.test(path)) return { path, query: parameters };
  parameters.set("watch", "true");
  return { path: path.replace(WATCH, "$1"), query: parameters };
}

/** Subresources of a Namespace. Any other segment after the namespace name is a namespaced resource. */
const NAMESPACE_SUBRESOURCES = new Set(["status", "finalize"]);

/**
 * Parses a request path. Returns undefined for paths outside of the resource API. Throws NotFound for unknown resources
 * and BadRequest for invalid names.
 */
export async function resolveRequest(path: string, catalog: LiveCatalog): Promise<RequestInfo | undefined> {
  const [, ofProxy, proxyPath = ""] = PROXY.exec(path) ?? [];
  const info = await resourceInfoOf(ofProxy ?? path, catalog);
  return info && { ...info, proxyPath };
}

async function resourceInfoOf(path: string, catalog: LiveCatalog): Promise<Omit<RequestInfo, "proxyPath"> | undefined> {
  // Tolerate a trailing slash. Any other empty segment means that a name is missing.
  const parts = withoutSlash(path).slice(1).split("/");
  if (parts.length > 1 && parts.includes("")) throw noSuchPath();
  const isCore = parts[0] === "api";
  if (!isCore && parts[0] !== "apis") return undefined;
  const [group, version] = isCore ? ["", parts[1]] : [parts[1], parts[2]];
  const rest = parts.slice(isCore ? 2 : 3).map(decodePart);
  if (rest.length === 0) return undefined;
  let namespace: string | undefined;
  let [plural, name, subresource, ...extra] = rest;
  if (plural === "namespaces" && isCore && rest.length > 2 && !NAMESPACE_SUBRESOURCES.has(rest[2]!)) {
    namespace = name;
    [plural, name, subresource, ...extra] = rest.slice(2);
  } else if (plural === "namespaces" && !isCore && rest.length > 2) {
    namespace = name;
    [plural, name, subresource, ...extra] = rest.slice(2);
  }
  const resource = await catalog.find((served) => served.resourceFor(group!, version!, plural!));
  if (resource === undefined || extra.length > 0) throw noSuchPath();
  if (namespace !== undefined && !resource.namespaced) throw noSuchPath();
  if (namespace === undefined && resource.namespaced && name !== undefined) throw noSuchPath();
  return { resource, namespace, name, subresource };
}

/** Removes one trailing slash, except from `/`. */
export function withoutSlash(path: string): string {
  return path.replace(/(?<=[^/])\/$/, "");
}

/** The error for an unknown path, in Kubernetes' wording. */
export function noSuchPath(): TriremeError {
  return new TriremeError("NotFound", "the server could not find the requested resource", {
    details: { causes: [{ reason: "UnexpectedServerResponse", message: "404 page not found" }] },
  });
}

/** Matches invalid names: those that break Kubernetes' path segment rules or contain control characters. */
// oxlint-disable-next-line no-control-regex
const NOT_IN_NAMES = /^\.{1,2}$|[/%\u0000-\u001f\u007f]/;

/** Decodes a path segment. Throws BadRequest unless it is a valid name. */
export function decodePart(part: string): string {
  let name: string;
  try {
    name = decodeURIComponent(part);
  } catch (thrown) {
    throw new TriremeError("BadRequest", `the path segment "${part}" is not valid percent-encoding`, { cause: thrown });
  }
  if (NOT_IN_NAMES.test(name)) throw new TriremeError("BadRequest", `the path segment "${part}" is not a valid name`);
  return name;
}
