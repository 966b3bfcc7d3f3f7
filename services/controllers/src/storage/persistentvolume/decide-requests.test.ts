import {
  HOSTNAME_LABEL,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type VolumeCopies,
  type VolumeData,
} from "@trireme/api";
import * as x from "@trireme/contracts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { updatedClaim, withRequest } from "../../../testing/claims.ts";
import { affinityTo, movedTo } from "../epoch/raise.ts";
import { withAnnotations } from "./claim-decision.ts";
import { decideClaim } from "./decide-claim.ts";
import { failoverCopyOf } from "./failover-copy.ts";

type Changes = Record<string, string | undefined>;

function nodeNamed(name: string): Node {
  const annotations = { [x.LOCAL_PATH_ROOT]: `/${name}` };
  return { metadata: { name, annotations }, status: { conditions: [{ type: "Ready", status: "True" }] } };
}

/** A pod on n1 with the claims `a` and `b`. The controller's decisions are applied at once. */
class World {
  readonly nodes = new Map(["n1", "n2"].map((name) => [name, nodeNamed(name)]));
  readonly claims: Record<string, PersistentVolumeClaim> = {};
  readonly volumes: Record<string, PersistentVolume> = {};
  pods: Pod[];
  ignoresDeletions = false;
  now = 0;

  constructor() {
    const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true }];
    this.pods = [{ metadata: { name: "db", uid: "pod", ownerReferences }, spec: { nodeName: "n1", containers: [] } }];
    for (const name of ["a", "b"]) {
      const claimRef = { name, namespace: "ns", uid: name };
      const bound = { "pv.kubernetes.io/bind-completed": "yes" };
      const annotations = { "pv.kubernetes.io/provisioned-by": x.LOCAL_PATH_PROVISIONER };
      this.claims[name] = { metadata: { ...claimRef, annotations: bound }, spec: { volumeName: name } };
      this.volumes[name] = {
        metadata: { name, annotations, labels: { [HOSTNAME_LABEL]: "n1" } },
        spec: { claimRef, local: { path: `/n1/${name}` }, nodeAffinity: affinityTo(nodeNamed("n1")) },
      };
    }
  }

  annotate(claim: Changes, name = "a"): this {
    this.claims[name] = withAnnotations(this.claims[name]!, claim);
    return this;
  }

  request(request: Partial<x.ReplaceRequest>, name = "a"): this {
    this.claims[name] = withRequest(this.claims[name]!, {
      id: "r",
      source: "snapshot",
      others: ["a", "b"],
      ...request,
    });
    return this;
  }

  withCopies(copies: VolumeCopies, name = "a"): this {
    this.volumes[name] = x.withCopies(this.volumes[name]!, copies);
    return this;
  }

  asFolder(name: string): this {
    const {
      metadata,
      spec: { local: _, ...spec },
    } = this.volumes[name]!;
    const annotations = { [x.BACKUP_FOLDER]: "true" };
    this.volumes[name] = {
      metadata: { ...metadata, annotations },
      spec: { ...spec, hostPath: { path: "/home/data" } },
    };
    return this;
  }

  reconcile(name: string): void {
    const sibling = (one: string) => ({ claim: this.claims[one]!, pods: this.pods });
    const node = (one: string): Node | undefined => this.nodes.get(one);
    const { actions, status } = decideClaim({
      ...sibling(name),
      sibling,
      node,
      volumes: Object.values(this.volumes),
      classes: [],
      now: this.now,
    });
    for (const action of actions) {
      if (action.type === "writeClaim") this.claims[name] = updatedClaim(this.claims[name]!, action.claim);
      if ("volume" in action) this.volumes[action.volume.metadata.name] = action.volume;
      if (action.type === "stopPod" && (action.isForced || !this.ignoresDeletions)) this.pods = [];
    }
    if (status) this.claims[name] = { ...this.claims[name]!, status };
  }

  report(result: Partial<x.PhaseReport> = {}, name = "a"): this {
    const volume = this.volumes[name]!;
    if (!this.nodes.has(x.actingNode(volume) ?? "") || x.phaseReportOf(volume)) return this;
    const { id, phase } = x.replacementOf(volume)!;
    this.volumes[name] = x.withRecord(volume, { report: { id, phase, ...result } });
    return this;
  }

  /** Runs the controller and the agents until both volumes are in a phase, or nothing is left to do. */
  run(until = "never"): this {
    for (let round = 0; round < 60 && !this.phases.every((phase) => phase === until); round++) {
      for (const name of ["b", "a"]) (this.phases[0] === until ? this : this.report({}, name)).reconcile(name);
    }
    return this;
  }

  get phases(): (string | undefined)[] {
    return Object.values(this.volumes).map((volume) => x.replacementOf(volume)?.phase);
  }

  /** The path of each volume, or "blocked". */
  get paths(): string[] {
    return Object.values(this.volumes).map((one) =>
      x.volumeBlockedReason(one) ? "blocked" : (one.spec.local ?? one.spec.hostPath)!.path,
    );
  }

  outcome(id = "r", name = "a"): string {
    expect(x.replaceRequestOf(this.claims[name]!)).toBeUndefined();
    return Object.values(x.progressOf(this.claims[name]!, id) ?? {})
      .join(" ")
      .trim();
  }
}

