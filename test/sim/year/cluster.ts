import { type ConfigMap, type Node, type ProjectBackup, formatTime } from "@trireme/api";
import type { Clock, Cutoff, Prng } from "@trireme/base";
import {
  CLUSTER_SAVED,
  SNAPSHOT_TAGS,
  clusterSettings,
  finishedVerifications,
  isConclusive,
  verificationOf,
} from "@trireme/contracts";
import { minExpiredAfter, sweepRecord } from "../../../services/apiserver/src/backups/prune-schedule.ts";
import { expiredSnapshots, policyOf } from "../../../services/apiserver/src/backups/retention.ts";
import type { Observed } from "../../../services/controllers/src/storage/backup/observed.ts";
import { expiredBackups, nextBackupTime } from "../../../services/controllers/src/storage/backup/schedule.ts";
import { type Scheduling, nextVerification } from "../../../services/controllers/src/workloads/clone/schedule.ts";
import { pick } from "../control/scenario.ts";
import { Machine } from "./machine.ts";
import { CLAIM, Project } from "./project.ts";
import { DAY, GIB, MIB } from "./units.ts";

const SETTINGS = { "backup.repository": "s3:https://example.com/backups" };
const BUCKET_ERROR = "the bucket responds with 503";
/** A server of 2 GB: all of its memory, that of its pods, and that of Trireme and the system. */
const MEMORY = { capacity: 1960 * MIB, allocatable: 910 * MIB, own: 500 * MIB };

export interface Context {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly note: (line: string) => void;
  readonly count: (what: string) => void;
}

/** The machines, the projects and the bucket. The real decisions say what is due, and the models here carry it out. */
export class Cluster {
  readonly machines: readonly Machine[];
  readonly projects: readonly Project[];
  readonly nodes: ReadonlyMap<string, Node>;
  /** Since when the bucket has failed all requests. */
  bucketFailsSince: number | undefined;
  private readonly context: Context;
  private readonly settings = clusterSettings(SETTINGS);
  private readonly annotations: Record<string, string> = {};
  private readonly cutoff: Cutoff = (periodMs) => this.now - periodMs;
  private revision = 0;
  private sweeps = 0;

  constructor(context: Context) {
    const { clock, count, prng } = context;
    const names = ["node1", "node2", "node3"].slice(0, pick(prng, [1, 1, 3]));
    const projects = ["shop", "blog", "wiki"].map((name) => new Project(name, pick(prng, names), prng, clock.now()));
    const status = { conditions: [{ type: "Ready", status: "True" }] };
    this.context = context;
    this.projects = projects;
    this.machines = names.map(
      (name) => new Machine({ name, diskBytes: prng.int(16, 30) * GIB, projects, clock, count }),
    );
    this.nodes = new Map(names.map((name) => [name, { metadata: { name }, status }]));
  }

  get now(): number {
    return this.context.clock.now();
  }

  get settingsObject(): ConfigMap {
    return { metadata: { name: "settings", annotations: this.annotations }, data: SETTINGS };
  }

  homeOf({ home }: Project): Machine {
    return this.machines.find(({ name }) => name === home)!;
  }

  /** Runs all that the cluster does by itself in one hour. */
  async work(): Promise<void> {
    for (const machine of this.machines) await machine.check();
    for (const project of this.projects)
      if (nextBackupTime(this.observed(project)) <= this.now) await this.backUp(project, [SNAPSHOT_TAGS.scheduled]);
    if (this.bucketFailsSince === undefined) this.annotations[CLUSTER_SAVED] = formatTime(this.now);
    this.prune();
    const due = nextVerification(this.scheduling());
    if (due !== undefined) await this.verify(this.projects.find(({ name }) => name === due)!);
  }

  /** Pushes a new image to all machines, unless one awaits its deploy. Returns whether it fits. */
  async push(project: Project): Promise<boolean> {
    if (project.awaitedImage !== undefined) return true;
    for (const machine of this.machines) if (!(await machine.makeRoom(project.imageBytes, "image"))) return false;
    project.awaitedImage = `${project.name}.trireme.local/web:${++this.revision}`;
    for (const { images } of this.machines) images.set(project.awaitedImage, project.imageBytes);
    return true;
  }

