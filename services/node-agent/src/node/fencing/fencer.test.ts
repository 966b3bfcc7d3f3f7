import { NODES, type Node, type PersistentVolume, type Pod } from "@trireme/api";
import { ManualClock, sleepOn } from "@trireme/base";
import { FENCED_PODS } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { Fencer, type FencerOptions } from "./fencer.ts";
import { needsFencing } from "./policy.ts";

function pod(spec: Partial<Pod["spec"]> = {}, choice = "true", kind = "StatefulSet"): Pod {
  const ownerReferences = [{ apiVersion: "apps/v1", kind, name: "db", uid: "set", controller: true }];
  const annotations = choice === "" ? {} : { "trireme.dev/fencing": choice };
  return {
    metadata: { name: "db-0", namespace: "a", uid: "u", ownerReferences, annotations },
    spec: { containers: [], ...spec },
  };
}

describe("needsFencing", () => {
  const claim = pod({ volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] });
  const volumes = (spec: object) => [
    { metadata: {}, spec: { claimRef: { namespace: "a", name: "data" }, ...spec } } as PersistentVolume,
  ];

  it.each([
    ["a StatefulSet's pod", false, pod({}, ""), {}],
    ["a ReplicaSet's pod that opts in", true, pod({}, "true", "ReplicaSet"), {}],
    ["a pod that opts out", false, pod({}, "false"), {}],
    ["one node", false, pod(), { nodes: 1 }],
    ["a host path", false, pod({ volumes: [{ name: "a", hostPath: { path: "/a" } }] }), {}],
    ["a selected host", false, pod({ nodeSelector: { "kubernetes.io/hostname": "n" } }), {}],
    ["an unlimited toleration", false, pod({ tolerations: [{ operator: "Exists" }] }), {}],
    ["an unknown volume", false, claim, {}],
    ["a local volume", false, claim, { volumes: volumes({ local: { path: "/a" } }) }],
    ["a shared volume", true, claim, { volumes: volumes({ nfs: {}, accessModes: ["ReadWriteMany"] }) }],
    ["an NFS volume with one writer", false, claim, { volumes: volumes({ nfs: {} }) }],
    ["a disk of a zone", true, claim, { volumes: volumes({ csi: {}, nodeAffinity: {} }) }],
    ["a disk, without the annotation", false, pod(claim.spec, ""), { volumes: volumes({ csi: {} }) }],
  ])("%s: %s", (_, expected, one, change) => {
    expect(needsFencing(one, { nodes: 2, volumes: [], ...change })).toBe(expected);
  });
});

function setUp() {
  const clock = new ManualClock();
  const world = {
    ready: "True",
    announced: null as string | null,
    version: 1,
    readMs: 0,
    periodMs: 12_000,
    failing: "" as "" | "reads" | "writes",
    stored: pod(),
    cached: [pod()],
    armed: undefined as { deadline: number; groups: readonly string[] } | undefined,
  };
  const nodes = {
    async get() {
      if (world.failing === "reads") throw new Error("unreachable");
      if (world.readMs > 0) await sleepOn(clock, world.readMs);
      const annotations = world.announced === null ? {} : { [FENCED_PODS]: world.announced };
      const status = { conditions: [{ type: "Ready", status: world.ready }], nodeInfo: { kubeletVersion: "v1" } };
      return { metadata: { name: "n", resourceVersion: String(world.version), annotations }, status };
    },
    async patch(_: string, { body }: { body: Node }) {
      if (world.failing === "writes") throw new Error("no response");
      world.announced = body.metadata.annotations![FENCED_PODS]!;
      world.version += 1;
      return body;
    },
  };
  const informer = (list: () => unknown[]) => ({ hasSynced: true, list });
  const fencer = new Fencer({
    node: "n",
    client: { resource: (resource: unknown) => (resource === NODES ? nodes : { get: async () => world.stored }) },
    informers: { pods: informer(() => world.cached), nodes: informer(() => [1, 2]), volumes: informer(() => []) },
    periodMs: () => world.periodMs,
    cgroups: { uids: () => ["u"], directoriesOf: (uid: string) => [uid] },
    watchdog: {
      arm: (deadline: number, groups: string[]) => (world.armed = { deadline, groups }),
      disarm: () => (world.armed = undefined),
      revive() {},
    },
    uptime: () => clock.monotonic(),
    clock,
    log: silentLogger,
  } as unknown as FencerOptions);
  const pass = async (seconds: number): Promise<void> => {
    for (let i = 0; i < seconds; i++) {
      await new Promise(setImmediate);
      clock.advance(1000);
    }
    await new Promise(setImmediate);
  };
  return { clock, fencer, pass, world };
}

