import {
  type MetricIdentifier,
  type MetricSpec,
  formatLabelSelector,
  groupResource,
  parseQuantity,
  resourceForKind,
} from "@trireme/api";
import { type Clock, TriremeError, errorFrom, ignoring } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";
import type { CustomResources } from "../../shared/custom-resources.ts";
import type { Reading, Sample } from "./reading.ts";

const CUSTOM = { group: "custom.metrics.k8s.io", versions: ["v1beta2", "v1beta1"] };
const EXTERNAL = { group: "external.metrics.k8s.io", versions: ["v1beta1"] };

/** Time limit for all metrics of one autoscaler, so that a hanging adapter does not block a worker for long. */
const TIMEOUT_MS = 8_000;

interface Query {
  readonly api: typeof CUSTOM;
  /** Path segments below the namespace. */
  readonly path: readonly string[];
  readonly parameters: Readonly<Record<string, string>>;
}

/** Reads Pods, Object and External metrics from the adapters that serve the aggregated metrics APIs. */
export class MetricsClient {
  private readonly client: Pick<ApiClient, "raw">;
  private readonly custom: Pick<CustomResources, "resourceForKind">;
  private readonly clock: Clock;

  constructor(client: Pick<ApiClient, "raw">, custom: Pick<CustomResources, "resourceForKind">, clock: Clock) {
    this.client = client;
    this.custom = custom;
    this.clock = clock;
  }

  /** Returns a reading for each metric that an adapter provides. `podSelector` selects the pods of the target. */
  async read(
    metrics: readonly MetricSpec[],
    namespace: string,
    podSelector: string,
  ): Promise<Map<MetricSpec, Reading>> {
    const readings = new Map<MetricSpec, Reading>();
    // The request is cancelled instead of timed out, because a timeout would mark the apiserver as down.
    const deadline = new AbortController();
    const cancel = this.clock.after(TIMEOUT_MS, () => deadline.abort());
    for (const metric of metrics) {
      try {
        const query = this.queryOf(metric, podSelector);
        if (query !== undefined) readings.set(metric, { samples: await this.fetch(query, namespace, deadline.signal) });
      } catch (thrown) {
        const error = deadline.signal.aborted ? `no response within ${TIMEOUT_MS / 1000} s` : errorFrom(thrown).message;
        readings.set(metric, { error });
      }
    }
    cancel();
    return readings;
  }

  private queryOf({ pods, object, external }: MetricSpec, podSelector: string): Query | undefined {
    if (external !== undefined) {
      return {
        api: EXTERNAL,
        path: [external.metric.name],
        parameters: { labelSelector: selectorOf(external.metric) },
      };
    }
    if (pods !== undefined) {
      const parameters = { labelSelector: podSelector, metricLabelSelector: selectorOf(pods.metric) };
      return { api: CUSTOM, path: ["pods", "*", pods.metric.name], parameters };
    }
    if (object === undefined) return undefined;
    const { kind, name } = object.describedObject;
    const apiVersion = object.describedObject.apiVersion || "v1";
    const resource = resourceForKind(apiVersion, kind) ?? this.custom.resourceForKind(apiVersion, kind);
    if (resource === undefined)
      throw new TriremeError("BadRequest", `no matches for kind "${kind}" in version "${apiVersion}"`);
    // An autoscaler may read only the metrics of its own namespace, so the name of a Namespace is ignored.
    const described = groupResource(resource) === "namespaces" ? ["metrics"] : [groupResource(resource), name];
    return {
      api: CUSTOM,
      path: [...described, object.metric.name],
      parameters: { metricLabelSelector: selectorOf(object.metric) },
    };
  }

  private async fetch({ api, path, parameters }: Query, namespace: string, signal: AbortSignal): Promise<Sample[]> {
    const segments = [api.group, await this.versionOf(api, signal), "namespaces", namespace, ...path];
    const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== "")).toString();
    const { items } = await this.get<{ items?: { describedObject?: { name?: string }; value?: unknown }[] | null }>(
      `/apis/${segments.map(encodeURIComponent).join("/")}${query === "" ? "" : `?${query}`}`,
      signal,
    );
    return (items ?? []).map(({ describedObject, value }) => ({
      name: describedObject?.name ?? "",
      milli: parseQuantity(String(value)).milli,
    }));
  }

  /** Returns the newest version of the API that is served. */
  private async versionOf({ group, versions }: Query["api"], signal: AbortSignal): Promise<string> {
    const served = await ignoring("NotFound", this.get<{ versions: { version: string }[] }>(`/apis/${group}`, signal));
    const found = versions.find((one) => served?.versions.some(({ version }) => version === one));
    if (found !== undefined) return found;
    throw new TriremeError("NotFound", `no APIService serves ${group}; install a metrics adapter`);
  }

  private async get<T>(path: string, signal: AbortSignal): Promise<T> {
    const { status, body } = await this.client.raw("GET", path, { signal });
    if (status !== 200) throw errorFromResponse(status, body);
    return JSON.parse(body.toString()) as T;
  }
}

function selectorOf({ selector }: MetricIdentifier): string {
  return formatLabelSelector(selector);
}
