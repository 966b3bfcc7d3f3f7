/** Reads of endpoints that have no watch. They are repeated while a page shows them and its tab is visible. */
import { keepPreviousData, queryOptions, useQueries, useQuery } from "@tanstack/react-query";
import type { ComponentStatus, KubeObject } from "@trireme/api";
import type { Diagnosis } from "@trireme/diagnosis";
import { CLUSTER_PATH, type ClusterStatus, WHY_PATH } from "@trireme/contracts";
import { NO_LEADER } from "@trireme/health";
import {
  HISTORY_PATH,
  type HistoryPage,
  type HistoryQuery,
  POST_MORTEMS_PATH,
  type PodQuery,
  type PostMortemList,
  type SeriesHistory,
  USAGE_RESOLUTIONS,
  type UsageQuery,
  qualifiedResource,
} from "@trireme/history";
import { type Amounts, amountsOf, sum } from "../model/amounts.ts";
import { type Kind, NODES, PODS, pathOf } from "../model/kinds.ts";
import { type Range, boundsOf } from "../model/range.ts";
import { type Permission, can, useCan, useScope } from "./access.ts";
import { request } from "./http.ts";

/** A query with a range in place of its bounds, which are computed for each request. */
type Ranged<Q> = Omit<Q, "since" | "until"> & { readonly range?: Range | undefined };

function read<T>(path: string, { range, ...query }: Ranged<object>, signal: AbortSignal): Promise<T> {
  return request(path, { query: { ...query, ...(range && boundsOf(range, Date.now())) }, signal });
}

/** Longer pages of the history are requested less often. */
const LONG_PAGE = 200;

export function useHistory(query: Ranged<HistoryQuery>) {
  return useQuery({
    queryKey: [HISTORY_PATH, query],
    queryFn: ({ signal }) => read<HistoryPage>(HISTORY_PATH, query, signal),
    refetchInterval: (query.limit ?? 0) > LONG_PAGE ? 5000 : 2000,
    placeholderData: keepPreviousData,
  });
}

export const logsOf = (namespace: string | undefined): Permission => ({
  verb: "get",
  kind: PODS,
  subresource: "log",
  namespace,
});

/** Without a namespace, reads those of all namespaces whose logs the user may read. Without a query, none. */
export function usePostMortems(query: Ranged<PodQuery> | undefined) {
  const scope = useScope();
  const namespaces =
    query === undefined ? [] : query.namespace !== undefined || scope.all ? [query.namespace] : scope.namespaces;
  return useQuery({
    queryKey: [POST_MORTEMS_PATH, query, namespaces],
    queryFn: async ({ signal }): Promise<PostMortemList> => {
      const lists = await Promise.all(
        namespaces.map(async (namespace) =>
          (await can(logsOf(namespace)))
            ? read<PostMortemList>(POST_MORTEMS_PATH, { ...query, namespace } as object, signal)
            : [],
        ),
      );
      const items = lists.flat().flatMap((list) => list.items);
      return {
        items: items.toSorted((a, b) => b.finishedAt - a.finishedAt),
        problems: lists.flat().flatMap((list) => list.problems),
      };
    },
    refetchInterval: 5000,
  });
}

const metricsOf = (kind: Kind): Kind => ({ ...kind, apiVersion: "metrics.k8s.io/v1beta1" });

/** Reads again from the first value if nodes have finer steps from then on, so that a new project has a chart. */
async function readSeries<T extends SeriesHistory<never>>(
  path: string,
  query: Ranged<UsageQuery>,
  signal: AbortSignal,
) {
  const history = await read<T>(path, query, signal);
  const columns = history.series.flatMap((one) => Object.values<unknown>(one)).filter((one) => Array.isArray(one));
  const firsts = columns.map((values) => values.findIndex((value) => value !== null)).filter((at) => at >= 0);
  if (firsts.length === 0 || typeof query.range !== "string") return history;
  const since = history.start + Math.min(...firsts) * history.stepMs;
  const hasFiner = USAGE_RESOLUTIONS.some(
    ({ stepMs, steps }) => stepMs < history.stepMs && since > Date.now() - stepMs * steps,
  );
  return hasFiner ? read<T>(path, { ...query, range: { since, until: Date.now() } }, signal) : history;
}

/** Nodes take a sample every two seconds. In a younger step some have none yet, so a sum over nodes would dip. */
const YOUNG_STEP_MS = 4000;

