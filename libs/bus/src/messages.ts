import { isRecord } from "@trireme/base";
import { type Codec, createCodec, isCount, isText } from "./codec.ts";

/** Kubernetes watch event types. */
export type EventType = "ADDED" | "MODIFIED" | "DELETED";

/** A stream message that reports a change to one object. */
export interface StreamEvent {
  readonly v: 1;
  readonly kind: "event";
  /** Identifies one leadership term of the relay. Sequence numbers are comparable only within an epoch. */
  readonly epoch: string;
  /** Per-subject sequence number, starting at 1. A gap means that messages were lost. */
  readonly seq: number;
  /** resourceVersion of this event. */
  readonly revision: number;
  readonly type: EventType;
  /** `<namespace>/<name>`; the namespace is empty for cluster-scoped objects. */
  readonly key: string;
  /**
   * The object (its final state for DELETED). Omitted for Secrets and oversized objects, which consumers must fetch
   * from the API.
   */
  readonly object?: Readonly<Record<string, unknown>>;
}

/** Published every second on each stream, so that consumers can detect lost trailing messages or a dead relay. */
export interface StreamBookmark {
  readonly v: 1;
  readonly kind: "bookmark";
  readonly epoch: string;
  /** Sequence number of the stream's last event, or 0 if none. Bookmarks do not consume sequence numbers. */
  readonly seq: number;
  /** Revision of the stream's last event or, if there is none, the revision at which the stream was opened. */
  readonly revision: number;
  /**
   * Number of events on this stream at `revision`. A transaction may change several objects, so receiving one event
   * does not imply that all events at that revision have arrived.
   */
  readonly atRevision?: number;
  /** All events of this stream up to this store revision have been published. */
  readonly through?: number;
  /** The next bookmark may be this much later than usual, unless the store changes. */
  readonly pauseMs?: number;
}

/** The messages on `tri.v1.event.>`. */
export type StreamMessage = StreamEvent | StreamBookmark;

const EVENT_TYPES: ReadonlySet<unknown> = new Set<EventType>(["ADDED", "MODIFIED", "DELETED"]);

export const streamCodec: Codec<StreamMessage> = createCodec<StreamMessage>("stream message", (m) => {
  if (!isText(m["epoch"], 128) || m["epoch"] === "")
    return "epoch must be a non-empty string of at most 128 characters";
  if (!isCount(m["seq"])) return "seq must be a non-negative integer";
  if (!isCount(m["revision"])) return "revision must be a non-negative integer";
  if (m["kind"] === "bookmark") {
    for (const name of ["atRevision", "through", "pauseMs"]) {
      if (m[name] !== undefined && !isCount(m[name])) return `${name} must be a non-negative integer`;
    }
    return undefined;
  }
  if (m["kind"] !== "event") return "kind must be event or bookmark";
  if (!EVENT_TYPES.has(m["type"])) return "type must be ADDED, MODIFIED or DELETED";
  if (!isText(m["key"], 512) || !m["key"].includes("/")) return "key must be <namespace>/<name>";
  if (m["object"] !== undefined && !(isRecord(m["object"]) && isRecord(m["object"]["metadata"])))
    return "object must have metadata";
  return undefined;
});

/** A node's periodic heartbeat. `sequence` resets on agent restart; `startedAtMs` is the wall-clock start time. */
export interface Heartbeat {
  readonly v: 1;
  readonly node: string;
  readonly sequence: number;
  readonly startedAtMs: number;
}

export const heartbeatCodec: Codec<Heartbeat> = createCodec<Heartbeat>("heartbeat", (m) => {
  if (!isText(m["node"], 253) || m["node"] === "") return "node must be a node name";
  if (!isCount(m["sequence"])) return "sequence must be a non-negative integer";
  return isCount(m["startedAtMs"]) ? undefined : "startedAtMs must be a non-negative integer";
});

/** CPU usage, averaged over a window, and memory working set. */
export interface Usage {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
}

/** Resource usage of a pod and each of its containers. CPU usage is averaged over `windowMs`. */
export interface PodUsage extends Usage {
  readonly windowMs: number;
  readonly containers: Readonly<Record<string, Usage>>;
  /** The last result of the pod's backlog command, if it has one. */
  readonly backlog?: Backlog;
}

/** The number of waiting jobs that a command has printed, or the reason why it has printed none. */
export type Backlog = { readonly jobs: number } | { readonly error: string };

