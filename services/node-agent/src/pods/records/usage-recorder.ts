import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { deserialize, serialize } from "node:v8";
import type { Pod } from "@trireme/api";
import { type Clock, Semaphore, TriremeError } from "@trireme/base";
import type { Sample, Usage } from "@trireme/bus";
import { type NodeQuery, type PodIdentity, USAGE_RESOLUTIONS, type UsageHistory, podMatcher } from "@trireme/history";
import type { Logger } from "@trireme/telemetry";
import { overBudget } from "./fair-share.ts";
import { keptIdentityOf } from "./pod-identity.ts";
import { type UsageRing, addToRing, createRing, readRing } from "./usage-ring.ts";

/** Maximum number of pods. Each takes about 5 KiB. */
const MAX_PODS = 1000;
/** Interval between saves, which is the most that a crash of the agent loses. */
const SAVE_MS = 300_000;
const DAY_MS = 86_400_000;

export interface UsageRecorderOptions {
  readonly file: string;
  readonly node: string;
  readonly pods: { get(namespace: string, name: string): Pod | undefined };
  readonly clock: Clock;
  readonly log: Logger;
}

interface PodSeries {
  readonly uid: string;
  readonly namespace: string;
  identity: PodIdentity;
  /** The resourceVersion of `identity`. */
  version: string | undefined;
  /** The time of the last sample. */
  time: number;
  readonly rings: readonly UsageRing[];
}

/** Saved in the format of `node:v8`, which later versions of Node can read. */
interface State {
  readonly format: 1;
  readonly node: readonly UsageRing[];
  /** By uid. */
  readonly pods: Map<string, PodSeries>;
}

/** Keeps a day of the usage of the node and of its present and past pods. */
export class UsageRecorder {
  private readonly options: UsageRecorderOptions;
  private readonly saves = new Semaphore(1);
  private state: State = { format: 1, node: USAGE_RESOLUTIONS.map(createRing), pods: new Map() };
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
    const { node, pods } = this.state;
    for (const ring of node) addToRing(ring, sample.atMs, sample);
    for (const [key, usage] of Object.entries(sample.pods)) {
      const [namespace = "", name = ""] = key.split("/");
      const pod = this.options.pods.get(namespace, name);
      if (pod !== undefined) this.addPod(pod, sample.atMs, usage);
    }
    if (pods.size > MAX_PODS) for (const { uid } of overBudget([...pods.values()], MAX_PODS, () => 1)) pods.delete(uid);
  }

  /** Returns the series with values in the query's grid, most recently measured first. */
  query(query: NodeQuery): UsageHistory {
    const { grid, limit } = query;
    const resolution = USAGE_RESOLUTIONS.findIndex(({ stepMs }) => stepMs === grid?.stepMs);
    if (grid === undefined || resolution < 0) throw new TriremeError("BadRequest", "grid.stepMs: unsupported step");
    const read = (rings: readonly UsageRing[]) => {
      const ring = rings[resolution]!;
      return {
        cpuMillicores: readRing(ring, ring.cpuMillis, grid),
        memoryBytes: readRing(ring, ring.memoryBytes, grid),
      };
    };
    const { start, stepMs, steps } = grid;
    if (query.node !== undefined) {
      return { start, stepMs, series: [{ name: this.options.node, ...read(this.state.node) }], problems: [] };
    }
    const matches = podMatcher(query);
    const series = [...this.state.pods.values()]
      .filter(({ identity, time }) => time >= start && identity.createdAt < start + steps * stepMs && matches(identity))
      .toSorted((a, b) => b.time - a.time)
      .slice(0, limit)
      .map(({ identity: { name, namespace }, rings }) => ({ namespace, name, ...read(rings) }));
    return { start, stepMs, series, problems: [] };
  }

  private addPod(pod: Pod, time: number, usage: Usage): void {
    const { namespace = "default", resourceVersion: version, uid = "" } = pod.metadata;
    let series = this.state.pods.get(uid);
    if (series === undefined) {
      const rings = USAGE_RESOLUTIONS.map(createRing);
      series = { uid, namespace, identity: keptIdentityOf(pod), version, time, rings };
      this.state.pods.set(uid, series);
    }
    if (series.version !== version) series.identity = keptIdentityOf(pod);
    series.version = version;
    series.time = time;
    for (const ring of series.rings) addToRing(ring, time, usage);
  }

  private scheduleSave(): void {
    this.cancel = this.options.clock.after(SAVE_MS, () => {
      this.scheduleSave();
      void this.save();
    });
  }

  /** Drops the pods that ended more than a day ago, and saves the rest. Logs errors. */
  private save(): Promise<void> {
    const { clock, file, log } = this.options;
    const { pods } = this.state;
    for (const { time, uid } of pods.values()) if (time < clock.now() - DAY_MS) pods.delete(uid);
    const write = async (): Promise<void> => {
      await mkdir(dirname(file), { recursive: true, mode: 0o700 });
      await writeFile(`${file}.new`, serialize(this.state), { mode: 0o600 });
      await rename(`${file}.new`, file);
    };
    return this.saves.run(write).catch((err: unknown) => log.warn("failed to save usage", { err }));
  }
}
