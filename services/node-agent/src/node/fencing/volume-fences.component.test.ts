import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume, type Pod } from "@trireme/api";
import { ManualClock, TriremeError, sleepOn } from "@trireme/base";
import * as x from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { VolumeFences, type VolumeFencesOptions } from "./volume-fences.ts";

const COPY = { id: "0a", at: 0, bytes: 1, holder: "n2" };
const POD = {
  metadata: { name: "app", namespace: "shop", uid: "app" },
  spec: {
    containers: [{ name: "c", volumeMounts: [{ name: "v", mountPath: "/v" }] }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "uploads" } }],
  },
} as Pod;

/** A node with one volume whose `max_loss` is two minutes. */
class World {
  readonly clock = new ManualClock();
  volume: PersistentVolume = {
    metadata: {
      name: "pv",
      resourceVersion: "1",
      labels: { [HOSTNAME_LABEL]: "n1" },
      annotations: { "pv.kubernetes.io/provisioned-by": x.LOCAL_PATH_PROVISIONER, [x.MAX_LOSS]: "2m" },
    },
    spec: { claimRef: { namespace: "shop", name: "uploads" }, local: { path: "/pv" }, nodeAffinity: {} },
    status: { phase: "Bound" },
  };
  failing: "" | "requests" | "writes" | "responses" | "changes" = "";
  /** How long each request takes. */
  latencyMs = 0;
  /** The time that has passed while the agent ran no code. */
  stalledMs = 0;
  hasSynced = true;
  armed: { deadline: number; groups: readonly string[] } | undefined;
  /** When the watchdog first killed the pod, in seconds. */
  killedAt: number | undefined;
  fences: VolumeFences;
  private readonly root = mkdtempSync(join(tmpdir(), "trireme-fences-"));

  constructor() {
    onTestFinished(() => rmSync(this.root, { recursive: true }));
    this.fences = this.startAgent();
  }

  get isFresh(): boolean {
    return x.freshCopyOf(this.volume) !== undefined;
  }

  get now(): number {
    return this.clock.monotonic() + this.stalledMs;
  }

  startAgent(): VolumeFences {
    const read = async () => {
      if (this.latencyMs > 0) await sleepOn(this.clock, this.latencyMs);
      if (this.failing === "requests") throw new Error("unreachable");
      return { items: [this.volume], resourceVersion: this.volume.metadata.resourceVersion };
    };
    const patch = async (_: string, { body: { metadata, status } }: { body: PersistentVolume }) => {
      if (this.latencyMs > 0) await sleepOn(this.clock, this.latencyMs);
      if (this.failing === "writes") throw new Error("no majority");
      if (metadata.resourceVersion !== this.volume.metadata.resourceVersion)
        throw new TriremeError("Conflict", "stale");
      if (this.failing === "changes") return this.volume;
      const fields = Object.entries(status!.data!.copies!.fresh!).filter(([, value]) => value !== null);
      this.volume = x.withCopies(this.volume, { fresh: Object.fromEntries(fields) });
      this.change({});
      if (this.failing === "responses") throw new Error("no response");
      return this.volume;
    };
    const list = () => (this.hasSynced ? [this.volume] : []);
    const volumes = Object.defineProperty({ list, get: () => list()[0] }, "hasSynced", { get: () => this.hasSynced });
    const fences = new VolumeFences({
      node: "n1",
      root: join(this.root, "fences"),
      clock: this.clock,
      log: silentLogger,
      client: { resource: () => ({ list: read, patch }) },
      informers: { volumes, pods: { hasSynced: true, list: () => [POD] }, nodes: { get() {} } },
      cgroups: { directoriesOf: (uid: string) => [uid] },
      watchdog: () => ({
        arm: (deadline: number, groups: string[]) => this.arm({ deadline, groups }),
        disarm: () => this.arm(undefined),
        groups: () => this.armed?.groups ?? [],
        revive() {},
      }),
      uptime: () => this.now,
    } as unknown as VolumeFencesOptions);
    fences.start();
    return fences;
  }

  change(metadata: Partial<PersistentVolume["metadata"]>): void {
    const resourceVersion = String(Number(this.volume.metadata.resourceVersion) + 1);
    this.volume = { ...this.volume, metadata: { ...this.volume.metadata, ...metadata, resourceVersion } };
  }

  replace(replacement: Partial<x.Replacement>): void {
    this.volume = x.withRecord(this.volume, { operation: replacement as x.Replacement });
    this.change({});
  }

  copy(ageMs = 0, volume = this.volume): Promise<void> {
    return this.fences.extend(volume, COPY, this.now - ageMs);
  }

  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      this.clock.advance(1000);
      await new Promise(setImmediate);
      this.arm(this.armed);
    }
  }

  async mayStart(): Promise<boolean> {
    const permitted = this.fences.permit(POD).then(
      () => true,
      () => false,
    );
    await this.pass(4);
    return permitted;
  }

  private arm(next: World["armed"]): void {
    const { now } = this;
    if (this.armed?.groups.includes("app") && this.armed.deadline <= now) this.killedAt ??= now / 1000;
    this.armed = next;
  }
}