/** Limits on a {@link Backlog}. Thousandths of a job stay exact, and an error fits into a condition. */
export const MAX_JOBS = 1e9;
const BACKLOG_ERROR = /^[ -~]{1,100}$/;

function isBacklog(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { error, jobs } = value;
  return "jobs" in value ? isCount(jobs) && jobs <= MAX_JOBS : typeof error === "string" && BACKLOG_ERROR.test(error);
}

/**
 * The requests for one Service that a node's proxy has answered, or that have failed, within the last `windowMs`, about
 * 30 s. Those that a rule of the Ingress redirects, denies or limits do not count.
 */
export interface Traffic {
  readonly windowMs: number;
  readonly requests: number;
  /** Responses with a status from 500 except 501 and 505, and requests that their visitors abandoned after 2 s. */
  readonly errors: number;
  /** Mean time until the response began or the visitor left. */
  readonly latencyMs: number;
  /** The 95th percentile of that time on one node. Agents of 0.5.0 do not send it. */
  readonly p95Ms?: number;
  /**
   * The responses of the last {@link RECENT_MS}, which distinguish lasting errors from a burst. They can roll back a
   * release, so they omit abandoned requests: any stranger can abandon a long poll.
   */
  readonly recent?: { readonly requests: number; readonly errors: number; readonly failingPaths: readonly string[] };
}

/** One figure, as its mean over each of the {@link DEMAND_WINDOWS_MS}. */
export type Means = Readonly<Record<keyof typeof DEMAND_WINDOWS_MS, number>>;

/** The load that visitors put on one Service. Unlike {@link Traffic}, it includes requests that get no response. */
export interface Demand {
  /** The requests per second that arrive. Those that a rule of an Ingress redirects, denies or limits do not count. */
  readonly arrivals: Means;
  /** The requests per second that get a response other than an error, while their visitor still waits. */
  readonly answers: Means;
  /** The requests that wait in a proxy or are in progress, including WebSockets and streams. */
  readonly open: Means;
}