const AT_HOME = ["/n1/a", "/n1/b"];
const MOVED = ["/n2/a", "/n2/b"];
const MOVE = { source: "move", node: "n2" } as const;

it("does not move a volume away from another project that mounts it", () => {
  const world = new World();
  const spec = { hostPath: { path: "/n1/a" }, claimRef: { namespace: "blog", name: "c" } };
  world.volumes["c"] = { metadata: { name: "c" }, spec };
  expect(world.request(MOVE).run().outcome()).toContain("stays on its node while project blog");
});

it("shows the snapshots on the claim, without those that only a removed node held", () => {
  const snapshots = [
    { id: "a", at: 3000, bytes: 5, holder: "n2" },
    { id: "b", at: 2000, bytes: 5 },
  ];
  const world = new World().withCopies({ snapshots }).run();
  expect(x.snapshotsOfClaim(world.claims["a"]!).map(({ id }) => id)).toEqual(["a", "b"]);
  world.nodes.delete("n2");
  expect(x.snapshotsOfClaim(world.run().claims["a"]!)).toEqual([{ id: "b", at: 2000, bytes: 5 }]);
});

it("excludes a volume from backups as long as its claim asks for that", () => {
  const world = new World().annotate({ [x.BACKUP_EXCLUDED]: "true" }).run();
  expect(x.isBackedUpKind(world.volumes["a"]!)).toBe(false);
  expect(x.isBackedUpKind(world.annotate({ [x.BACKUP_EXCLUDED]: undefined }).run().volumes["a"]!)).toBe(true);
});

