/** Goal: the nodes of a backup save one instant. Method: real copiers, and a ProjectBackup in memory. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { PersistentVolume, ProjectBackup, ProjectBackupStatus } from "@trireme/api";
import { TriremeError, systemClock } from "@trireme/base";
import { BACKUP_FOLDER, activeNodes, clusterSettings } from "@trireme/contracts";
import { Repository } from "@trireme/machine";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { startHolder } from "../../../testing/holder.ts";
import { createStore } from "../../../testing/snapshot-store.ts";
import { PodPauses } from "../../runtime/pod-pauses.ts";
import type { SaveOptions, SnapshotSource } from "../repositories/snapshot-store.ts";
import { Copier } from "./copier.ts";
import { NodeBackup, type NodeBackupOptions } from "./node-backup.ts";
import { Participant } from "./participant.ts";
import { Staging } from "./staging.ts";
import { writeStamp } from "../volumes/stamps.ts";

/** Generous, because restic's first run benchmarks the CPU to calibrate its key derivation. */
vi.setConfig({ testTimeout: 60_000 });

let work = "";
beforeEach(() => {
  work = mkdtempSync(join(tmpdir(), "trireme-backups-"));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(work, { recursive: true });
});

/** A backup of the folders `work/data/CLAIM`, each with the file `f`. It starts a pause as the controller does. */
class World {
  readonly volumes: PersistentVolume[] = [
    { metadata: { name: "outer" }, spec: { hostPath: { path: join(work, "data") } } },
  ];
  /** The content of `f` and the time of each upload, by claim. */
  readonly uploads: Record<string, string> = {};
  readonly log: string[] = [];
  backup: ProjectBackup;
  /** The holder of Patroni's lock. */
  leader = "";
  /** Runs before a node's report is stored. */
  onReport: (status: ProjectBackupStatus) => void = () => {};
  private readonly participants: Participant[] = [];

  constructor(nodeOf: Record<string, string>) {
    for (const [name, node] of Object.entries(nodeOf)) {
      const path = join(work, "data", name);
      mkdirSync(path, { recursive: true });
      writeFileSync(join(path, "f"), "old");
      this.volumes.push({
        metadata: { name, labels: { "kubernetes.io/hostname": node }, annotations: { [BACKUP_FOLDER]: "true" } },
        spec: { claimRef: { namespace: "ns", name, uid: name }, hostPath: { path } },
        status: { phase: "Bound" },
      });
    }
    const nodes = [...new Set(Object.values(nodeOf))].map((name) => ({ name }));
    const volumes = Object.entries(nodeOf).map(([name, node]) => ({ name, node }));
    const status = { phase: "Running", startTime: "1970-01-01T00:00:00Z", nodes, volumes };
    this.backup = { metadata: { name: "b", namespace: "ns", resourceVersion: "1" }, spec: {}, status };
  }

  /** Returns the snapshot or the failure of each volume. Fails if a copier is left running. */
  async run(changes: object = {}): Promise<unknown[]> {
    const started = vi.spyOn(Copier.prototype, "request");
    const closed = vi.spyOn(Copier.prototype, "close");
    const parts = this.backup.status!.nodes!.map(({ name }) => {
      const options = { ...this.optionsOf(name), ...changes } as NodeBackupOptions;
      this.participants.push(new Participant(options, this.backup));
      return new NodeBackup(options, this.participants.at(-1)!);
    });
    await Promise.all(parts.map((part) => part.run()));
    expect(started.mock.contexts.filter((one) => !closed.mock.contexts.includes(one)).length, "running copiers").toBe(
      0,
    );
    return this.backup.status!.volumes!.map(({ message, snapshot }) => snapshot ?? message);
  }

  private store(status: ProjectBackupStatus): void {
    const resourceVersion = String(Number(this.backup.metadata.resourceVersion) + 1);
    this.backup = { ...this.backup, metadata: { ...this.backup.metadata, resourceVersion }, status };
    const active = activeNodes(status);
    const pause = (status.pause ?? 0) + 1;
    const isReady = active.every((one) => one.pause === status.pause && /Prepared|Captured/.test(one.phase ?? ""));
    if (isReady && active.some(({ phase }) => phase === "Prepared"))
      return this.store({ ...status, pause, time: `1970-01-01T00:00:0${pause}Z` });
    setImmediate(() => this.participants.forEach((one) => one.observe(this.backup)));
  }