it("kills the writers of a node that is cut off within max_loss of its last recorded copy", async () => {
  const world = new World();
  await world.copy();
  world.failing = "requests";
  await world.pass(30);
  await expect(world.copy()).rejects.toThrow("unreachable");
  await world.pass(100);
  expect([world.isFresh, world.killedAt, await world.mayStart()]).toEqual([true, 118, false]);
  world.failing = "";
  expect([await world.mayStart(), world.isFresh]).toEqual([true, false]);
});

it("neither extends nor ends a fence after a write that has left the record unchanged", async () => {
  const world = new World();
  await world.copy();
  world.failing = "changes";
  await world.pass(30);
  const later = world.fences.extend(world.volume, { ...COPY, id: "0b" }, world.now);
  await expect(later).rejects.toThrow("only a stored copy extends a fence");
  await world.pass(100);
  expect([world.isFresh, world.killedAt]).toEqual([true, 118]);
});

it("kills nothing if the control plane is away for a minute, or if copies fail", async () => {
  const world = new World();
  await world.copy();
  await world.pass(35);
  world.failing = "requests";
  await world.pass(75);
  world.failing = "";
  await world.pass(200);
  await world.fences.fail(world.volume, "no room");
  expect([world.killedAt, world.isFresh]).toEqual([undefined, false]);
  expect(x.copyRecordOf(world.volume)).toMatchObject({ copy: COPY, problem: "no room" });
});

it("kills nothing on a machine whose requests take 15 s, once its copies are late", async () => {
  const world = new World();
  await world.copy();
  world.latencyMs = 15_000;
  await Promise.all([world.copy(), world.pass(35)]);
  expect(world.isFresh).toBe(true);
  await world.pass(200);
  expect([world.killedAt, world.isFresh]).toEqual([undefined, false]);
});

it("kills nothing on a machine whose agent runs only every 30 s", async () => {
  const world = new World();
  await world.copy();
  for (let i = 0; i < 5; i++) {
    world.stalledMs += 29_000;
    await world.pass(1);
  }
  expect([world.killedAt, world.isFresh]).toEqual([undefined, false]);
});

it("keeps the guarantee of an overloaded machine while its copies are in time, and its deadline", async () => {
  const world = new World();
  for (let i = 0; i < 5; i++) {
    await world.copy();
    world.stalledMs += 29_000;
    await world.pass(1);
    expect(world.isFresh).toBe(true);
  }
  await world.copy();
  world.failing = "requests";
  await world.pass(130);
  expect([world.isFresh, world.killedAt]).toEqual([true, 150 + 118]);
});

it("keeps the fence while it can read its record, but not withdraw it", async () => {
  const world = new World();
  await world.copy();
  world.failing = "writes";
  await world.pass(130);
  expect([world.isFresh, world.killedAt]).toEqual([true, 118]);
});

it("keeps the deadline of the stored record if the write of a newer copy is lost", async () => {
  const world = new World();
  await world.copy();
  await world.pass(60);
  world.failing = "writes";
  await expect(world.copy()).rejects.toThrow("no majority");
  world.failing = "requests";
  await world.pass(130);
  expect([world.isFresh, world.killedAt]).toEqual([true, 118]);
});

it("guards a record whose write has an unknown outcome", async () => {
  const world = new World();
  world.failing = "responses";
  await expect(world.copy()).rejects.toThrow("no response");
  world.failing = "requests";
  await world.pass(130);
  expect([world.isFresh, world.killedAt]).toEqual([true, 118]);
});

it("guarantees no copy that is too old, or of the data before a restore", async () => {
  const world = new World();
  const before = world.volume;
  await world.copy(100_000);
  world.replace({ id: "r", phase: "Done" });
  await expect(world.copy(0, before)).rejects.toThrow("has changed");
  expect([world.isFresh, world.armed]).toEqual([false, undefined]);
});

it("changes no record during a failover, and kills the writers once the volume has left", async () => {
  const world = new World();
  await world.copy();
  world.replace({ id: "r", phase: "Preparing", isFailover: true });
  await expect(world.copy()).rejects.toThrow("continuing on another node");
  world.change({ labels: { [HOSTNAME_LABEL]: "n2" } });
  await world.pass(1);
  expect([world.killedAt, await world.mayStart()]).toEqual([1, false]);
});

it("starts no writer after a reboot until it has withdrawn the record", async () => {
  const world = new World();
  await world.copy();
  world.failing = "requests";
  world.hasSynced = false;
  await world.fences.stop();
  world.fences = world.startAgent();
  expect(await world.mayStart()).toBe(false);
  world.failing = "";
  world.hasSynced = true;
  expect([await world.mayStart(), world.isFresh, world.killedAt]).toEqual([true, false, undefined]);
});

it("starts no fenced writer after a restore of the cluster's state, until the epoch is confirmed", async () => {
  const world = new World();
  await world.copy();
  world.failing = "requests";
  await world.pass(130);
  world.failing = "";
  world.volume = x.withRecord(world.volume, { confirmedRevision: -1e9 });
  expect(await world.mayStart()).toBe(false);
  world.volume = x.withRecord(world.volume, { confirmedRevision: 0 });
  expect(await world.mayStart()).toBe(true);
});

it("lets the pods outlive a stopped agent", async () => {
  const world = new World();
  await world.copy();
  await world.fences.stop();
  expect([world.isFresh, world.armed]).toEqual([false, undefined]);
});
