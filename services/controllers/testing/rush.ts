/**
 * A compose service under load, in virtual time. Visitors, pods and the nodes' samples are a queueing model, and the
 * decisions are those of the real autoscaler.
 */
import { type HorizontalPodAutoscaler, type MetricSpec, type Pod, formatTime } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { DEMAND_WINDOWS_MS, type Demand, type Means } from "@trireme/bus";
import { CONCURRENT_REQUESTS, REQUESTS_PER_SECOND } from "@trireme/contracts";
import { NO_HISTORY, withScaling } from "../src/workloads/horizontalpodautoscaler/behavior.ts";
import { decideAutoscaler } from "../src/workloads/horizontalpodautoscaler/decide.ts";
import type { MeasuredPod } from "../src/workloads/horizontalpodautoscaler/metrics.ts";
import { readingOf, requestMetricOf } from "../src/workloads/horizontalpodautoscaler/requests.ts";

const TICK_MS = 50;
const SAMPLE_MS = DEMAND_WINDOWS_MS.latest;
const NODES = 3;
const EPOCH_MS = Date.parse("2027-01-01T00:00:00Z");
/** What a pod reserves, and uses while all its slots are busy. */
const CPU_MILLIS = 100;

/** Functions take the seconds since the start. */
export interface Scenario {
  readonly seconds: number;
  readonly min?: number;
  readonly max?: number;
  readonly target: { readonly rate: number } | { readonly concurrent: number } | { readonly cpu: number };
  /** Arrivals per second. */
  readonly rate: (at: number) => number;
  /** How long a request takes in a pod. The default is 0.1. */
  readonly workSeconds?: (at: number) => number;
  /** The requests that a pod works on at once. The default is 1. */
  readonly slots?: number;
  /** The response begins at once, and the request stays open, as a WebSocket does. */
  readonly isStream?: boolean;
  /** Visitors leave after 5 to 15 s by default. */
  readonly patienceSeconds?: number;
  /** The time from the creation of a pod until it is ready. The default is 3. */
  readonly startSeconds?: number;
  /** For this long after its creation, a pod uses ten times its reservation. */
  readonly busySeconds?: number;
  /** How many nodes send no samples, although they are ready. */
  readonly silentNodes?: (at: number) => number;
  /** The first node and its pods die then. It is not ready 5 s later, and its pods are replaced after 10 s. */
  readonly nodeLostAt?: number;
  /** Kubernetes' rules decide instead. */
  readonly isManifest?: boolean;
}

export interface Outcome {
  /** Each change of the desired replicas. */
  readonly changes: readonly { readonly at: number; readonly replicas: number }[];
  /** The ready pods in each second. */
  readonly ready: readonly number[];
  readonly requests: number;
  readonly failed: number;
}

interface Request {
  readonly node: number;
  readonly leavesAt: number;
  endsAt?: number;
  /** Its visitor has left, or it has ended. A pod still works on a request whose visitor has left. */
  isClosed: boolean;
  hasResponse: boolean;
}

interface Replica {
  readonly createdAt: number;
  readonly node: number;
  readonly waiting: Request[];
  working: Request[];
  /** The CPU use in each tick of the last 6 s. */
  cpu: number[];
}

type Counts = Record<keyof Demand, number>;

export function simulateRush(scenario: Scenario, seed: number): Outcome {
  return new Rush(scenario, seed).run();
}

class Rush {
  private readonly scenario: Scenario;
  private readonly random: () => number;
  private readonly autoscaler: HorizontalPodAutoscaler;
  private readonly changes: { at: number; replicas: number }[] = [];
  /** By node, newest first. The first entry is still being counted. */
  private readonly counts: Counts[][] = Array.from({ length: NODES }, () => [{ arrivals: 0, answers: 0, open: 0 }]);
  private replicas: Replica[] = [];
  private open: Request[] = [];
  /** The requests that the proxies hold. */
  private queue: Request[] = [];
  private history = NO_HISTORY;
  private wanted: number;
  private created = 0;
  private requests = 0;
  private failed = 0;
  private untilArrival = 0;
  private at = 0;

  constructor(scenario: Scenario, seed: number) {
    const { max = 12, min = 2, target } = scenario;
    const prng = createPrng(seed);
    this.scenario = scenario;
    this.random = () => prng.next();
    this.wanted = min;
    const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
    const spec = { scaleTargetRef, minReplicas: min, maxReplicas: max, metrics: [metricOf(target)] };
    this.autoscaler = { metadata: { name: "web" }, spec };
  }