  private optionsOf(node: string): object {
    const updateStatus = async ({ metadata, status }: ProjectBackup): Promise<ProjectBackup> => {
      if (metadata.resourceVersion !== this.backup.metadata.resourceVersion) throw new TriremeError("Conflict", "");
      this.onReport(status!);
      this.log.push(`${node} ${status!.nodes!.find(({ name }) => name === node)!.phase}`);
      this.store(status!);
      return this.backup;
    };
    const save = async (
      { metadata }: PersistentVolume,
      { parent, name }: SnapshotSource,
      { at, omits }: SaveOptions,
    ) => {
      if (omits) this.log.push(`without ${omits}`);
      this.uploads[metadata.name] = `${readFileSync(join(parent, name, "f"), "utf8")} ${at}`;
      return { id: "saved", at };
    };
    const get = async (name: string) =>
      name === "db-g" ? { metadata: { name, annotations: { leader: this.leader } } } : this.backup;
    return {
      client: { resource: () => ({ updateStatus, get, patch: async () => ({}) }) },
      informer: { hasSynced: true, list: () => this.volumes },
      pods: { hasSynced: true, list: () => [] },
      pauses: new PodPauses("/none", [], { pathOf: String }),
      staging: new Staging(join(work, node, "staging"), async () => ({ bytes: 0, inodes: 0 })),
      hooks: { around: (_: unknown, run: () => Promise<void>) => run(), after: async () => this.log.push("after") },
      settings: () => clusterSettings({ "backup.repository": join(work, "repository") }),
      store: { save, list: async () => [] },
      node,
      localPathRoot: join(work, node, "local-path"),
      clock: systemClock,
      log: silentLogger,
    };
  }
}

it("all nodes repeat a pause if one volume is written before the last node has paused", async () => {
  const world = new World({ rows: "n1", files: "n2" });
  world.onReport = ({ nodes, pause }) => {
    if (pause !== 1 || !nodes!.every(({ phase }) => phase === "Paused")) return;
    writeFileSync(join(work, "data", world.log.at(-1) === "n1 Paused" ? "rows" : "files", "f"), "new");
  };
  expect(await world.run()).toEqual(["saved", "saved"]);
  expect(Object.values(world.uploads).toSorted()).toEqual(["new 2000", "old 2000"]);
});

it("saves the other volumes if one is a link to the node's files, or is missing", async () => {
  const world = new World({ link: "n1", rows: "n1", missing: "n2" });
  for (const name of ["link", "missing"]) rmSync(join(work, "data", name), { recursive: true });
  symlinkSync("..", join(work, "data/link"));
  const failures = [/leads out of the volume/, /^saved$/, /does not exist/];
  expect(await world.run()).toEqual(failures.map((pattern) => expect.stringMatching(pattern)));
});

it("waits for a volume that the agent's cache lacks", async () => {
  const world = new World({ rows: "n1" });
  const list = vi.fn(() => world.volumes).mockReturnValueOnce([]);
  expect(await world.run({ informer: { hasSynced: true, list } })).toEqual(["saved"]);
});

it("an agent that has restarted during the pause runs the post-hooks, and fails its volumes", async () => {
  const world = new World({ rows: "n1" });
  world.backup.status!.nodes![0]!.phase = "Paused";
  expect([await world.run(), world.log]).toEqual([
    [expect.stringContaining("has restarted")],
    ["after", "n1 Finished"],
  ]);
});

it("restic cannot reach the node's files through a link in a volume", async () => {
  const world = new World({ rows: "n1" });
  writeFileSync(join(work, "key"), "");
  symlinkSync(work, join(work, "data/rows/swapped"));
  // The result of a won race: restic opens a path whose parent has become a link.
  const prototype = Repository.prototype as unknown as { start: (args: string[], access: unknown) => unknown };
  const { start } = prototype;
  vi.spyOn(prototype, "start").mockImplementation(function (this: unknown, args, access) {
    const swapped = args.map((arg) => (arg === "./rows" ? `${arg}/swapped/key` : arg));
    return start.call(this, swapped, access);
  });
  const { holder, state, stop } = await startHolder("holder", join(work, "held"));
  onTestFinished(stop);
  state.caller = [{ claim: "ns/rows", project: "project", since: 0, granted: undefined }];
  expect(await world.run({ store: createStore(work, { holders: () => [holder] }) })).toEqual([
    expect.stringMatching(/swapped.key does not exist/s),
  ]);
});

it.each([
  ["db-0", "saved"],
  ["db-1", "its database is changing its primary"],
])("saves the folder of db-0 only if that member leads in the pause, and %s does", async (leader, outcome) => {
  const world = Object.assign(new World({ rows: "n1", files: "n1" }), { leader });
  const generation = {
    id: "g",
    workload: "db",
    phase: "Running",
    members: [{ node: "n1", token: "t" }, { node: "n2" }],
  };
  Object.assign(world.volumes[1]!.status!, { data: { copies: { standbys: generation } } });
  await writeStamp(join(work, "n1", "local-path"), "rows", { epoch: 0, member: { generation: "g", token: "t" } });
  expect(await world.run()).toEqual([outcome, "saved"]);
  expect(world.log.includes("without standby.signal")).toBe(outcome === "saved");
});

it("saves no folder of another epoch", async () => {
  const world = new World({ rows: "n1", files: "n1" });
  await writeStamp(join(work, "n1", "local-path"), "rows", { epoch: 1 });
  expect(await world.run()).toEqual(["its folder is not of its current epoch", "saved"]);
});
