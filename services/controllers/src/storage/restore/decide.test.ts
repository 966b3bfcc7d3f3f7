/**
 * Goal: a restore is atomic across nodes. Method: the decisions of the restore and of the volume controller, in any
 * order, with agents that only report. `db` is on n1 and `uploads` on n2, each with a pod.
 */
import {
  HOSTNAME_LABEL,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Project,
  type ProjectRestore,
  type ProjectRestoreSpec,
  type ProjectStatus,
  isNodeReady,
} from "@trireme/api";
import * as x from "@trireme/contracts";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { updatedClaim, withRequest } from "../../../testing/claims.ts";
import { affinityTo } from "../epoch/raise.ts";
import { decideClaim } from "../persistentvolume/decide-claim.ts";
import { decideParts, decideRestore } from "./decide.ts";
import { sortRequests } from "./requests.ts";
import type { Observed } from "./start.ts";

const HOMES = { db: "n1", uploads: "n2" };
const NAMES = ["db", "uploads"] as const;
const listed = (name: string, ...seconds: number[]): x.VolumeSnapshot[] =>
  seconds.map((second) => ({ id: `${name}${second}`, at: second * 1000 }));

function nodeNamed(name: string): Node {
  const annotations = { [x.LOCAL_PATH_ROOT]: `/${name}` };
  return { metadata: { name, annotations }, status: { conditions: [{ type: "Ready", status: "True" }] } };
}

class World {
  readonly nodes = new Map(["n1", "n2"].map((name) => [name, nodeNamed(name)]));
  readonly claims: Record<string, PersistentVolumeClaim> = {};
  readonly volumes: Record<string, PersistentVolume> = {};
  readonly pods: Record<string, Pod[]> = {};
  /** What each volume holds. */
  readonly data: Record<string, string> = { db: "live", uploads: "live" };
  restores: ProjectRestore[] = [];
  project: Project | undefined;
  /** The volume and the phase in which an agent fails. */
  fault = "";
  revision = 0;
  now = 0;

  constructor(lists = { db: [2, 1], uploads: [2, 1] }) {
    const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "s", uid: "s", controller: true }];
    for (const name of NAMES) {
      const claimRef = { name, namespace: "ns", uid: name };
      const nodeName = HOMES[name];
      const annotations = { "pv.kubernetes.io/provisioned-by": x.LOCAL_PATH_PROVISIONER };
      this.pods[name] = [{ metadata: { name, ownerReferences }, spec: { nodeName, containers: [] } }];
      this.claims[name] = {
        metadata: { ...claimRef, annotations: { "pv.kubernetes.io/bind-completed": "yes" } },
        spec: { volumeName: name },
      };
      this.volumes[name] = {
        metadata: { name, annotations, labels: { [HOSTNAME_LABEL]: nodeName } },
        spec: { claimRef, local: { path: `/${name}` }, nodeAffinity: affinityTo(nodeNamed(nodeName)) },
        status: { data: { copies: { snapshots: listed(name, ...lists[name]) } } },
      };
      this.bind(name);
    }
  }

  request(spec: ProjectRestoreSpec = {}, metadata = {}): this {
    const name = `r${this.restores.length + 1}`;
    const creationTimestamp = "1970-01-01T00:00:00Z";
    this.restores.push({ metadata: { name, uid: name, resourceVersion: "0", creationTimestamp, ...metadata }, spec });
    return this;
  }

  coordinate(): void {
    const { restores, project, revision, now } = this;
    const observed: Observed = {
      restores,
      project,
      revision,
      now,
      backups: [],
      pods: [],
      claims: Object.values(this.claims),
      volume: (name) => this.volumes[name],
      node: (name) => this.nodes.get(name),
    };
    const { open } = sortRequests(restores);
    // One write at a time, as if the leader changed after each.
    const [change] = decideParts(observed, open[0]);
    const next = restores.map((one) =>
      open.includes(one) ? { ...one, status: decideRestore(observed, one, open[0]!) } : one,
    );
    if (JSON.stringify(next) !== JSON.stringify(restores)) this.restores = next;
    else if (change) {
      const { claim, request } = change;
      this.claims[claim.metadata.name] = withRequest(claim, request);
    }
  }

  bind(name: string): void {
    const sibling = (one: string) => ({ claim: this.claims[one]!, pods: this.pods[one]! });
    const node = (one: string): Node | undefined => this.nodes.get(one);
    const volumes = Object.values(this.volumes);
    const { actions, status } = decideClaim({ ...sibling(name), sibling, node, volumes, classes: [], now: this.now });
    for (const action of actions) {
      if (action.type === "writeClaim") this.claims[name] = updatedClaim(this.claims[name]!, action.claim);
      if ("volume" in action) this.volumes[action.volume.metadata.name] = action.volume;
      if (action.type === "stopPod") this.pods[action.pod.metadata.name] = [];
    }
    if (status) this.claims[name] = { ...this.claims[name]!, status };
  }

  work(name: string): void {
    const volume = this.volumes[name]!;
    const node = this.nodes.get(x.actingNode(volume) ?? "");
    if (node === undefined || !isNodeReady(node) || x.phaseReportOf(volume)) return;
    const { id, phase, ref, source, volumes } = x.replacementOf(volume)!;
    if (volumes[0] !== name || volumes.some((one) => x.replacementOf(this.volumes[one]!)?.phase !== phase)) return;
    const snapshots = x.snapshotSet(
      volumes.map((one) => x.snapshotsOf(this.volumes[one]!)),
      ref,
    );
    const hasFailed = this.fault === `${name} ${phase}`;
    if (phase === "Switching" && !hasFailed)
      for (const one of volumes) this.data[one] = source === "kept" ? `before ${ref}` : `${snapshots![0]!.at / 1000}`;
    const report = { id, phase, snapshots, hasFailed, message: hasFailed ? "no room" : "restored" };
    this.volumes[name] = x.withRecord(volume, { report });
  }

  run(until = (): boolean => false): this {
    for (let round = 0; round < 80 && !until(); round++) {
      for (const name of NAMES) {
        this.work(name);
        this.bind(name);
      }
      this.coordinate();
    }
    return this;
  }

  /** The data that a pod can mount. */
  get usable(): string[] {
    const isUsable = (one: PersistentVolume): boolean =>
      !x.volumeBlockedReason(one) && this.nodes.has(one.metadata.labels![HOSTNAME_LABEL]!);
    return NAMES.filter((name) => isUsable(this.volumes[name]!)).map((name) => this.data[name]!);
  }

  get outcome(): string {
    const { phase, reason, step } = this.restores.at(-1)!.status ?? {};
    return reason ?? (phase === "Running" ? step! : phase!);
  }
}