  run(): Outcome {
    const ready: number[] = [];
    this.resize(this.scenario.busySeconds === undefined ? -600 : 0);
    for (let ms = 0; ms < this.scenario.seconds * 1000; ms += TICK_MS) {
      this.at = ms / 1000;
      this.arrive();
      this.serve();
      if (ms % SAMPLE_MS === 0 && ms > 0) this.sample();
      if (ms % 1000 !== 0) continue;
      if (ms >= SAMPLE_MS) this.decide();
      this.resize(this.at);
      ready.push(this.serving().length);
    }
    return { changes: this.changes, ready, requests: this.requests, failed: this.failed };
  }

  private isLost(node: number, forSeconds = 0): boolean {
    return node === 0 && this.at >= (this.scenario.nodeLostAt ?? Infinity) + forSeconds;
  }

  private isReady({ createdAt }: Replica): boolean {
    return this.at >= createdAt + (this.scenario.startSeconds ?? 3);
  }

  private serving(): Replica[] {
    return this.replicas.filter((one) => this.isReady(one) && !this.isLost(one.node));
  }

  private liveNode(index: number): number {
    return this.isLost(0) ? 1 + (index % (NODES - 1)) : index % NODES;
  }

  /** Draws a Poisson process. `untilArrival` is measured in expected arrivals, so that the rate may change. */
  private arrive(): void {
    this.untilArrival -= (this.scenario.rate(this.at) * TICK_MS) / 1000;
    for (; this.untilArrival < 0; this.untilArrival -= Math.log(1 - this.random())) {
      const leavesAt = this.at + (this.scenario.patienceSeconds ?? 5 + 10 * this.random());
      const request = { node: this.liveNode(this.requests), leavesAt, isClosed: false, hasResponse: false };
      this.requests += 1;
      this.counts[request.node]![0]!.arrivals += 1;
      this.open.push(request);
      this.queue.push(request);
    }
  }

  private serve(): void {
    const { busySeconds = 0, isStream, slots = 1, target, workSeconds = () => 0.1 } = this.scenario;
    for (const request of this.open.filter((one) => !one.hasResponse && one.leavesAt <= this.at)) {
      request.isClosed = true;
      this.failed += 1;
    }
    const serving = this.serving();
    for (const replica of serving) {
      for (const request of replica.working.filter(({ endsAt }) => endsAt! <= this.at + 1e-9)) {
        this.respond(request);
        request.isClosed = true;
      }
      replica.working = replica.working.filter(({ endsAt }) => endsAt! > this.at + 1e-9);
    }
    this.balance(serving, "concurrent" in target ? target.concurrent : Infinity);
    for (const { waiting, working } of serving) {
      for (const request of waiting.splice(0, slots - working.length)) {
        request.endsAt = this.at + workSeconds(this.at);
        working.push(request);
        if (isStream) this.respond(request);
      }
    }
    for (const replica of this.replicas) {
      const share = this.at < replica.createdAt + busySeconds ? 10 : replica.working.length / slots;
      replica.cpu.push(share * CPU_MILLIS);
      if (replica.cpu.length > DEMAND_WINDOWS_MS.recent / TICK_MS) replica.cpu.shift();
    }
    this.open = this.open.filter(({ isClosed }) => !isClosed);
  }

  /** Gives each request to the pod with the fewest open ones, unless that has `limit`. */
  private balance(serving: readonly Replica[], limit: number): void {
    this.queue = this.queue.filter(({ isClosed }) => !isClosed);
    if (this.queue.length === 0 || serving.length === 0) return;
    const loads = serving.map(({ waiting, working }) => [...waiting, ...working].filter((one) => !one.isClosed).length);
    while (this.queue.length > 0 && Math.min(...loads) < limit) {
      const index = loads.indexOf(Math.min(...loads));
      serving[index]!.waiting.push(this.queue.shift()!);
      loads[index]! += 1;
    }
  }

  private respond(request: Request): void {
    if (request.isClosed || request.hasResponse) return;
    request.hasResponse = true;
    this.counts[request.node]![0]!.answers += 1;
  }

  private sample(): void {
    for (const [node, counts] of this.counts.entries()) {
      counts[0]!.open = this.open.filter((one) => one.node === node).length;
      counts.unshift({ arrivals: 0, answers: 0, open: 0 });
      counts.splice(1 + DEMAND_WINDOWS_MS.long / SAMPLE_MS);
    }
  }

