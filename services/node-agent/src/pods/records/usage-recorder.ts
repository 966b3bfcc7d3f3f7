import { mkdir, readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { deserialize, serialize } from "node:v8";
import { HOSTNAME_LABEL, type PersistentVolume, type Pod, type Service, splitKey } from "@trireme/api";
import { type Clock, Semaphore, TriremeError } from "@trireme/base";
import type { Sample, Usage } from "@trireme/bus";
import { usedBytesOf } from "@trireme/contracts";
import {
  type NodeQuery,
  type PodIdentity,
  type SeriesHistory,
  type TrafficHistory,
  USAGE_RESOLUTIONS,
  type UsageGrid,
  type UsageHistory,
  type VolumeHistory,
  podMatcher,
} from "@trireme/history";
import { replaceFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import { overBudget } from "./fair-share.ts";
import { keptIdentityOf } from "./pod-identity.ts";
import { type Fields, type Ring, addToRings, createRings, readRings } from "./usage-ring.ts";

/** Maximum number of pods, and likewise of Services and of claims. Each takes about 3.5 KiB for each field. */
const MAX_SERIES = 1000;
/** Interval between saves, which is the most that a crash of the agent loses. */
const SAVE_MS = 300_000;
const WEEK_MS = 7 * 86_400_000;

/** Memory has the maximum, since a limit applies to the peak. */
const USAGE = { cpuMillis: "mean", memoryBytes: "max" } as const;
/** All are per second. The mean latency of a step is `waitMs / requests`, and its percentile `p95Ms / requests`. */
const TRAFFIC = { arrivals: "mean", requests: "mean", errors: "mean", waitMs: "mean", p95Ms: "mean" } as const;
const VOLUME = { usedBytes: "max" } as const;

export interface UsageRecorderOptions {
  readonly file: string;
  readonly node: string;
  readonly pods: { get(namespace: string, name: string): Pod | undefined };
  readonly services: { get(namespace: string, name: string): Service | undefined };
  readonly volumes: { list(): readonly PersistentVolume[] };
  readonly clock: Clock;
  readonly log: Logger;
}

/** The values of one pod, Service or claim. */
interface Series<F extends string> {
  readonly uid: string;
  readonly namespace: string;
  identity: PodIdentity;
  /** The resourceVersion of a pod's `identity`. */
  version?: string | undefined;
  /** The time of the last sample. For a Service, that of the last one with requests. */
  time: number;
  readonly rings: readonly Ring<F>[];
}

/** By uid. */
type SeriesMap<T> = Map<string, Series<keyof T & string>>;

/** Saved in the format of `node:v8`, which later versions of Node can read. */
interface State {
  readonly format: 2;
  readonly node: readonly Ring<keyof typeof USAGE>[];
  readonly pods: SeriesMap<typeof USAGE>;
  readonly services: SeriesMap<typeof TRAFFIC>;
  readonly claims: SeriesMap<typeof VOLUME>;
}

/** Keeps a week of the usage of the node, of its present and past pods and volumes, and of the requests through it. */
export class UsageRecorder {
  private readonly options: UsageRecorderOptions;
  private readonly saves = new Semaphore(1);
  private state: State = {
    format: 2,
    node: createRings(USAGE),
    pods: new Map(),
    services: new Map(),
    claims: new Map(),
  };
  private cancel = (): void => undefined;

  constructor(options: UsageRecorderOptions) {
    this.options = options;
  }

  /** Reads the saved usage. Call it before the first sample. */
  async start(): Promise<void> {
    const { file, log } = this.options;
    try {
      const saved = deserialize(await readFile(file)) as State;
      if (saved.format === this.state.format) this.state = saved;
      const { services } = this.state;
      for (const [uid, one] of services) services.set(uid, { ...one, rings: createRings(TRAFFIC, one.rings) });
    } catch (err) {
      if ((err as NodeJS.ErrnoException).code !== "ENOENT") log.warn("failed to read saved usage", { err });
    }
    this.scheduleSave();
  }

  stop(): Promise<void> {
    this.cancel();
    return this.save();
  }

  add(sample: Sample): void {
    const { claims, node, pods, services } = this.state;
    addToRings(node, USAGE, sample.atMs, sample);
    for (const [key, usage] of Object.entries(sample.pods)) {
      const { name, namespace } = splitKey(key);
      const pod = this.options.pods.get(namespace, name);
      if (pod !== undefined) this.addPod(pod, sample.atMs, usage);
    }
    if (sample.traffic !== undefined) this.addTraffic(sample);
    // Volumes are measured once a minute at most, so the first sample of each step suffices.
    if (node[0]!.samples === 1) for (const volume of this.options.volumes.list()) this.addVolume(volume, sample.atMs);
    for (const all of [pods, services, claims]) {
      if (all.size <= MAX_SERIES) continue;
      for (const { uid } of overBudget<Series<never>>([...all.values()], MAX_SERIES, () => 1)) all.delete(uid);
    }
  }

  /** Returns the usage of the selected pods, or of the node. */
  query(query: NodeQuery): UsageHistory {
    const read = (rings: State["node"], grid: UsageGrid) => ({
      cpuMillicores: readRings(rings, "cpuMillis", grid),
      memoryBytes: readRings(rings, "memoryBytes", grid),
    });
    if (query.node === undefined) return select(this.state.pods, query, read);
    const grid = gridOf(query);
    const series = [{ name: this.options.node, ...read(this.state.node, grid) }];
    return { start: grid.start, stepMs: grid.stepMs, series, problems: [] };
  }

  queryTraffic(query: NodeQuery): TrafficHistory {
    return select(this.state.services, query, (rings, grid) => {
      const requestsPerSecond = readRings(rings, "requests", grid, roundRate);
      const perRequest = (field: "waitMs" | "p95Ms"): (number | null)[] =>
        readRings(rings, field, grid, Number).map((ms, at) =>
          ms !== null && requestsPerSecond[at] ? roundRate(ms / requestsPerSecond[at]) : null,
        );
      return {
        arrivalsPerSecond: readRings(rings, "arrivals", grid, roundRate),
        requestsPerSecond,
        errorsPerSecond: readRings(rings, "errors", grid, roundRate),
        latencyMs: perRequest("waitMs"),
        p95Ms: perRequest("p95Ms"),
      };
    });
  }

  queryVolumes(query: NodeQuery): VolumeHistory {
    return select(this.state.claims, query, (rings, grid) => ({ usedBytes: readRings(rings, "usedBytes", grid) }));
  }

  private addPod(pod: Pod, time: number, usage: Usage): void {
    const { resourceVersion: version, uid = "" } = pod.metadata;
    const series = touch(this.state.pods, USAGE, uid, time, () => keptIdentityOf(pod));
    if (series.version !== version) series.identity = keptIdentityOf(pod);
    series.version = version;
    addToRings(series.rings, USAGE, time, usage);
  }

  /** A Service has a series from its first request on, with zeros for the times without any. */
  private addTraffic({ atMs: time, demand = {}, traffic = {} }: Sample): void {
    const { services } = this.options;
    for (const key of Object.keys({ ...traffic, ...demand })) {
      const { name, namespace } = splitKey(key);
      const { creationTimestamp = "", uid } = services.get(namespace, name)?.metadata ?? {};
      if (uid === undefined) continue;
      const identity = { namespace, name, labels: {}, createdAt: Date.parse(creationTimestamp) || 0 };
      touch(this.state.services, TRAFFIC, uid, time, () => identity);
    }
    for (const { identity, namespace, rings, uid } of this.state.services.values()) {
      if (services.get(namespace, identity.name)?.metadata.uid !== uid) continue;
      const key = `${namespace}/${identity.name}`;
      const { errors = 0, latencyMs = 0, p95Ms = 0, requests = 0, windowMs = 1 } = traffic[key] ?? {};
      const rate = (count: number): number => (count * 1000) / windowMs;
      addToRings(rings, TRAFFIC, time, {
        arrivals: demand[key]?.arrivals.recent ?? 0,
        requests: rate(requests),
        errors: rate(errors),
        waitMs: rate(requests * latencyMs),
        p95Ms: rate(requests * p95Ms),
      });
    }
  }

  private addVolume(volume: PersistentVolume, time: number): void {
    if (volume.metadata.labels?.[HOSTNAME_LABEL] !== this.options.node || volume.status?.phase !== "Bound") return;
    const { name = "", namespace = "", uid } = volume.spec.claimRef ?? {};
    const usedBytes = usedBytesOf(volume);
    if (uid === undefined || usedBytes === undefined) return;
    // Agents do not watch claims. A bound one exists now, so it is older than any later namespace of the same name.
    const series = touch(this.state.claims, VOLUME, uid, time, () => ({
      namespace,
      name,
      labels: {},
      createdAt: time,
    }));
    addToRings(series.rings, VOLUME, time, { usedBytes });
  }

  private scheduleSave(): void {
    this.cancel = this.options.clock.after(SAVE_MS, () => {
      this.scheduleSave();
      void this.save();
    });
  }

  /** Drops the series that ended more than a week ago, and saves the rest. Logs errors. */
  private save(): Promise<void> {
    const { clock, file, log } = this.options;
    const { claims, pods, services } = this.state;
    for (const all of [pods, services, claims]) {
      for (const { time, uid } of all.values()) if (time < clock.now() - WEEK_MS) all.delete(uid);
    }
    const write = async (): Promise<void> => {
      await mkdir(dirname(file), { recursive: true, mode: 0o700 });
      await replaceFile(file, serialize(this.state));
    };
    return this.saves.run(write).catch((err: unknown) => log.warn("failed to save usage", { err }));
  }
}

/** Returns the series of an object, which it creates if necessary, with `time` as that of its last sample. */
function touch<F extends string>(
  all: Map<string, Series<F>>,
  fields: Fields<F>,
  uid: string,
  time: number,
  identityOf: () => PodIdentity,
): Series<F> {
  let series = all.get(uid);
  if (series === undefined) {
    const identity = identityOf();
    series = { uid, namespace: identity.namespace, identity, time, rings: createRings(fields) };
    all.set(uid, series);
  }
  series.time = time;
  return series;
}

/** Rounds a value that may be far below 1. */
const roundRate = (value: number): number => Number(value.toPrecision(4));

function gridOf({ grid }: NodeQuery): UsageGrid {
  if (grid !== undefined && USAGE_RESOLUTIONS.some(({ stepMs }) => stepMs === grid.stepMs)) return grid;
  throw new TriremeError("BadRequest", "grid.stepMs: unsupported step");
}

/** Returns the series with values in the query's grid, most recently measured first. */
function select<F extends string, T extends string>(
  all: ReadonlyMap<string, Series<F>>,
  query: NodeQuery,
  read: (rings: readonly Ring<F>[], grid: UsageGrid) => Record<T, (number | null)[]>,
): SeriesHistory<T> {
  const grid = gridOf(query);
  const { start, stepMs, steps } = grid;
  const matches = podMatcher(query);
  const series = [...all.values()]
    .filter(({ identity, time }) => time >= start && identity.createdAt < start + steps * stepMs && matches(identity))
    .toSorted((a, b) => b.time - a.time)
    .slice(0, query.limit)
    .map(({ identity: { name, namespace }, rings }) => ({ namespace, name, ...read(rings, grid) }));
  return { start, stepMs, series, problems: [] };
}