export const RECENT_MS = 6000;
/** `latest` is the interval of the samples. */
export const DEMAND_WINDOWS_MS = { latest: 2000, recent: RECENT_MS, long: 30_000 } as const;
/** Limits on the failing paths of a Service. Visitors choose them, and alerts show them. */
export const MAX_FAILING_PATH = 60;
const MAX_FAILING_PATHS = 3;
const FAILING_PATH = /^\/[\w./*-]*$/;

/** Returns the most frequent paths, as many as a sample may have. */
export function commonestPaths(paths: readonly string[]): string[] {
  const groups = [...Map.groupBy(paths, (path) => path)].toSorted(([, a], [, b]) => b.length - a.length);
  return groups.slice(0, MAX_FAILING_PATHS).map(([path]) => path);
}

/** The file system of a node's data directory. */
export interface DiskUsage {
  readonly usedBytes: number;
  readonly capacityBytes: number;
}

/** Usage of a node and its pods. `atMs` is the node's wall clock. Keys of `pods` are `<namespace>/<name>`. */
export interface Sample extends Usage {
  readonly v: 1;
  readonly node: string;
  readonly atMs: number;
  readonly windowMs: number;
  readonly pods: Readonly<Record<string, PodUsage>>;
  /** By `<namespace>/<service>`. Services without requests are omitted. Absent if the agent cannot read the counters. */
  readonly traffic?: Readonly<Record<string, Traffic>>;
  /** Has the keys and the limits of `traffic`, and omits idle Services. Agents of 0.5.0 do not send it. */
  readonly demand?: Readonly<Record<string, Demand>>;
  /** Set if `traffic` and `demand` are truncated. They are complete for namespaces with fewer Services than this. */
  readonly trafficLimit?: number;
  readonly disk?: DiskUsage;
}

function isUsage(value: unknown): value is Record<string, unknown> {
  return isRecord(value) && isCount(value["cpuMillis"]) && isCount(value["memoryBytes"]);
}

/** Limits on {@link Sample.traffic}. They keep sums over all nodes exact. */
export const MAX_SERVICES = 1000;
export const MAX_REQUESTS = 1e9;
export const MAX_LATENCY_MS = 86_400_000;
const SERVICE_KEY = /^[a-z0-9-]{1,63}\/[a-z0-9-]{1,63}$/;

function isRecent(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { errors, failingPaths, requests } = value;
  if (!isCount(errors) || !isCount(requests, errors) || requests > MAX_REQUESTS) return false;
  if (!Array.isArray(failingPaths) || failingPaths.length > MAX_FAILING_PATHS) return false;
  return failingPaths.every((path) => isText(path, MAX_FAILING_PATH) && FAILING_PATH.test(path));
}

const isAmount = (value: unknown, max: number): boolean => typeof value === "number" && value >= 0 && value <= max;

function isTraffic(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { errors, latencyMs, p95Ms = 0, recent, requests, windowMs } = value;
  if (recent !== undefined && !isRecent(recent)) return false;
  if (!isCount(windowMs, 1) || !isCount(requests, 1) || !isCount(errors)) return false;
  return (
    errors <= requests && requests <= MAX_REQUESTS && [latencyMs, p95Ms].every((ms) => isAmount(ms, MAX_LATENCY_MS))
  );
}

function isMeans(value: unknown): boolean {
  return isRecord(value) && Object.keys(DEMAND_WINDOWS_MS).every((window) => isAmount(value[window], MAX_REQUESTS));
}

function isDemand(value: unknown): boolean {
  return isRecord(value) && [value["arrivals"], value["answers"], value["open"]].every(isMeans);
}

function checkServices(name: string, isValid: (value: unknown) => boolean, services: unknown = {}): string | undefined {
  if (!isRecord(services)) return `${name} must be a map`;
  const keys = Object.keys(services);
  if (keys.length > MAX_SERVICES) return `${name} must have at most ${MAX_SERVICES} keys`;
  if (!keys.every((key) => SERVICE_KEY.test(key))) return `the keys of ${name} must be <namespace>/<service>`;
  const invalid = keys.find((key) => !isValid(services[key]));
  return invalid && `${name}[${invalid}] must be a count of requests`;
}

function checkTraffic({ demand, traffic, trafficLimit = 0 }: Readonly<Record<string, unknown>>): string | undefined {
  if (!isCount(trafficLimit)) return "trafficLimit must be a non-negative integer";
  return checkServices("traffic", isTraffic, traffic) ?? checkServices("demand", isDemand, demand);
}

function isDisk(value: unknown): boolean {
  return isRecord(value) && isCount(value["usedBytes"]) && isCount(value["capacityBytes"], value["usedBytes"]);
}

export const sampleCodec: Codec<Sample> = createCodec<Sample>("sample", (m) => {
  if (!isText(m["node"], 253) || m["node"] === "") return "node must be a node name";
  for (const name of ["atMs", "windowMs", "cpuMillis", "memoryBytes"]) {
    if (!isCount(m[name])) return `${name} must be a non-negative integer`;
  }
  if (!isRecord(m["pods"])) return "pods must be a map";
  for (const [key, pod] of Object.entries(m["pods"])) {
    if (!isUsage(pod) || !isCount(pod["windowMs"]) || !isRecord(pod["containers"]))
      return `pods[${key}] must be a usage sample`;
    if (!Object.values(pod["containers"]).every(isUsage))
      return `pods[${key}].containers must be a map of usage samples`;
    if (pod["backlog"] !== undefined && !isBacklog(pod["backlog"]))
      return `pods[${key}].backlog must be a count of jobs or a short error`;
  }
  if (m["disk"] !== undefined && !isDisk(m["disk"])) return "disk must have usedBytes of at most capacityBytes";
  return checkTraffic(m);
});

/** Reports the object revisions that a node has applied, e.g. the EndpointSlices programmed by its proxy. */
export interface Ack {
  readonly v: 1;
  readonly node: string;
  /** Applied resourceVersions, keyed by `<namespace>/<name>`. */
  readonly applied: Readonly<Record<string, number>>;
}

/** Limits on {@link Ack.applied}: agents report at most 400 objects, and a key holds two names of maximum length. */
const MAX_APPLIED = 1000;
const MAX_KEY_LENGTH = 2 * 253 + 1;

export const ackCodec: Codec<Ack> = createCodec<Ack>("ack", (m) => {
  if (!isText(m["node"], 253) || m["node"] === "") return "node must be a node name";
  if (!isRecord(m["applied"])) return "applied must be a map";
  if (Object.keys(m["applied"]).length > MAX_APPLIED) return `applied must have at most ${MAX_APPLIED} keys`;
  for (const [key, revision] of Object.entries(m["applied"])) {
    if (key.length > MAX_KEY_LENGTH || !isCount(revision)) return `applied[${key}] must be a revision`;
  }
  return undefined;
});