  private demandOf(nodes: readonly number[]): Demand {
    const meansOf = (figure: keyof Demand): Means => {
      const over = (window: keyof Means): number => {
        const intervals = nodes.flatMap((node) =>
          this.counts[node]!.slice(1, 1 + DEMAND_WINDOWS_MS[window] / SAMPLE_MS),
        );
        const perInterval = (intervals.reduce((sum, one) => sum + one[figure], 0) * nodes.length) / intervals.length;
        return figure === "open" ? perInterval : (perInterval * 1000) / SAMPLE_MS;
      };
      return { latest: over("latest"), recent: over("recent"), long: over("long") };
    };
    return { arrivals: meansOf("arrivals"), answers: meansOf("answers"), open: meansOf("open") };
  }

  private decide(): void {
    const now = EPOCH_MS + this.at * 1000;
    const ready = [...this.counts.keys()].filter((node) => !this.isLost(node, 5));
    const reporting = ready.filter((node) => !this.isLost(node)).slice(this.scenario.silentNodes?.(this.at) ?? 0);
    const demand = reporting.length === 0 ? undefined : this.demandOf(reporting);
    const readings = this.autoscaler.spec.metrics!.flatMap((metric) => {
      const requests = requestMetricOf(metric);
      return requests ? [[metric, readingOf(requests, demand, reporting.length, ready.length)] as const] : [];
    });
    const observed = {
      autoscaler: this.autoscaler,
      specReplicas: this.wanted,
      statusReplicas: this.replicas.length,
      pods: this.replicas.map((one) => this.podOf(one, reporting.includes(one.node))),
      readings: new Map(readings),
      history: this.history,
      service: this.scenario.isManifest ? undefined : { demand },
    };
    const { history, replicas } = decideAutoscaler(observed, now);
    this.history = replicas === undefined ? history : withScaling(history, this.wanted, replicas, now);
    if (replicas === undefined) return;
    this.wanted = replicas;
    this.changes.push({ at: this.at, replicas });
  }

  private podOf(replica: Replica, isMeasured: boolean): MeasuredPod {
    const timeOf = (seconds: number): string => formatTime(EPOCH_MS + seconds * 1000);
    const started = this.isReady(replica);
    const startedAt = timeOf(replica.createdAt);
    const lastTransitionTime = timeOf(replica.createdAt + (started ? (this.scenario.startSeconds ?? 3) : 0));
    const containers = [{ name: "web", resources: { requests: { cpu: `${CPU_MILLIS}m` } } }];
    const status = {
      phase: "Running",
      startTime: startedAt,
      conditions: [{ type: "Ready", status: started ? "True" : "False", lastTransitionTime }],
      containerStatuses: [
        {
          name: "web",
          image: "",
          imageID: "",
          restartCount: 0,
          ready: started,
          started,
          state: { running: { startedAt } },
        },
      ],
    };
    const pod = { metadata: { name: "web" }, spec: { nodeName: `n${replica.node}`, containers }, status } as Pod;
    if (!isMeasured || replica.cpu.length * TICK_MS < SAMPLE_MS) return { pod, usage: undefined };
    const usage = { cpuMillis: replica.cpu.reduce((sum, one) => sum + one) / replica.cpu.length, memoryBytes: 0 };
    const atMs = EPOCH_MS + this.at * 1000;
    return { pod, usage: { ...usage, containers: {}, windowMs: replica.cpu.length * TICK_MS, atMs } };
  }

  /** Removes the newest pods first. The requests of a removed pod return to the queue. */
  private resize(createdAt: number): void {
    const kept = this.replicas.filter(({ node }) => !this.isLost(node, 10)).slice(0, this.wanted);
    for (const { waiting, working } of this.replicas.filter((one) => !kept.includes(one)))
      this.queue.unshift(...working, ...waiting);
    this.replicas = kept;
    for (; this.replicas.length < this.wanted; this.created++)
      this.replicas.push({ createdAt, node: this.liveNode(this.created), waiting: [], working: [], cpu: [] });
  }
}

function metricOf(target: Scenario["target"]): MetricSpec {
  if ("cpu" in target)
    return {
      type: "Resource",
      resource: { name: "cpu", target: { type: "Utilization", averageUtilization: target.cpu } },
    };
  const [name, value] =
    "rate" in target ? [REQUESTS_PER_SECOND, target.rate] : [CONCURRENT_REQUESTS, target.concurrent];
  const describedObject = { apiVersion: "v1", kind: "Service", name: "web" };
  const averageValue = String(value);
  return {
    type: "Object",
    object: { describedObject, metric: { name }, target: { type: "AverageValue", averageValue } },
  };
}
