import { KUBERNETES_VERSION, VERSION, ownValue } from "@trireme/base";
import { type Resource, groupResource } from "@trireme/api";
import type { PriorityLevel, Seat } from "@trireme/overload";
import { Exposition, type Registry } from "@trireme/telemetry";
import { isLongRunningSubresource } from "../egress/pod-streams.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { sendBytes } from "./exchange.ts";
import { type Authorize, type Route, get } from "./routes.ts";

/** Metric labels for a request. All have bounded cardinality. */
export interface RequestLabels {
  readonly verb: string;
  readonly group: string;
  readonly version: string;
  readonly resource: string;
  readonly subresource: string;
  /** One of `resource` (a single object), `namespace` or `cluster`. Empty for non-resource paths. */
  readonly scope: string;
  /** `All` for a dry run, else empty. */
  readonly dry_run: string;
}

const LABELS = ["verb", "group", "version", "resource", "subresource", "scope"] as const;

/** Request latency buckets in seconds, from Kubernetes. The standard Prometheus rules depend on `le` 1, 5 and 30. */
const REQUEST_BUCKETS = [0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 2, 5, 10, 20, 30, 60];

/** Certificate expiry buckets in seconds (up to one year), from Kubernetes. */
const EXPIRY_BUCKETS = [
  0, 1800, 3600, 7200, 21_600, 43_200, 86_400, 172_800, 345_600, 604_800, 2_592_000, 7_776_000, 15_552_000, 31_104_000,
];

/** Kubernetes' verb labels, and those of DeployService. Unknown verbs are `other`. */
const VERBS: Readonly<Record<string, string>> = {
  get: "GET",
  list: "LIST",
  watch: "WATCH",
  create: "POST",
  update: "PUT",
  patch: "PATCH",
  delete: "DELETE",
  deletecollection: "DELETE",
  GET: "GET",
  HEAD: "GET",
  deploy: "DEPLOY",
  wait: "WAIT",
};

/** Status codes of requests that were terminated by the server: too many requests, or timeout. */
const TERMINATIONS = new Set([429, 504]);

const DURATION = "apiserver_request_duration_seconds";
/** Kubernetes excludes webhook latency from this metric. Here it equals {@link DURATION}. */
const SLI_DURATION = "apiserver_request_sli_duration_seconds";

/** Apiserver metrics, named as in Kubernetes. */
export interface ApiMetrics {
  /** Records a request. `lasts` marks a long-running request such as a watch, whose latency is not recorded. */
  request(labels: RequestLabels, code: number, seconds: number, lasts?: boolean): void;
  /** Counts events sent to a watch. */
  watched(resource: Resource, events: number): void;
  /** Records the remaining lifetime of a request's client certificate. */
  certificate(remainingSeconds: number): void;
  /** Registers the callback that reports the number of in-flight requests. */
  observeInFlight(read: (seat: Seat) => number): void;
  rejected(level: PriorityLevel, seat: Seat): void;
  render(): Promise<string>;
}