  /** Returns whether the backup has succeeded. */
  async backUp(project: Project, tags: readonly string[] = []): Promise<boolean> {
    const { now } = this;
    const { bytes, name: namespace } = project;
    const home = this.homeOf(project);
    if (await home.makeRoom(bytes - home.stagedBytes(project), "staging")) home.keep("StagingCopy", project);
    const id = String(++this.revision);
    const isSaved = this.bucketFailsSince === undefined;
    if (isSaved) project.snapshots = [{ id, at: now, arrivedAt: now, bytes, tags }, ...project.snapshots];
    const outcome = isSaved ? { snapshot: id } : { reason: "RepositoryUnusable", message: BUCKET_ERROR };
    const backup: ProjectBackup = {
      metadata: { name: id, namespace, resourceVersion: id },
      spec: {},
      status: {
        phase: isSaved ? "Succeeded" : "Failed",
        time: formatTime(now),
        volumes: [{ name: CLAIM, ...outcome }],
        conditions: [
          { type: "Finished", status: "True", reason: "", message: "", lastTransitionTime: formatTime(now) },
        ],
      },
    };
    project.backups = [...project.backups, backup];
    const expired = expiredBackups(this.observed(project));
    project.backups = project.backups.filter((one) => !expired.includes(one));
    this.context.count(isSaved ? "backups" : "backups failed");
    return isSaved;
  }

  /** Restores the newest backup into a clone. A project keeps its last verification, and its last verdict. */
  async verify(project: Project): Promise<void> {
    const { count, note } = this.context;
    const hasRoom = await this.homeOf(project).makeRoom(project.snapshots[0]!.bytes, "clone");
    const obstacle = !hasRoom ? "no room" : this.bucketFailsSince === undefined ? undefined : BUCKET_ERROR;
    const phase = obstacle !== undefined ? "Inconclusive" : project.damagedAt === undefined ? "Verified" : "Failed";
    const { metadata, spec } = verificationOf(project.name, String(++this.revision));
    const time = formatTime(this.now);
    const status = { phase, message: obstacle ?? "", completionTime: time } as const;
    const clone = { metadata: { ...metadata, creationTimestamp: time }, spec, status };
    const verdict = isConclusive(clone) ? undefined : finishedVerifications(project.clones).find(isConclusive);
    project.clones = verdict === undefined ? [clone] : [clone, verdict];
    count({ Verified: "verifications", Failed: "damage found", Inconclusive: "verifications inconclusive" }[phase]);
    if (phase !== "Verified") note(`verification of ${project.name}: ${obstacle ?? "damaged"}`);
  }

  /** Restores the volume in place, and keeps the replaced data for a day. Does nothing without room. */
  async restore(project: Project): Promise<void> {
    const home = this.homeOf(project);
    const fits = await home.makeRoom(project.snapshots[0]!.bytes, "restore");
    if (fits) home.keep("ReplacedData", project, this.now + DAY);
    this.context.count(fits ? "restores" : "restores without room");
  }

  private prune(): void {
    const problems = this.bucketFailsSince === undefined ? [] : [BUCKET_ERROR];
    const policy = policyOf(this.settings["backup.keep-days"], this.cutoff);
    const least = minExpiredAfter(this.sweeps++);
    for (const project of problems.length === 0 ? this.projects : []) {
      const [expired = []] = expiredSnapshots([project.snapshots], policy);
      if (expired.length < least) continue;
      project.snapshots = project.snapshots.filter((one) => !expired.includes(one));
      this.context.count("snapshots pruned");
    }
    for (const [key, value] of Object.entries(sweepRecord("node1", problems, this.now))) {
      if (value === null) delete this.annotations[key];
      else this.annotations[key] = value;
    }
  }

  private observed({ backups, name, object, volume }: Project): Observed {
    const { cutoff, nodes, now, settings } = this;
    const members = [{ claim: { metadata: { name: CLAIM, namespace: name }, spec: {} }, volume }];
    const node = (one: string): Node | undefined => nodes.get(one);
    return { backups, running: [], members, project: object, isRestoring: false, node, settings, now, cutoff };
  }

  private scheduling(): Scheduling {
    const { now, projects, settings } = this;
    const nodes = this.machines.map(({ name, projects: own }) => {
      const pods = Object.fromEntries(own.map((one) => [`${one.name}/web`, { memoryBytes: one.memoryBytes }]));
      const memoryBytes = own.reduce((sum, one) => sum + one.memoryBytes, MEMORY.own);
      return { name, ...MEMORY, sample: { memoryBytes, pods } };
    });
    return {
      projects: projects.map(({ object }) => object),
      clones: projects.flatMap(({ clones }) => clones),
      volumes: projects.map(({ volume }) => volume),
      nodes: nodes as unknown as Scheduling["nodes"],
      days: settings["backup.verify-days"],
      now,
    };
  }
}
