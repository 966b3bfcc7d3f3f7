import { basename } from "node:path";
import { INGRESSES, NAMESPACES, NODES, type Node, PODS, type Pod } from "@trireme/api";
import {
  LOGS_PATH,
  LOG_TIMEOUTS,
  MAX_SERIES,
  type NodeQuery,
  POST_MORTEMS_PATH,
  TRAFFIC_PATH,
  USAGE_PATH,
  VOLUME_USAGE_PATH,
} from "@trireme/history";
import type { Logger } from "@trireme/telemetry";
import type { Authorizer } from "../../auth/authorizer.ts";
import type { AccessControl } from "../../pipeline/access-control.ts";
import type { ObjectStore } from "../../registry/object-store.ts";
import type { Attributes } from "../../request/policy.ts";
import { flowOf } from "../../request/user.ts";
import { type Exchange, sendJson } from "../exchange.ts";
import type { PostToAgent } from "../images/agent-requests.ts";
import { type Route, get } from "../routes.ts";
import { FanOut } from "./fan-out.ts";
import {
  type IsBound,
  type Merge,
  mergeLogs,
  mergePostMortems,
  mergeTraffic,
  mergeUsage,
  mergeVolumes,
} from "./merges.ts";
import { gridOf, parseQuery } from "./parse-query.ts";
import { PodLocations, type PodLocationsParts } from "./pod-locations.ts";

export interface RecordRoutesParts extends PodLocationsParts {
  readonly objects: Pick<ObjectStore, "cached" | "cachedIn">;
  readonly access: Pick<AccessControl, "authorizeAttributes">;
  readonly authorizer: Pick<Authorizer, "authorize">;
  readonly post: PostToAgent;
  readonly log: Logger;
}

/** One kind of the records of nodes. */
interface RecordKind {
  readonly path: string;
  readonly parse: (parameters: URLSearchParams) => NodeQuery;
  readonly permission: (query: NodeQuery) => Attributes;
  readonly merge: (query: NodeQuery, hadPod: (node: string) => boolean) => Merge<object>;
  readonly nodeTimeoutMs?: number;
  /** Whether a node may have records without having had a pod. */
  readonly isOnAllNodes?: (query: NodeQuery) => boolean;
}

/** Returns the routes for the logs, post-mortems, usage and traffic that nodes keep. */
export function recordRoutes(parts: RecordRoutesParts): Route[] {
  const { access, authorizer, clock, log, objects, post } = parts;
  const fanOut = new FanOut(post, log);
  const locations = new PodLocations(parts);

  /** Restricts a caller to the pods of the present namespace, unless it has the permission in all namespaces. */
  const restricted = (query: NodeQuery, permission: Attributes, { caller }: Exchange): NodeQuery => {
    const { namespace: name } = query;
    if (name === undefined || authorizer.authorize(caller.user, { ...permission, namespace: undefined }).allowed) {
      return query;
    }
    const created = objects.cached({ resource: NAMESPACES, namespace: undefined, name })?.object.metadata;
    return { ...query, createdSince: Date.parse(created?.creationTimestamp ?? "") || Number.MAX_SAFE_INTEGER };
  };

  const serve = async (kind: RecordKind, exchange: Exchange): Promise<void> => {
    const { isOnAllNodes, merge, nodeTimeoutMs, parse, path, permission } = kind;
    const { caller, response, signal } = exchange;
    const parsed = parse(exchange.query);
    const query = restricted(parsed, permission(parsed), exchange);
    const { node = "*" } = query;
    const hadPod = locations.filterFor(query);
    const mayHave = isOnAllNodes?.(query) ? () => true : hadPod;
    const nodes = ([...objects.cachedIn(NODES)] as Node[]).filter(
      ({ metadata: { name } }) => (node === "*" || node === name) && mayHave(name),
    );
    const merged = merge(query, hadPod);
    const flow = flowOf(caller.actor ?? caller.user).key;
    const request = { path: basename(path), query, nodes, nodeTimeoutMs, hadPod, flow, signal };
    sendJson(response, 200, merged.result(await fanOut.run(request, merged.add)));
  };

  const isBound: IsBound = (namespace, name, node) =>
    (objects.cached({ resource: PODS, namespace, name })?.object as Pod | undefined)?.spec.nodeName === node;
  const ofNamespace = {
    parse: (parameters: URLSearchParams) => parseNamespaceQuery(parameters, clock.now()),
    permission: usagePermission,
    isOnAllNodes: () => true,
  };
  const kinds: readonly RecordKind[] = [
    {
      path: LOGS_PATH,
      nodeTimeoutMs: LOG_TIMEOUTS.nodeMs,
      parse: (parameters) => parseQuery(parameters, { default: 1000, max: 10_000 }),
      permission: logPermission,
      merge: (query, hadPod) => mergeLogs(query, isBound, hadPod, clock.now()),
      // The ingress proxy of any node may have logged requests.
      isOnAllNodes: ({ namespace }) => [...objects.cachedIn(INGRESSES, namespace)].length > 0,
    },
    {
      path: POST_MORTEMS_PATH,
      parse: (parameters) => parseQuery(parameters, { default: 200, max: 200 }),
      permission: logPermission,
      merge: mergePostMortems,
    },
    {
      path: USAGE_PATH,
      parse: (parameters) => parseUsageQuery(parameters, clock.now()),
      permission: usagePermission,
      merge: mergeUsage,
    },
    { ...ofNamespace, path: TRAFFIC_PATH, merge: mergeTraffic },
    { ...ofNamespace, path: VOLUME_USAGE_PATH, merge: mergeVolumes },
  ];
  return kinds.map((kind) =>
    get(
      kind.path,
      ({ caller, query }) => access.authorizeAttributes(caller, kind.permission(kind.parse(query))),
      (exchange) => serve(kind, exchange),
    ),
  );
}

function parseUsageQuery(parameters: URLSearchParams, now: number): NodeQuery {
  // One series more than is returned shows that the result is truncated.
  const limit = MAX_SERIES + 1;
  const query = parseQuery(parameters, { default: limit, max: limit });
  const grid = gridOf(query, now);
  const node = parameters.get("node") || undefined;
  return node === undefined ? { ...query, since: grid.start, limit, grid } : { node, limit, grid };
}

function parseNamespaceQuery(parameters: URLSearchParams, now: number): NodeQuery {
  const own = [...parameters].filter(([name]) => ["namespace", "since", "until"].includes(name));
  return parseUsageQuery(new URLSearchParams(own), now);
}

/** Has no name: a permission for one pod does not cover earlier pods with that name. */
function logPermission({ namespace }: NodeQuery): Attributes {
  return { verb: "get", group: "", resource: "pods", subresource: "log", namespace };
}

function usagePermission({ namespace, node }: NodeQuery): Attributes {
  return { verb: "list", group: "metrics.k8s.io", resource: node === undefined ? "pods" : "nodes", namespace };
}