describe("a replacement", () => {
  it.each(["Checking", "Preparing"])("that fails while %s stops no pod", (phase) => {
    const world = new World().request({}).run(phase).report({ hasFailed: true, message: "no room" }).run();
    expect([world.outcome(), world.paths, world.pods.length]).toEqual(["Failed no room", AT_HOME, 1]);
  });

  it("does not switch before its pods are gone", () => {
    const world = Object.assign(new World(), { ignoresDeletions: true }).request({}).run();
    expect([...world.phases, ...world.paths]).toEqual(["Stopping", "Stopping", "blocked", "blocked"]);
    expect(world.request(x.NO_REQUEST).run().paths).toEqual(AT_HOME);
    expect(world.outcome()).toBe("Failed the request was withdrawn");
  });

  it.each(["Checking", "Sending", "Preparing", "Stopping", "SendingChanges", "Confirming", "Switching"])(
    "returns to the source if the target dies while %s",
    (phase) => {
      const world = new World().request(MOVE).run(phase);
      world.nodes.delete("n2");
      expect([world.run().outcome(), world.paths]).toEqual([
        'Failed node "n2" is not available NodeUnavailable',
        AT_HOME,
      ]);
    },
  );

  it("waits for a node that is briefly not ready, unless the pods are stopped", () => {
    const away = (phase: string): World => {
      const world = new World().request(MOVE).run(phase);
      const conditions = [{ type: "Ready", status: "Unknown", lastTransitionTime: "1970-01-01T00:00:00Z" }];
      world.nodes.set("n2", { ...nodeNamed("n2"), status: { conditions } });
      return world.run();
    };
    const returning = away("Preparing");
    const lost = away("Preparing");
    expect([returning.phases, returning.pods.length]).toEqual([["Preparing", "Preparing"], 1]);
    returning.nodes.set("n2", nodeNamed("n2"));
    expect(returning.run().phases).toEqual(["Done", "Done"]);
    lost.now = x.OUTAGE_MS;
    for (const world of [lost.run(), away("Confirming")]) expect(world.outcome()).toContain("NodeUnavailable");
  });

  it("keeps half-switched volumes blocked until a restore completes", () => {
    const world = new World().request({}).run("Switching");
    world.nodes.delete("n1");
    world.run().request({ id: "typo", node: "n2" }).run("Checking").report({ hasFailed: true });
    expect(world.run().paths).toEqual(["blocked", "blocked"]);
    expect(world.request({ id: "again", node: "n2" }).run().paths).toEqual(MOVED);
  });

  it("does not move half-switched volumes, which would unblock them", () => {
    const world = new World().request({}).run("Switching").report({ hasFailed: true }).run();
    world.request({ ...MOVE, id: "move" }).run();
    expect([world.outcome("move"), world.paths[0]]).toEqual(["Failed volume a is incomplete: restore it", "blocked"]);
  });

  it("does not wait for the pods of a lost node, and removes them once the volumes have left it", () => {
    const world = Object.assign(new World(), { ignoresDeletions: true });
    world.nodes.set("n1", { ...nodeNamed("n1"), status: {} });
    Object.assign(world.pods[0]!.metadata, { deletionGracePeriodSeconds: 30 });
    world.request({ id: "fails", node: "n2" }).run("Confirming").report({ hasFailed: true });
    expect(world.run().pods).toHaveLength(1);
    expect([world.request({ node: "n2" }).run().paths, world.pods]).toEqual([MOVED, []]);
    expect(x.recordOf(world.volumes["b"]!).ended).toEqual([{ epoch: 0, home: "n1", outcome: "Abandoned", at: 0 }]);
  });

  it.each([
    ["VolumeNotEmpty", "VolumeNotEmpty"],
    ["OfLaterRelease", undefined],
  ])("shows the reason of an agent's failure if it is known: %s", (reason, shown) => {
    const world = new World()
      .request({})
      .run("Checking")
      .report({ hasFailed: true, reason: reason as never })
      .run();
    expect(x.progressOf(world.claims["a"]!, "r")?.reason).toBe(shown);
  });

  it("takes a folder of a machine to another node only after a loss, and not to its old path", () => {
    const world = new World().asFolder("b");
    expect(world.request({ node: "n2" }).run().outcome()).toContain("stays there");
    world.nodes.delete("n1");
    expect(world.request({ id: "lost", node: "n2" }).run().paths).toEqual(MOVED);
  });

  it("does not replace a read-only folder, unless its machine is lost", () => {
    const world = new World().asFolder("b");
    world.volumes["b"]!.metadata.annotations![x.READ_ONLY_FOLDER] = "true";
    expect(world.request({}).run().outcome()).toContain("volume b is read-only");
    world.nodes.delete("n1");
    expect(world.request({ id: "lost", node: "n2" }).run().paths).toEqual(MOVED);
  });

  it("abandons the folder of a lost node, although the node of another volume takes part", () => {
    const world = new World();
    world.volumes["b"] = movedTo(world.volumes["b"]!, nodeNamed("lost"));
    const { volumes } = world.request({ node: "n2" }).run();
    expect(Object.values(volumes).map((one) => x.recordOf(one).ended?.[0]?.outcome)).toEqual(["Replaced", "Abandoned"]);
  });

  it("gives the backups of a folder that all nodes share to the node that has restored it after a loss", () => {
    const world = new World().asFolder("b");
    delete world.volumes["b"]!.spec.nodeAffinity;
    world.nodes.delete("n1");
    expect(world.request({ node: "n2" }).run().paths).toEqual(["/n2/a", "/home/data"]);
    expect(x.backupNodeOf(world.volumes["b"]!)).toBe("n2");
  });

  it("is undone on the node that keeps the folders", () => {
    const world = new World().request({ node: "n2" }).run();
    expect(world.paths).toEqual(MOVED);
    expect(world.request({ id: "undo", source: "kept", ref: "r" }).run().paths).toEqual(AT_HOME);
  });

  it("waits for the end of an upload, and fails without its pod", () => {
    const world = new World().request({ id: "pod", source: "upload", others: [] }).run();
    expect(world.phases[0]).toBe("Receiving");
    world.pods = [];
    expect(world.run().outcome("pod")).toBe("Failed the upload was interrupted");
  });

  it.each<[string, (world: World) => unknown]>([
    ["no controller would restart", ({ pods }) => Object.assign(pods[0]!.metadata, { ownerReferences: [] })],
    ["cordoned", ({ nodes }) => nodes.set("n1", { ...nodeNamed("n1"), spec: { unschedulable: true } })],
    [
      "taint gpu",
      ({ nodes }) => Object.assign(nodes.get("n1")!, { spec: { taints: [{ key: "gpu", effect: "NoSchedule" }] } }),
    ],
    ['has no node "n3"', (world) => world.request({ node: "n3" })],
    ["node selector", ({ pods }) => Object.assign(pods[0]!.spec, { nodeSelector: { disk: "ssd" } })],
    [
      "before the restore of the cluster",
      ({ volumes }) => Object.assign(volumes["a"]!.metadata, { resourceVersion: "1000000007" }),
    ],
    ["volume b has no folder yet", ({ volumes }) => Object.assign(volumes["b"]!.spec.claimRef!, { uid: "foreign" })],
  ])("is refused: %s", (reason, change) => {
    const world = new World().request({});
    change(world);
    expect(world.run().outcome()).toContain(reason);
    expect(world.pods).toHaveLength(1);
  });

  it("does not mix with another one, in any order of the steps", async () => {
    const step = fc.tuple(fc.constantFrom("a", "b"), fc.boolean());
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
        const world = new World().request(MOVE).request({ id: "other" }, "b");
        for (const [name, isAgent] of steps) {
          if (isAgent) world.report({}, name);
          else world.reconcile(name);
          const ids = Object.values(world.volumes).flatMap((one) => x.activeReplacementOf(one)?.id ?? []);
          expect(new Set(ids).size).toBeLessThan(2);
        }
        expect(world.run().paths).toEqual(world.outcome().startsWith("Done") ? MOVED : AT_HOME);
        expect(world.outcome() + world.outcome("other", "b")).toContain("Done");
      }),
    );
  });
});

