import { groupResource } from "@trireme/api";
import { EMPTY_RESOURCES_PATH } from "@trireme/client";
import type { LiveCatalog } from "../storage/catalog.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { sendJson } from "./exchange.ts";
import { type Authorize, type Route, get } from "./routes.ts";

/** Lists the custom resources that have no objects, so that the garbage collector need not list each one. */
export function emptyResourcesRoute(authorize: Authorize, catalog: LiveCatalog, cache: WatchCache): Route {
  return get(EMPTY_RESOURCES_PATH, authorize, ({ response }) => {
    const empty = catalog.current.custom.filter((resource) => cache.of(resource).size === 0);
    sendJson(response, 200, { resources: [...new Set(empty.map(groupResource))] });
  });
}