function withoutYoungStep<T extends SeriesHistory<never>>(history: T, now: number): T {
  const settled = (values: unknown[]): unknown[] => {
    const ageMs = now - history.start - (values.length - 1) * history.stepMs;
    return ageMs < YOUNG_STEP_MS ? values.slice(0, -1) : values;
  };
  const series = history.series.map((one) =>
    Object.fromEntries(Object.entries(one).map(([key, value]) => [key, Array.isArray(value) ? settled(value) : value])),
  );
  return { ...history, series };
}

/** The histories of usage, traffic and volumes need the same permission. */
function useCanReadSeries(query: Ranged<UsageQuery> | undefined): boolean {
  const kind = metricsOf(query?.node === undefined ? PODS : NODES);
  return useCan({ verb: "list", kind, namespace: query?.namespace }) === true;
}

function seriesQuery<T extends SeriesHistory<never>>(path: string, query: Ranged<UsageQuery>, enabled: boolean) {
  return queryOptions({
    queryKey: [path, query],
    queryFn: async ({ signal }) => {
      const now = Date.now();
      return withoutYoungStep(await readSeries<T>(path, query, signal), now);
    },
    enabled,
    // The shortest period is the one with which a person follows a rush.
    refetchInterval: query.range === "15m" ? 5000 : 10_000,
    placeholderData: keepPreviousData,
  });
}

/** Reads the history of usage, traffic or volumes. */
export function useSeries<T extends SeriesHistory<never>>(path: string, query: Ranged<UsageQuery>, isWanted = true) {
  return useQuery(seriesQuery<T>(path, query, useCanReadSeries(query) && isWanted));
}

/** Like {@link useSeries}, for several queries of one namespace. */
export function useSeriesOfEach<T extends SeriesHistory<never>>(path: string, all: readonly Ranged<UsageQuery>[]) {
  const isAllowed = useCanReadSeries(all[0]);
  return useQueries({ queries: all.map((query) => seriesQuery<T>(path, query, isAllowed)) });
}

type Usage = Record<string, string>;
type Metrics = KubeObject & { usage?: Usage; containers?: { usage: Usage }[] };

/** Returns the present usage of nodes, or of the pods of a namespace, by name. */
export function useUsage(
  kind: typeof PODS | typeof NODES,
  namespace?: string,
): ReadonlyMap<string, Amounts> | undefined {
  const path = pathOf(metricsOf(kind), namespace);
  return useQuery({
    queryKey: [path],
    queryFn: async ({ signal }) => {
      const { items } = await request<{ items: Metrics[] }>(path, { signal });
      return new Map(
        items.map((one) => [one.metadata.name, sum((one.containers ?? [one]).map((it) => amountsOf(it.usage)))]),
      );
    },
    enabled: useCan({ verb: "list", kind: metricsOf(kind), namespace }) === true,
    refetchInterval: 5000,
  }).data;
}

/** Returns the diagnosis of `tri why`. A change of `state` requests it again at once. */
export function useDiagnosis(
  kind: Kind,
  { metadata: { namespace, name } }: KubeObject,
  state: string,
): Diagnosis | undefined {
  const query = { namespace, object: `${qualifiedResource(kind)}/${name}` };
  return useQuery({
    queryKey: [WHY_PATH, query, state],
    queryFn: ({ signal }) => request<{ items: Diagnosis[] }>(WHY_PATH, { query, signal }),
    refetchInterval: 5000,
    placeholderData: keepPreviousData,
  }).data?.items[0];
}

/** The server responds within a second even without a quorum. After this time, it is the one that has failed. */
const CLUSTER_TIMEOUT_MS = 3000;

export function useCluster(intervalMs: number) {
  return useQuery({
    queryKey: [CLUSTER_PATH],
    queryFn: ({ signal }) => request<ClusterStatus>(CLUSTER_PATH, { signal, timeoutMs: CLUSTER_TIMEOUT_MS }),
    enabled: useCan({ path: CLUSTER_PATH }) === true,
    refetchInterval: intervalMs,
    retry: false,
  });
}

const CONTROLLERS_PATH = "/api/v1/componentstatuses/controller-manager";

/** Returns why nothing updates the HealthReports. The request fails without a quorum. */
export function useControllersProblem(): string | undefined {
  const { data, isError } = useQuery({
    queryKey: [CONTROLLERS_PATH],
    queryFn: ({ signal }) => request<ComponentStatus>(CONTROLLERS_PATH, { signal, timeoutMs: 8000 }),
    refetchInterval: 5000,
    retry: 1,
  });
  if (isError) return "the cluster does not respond";
  return data?.conditions?.[0]?.status === "False" ? NO_LEADER : undefined;
}
