import type { Pod } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { CONFIG_CHECKSUM, FILES_CHECKSUM } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import type { EnvironmentSources } from "../../model/spec/environment.ts";
import { LiveFiles } from "./live-files.ts";

/** Test fixture that fakes the watched objects and records the resulting writes. */
class World {
  readonly clock = new ManualClock();
  readonly open = new Set<string>();
  readonly writes: string[] = [];
  readonly objects = new Map<string, string>();
  private readonly listeners = new Map<string, () => void>();
  /** If set, writes block until this promise resolves. */
  hold: Promise<void> | undefined;
  failing = false;
  checksum: string | undefined;
  readonly live = new LiveFiles({
    watcher: {
      watch: ({ kind, name }, namespace, onChange) => {
        const key = `${kind}/${namespace}/${name}`;
        this.open.add(key);
        this.listeners.set(key, onChange);
        const { objects } = this;
        const checksum = (): string | undefined => this.checksum;
        return {
          hasSynced: true,
          get data() {
            const value = objects.get(key);
            return value === undefined ? undefined : new Map([["k", Buffer.from(value)]]);
          },
          get checksum() {
            return checksum();
          },
          stop: () => void this.open.delete(key),
        };
      },
    },
    host: { environmentSources: () => ({}) as EnvironmentSources },
    volumes: {
      refresh: async (pod, _, lookup) => {
        const text = lookup({ kind: "ConfigMap", name: "c" })?.get("k")?.toString() ?? "absent";
        await this.hold;
        if (this.failing) throw new Error("disk full");
        this.writes.push(`${pod.metadata.uid} ${text} ${pod.metadata.labels?.["l"] ?? ""}`.trim());
      },
    },
    clock: this.clock,
    log: silentLogger,
  });

  set(value: string): void {
    this.objects.set("ConfigMap/ns/c", value);
    this.listeners.get("ConfigMap/ns/c")?.();
  }

  async settle(): Promise<void> {
    for (let i = 0; i < 20; i++) await Promise.resolve();
  }
}

const pod = (uid: string, labels: Record<string, string> = {}): Pod => ({
  metadata: { name: uid, namespace: "ns", uid, labels },
  spec: {
    containers: [],
    volumes: [
      { name: "a", configMap: { name: "c" } },
      { name: "b", projected: { sources: [{ secret: { name: "s" } }, { configMap: { name: "c" } }] } },
    ],
  },
});

describe("LiveFiles", () => {
  it("watches each object once while a pod refers to it", async () => {
    const { live, open } = new World();
    live.follow(pod("p1"));
    live.follow(pod("p2"));
    live.follow({ ...pod("p3"), spec: { containers: [], volumes: [{ name: "e", emptyDir: {} }] } });
    expect([...open].toSorted()).toEqual(["ConfigMap/ns/c", "Secret/ns/s"]);
    await live.drop("p1");
    expect(open.size).toBe(2);
    await live.drop("p2");
    expect(open.size).toBe(0);
  });

  it("updates all pods after a change of an object, and one pod after a change of its labels", async () => {
    const world = new World();
    world.set("1");
    world.live.follow(pod("p1"));
    world.live.follow(pod("p2"));
    await world.settle();
    world.writes.length = 0;
    world.set("2");
    await world.settle();
    expect(world.writes).toEqual(["p1 2", "p2 2"]);
    world.live.update(pod("p1", { l: "x" }));
    world.live.update(pod("p2"));
    world.live.update(pod("other", { l: "x" }));
    await world.settle();
    expect(world.writes.slice(2)).toEqual(["p1 2 x"]);
  });

  it("writes the newest state after changes during a write", async () => {
    const world = new World();
    let free = (): void => {};
    world.hold = new Promise((resolve) => (free = resolve));
    world.live.follow(pod("p1"));
    for (const value of ["1", "2", "3"]) world.set(value);
    free();
    await world.settle();
    expect(world.writes).toEqual(["p1 absent", "p1 3"]);
  });

  it("retries after a failure, and waits for the last write of a dropped pod", async () => {
    const world = new World();
    world.failing = true;
    world.live.follow(pod("p1"));
    await world.settle();
    world.failing = false;
    world.clock.advance(5_000);
    await world.settle();
    expect(world.writes).toEqual(["p1 absent"]);
    let free = (): void => {};
    world.hold = new Promise((resolve) => (free = resolve));
    world.set("1");
    let dropped = false;
    const drop = world.live.drop("p1").then(() => (dropped = true));
    await world.settle();
    expect(dropped).toBe(false);
    free();
    await drop;
    world.set("2");
    await world.settle();
    expect(world.writes).toEqual(["p1 absent", "p1 1"]);
  });
});

it("gives a pod the files of its own release and manual edits, but not those of another release", async () => {
  const world = new World();
  const annotations = { [CONFIG_CHECKSUM]: "any", [FILES_CHECKSUM]: "0,1" };
  world.set("good");
  world.live.follow({ ...pod("a"), metadata: { ...pod("a").metadata, annotations } });
  for (const [value, checksum] of [
    ["typo", "2"],
    ["restored", "1"],
    ["edited", "1"],
  ] as const) {
    await world.settle();
    world.checksum = checksum;
    world.set(value);
  }
  await world.settle();
  expect(world.writes).toEqual(["a good", "a restored", "a edited"]);
});

it("closes its watches and retries no write after a stop", async () => {
  const world = new World();
  world.failing = true;
  world.live.follow(pod("a"));
  await world.settle();
  world.failing = false;
  world.live.stop();
  world.set("new");
  world.clock.advance(3600_000);
  await world.settle();
  expect([world.open.size, world.writes]).toEqual([0, []]);
});
