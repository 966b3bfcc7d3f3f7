import type { Exchange } from "./exchange.ts";
import { withoutSlash } from "./request-info.ts";

/** An endpoint outside of the Kubernetes resource API. */
export interface Route {
  /** A GET route serves HEAD as well. */
  readonly method: "GET" | "POST";
  readonly path: string;
  /** Throws unless the caller may use the route. `public` routes need no authentication. */
  readonly authorize: Authorize | "public";
  readonly handle: (exchange: Exchange) => Promise<void> | void;
  /** Replaces the default timeout of the request. With `Infinity` it is long-running, like a watch. */
  readonly timeoutMs?: number;
  /** Whether tokens are checked against the cache as it is, so that the route works without a quorum. */
  readonly allowsStale?: boolean;
}

export type Authorize = (exchange: Exchange) => Promise<void> | void;

/** Allows all authenticated users, for routes that authorize each object that they read. */
export const anyUser: Authorize = () => {};

export function get(path: string, authorize: Route["authorize"], handle: Route["handle"]): Route {
  return { method: "GET", path, authorize, handle };
}

export function post(path: string, authorize: Route["authorize"], handle: Route["handle"]): Route {
  return { method: "POST", path, authorize, handle };
}

/** Finds routes by path, then by method. */
export class RouteTable {
  private readonly byPath = new Map<string, Map<string, Route>>();
  private readonly discovery: (path: string) => Route | undefined;

  /** `discovery` resolves the GET routes that are not known in advance, such as the groups that CRDs add. */
  constructor(routes: readonly Route[], discovery: (path: string) => Route | undefined = () => undefined) {
    this.discovery = discovery;
    for (const route of routes) {
      const methods = this.byPath.get(route.path) ?? new Map<string, Route>();
      this.byPath.set(route.path, methods.set(route.method, route));
    }
  }

  find(method: string, path: string): Route | undefined {
    const wanted = method === "HEAD" ? "GET" : method;
    const found = this.byPath.get(withoutSlash(path))?.get(wanted);
    return found ?? (wanted === "GET" ? this.discovery(withoutSlash(path)) : undefined);
  }

  hasPath(path: string): boolean {
    return this.byPath.has(withoutSlash(path));
  }
}