it("restores one set on all nodes, and one undo returns every volume", () => {
  const world = new World().request({ backup: "db1" }).run();
  expect([world.outcome, world.usable]).toEqual(["Succeeded", ["1", "1"]]);
  expect([world.request({ undo: "r1" }).run().outcome, world.usable]).toEqual([
    "Succeeded",
    ["before r1", "before r1"],
  ]);
});

it.each([
  ["Preparing", "Cancelled", "live"],
  ["Stopping", "Cancelled", "live"],
  ["Switching", "Succeeded", "2"],
])("a cancellation in the step %s ends as %s, on all volumes", (step, outcome, data) => {
  const world = new World().request();
  world.run(() => world.outcome === step);
  const [restore] = world.restores;
  Object.assign(restore!.metadata, x.cancelPatch(restore!).body.metadata);
  expect([world.run().outcome, world.usable]).toEqual([outcome, [data, data]]);
});

it("never offers old and restored volumes together, in any order of the steps and with any fault", async () => {
  const act = fc.constantFrom("coordinate", "bind", "work", "coordinate", "bind", "work");
  const steps = fc.array(fc.tuple(act, fc.constantFrom(...NAMES)), { minLength: 250, maxLength: 250 });
  const fault = fc.constantFrom("", "uploads Preparing", "db Confirming", "uploads Switching");
  await fc.assert(
    fc.property(steps, fault, fc.nat(400), (order, fails, lossAt) => {
      const world = Object.assign(new World().request(), { fault: fails });
      for (const [index, [action, name]] of order.entries()) {
        if (index === lossAt) world.nodes.delete("n2");
        world[action](name);
        // A volume that is still blocked must not return with its old data.
        const hasSwitched = Object.values(world.data).includes("2");
        const isOld = (one: string): boolean =>
          world.data[one] === "live" && !x.volumeBlockedReason(world.volumes[one]!);
        if (hasSwitched && NAMES.some(isOld)) return false;
      }
      const isClean = !["Succeeded", "SwitchFailed"].includes(world.run().outcome);
      if (isClean) expect(world.data).toEqual({ db: "live", uploads: "live" });
      expect(new Set(world.usable).size).toBeLessThan(2);
      expect(Object.values(world.claims).map(x.replaceRequestOf)).toEqual([undefined, undefined]);
      return true;
    }),
    { numRuns: 40 },
  );
});

it("stops no pod until every node has filled its folder", () => {
  const world = new World().request();
  for (let i = 0; i < 30; i++) {
    world.coordinate();
    world.work("db");
    for (const name of NAMES) world.bind(name);
  }
  world.fault = "uploads Preparing";
  expect([world.run().outcome, world.usable]).toEqual(["VolumeFailed", ["live", "live"]]);
  expect(Object.values(world.pods).flat()).toHaveLength(2);
  expect(world.request({ undo: "r1" }).run().outcome).toBe("NoKeptData");
});

it("keeps a volume blocked whose node dies after the commit", () => {
  const world = new World().request();
  world.run(() => world.outcome === "Switching").nodes.delete("n2");
  expect([world.run().outcome, world.data.db]).toEqual(["SwitchFailed", "2"]);
  expect(x.volumeBlockedReason(world.volumes["uploads"]!)).toBeDefined();
});

