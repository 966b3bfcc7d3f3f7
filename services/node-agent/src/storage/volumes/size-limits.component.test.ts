import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume, USED_BYTES } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, withGeneration } from "@trireme/contracts";
import { expect, it, onTestFinished, vi } from "vitest";
import { limitSize } from "./quotas.ts";
import { SizeLimits, type SizeLimitsOptions } from "./size-limits.ts";

vi.mock("./quotas.ts", () => ({ limitSize: vi.fn() }));

const MIB = 2 ** 20;

/** The node n1. It records its evictions, events, warnings and reports of sizes. */
class World {
  readonly root = mkdtempSync(join(tmpdir(), "trireme-sizes-"));
  readonly seen: string[] = [];
  readonly listeners = new Set<(change: object) => void>();
  readonly timers = new Map<() => void, number>();
  readonly limits: SizeLimits;
  volumes: PersistentVolume[] = [];
  pods: object[] = [];
  now = 1000;

  constructor() {
    onTestFinished(() => rmSync(this.root, { recursive: true }));
    const patch = async (name: string, { body }: { body: PersistentVolume }): Promise<void> => {
      const { annotations } = body.metadata;
      this.seen.push(`${name} has ${Math.round(Number(annotations![USED_BYTES]) / MIB)} MiB`);
      Object.assign(this.volumes.find(({ metadata }) => metadata.name === name)!.metadata.annotations!, annotations);
    };
    this.limits = new SizeLimits({
      client: { resource: () => ({ patch }) },
      pods: { list: () => this.pods },
      informer: {
        list: () => this.volumes,
        onChange: (listener: () => void) => {
          this.listeners.add(listener);
          return () => this.listeners.delete(listener);
        },
      },
      volumes: { pathsInUse: async () => new Set([join(this.root, "mounted")]) },
      evict: (_: unknown, message: string) => this.seen.push(message),
      events: {
        warning: ({ metadata }: PersistentVolume, reason: string) => this.seen.push(`${metadata.uid} ${reason}`),
      },
      node: "n1",
      podsRoot: this.root,
      localPathRoot: this.root,
      clock: {
        monotonic: () => this.now,
        after: (ms: number, callback: () => void) => {
          this.timers.set(callback, ms);
          return () => this.timers.delete(callback);
        },
      },
      log: { warn: (message: string) => this.seen.push(message) },
    } as unknown as SizeLimitsOptions);
    this.limits.start();
  }

  fill(path: string, mebibytes: number): void {
    mkdirSync(join(this.root, path), { recursive: true });
    writeFileSync(join(this.root, path, "rows"), Buffer.alloc(mebibytes * MIB, 1));
  }

  volume(name: string, storage: string, node = "n1"): PersistentVolume {
    const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
    return {
      metadata: { name, annotations, labels: { [HOSTNAME_LABEL]: node } },
      spec: { local: { path: join(this.root, name) }, capacity: { storage }, claimRef: { uid: "claim" } },
    };
  }

  /** Runs one measurement that takes `ms`, and returns what it has done. */
  async measure(ms = 0): Promise<string[]> {
    const [callback] = this.timers.keys();
    this.timers.clear();
    callback!();
    this.now += ms;
    await expect.poll(() => this.timers.size).toBe(1);
    return this.seen.splice(0);
  }
}

it("evicts a pod only for an emptyDir that exceeds its limit", async () => {
  const world = new World();
  const volumes = ["small", "large"].map((name) => ({ name, emptyDir: { sizeLimit: "2Mi" } }));
  world.pods = [{ metadata: { uid: "p" }, spec: { volumes }, status: { phase: "Running" } }];
  world.fill("p/volumes/small", 1);
  world.fill("p/volumes/large", 3);
  expect(await world.measure()).toEqual(['Usage of EmptyDir volume "large" exceeds the limit "2Mi". ']);
});

it("reports a size that has changed, and warns once each time that a volume outgrows its claim", async () => {
  const world = new World();
  world.volumes = [world.volume("pv", "2Mi")];
  for (const [mebibytes, expected] of [
    [1, ["pv has 1 MiB"]],
    [1.01, []],
    [3, ["claim VolumeSizeExceeded", "pv has 3 MiB"]],
    [4, ["pv has 4 MiB"]],
    [1, ["pv has 1 MiB"]],
    [3, ["claim VolumeSizeExceeded", "pv has 3 MiB"]],
  ] as const) {
    world.fill("pv", mebibytes);
    expect(await world.measure()).toEqual(expected);
  }
});

it("keeps the size of a standby's folder to itself, as long as the node has that standby", async () => {
  const world = new World();
  const members = ["n2", "n1"].map((node) => ({ node, token: node }));
  const plain = world.volume("pv", "1Mi", "n2");
  world.volumes = [withGeneration(plain, { id: "g", workload: "db", phase: "Running", members })];
  world.fill("pv", 2);
  expect(await world.measure()).toEqual([]);
  expect(world.limits.standbyBytes.get("pv")).toBeGreaterThanOrEqual(statSync(join(world.root, "pv/rows")).size);
  world.volumes = [plain];
  expect(await world.measure()).toEqual([]);
  expect(world.limits.standbyBytes.size).toBe(0);
});

it("pauses longer after a slow measurement, and ends its timer and its watch at a stop", async () => {
  const world = new World();
  await world.measure(10);
  expect([...world.timers.values()]).toEqual([60_000]);
  await world.measure(10_000);
  expect([...world.timers.values()]).toEqual([200_000]);
  world.limits.stop();
  expect([world.timers.size, world.listeners.size]).toEqual([0, 0]);
});

it("raises the quota only of a mounted volume whose size has changed", async () => {
  const world = new World();
  const old = world.volume("mounted", "1Mi");
  const [notify] = world.listeners;
  notify!({ type: "updated", old, object: old });
  notify!({ type: "deleted", object: old });
  notify!({ type: "added", object: world.volume("unused", "3Mi") });
  notify!({ type: "updated", old, object: world.volume("mounted", "2Mi") });
  await expect.poll(() => vi.mocked(limitSize).mock.calls).toEqual([[join(world.root, "mounted"), 2 * MIB]]);
  expect(world.seen).toEqual([]);
});