describe("after a restore of the cluster's state", () => {
  function checking(check: VolumeData["check"]): World {
    const world = new World();
    for (const [name, volume] of Object.entries(world.volumes)) {
      volume.metadata.resourceVersion = "2";
      world.volumes[name] = x.withRecord(volume, { check });
    }
    return world.run();
  }

  it("a volume whose folder may be outdated starts no request, and limits its wait", () => {
    const world = checking({ phase: "Waiting", waitingFor: ["n3"] });
    expect(world.request({}).run().phases).toEqual([undefined, undefined]);
    expect(Object.values(world.volumes).map((one) => x.recordOf(one).check?.since)).toEqual([0, 0]);
  });

  it("a newer folder stops the pods while other nodes may still report, and an early move chooses none", () => {
    const world = checking({ phase: "Waiting", waitingFor: ["n3"], newer: [{ node: "n2", epoch: 3 }] });
    expect(world.pods).toEqual([]);
    expect(world.request(MOVE).run().paths).toEqual(["blocked", "blocked"]);
    for (const [name, volume] of Object.entries(world.volumes))
      world.volumes[name] = x.withRecord(volume, { check: { phase: "Conflict", newer: [{ node: "n2", epoch: 3 }] } });
    expect(world.run().outcome()).toMatch(/^Failed .*first run/);
  });

  it("the choice of the home says that it rejects newer data", () => {
    const world = checking({ phase: "Conflict", newer: [{ node: "n2", epoch: 3 }] });
    expect(
      world
        .request({ ...MOVE, node: "n1" })
        .run()
        .outcome(),
    ).toContain("rejected the newer data on n2");
  });

  it("a restore does not decide a conflict", () => {
    const world = checking({ phase: "Conflict", newer: [{ node: "n2", epoch: 3 }] });
    expect(world.request({ node: "n2" }).run().outcome()).toMatch(/^Failed .*tri volume move a -p ns --to NODE/);
  });

  it("a hand-over does not decide a conflict", () => {
    const world = checking({ phase: "Conflict", newer: [{ node: "n2", epoch: 3 }] }).request({
      ...MOVE,
      isHandOver: true,
    });
    expect(world.run().outcome()).toMatch(/^Failed .*first run/);
  });

  it("a conflict stops the pods, and a move to the newer folder chooses it without a copy", () => {
    const world = checking({ phase: "Conflict", newer: [{ node: "n2", epoch: 3 }] });
    expect([world.pods, world.paths]).toEqual([[], ["blocked", "blocked"]]);
    expect(world.request(MOVE).run().outcome()).toMatch(/^Done continues from the data on node n2/);
    expect([world.paths, world.phases]).toEqual([MOVED, [undefined, undefined]]);
    expect(Object.values(world.volumes).map(x.epochOf)).toEqual([4, 4]);
  });

  it("the choice of another node's folder removes the pod of the lost node, which would block its successor", () => {
    const world = checking({ phase: "Conflict", newer: [{ node: "n2", epoch: 3 }] });
    Object.assign(world, { pods: new World().pods, ignoresDeletions: true });
    Object.assign(world.pods[0]!.metadata, { deletionGracePeriodSeconds: 30 });
    world.nodes.set("n1", { ...nodeNamed("n1"), status: {} });
    expect(world.run().pods).toHaveLength(1);
    expect(world.request(MOVE).run().pods).toEqual([]);
  });

  it("that pod is also removed if its volume was once restored with another, which stays on the lost node", () => {
    const world = new World().request({}).run();
    Object.assign(world, { pods: new World().pods, ignoresDeletions: true });
    Object.assign(world.pods[0]!.metadata, { deletionGracePeriodSeconds: 30 });
    Object.assign(world.pods[0]!.spec, { volumes: [{ name: "b", persistentVolumeClaim: { claimName: "b" } }] });
    world.nodes.set("n1", { ...nodeNamed("n1"), status: {} });
    expect(world.run().pods).toHaveLength(1);
    world.volumes["b"] = movedTo(world.volumes["b"]!, nodeNamed("n2"));
    expect(world.run().pods).toEqual([]);
  });
});