describe("Fencer", () => {
  it("counts the deadline from the sending of the read", async () => {
    const { clock, fencer, pass, world } = setUp();
    const sentAt = clock.monotonic();
    world.readMs = 1000;
    fencer.start();
    await pass(1);
    expect(world).toMatchObject({ announced: "v1 12 u", armed: { deadline: sentAt + 12_000, groups: ["u"] } });
  });

  it("keeps the deadline ahead while each read takes most of the period", async () => {
    const { clock, fencer, pass, world } = setUp();
    fencer.start();
    await pass(0);
    Object.assign(world, { readMs: 9000, failing: "writes" });
    for (let second = 0; second < 40; second++) {
      await pass(1);
      expect(world.armed!.deadline).toBeGreaterThan(clock.monotonic());
    }
  });

  it("announces a longer period while reads are slow", async () => {
    const { fencer, pass, world } = setUp();
    world.readMs = 3000;
    fencer.start();
    await pass(5);
    world.readMs = 0;
    await pass(50);
    expect(world.announced).toBe("v1 36 u");
    await pass(20);
    expect(world.announced).toBe("v1 12 u");
  });

  it.each([8000, 60_000])("keeps the shorter period until a change to %i ms is announced", async (periodMs) => {
    const { clock, fencer, pass, world } = setUp();
    const leftMs = (): number => world.armed!.deadline - clock.monotonic();
    fencer.start();
    await pass(0);
    Object.assign(world, { periodMs, failing: "writes" });
    await pass(3);
    expect([world.announced, leftMs()]).toEqual(["v1 12 u", Math.min(periodMs, 12_000)]);
    world.failing = "";
    await pass(3);
    expect([world.announced, leftMs()]).toEqual([`v1 ${periodMs / 1000} u`, periodMs]);
  });

  it("extends the deadline while only writes fail", async () => {
    const { fencer, pass, world } = setUp();
    fencer.start();
    await pass(0);
    world.failing = "writes";
    await pass(100);
    await fencer.permit(pod());
  });

  it.each([{ failing: "reads" }, { ready: "Unknown" }])("lets the deadline pass with %o", async (fault) => {
    const { fencer, pass, world } = setUp();
    fencer.start();
    await pass(0);
    const { armed } = Object.assign(world, fault);
    await pass(45);
    expect(world.armed).toEqual(armed);
    await expect(fencer.permit(pod())).rejects.toThrow("fenced");
    Object.assign(world, { failing: "", ready: "True" });
    await pass(3);
    await fencer.permit(pod());
    world.stored = { ...pod(), metadata: { name: "db-0", uid: "replacement" } };
    await expect(fencer.permit(pod())).rejects.toThrow("deleted");
  });

  it("starts no candidate before the first read", async () => {
    const { fencer } = setUp();
    await expect(fencer.permit(pod())).rejects.toThrow("fenced");
    await fencer.permit(pod({}, "false"));
  });

  it("keeps a pod fenced until its node is ready again, although the cut has preceded its announcement", async () => {
    const { fencer, pass, world } = setUp();
    world.failing = "writes";
    fencer.start();
    await pass(1);
    world.failing = "reads";
    await pass(20);
    Object.assign(world, { failing: "", ready: "Unknown", version: 2 });
    await pass(2);
    await expect(fencer.permit(pod())).rejects.toThrow("fenced");
    world.ready = "True";
    await pass(1);
    await expect(fencer.permit(pod())).resolves.toBeUndefined();
  });

  it("guards a pod while its announcement may still commit", async () => {
    const { fencer, pass, world } = setUp();
    world.failing = "writes";
    fencer.start();
    await pass(0);
    world.cached = [pod({}, "false")];
    await pass(5);
    expect(world.armed?.groups).toEqual(["u"]);
    world.version += 1;
    await pass(5);
    expect(world.armed).toBeUndefined();
  });

  it.each(["", "writes"] as const)("disarms at a stop only after the withdrawal (failing: %s)", async (failing) => {
    const { fencer, pass, world } = setUp();
    fencer.start();
    await pass(0);
    world.failing = failing;
    await fencer.stop();
    expect([world.announced, world.armed?.groups]).toEqual(failing === "" ? [null, undefined] : ["v1 12 u", ["u"]]);
  });
});
