import type { HealthReport, KubeObject } from "@trireme/api";
import { useMemo, useSyncExternalStore } from "react";
import { type Incident, incidentsOf } from "../model/incidents.ts";
import { type ProjectView, WORKLOAD_KINDS, projectsOf } from "../model/projects.ts";
import { INGRESSES, type Kind, NODES, PROJECTS, REPORTS, SERVICES, VOLUMES } from "../model/kinds.ts";
import type { Traffic } from "../model/traffic.ts";
import { can, useScope } from "./access.ts";
import { Collection, type Listed, type Selection } from "./collection.ts";
import { useControllersProblem } from "./records.ts";
import { useNow } from "./store.ts";

const collections = new Map<string, Collection>();

function collectionOf(key: string, selection: Selection, isTrusted: boolean): Collection {
  const { kind, namespace, name } = selection;
  // Lists that a user of a project may not read are not requested, because each refusal is audited.
  const isAllowed = async (): Promise<boolean> => isTrusted || can({ verb: "list", kind, namespace, name });
  if (!collections.has(key)) collections.set(key, new Collection(selection, isAllowed));
  return collections.get(key)!;
}

/** Returns the objects of several selections as one live list. Without a namespace, it covers all that the user may see. */
function useLists(selections: readonly Selection[]): Listed {
  const { all, namespaces } = useScope();
  const expanded = selections.flatMap((one): Selection[] =>
    all || one.namespace || !one.kind.namespaced ? [one] : namespaces.map((namespace) => ({ ...one, namespace })),
  );
  const keys = expanded.map(({ kind, namespace, name, table }) =>
    [kind.apiVersion, kind.resource, namespace, name, table].join(),
  );
  const source = useMemo(() => {
    const parts = expanded.map((selection, i) => collectionOf(keys[i]!, selection, all));
    let lists: readonly Listed[] = [];
    let merged: Listed | undefined;
    return {
      subscribe(listener: () => void) {
        const stops = parts.flatMap((part, i) => [
          part.listed.subscribe(listener),
          part.retain(() => collections.delete(keys[i]!)),
        ]);
        return () => stops.forEach((stop) => stop());
      },
      get(): Listed {
        if (merged === undefined || parts.some((part, i) => part.listed.get() !== lists[i])) {
          lists = parts.map((part) => part.listed.get());
          merged = lists.length === 1 ? lists[0]! : merge(lists);
        }
        return merged;
      },
    };
  }, [keys.join("\n")]);
  return useSyncExternalStore(source.subscribe, source.get);
}

function merge(lists: readonly Listed[]): Listed {
  const isForbidden = lists.length > 0 && lists.every(({ state }) => state === "forbidden");
  return {
    items: lists.flatMap(({ items }) => items),
    columns: lists.find(({ columns }) => columns)?.columns,
    state: lists.some(({ state }) => state === "loading") ? "loading" : isForbidden ? "forbidden" : "ready",
    error: lists.find(({ error }) => error)?.error,
  };
}

export function useList<T extends KubeObject>(kind: Kind<T>, options: Omit<Selection, "kind"> = {}): Listed<T> {
  return useLists([{ kind, ...options }]) as Listed<T>;
}

/** Statuses depend on how long pods have not been ready. */
const STATUS_STEP_MS = 10_000;

export function useProjects(): Listed<ProjectView> {
  const listed = useLists(WORKLOAD_KINDS.map((kind) => ({ kind })));
  const { items: reports, state } = useReports();
  const now = useNow(STATUS_STEP_MS);
  return useMemo(() => {
    if (listed.state === "ready" && state !== "loading")
      return { ...listed, items: projectsOf(listed.items, reports, now) };
    return { ...listed, items: [], state: state === "loading" ? state : listed.state };
  }, [listed, reports, state, now]);
}

const NO_REPORTS: readonly HealthReport[] = [];

/** Returns the HealthReports, or none and the reason while they may be stale. */
export function useReports(): Listed<HealthReport> & { readonly doubt?: string } {
  const listed = useList(REPORTS);
  const doubt =
    useControllersProblem() ?? (listed.state === "forbidden" ? "you may not read HealthReports" : undefined);
  return doubt === undefined ? listed : { ...listed, items: NO_REPORTS, doubt };
}

export function useIncidents(projects: readonly ProjectView[]): Incident[] {
  const reports = useReports();
  const records = useList(PROJECTS);
  const nodes = useList(NODES);
  const volumes = useList(VOLUMES);
  return useMemo(() => {
    // Without the nodes, a volume would seem to be on a removed one.
    const seen = nodes.state === "ready" ? volumes.items : [];
    return incidentsOf({ reports: reports.items, records: records.items, nodes: nodes.items, volumes: seen, projects });
  }, [reports.items, records, nodes, volumes, projects]);
}

export function useTraffic(): Traffic {
  const services = useList(SERVICES).items;
  const ingresses = useList(INGRESSES).items;
  return useMemo(() => ({ services, ingresses }), [services, ingresses]);
}
