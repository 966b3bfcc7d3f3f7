import { X509Certificate } from "node:crypto";
import type { Pod, PodStatus } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Registry } from "@trireme/telemetry";
import type { RuntimeIndex } from "./runtime/runtime-index.ts";

/** Agent metrics, named as in kubelet and kube-proxy so that existing dashboards work. */
export class AgentMetrics {
  private readonly clock: Clock;
  private readonly operations;
  private readonly operationErrors;
  private readonly operationSeconds;
  private readonly relistSeconds;
  private readonly relistIntervals;
  private readonly stepSeconds;
  private readonly syncSeconds;
  private readonly startSeconds;
  private readonly drainSeconds;
  private readonly evictions;
  private lastRelist: number | undefined;

  /** `proxy` is the registry for Service proxy metrics, which are served on a separate endpoint. */
  constructor(registry: Registry, proxy: Registry, clock: Clock) {
    this.clock = clock;
    const type = ["operation_type"] as const;
    const operations = "kubelet_runtime_operations";
    this.operations = registry.counter(`${operations}_total`, "Calls to the container runtime.", type);
    this.operationErrors = registry.counter(
      `${operations}_errors_total`,
      "Failed calls to the container runtime.",
      type,
    );
    this.operationSeconds = registry.histogram(
      `${operations}_duration_seconds`,
      "Duration of calls to the container runtime.",
      type,
    );
    this.relistSeconds = registry.histogram("kubelet_pleg_relist_duration_seconds", "Duration of a relist.");
    this.relistIntervals = registry.histogram("kubelet_pleg_relist_interval_seconds", "Interval between relists.");
    this.stepSeconds = registry.histogram("kubelet_pod_worker_duration_seconds", "Duration of a pod sync step.", type);
    this.syncSeconds = proxy.histogram("kubeproxy_sync_proxy_rules_duration_seconds", "Duration of a rule update.");
    this.startSeconds = registry.histogram("kubelet_pod_start_duration_seconds", "Time until a pod is running.");
    this.evictions = registry.counter("kubelet_evictions", "Evicted pods.", ["eviction_signal"]);
    this.drainSeconds = registry.histogram("tri_pod_drain_seconds", "Time from deletion to SIGTERM.", ["outcome"]);
  }

  runtimeOperation(operation: string, seconds: number, failed: boolean): void {
    const labels = { operation_type: operation };
    this.operations.inc(labels);
    if (failed) this.operationErrors.inc(labels);
    this.operationSeconds.observe(seconds, labels);
  }

  relist(seconds: number): void {
    this.relistSeconds.observe(seconds);
    const now = this.clock.monotonic();
    if (this.lastRelist !== undefined) this.relistIntervals.observe((now - this.lastRelist) / 1000);
    this.lastRelist = now;
  }

  proxySync(seconds: number): void {
    this.syncSeconds.observe(seconds);
  }

  /** Records startup latency when a pod transitions to Running. `pod` still holds the previous status. */
  podStatus(pod: Pod, status: PodStatus): void {
    const acceptedAt = Date.parse(status.startTime ?? "");
    if (status.phase !== "Running" || pod.status?.phase === "Running" || Number.isNaN(acceptedAt)) return;
    this.startSeconds.observe(Math.max(0, this.clock.now() - acceptedAt) / 1000);
  }

  podStep(type: string, seconds: number): void {
    this.stepSeconds.observe(seconds, { operation_type: type });
  }

  /** Counts an eviction, labeled with the eviction signal that triggered it. */
  podEvicted(signal: string): void {
    this.evictions.inc({ eviction_signal: signal });
  }

  podDrain(seconds: number, outcome: string): void {
    this.drainSeconds.observe(seconds, { outcome });
  }
}

/** Registers gauges that are computed at scrape time. `tls.cert` is both the serving and the client certificate. */
export function registerGauges(
  registry: Registry,
  node: string,
  index: RuntimeIndex,
  tls: { readonly cert: string | Buffer },
  clock: Clock,
): void {
  registry.gauge("kubelet_node_name", "Name of the node, for joins.", ["node"]).set(1, { node });
  for (const name of ["kubelet_running_pods", "kubelet_running_pod_count"]) {
    registry.gauge(name, "Number of pods with a ready sandbox.", [], (gauge) => gauge.set(index.counts().pods));
  }
  registry.gauge("kubelet_running_containers", "Number of containers by state.", ["container_state"], (gauge) => {
    for (const [state, count] of Object.entries(index.counts().containers))
      gauge.set(count, { container_state: state });
  });
  for (const side of ["client", "server"] as const) {
    const name = `kubelet_certificate_manager_${side}_ttl_seconds`;
    registry.gauge(name, `Remaining lifetime of the ${side} certificate.`, [], (gauge) => {
      gauge.set((Date.parse(new X509Certificate(tls.cert).validTo) - clock.now()) / 1000);
    });
  }
}