export function createApiMetrics(registry: Registry, cache: WatchCache, resources: readonly Resource[]): ApiMetrics {
  const total = registry.counter("apiserver_request_total", "Requests by verb, resource and status code.", [
    ...LABELS,
    "dry_run",
    "code",
    "component",
  ] as const);
  const duration = registry.histogram(
    DURATION,
    "Duration of requests without watches, in seconds.",
    [...LABELS, "component"] as const,
    REQUEST_BUCKETS,
  );
  const terminations = registry.counter(
    "apiserver_request_terminations_total",
    "Requests terminated by the server, by status code.",
    ["verb", "group", "version", "resource", "scope", "component", "code"] as const,
  );
  const rejections = registry.counter(
    "apiserver_flowcontrol_rejected_requests_total",
    "Requests rejected with 429, by priority level and exceeded limit.",
    ["priority_level", "reason"] as const,
  );
  const watchEvents = registry.counter("apiserver_watch_events_total", "Events sent to watches.", [
    "group",
    "version",
    "resource",
  ] as const);
  const expiry = registry.histogram(
    "apiserver_client_certificate_expiration_seconds",
    "Remaining lifetime of client certificates per request, in seconds.",
    [],
    EXPIRY_BUCKETS,
  );
  registry.gauge("apiserver_storage_objects", "Objects of each resource.", ["resource"] as const, (gauge) => {
    for (const resource of resources) gauge.set(cache.of(resource).size, { resource: groupResource(resource) });
  });
  registry.gauge("tri_apiserver_cache_revision", "Revision of the watch cache.", [], (gauge) => {
    gauge.set(cache.revision);
  });
  registry
    .gauge("kubernetes_build_info", "Build information.", ["git_version"] as const)
    .set(1, { git_version: `${KUBERNETES_VERSION}+trireme-${VERSION}` });
  return {
    request(given, code, seconds, isLong = false) {
      const { group, version, resource, subresource, scope, dry_run } = given;
      const verb = ownValue(VERBS, given.verb) ?? "other";
      const component = "apiserver";
      total.inc({ verb, group, version, resource, subresource, scope, dry_run, code, component });
      if (TERMINATIONS.has(code)) terminations.inc({ verb, group, version, resource, scope, code, component });
      const lasts = isLong || given.verb === "watch" || isLongRunningSubresource(subresource);
      if (!lasts) duration.observe(seconds, { verb, group, version, resource, subresource, scope, component });
    },
    watched({ group, version, resource }, events) {
      watchEvents.inc({ group, version, resource }, events);
    },
    rejected: (level, seat) => rejections.inc({ priority_level: level, reason: seat }),
    certificate: (remainingSeconds) => expiry.observe(remainingSeconds),
    observeInFlight(read) {
      const kinds = ["request_kind"] as const;
      registry.gauge("apiserver_current_inflight_requests", "Requests in flight.", kinds, (gauge) => {
        for (const kind of ["readOnly", "mutating"] as const) gauge.set(read(kind), { request_kind: kind });
      });
      registry.gauge("apiserver_longrunning_requests", "Open watches, logs and streams.", [], (gauge) => {
        gauge.set(read("longRunning"));
      });
    },
    render: async () => withSliDurations(await registry.render()),
  };
}

export function metricsRoute(authorize: Authorize, metrics: ApiMetrics): Route {
  return get("/metrics", authorize, async ({ response }) => {
    sendBytes(response, 200, await metrics.render(), "text/plain");
  });
}

/** Duplicates the request duration metric under the SLI metric's name, which avoids recording the same values twice. */
export function withSliDurations(text: string): string {
  const from = text.indexOf(`# HELP ${DURATION} `);
  if (from < 0) return text;
  const next = text.indexOf("\n# HELP ", from);
  const family = text.slice(from, next < 0 ? text.length : next + 1);
  return `${text}\n${family.replaceAll(DURATION, SLI_DURATION)}`;
}

/** Renders `/metrics/slis`: the readiness checks as metrics. */
export function renderHealth(problems: readonly string[]): string {
  const out = new Exposition();
  const health = out.family("kubernetes_healthcheck", "gauge", "Whether a readiness check passes (1) or fails (0).");
  for (const name of ["shutdown", "watch-cache", "store"]) {
    health.add({ name, type: "readyz" }, problems.some((problem) => problem.startsWith(`${name}:`)) ? 0 : 1);
  }
  return out.text();
}

/** Registers the audit log's counters, named as in Kubernetes. */
export function createAuditMetrics(registry: Registry): { onEvent: () => void; onDropped: () => void } {
  const events = registry.counter("apiserver_audit_event_total", "Audit events generated.");
  const dropped = registry.counter("apiserver_audit_error_total", "Audit events dropped.");
  return { onEvent: () => events.inc(), onDropped: () => dropped.inc() };
}