describe("a failover", () => {
  const FAILOVER = { ref: "0a", node: "n2", isFailover: true };
  const copiesOf = (name: string, more = {}): VolumeCopies => {
    const copy = { id: `0${name}`, at: 1000, bytes: 1, holder: "n2" };
    return { fresh: { copy, fenceMs: 120_000, revision: 1, ...more } };
  };
  function afterLoss(): World {
    const world = new World();
    for (const name of ["a", "b"]) {
      const { metadata, spec } = world.volumes[name]!;
      world.volumes[name] = { metadata: { ...metadata, resourceVersion: "2" }, spec, status: { phase: "Bound" } };
      world.annotate({ [x.MAX_LOSS]: "2m" }, name).withCopies(copiesOf(name), name);
    }
    world.nodes.delete("n1");
    return world.run();
  }

  it("switches to the copies, records what is left behind, and drops the guarantee", () => {
    const world = afterLoss().request(FAILOVER).run();
    expect(world.paths).toEqual(MOVED);
    expect(x.recordOf(world.volumes["b"]!)).toMatchObject({
      epoch: 1,
      operation: { snapshots: [{ id: "0a" }, { id: "0b" }] },
      ended: [{ home: "n1", outcome: "Abandoned", lost: { from: 1000, to: 121_000 } }],
    });
    expect(Object.values(world.volumes).map(x.copyRecordOf)).toEqual([{}, {}]);
  });

  it("discards nothing if the node returns before the switch", () => {
    const world = afterLoss().request(FAILOVER).run("Confirming");
    world.nodes.set("n1", nodeNamed("n1"));
    expect([world.run().outcome(), world.paths]).toEqual(["Failed node n1 has returned with its data", AT_HOME]);
  });

  it.each([
    ["the node has withdrawn its guarantee", { fenceMs: undefined }, "2"],
    ["the record is from before a restore of the cluster", {}, "2000000000"],
  ])("discards nothing if %s, unless a user names the copy", (_, more, resourceVersion) => {
    const world = afterLoss().withCopies(copiesOf("b", more), "b");
    world.volumes["b"] = { ...world.volumes["b"]!, metadata: { ...world.volumes["b"]!.metadata, resourceVersion } };
    expect([world.request(FAILOVER).run().outcome(), world.paths]).toEqual([
      expect.stringContaining("max_loss"),
      AT_HOME,
    ]);
    expect(world.request({ ...FAILOVER, id: "s", isFailover: false }).run().paths).toEqual(MOVED);
  });

  it("discards nothing while the epoch is being checked", () => {
    const world = afterLoss();
    world.volumes["b"] = x.withRecord(world.volumes["b"]!, { check: { phase: "Waiting" } });
    expect(failoverCopyOf(world.volumes["b"])).toBeUndefined();
    expect(world.request(FAILOVER).run().phases).toEqual([undefined, undefined]);
  });

  it("cannot undo a restore in place", () => {
    const world = afterLoss();
    world.nodes.set("n1", nodeNamed("n1"));
    expect(Object.values(world.request({}).run().volumes).map(x.freshCopyOf)).toEqual([undefined, undefined]);
  });
});

it("shows on the claim of a folder whether it is read-only", () => {
  const world = new World().asFolder("a");
  const markWith = (isReadOnly: string | undefined): string | undefined => {
    world.volumes["a"] = withAnnotations(world.volumes["a"]!, { [x.READ_ONLY_FOLDER]: isReadOnly });
    return world.run().claims["a"]!.metadata.annotations?.[x.READ_ONLY_CLAIM];
  };
  expect([undefined, "true", undefined].map(markWith)).toEqual([undefined, "true", undefined]);
});
