import { NAMESPACES, RESOURCES, groupResource } from "@trireme/api";
import { TriremeError, ignoring, systemClock } from "@trireme/base";
import { NAMESPACES_PATH, type VisibleNamespaces, WHY_PATH } from "@trireme/contracts";
import { TimeSlice } from "@trireme/overload";
import type { Authorizer } from "../auth/authorizer.ts";
import { nextTurn, sendJson } from "../http/exchange.ts";
import { decodePart } from "../http/request-info.ts";
import { type Route, anyUser, get } from "../http/routes.ts";
import { diagnoseAs } from "../pipeline/diagnoses.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { NamedTarget } from "../request/request.ts";
import { flowOf } from "../request/user.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

const MAX_DIAGNOSED = 50;

/** Returns the namespaces in which the caller may list pods. Users of a project cannot list namespaces. */
export function namespacesRoute(pipeline: RequestPipeline, authorizer: Authorizer, cache: WatchCache): Route {
  return get(NAMESPACES_PATH, anyUser, async ({ caller: { user }, response }) => {
    const listPods = { verb: "list", group: "", resource: "pods" };
    // A denial brings the cache up to date, so the result includes a project that was just granted.
    const { allowed: all } = await pipeline.access.decide(user, listPods);
    const names = Array.from(cache.of(NAMESPACES).range(""), ({ path }) => path);
    const slice = new TimeSlice(systemClock, flowOf(user));
    const namespaces: string[] = [];
    for (const namespace of names) {
      if (all || authorizer.authorize(user, { ...listPods, namespace }).allowed) namespaces.push(namespace);
      await slice.pause();
    }
    sendJson(response, 200, { all, namespaces } satisfies VisibleNamespaces);
  });
}

/** Returns the diagnoses of objects, in the order of the query. */
export function whyRoute(pipeline: RequestPipeline): Route {
  return get(WHY_PATH, anyUser, async ({ caller, query, response }) => {
    const references = query.getAll("object");
    if (references.length === 0 || references.length > MAX_DIAGNOSED) {
      throw new TriremeError("BadRequest", `object: must have between 1 and ${MAX_DIAGNOSED} values`);
    }
    const targets = references.map((reference) => targetOf(reference, query.get("namespace") ?? ""));
    const read = async (target: NamedTarget) => {
      const found = await ignoring("NotFound", pipeline.get(caller, target));
      return found === undefined ? [] : [{ resource: target.resource, object: found.object }];
    };
    // Concurrent reads share one request to the store.
    const subjects = (await Promise.all(targets.map(read))).flat();
    sendJson(response, 200, { items: await diagnoseAs(pipeline, caller, subjects, () => nextTurn(response)) });
  });
}

/** Parses `RESOURCE.GROUP/NAME`. Throws BadRequest. */
function targetOf(reference: string, namespace: string): NamedTarget {
  const [, kind, name = ""] = /^([^/]+)\/(.+)$/.exec(reference) ?? [];
  const resource = RESOURCES.find((one) => groupResource(one) === kind);
  if (resource === undefined) {
    throw new TriremeError("BadRequest", `object: Invalid value: "${reference}": must be like deployments.apps/web`);
  }
  if (resource.namespaced && namespace === "") throw new TriremeError("BadRequest", "namespace: Required value");
  return { resource, namespace: resource.namespaced ? decodePart(namespace) : undefined, name: decodePart(name) };
}