/** Returns a restore that brings `uploads` to n3, which has gone down between the commit and its switch. */
function withTargetDown(): World {
  const world = new World();
  world.nodes.set("n3", nodeNamed("n3"));
  world.request({ nodes: { uploads: "n3" } }).run(() => world.outcome === "Switching");
  world.nodes.set("n3", { ...nodeNamed("n3"), status: {} });
  return world.run();
}

it("waits for the new node of a volume that goes down after the commit (seed 423232 of sim-data)", () => {
  const world = withTargetDown();
  expect([world.outcome, world.usable]).toEqual(["Switching", ["2"]]);
  expect(world.restores[0]!.status!.message).toMatch(/^waiting for node n3, .*tri node recover n3/);
  world.nodes.set("n3", nodeNamed("n3"));
  world.coordinate();
  expect(world.restores[0]!.status!.message).toBe(x.phaseRule("Switching").text);
  expect([world.run().outcome, world.usable]).toEqual(["Succeeded", ["2", "2"]]);
});

it("leaves the earlier data usable, and says so, if that node is removed", () => {
  const world = withTargetDown();
  world.nodes.delete("n3");
  expect([world.run().outcome, world.usable]).toEqual(["SwitchFailed", ["2", "live"]]);
});

it.each<[string, ConstructorParameters<typeof World>[0], ProjectRestoreSpec, string[]]>([
  ["one volume only", undefined, { volumes: ["db"] }, ["2", "live"]],
  ["backups without a common instant", { db: [3], uploads: [2] }, {}, ["3", "2"]],
  ["a volume that the set lacks", { db: [2, 1], uploads: [2] }, { backup: "db1" }, ["1", "live"]],
])("mixes instants only on request: %s", (_, lists, spec, data) => {
  const world = new World(lists).request(spec).run();
  expect([world.outcome, world.usable]).toEqual(["MixedInstants", ["live", "live"]]);
  expect(world.request({ ...spec, mixInstants: true }).run().usable).toEqual(data);
});

it("fails if the nodes find newest snapshots of different instants", () => {
  const world = new World().request();
  world.coordinate();
  world.volumes["db"] = x.withCopies(world.volumes["db"]!, { snapshots: listed("db", 3, 2) });
  expect([world.run().outcome, world.usable]).toEqual(["NoCommonSnapshot", ["live", "live"]]);
});

it("restores the newest snapshots of named volumes, although a claim does not list its own yet", () => {
  const world = new World({ db: [3, 1], uploads: [1] }).request({ volumes: [...NAMES] });
  world.coordinate();
  world.volumes["uploads"] = x.withCopies(world.volumes["uploads"]!, { snapshots: listed("uploads", 3, 1) });
  expect(world.run().usable).toEqual(["3", "3"]);
});

it("restores a lost volume beside a surviving one, and undoes only the latter", () => {
  const world = new World().request({ nodes: { uploads: "n1" } });
  world.nodes.delete("n2");
  expect(world.run().usable).toEqual(["2", "2"]);
  expect(world.request({ undo: "r1", mixInstants: true }).run().usable).toEqual(["before r1", "2"]);
});

it("gives each request its own outcome", () => {
  const world = new World().request().request().run();
  expect(world.restores.map(({ status }) => status?.reason ?? status?.phase)).toEqual(["Succeeded", "Busy"]);
  expect(world.request({ backup: "typo" }).run().outcome).toBe("NoSnapshot");
});

it.each<{ now?: number; revision?: number }>([{ now: 3600_000 }, { revision: 1_000_000_007 }])(
  "does not start an old request: %j",
  (change) => {
    const world = Object.assign(new World().request(), change).run();
    expect([world.outcome, world.usable]).toEqual(["Expired", ["live", "live"]]);
  },
);

it("is cancelled by its deletion", () => {
  const world = new World().request();
  world.run(() => world.usable.length === 0).restores = [];
  expect(world.run().usable).toEqual(["live", "live"]);
});

it.each([
  [{ step: "Plan", data: { type: "Restore" } }, "Succeeded", "2"],
  [{ step: "Done" }, "Cancelled", "live"],
])("switches for a release only once its workloads are gone: %j", (later, outcome, data) => {
  const releasing = (release: object): Project => ({
    metadata: { name: "ns" },
    spec: { restore: { name: "r1" } },
    status: { release } as ProjectStatus,
  });
  const world = new World().request({}, { ownerReferences: [{ kind: "Project", controller: true }] });
  world.project = releasing({ step: "Plan", data: { type: "Restore", stopping: ["web"] } });
  expect([world.run().outcome, world.usable]).toEqual(["Waiting", []]);
  world.project = releasing(later);
  expect([world.run().outcome, world.usable]).toEqual([outcome, [data, data]]);
});

it("keeps the 20 newest finished requests", () => {
  const world = new World();
  for (let i = 0; i < 22; i++) world.request({ backup: "typo" }).coordinate();
  expect(sortRequests(world.request().restores).surplus.map(({ metadata }) => metadata.name)).toEqual(["r1", "r2"]);
});
