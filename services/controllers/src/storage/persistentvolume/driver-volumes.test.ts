/** Goal: requests and deletions for CSI and NFS volumes. Method: both controllers' decisions, applied one at a time. */
import {
  ACCESS_MODES,
  CSI_NODE_ID_ANNOTATION,
  HOSTNAME_LABEL,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  mayRebind,
} from "@trireme/api";
import * as x from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import { describe, expect, it } from "vitest";
import { updatedClaim, withRequest } from "../../../testing/claims.ts";
import { type ClaimAction, PROVISIONED_BY, withAnnotations } from "./claim-decision.ts";
import { decideClaim } from "./decide-claim.ts";
import { decideVolume } from "./decide-volume.ts";
import { decideMountPod } from "./mount-pod.ts";

const DAY = 86_400_000;
const namespace = { metadata: { name: "ns", uid: "ns" } };
const classes = [
  { metadata: { name: "local" }, provisioner: x.LOCAL_PATH_PROVISIONER, volumeBindingMode: "WaitForFirstConsumer" },
  { metadata: { name: "files", annotations: { [ACCESS_MODES]: "ReadWriteOnce,ReadWriteMany" } }, provisioner: "d" },
  { metadata: { name: "disks" }, provisioner: "d" },
];
const claimRef = { name: "db", namespace: "ns", uid: "c" };
const MOVE = { source: "class", ref: "local" } as const;
const ON_N1 = { id: "r", node: "n1", since: 0, revision: 0 };

function claimOf(metadata: object, storage = "1Gi"): PersistentVolumeClaim {
  const spec = { storageClassName: "cloud", resources: { requests: { storage } } };
  return { metadata: { ...claimRef, ...metadata }, spec };
}

function podOn(nodeName: string): Pod {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true }];
  const containers = [{ name: "c", volumeMounts: [{ name: "v", mountPath: "/v" }] }];
  const spec = { nodeName, containers, volumes: [{ name: "v", persistentVolumeClaim: { claimName: "db" } }] };
  return { metadata: { name: "app", ownerReferences }, spec, status: { phase: "Running" } };
}

/** A project's pod on n2 with the claim `db`, whose driver has rounded its size up. */
class World {
  readonly claims = new Map<string, PersistentVolumeClaim>();
  readonly volumes = new Map<string, PersistentVolume>();
  readonly pods = new Map([["app", podOn("n2")]]);
  ready = ["n1", "n2"];
  now = 0;
  isBackingUp = false;

  constructor(source: object = { csi: { driver: "d", volumeHandle: "h" } }, project = "ns") {
    const spec = { claimRef, storageClassName: "cloud", capacity: { storage: "10Gi" }, ...source };
    this.volumes.set("disk", {
      metadata: { name: "disk", annotations: { [PROVISIONED_BY]: "d" } },
      spec: { ...spec, persistentVolumeReclaimPolicy: "Delete" },
      status: { data: { copies: { snapshots: [{ id: "s", at: 1000 }] } } },
    });
    this.claims.set("db", claimOf({ labels: { [x.PART_OF_LABEL]: project } }));
    this.run();
  }

  get claim(): PersistentVolumeClaim {
    return this.claims.get("db")!;
  }

  get disk(): PersistentVolume {
    return this.volumes.get("disk")!;
  }

  get outcome(): string {
    return Object.values(x.progressOf(this.claim, "r") ?? {})
      .join(" ")
      .trim();
  }

  annotate(key: string, value: string): this {
    this.claims.set("db", withAnnotations(this.claim, { [key]: value }));
    return this;
  }

  request(request: Partial<x.ReplaceRequest> = {}): this {
    this.claims.set("db", withRequest(this.claim, { id: "r", source: "snapshot", ...request }));
    return this;
  }

  run(rounds = 40, until = "never"): this {
    for (let round = 0; round < rounds && !this.outcome.startsWith(until); round++) {
      for (const name of [...this.claims.keys()]) this.reconcile(name);
      for (const volume of [...this.volumes.values()]) this.reconcileVolume(volume);
    }
    return this;
  }

  private reconcile(name: string): void {
    const annotations = { [x.LOCAL_PATH_ROOT]: "/l", [CSI_NODE_ID_ANNOTATION]: '{"d":"id"}' };
    const node = (one: string): Node => ({
      metadata: { name: one, annotations },
      status: { conditions: [{ type: "Ready", status: this.ready.includes(one) ? "True" : "Unknown" }] },
    });
    const sibling = (one: string) => {
      const claim = this.claims.get(one);
      return claim && { claim, pods: [...this.pods.values()].filter((pod) => claimNamesOf(pod).includes(one)) };
    };
    const own = sibling(name)!;
    const mountPod = this.pods.get(x.mountPodName(own.claim.metadata.uid));
    const volumes = [...this.volumes.values()];
    const nodes = () => this.ready.map(node);
    const observed = {
      ...own,
      sibling,
      mountPod,
      node,
      nodes,
      namespace,
      classes,
      volumes,
      isBackingUp: this.isBackingUp,
    };
    const { actions, status } = decideClaim(observed);
    for (const action of [...actions, ...decideMountPod(observed)]) this.act(own.claim, action);
    if (status) this.claims.set(name, { ...this.claims.get(name)!, status });
  }

  private act({ metadata: { name }, spec, status }: PersistentVolumeClaim, action: ClaimAction): void {
    if ("volume" in action) this.volumes.set(action.volume.metadata.name, action.volume);
    if (action.type === "deleteClaim") this.claims.delete(name);
    if (action.type === "stopPod") this.pods.delete(action.pod.metadata.name);
    if (action.type === "writeClaim") {
      const { volumeName, storageClassName } = action.claim.spec;
      expect((spec.volumeName ?? volumeName) === volumeName || mayRebind(status, volumeName, storageClassName)).toBe(
        true,
      );
      this.claims.set(name, updatedClaim(this.claims.get(name)!, action.claim));
    }
    if (action.type !== "create") return;
    const object = { ...action.object, metadata: { ...action.object.metadata, uid: "new" } };
    const [nodeName] = /n\d/.exec(JSON.stringify(object))!;
    if (object.kind === "Pod")
      this.pods.set(object.metadata.name, { ...object, spec: { ...object.spec, nodeName } } as Pod);
    else this.create(object as PersistentVolumeClaim);
  }

  /** Also acts as the provisioner of the driver. */
  private create(claim: PersistentVolumeClaim): void {
    const { name } = claim.metadata;
    const { accessModes = [], storageClassName = "" } = claim.spec;
    this.claims.set(name, claim);
    if (storageClassName === "local") return;
    const source = { csi: { driver: "d", volumeHandle: "new" }, capacity: { storage: "1Gi" } };
    const spec = { ...source, accessModes, storageClassName, claimRef: { ...claimRef, name, uid: "new" } };
    this.volumes.set("pvc-new", { metadata: { name: "pvc-new" }, spec });
  }

  /** Also reports the phase of an agent. */
  private reconcileVolume(volume: PersistentVolume): void {
    const claim = this.claims.get(volume.spec.claimRef!.name!);
    const retention = {
      now: this.now,
      cutoff: (ms: number) => this.now - ms,
      revision: 9,
      keepMs: DAY,
      kept: () => [],
    };
    const { action, status } = decideVolume({ volume, claim, namespace, hasNode: true, retention });
    const written = action && "volume" in action ? action.volume : volume;
    const next = { ...written, status: { ...written.status, ...status } };
    const report = x.actingNode(next) ? x.replacementOf(next) : undefined;
    this.volumes.set(volume.metadata.name, x.withRecord(next, { report }));
    if (action?.type === "delete") this.volumes.delete(volume.metadata.name);
  }
}

const nodesOf = ({ pods }: World): unknown[] => [...pods.values()].map(({ spec }) => spec.nodeName);

it("backups follow the writer, and a backup mounts an unused volume until a pod needs it", () => {
  const world = new World();
  expect(x.nodesOfVolume(world.disk)).toEqual(["n2"]);
  world.pods.set("app", podOn("n1"));
  expect(x.nodesOfVolume(world.run().disk)).toEqual(["n1"]);
  world.pods.clear();
  world.ready = ["n2"];
  world.isBackingUp = true;
  expect(nodesOf(world.run())).toEqual(["n2"]);
  world.pods.set("app", podOn("n2"));
  expect([...world.run().pods.keys()]).toEqual(["app"]);
});

describe("a restore", () => {
  it("replaces the pods by a mount pod on their node, and leaves the volume's source alone", () => {
    const world = new World();
    const { spec } = world.disk;
    expect([...world.request().run(40, "Confirming").pods.keys(), ...nodesOf(world)]).toEqual(["tri-mount-c", "n2"]);
    expect([world.run().outcome, world.pods.size, world.disk.spec]).toEqual([expect.stringMatching(/^Done/), 0, spec]);
  });

  it.each([
    ["ReadWriteOnce", true],
    ["ReadWriteMany", false],
  ])("of a folder: its pod with a %s share stays on the lost node: %s", (mode, stays) => {
    const world = new World({ nfs: { server: "nas", path: "/a" }, accessModes: [mode] });
    const folder = { ...claimRef, name: "folder", uid: "f" };
    const operation: x.Replacement = { ...ON_N1, source: "snapshot", phase: "Done", volumes: ["folder"] };
    world.claims.set("folder", claimOf(folder));
    world.volumes.set("folder", {
      metadata: { name: "folder", labels: { [HOSTNAME_LABEL]: "n1" } },
      spec: { claimRef: folder, capacity: { storage: "1Gi" }, local: { path: "/l/f" }, nodeAffinity: {} },
      status: { data: { operation } },
    });
    const { metadata, spec } = world.pods.get("app")!;
    Object.assign(metadata, { namespace: "ns", deletionTimestamp: "now", deletionGracePeriodSeconds: 30 });
    spec.volumes!.push({ name: "f", persistentVolumeClaim: { claimName: "folder" } });
    world.ready = ["n1"];
    expect(world.run().pods.has("app")).toBe(stays);
  });

  it("is refused while a lost node may write", () => {
    const world = new World();
    world.ready = ["n1"];
    expect(world.request().run().outcome).toContain("may still write on node n2");
  });

  it.each([
    ["/srv/a/b", "Failed"],
    ["/srv/", "Failed"],
    ["/srv/ab", "Done"],
  ])("beside another claim of the share %s: %s", (path, phase) => {
    const world = new World({ nfs: { server: "nas", path: "/srv/a" } });
    const other = { ...claimRef, name: "other", uid: "o" };
    world.claims.set("other", claimOf(other));
    world.volumes.set("other", {
      metadata: { name: "other" },
      spec: { claimRef: other, nfs: { server: "nas", path } },
    });
    expect(world.run().request().run().outcome).toContain(phase);
  });
});

describe("a move to another class", () => {
  it("switches the claim, and keeps its backups and the old volume", () => {
    const world = new World().request(MOVE).run();
    expect(world.outcome).toContain("Done");
    expect(world.claim.spec).toMatchObject({ storageClassName: "local", volumeName: "pvc-new" });
    expect([x.isKeptForUndo(world.disk), x.snapshotsOfClaim(world.claim).length]).toEqual([true, 1]);
  });

  it("leaves one usable volume, in whichever step it is withdrawn", () => {
    for (let rounds = 0; rounds < 25; rounds++) {
      const world = new World().request(MOVE).run(rounds).request(x.NO_REQUEST).run();
      const bound = [...world.volumes.values()].filter(({ spec }) => spec.claimRef?.uid === "c");
      expect(bound.map((one) => [one.metadata.name, x.mayBackUp(one)])).toEqual([[world.claim.spec.volumeName, true]]);
      expect([world.claims.size, world.pods.has("tri-mount-c"), x.isDiscarded(world.disk)]).toEqual([1, false, false]);
    }
  });

  it("keeps the target of a switch that has begun, and completes that switch", () => {
    const world = new World().request(MOVE).run(40, "Switching");
    const target = (): PersistentVolume => world.volumes.get("pvc-new")!;
    while (target().spec.claimRef?.uid !== "c") world.run(1);
    expect(decideVolume({ volume: target(), claim: world.claim, namespace, hasNode: true })).toEqual({});
    expect(world.run().claim.spec.volumeName).toBe("pvc-new");
    expect(mayRebind(world.claim.status, "pvc-new", "local")).toBe(false);
  });

  it("reports the reason of a refusal", () => {
    const { claim } = new World().request({ ...MOVE, ref: "none" }).run();
    expect(x.progressOf(claim, "r")).toMatchObject({ phase: "Failed", reason: "UnknownClass" });
  });

  it("does not switch to a volume that is being deleted", () => {
    const world = new World().request(MOVE);
    while (x.replacementOf(world.disk)?.phase !== "Switching") world.run(1);
    world.volumes.get("pvc-new")!.metadata.deletionTimestamp = "now";
    expect(world.run().claim.spec.volumeName).toBe("disk");
  });

  it("does not mount its target again during the switch, which waits for that pod", () => {
    const { claim, disk } = new World();
    const inPhase = (phase: x.ReplacementPhase): PersistentVolume =>
      x.withRecord(disk, { operation: { ...MOVE, ...ON_N1, phase, volumes: ["old", "disk"] } });
    const node = (): Node => ({
      metadata: { name: "n1" },
      status: { conditions: [{ type: "Ready", status: "True" }] },
    });
    const counts = (["Confirming", "Switching"] as const).map((phase) => {
      const old = { ...inPhase(phase), metadata: { ...disk.metadata, name: "old" }, spec: {} };
      return decideMountPod({ claim, classes, node, pods: [], volumes: [old, inPhase("Confirming")] }).length;
    });
    expect(counts).toEqual([1, 0]);
  });

  it("does not switch to a volume that has outgrown the quota's charge", () => {
    const world = new World().request(MOVE).run(40, "Preparing");
    world.claims.get("tri-move-r-c")!.spec.resources = { requests: { storage: "1Ti" } };
    expect([world.run().claim.spec.volumeName, world.outcome]).toEqual(["disk", expect.stringContaining("resized")]);
  });

  it("deletes no claim that it has not created", () => {
    const world = new World();
    const ownerReferences = [{ kind: "PersistentVolumeClaim", name: "db", controller: true }];
    world.claims.set("clone", claimOf({ name: "clone", uid: "o", ownerReferences }));
    expect(world.run().claims.size).toBe(2);
  });
});

it.each([
  [{ source: "move", node: "n1" }, "Failed volume db follows its pods, and needs no move to a node NoMoveNeeded"],
  [{ source: "class", ref: "disks" }, "Done already of the class disks"],
] as const)("the request %j for a disk ends at once: %s", (request, outcome) => {
  const world = new World();
  world.disk.spec.storageClassName = "disks";
  expect([world.request(request).run().outcome, world.pods.size]).toEqual([outcome, 1]);
});

describe("the access mode after a move", () => {
  function withMode(mode: string, isShareable: boolean, storageClassName = "cloud"): World {
    const world = new World();
    for (const { spec } of [world.claim, world.disk]) Object.assign(spec, { accessModes: [mode], storageClassName });
    return isShareable ? world.annotate(x.VOLUME_ANNOTATIONS.shareable, "true") : world;
  }
  const stateOf = ({ claim: { spec }, volumes }: World): unknown[] => [
    spec.volumeName,
    ...spec.accessModes!,
    ...volumes.get(spec.volumeName!)!.spec.accessModes!,
  ];

  it.each([
    ["ReadWriteOnce", "cloud", "files", "ReadWriteMany"],
    ["ReadWriteOnce", "files", "files", "ReadWriteMany"],
    ["ReadWriteOnce", "cloud", "disks", "ReadWriteOnce"],
    ["ReadWriteMany", "files", "local", "ReadWriteOnce"],
  ])("of a shareable %s claim from %s to %s is %s", (mode, from, ref, expected) => {
    const world = withMode(mode, true, from).request({ ...MOVE, ref });
    expect(stateOf(world.run())).toEqual(["pvc-new", expected, expected]);
  });

  it("never shares the volume of a single writer", () => {
    const world = withMode("ReadWriteOnce", false).request({ ...MOVE, ref: "files" });
    expect(stateOf(world.run())).toEqual(["pvc-new", "ReadWriteOnce", "ReadWriteOnce"]);
  });

  it("does not share a volume that has got a single writer meanwhile", () => {
    const world = withMode("ReadWriteOnce", true).request({ ...MOVE, ref: "files" });
    world.run(40, "Preparing").annotate(x.VOLUME_ANNOTATIONS.shareable, "false").run();
    expect(stateOf(world)).toEqual(["disk", "ReadWriteOnce", "ReadWriteOnce"]);
    expect(world.outcome).toContain("writers of the volume changed");
  });

  it("keeps a claim that must be shared from the built-in class", () => {
    const { outcome } = withMode("ReadWriteMany", false).request(MOVE).run();
    expect(outcome).toBe("Failed volume db is shared between nodes, which the class local does not support");
  });

  it("stays shared while pods on several nodes use the volume", () => {
    const world = withMode("ReadWriteMany", true);
    world.pods.set("other", podOn("n1"));
    expect(world.request(MOVE).run().outcome).toContain("in use on several nodes");
    expect(stateOf(world)).toEqual(["disk", "ReadWriteMany", "ReadWriteMany"]);
  });
});

it("hides an NFS volume from its provisioner for a day after a move or a deletion", () => {
  const source = { nfs: { server: "nas", path: "/a" } };
  const worlds = [new World(source), new World(source).request(MOVE)];
  worlds[0]!.claims.set("db", claimOf({ uid: "later" }));
  expect(worlds.map((world) => world.run().disk.status?.phase)).toEqual(["Pending", "Pending"]);
  for (const world of worlds) world.now = DAY;
  expect(worlds.map((world) => x.isDiscarded(world.run().disk))).toEqual([true, true]);
});

describe("the CSI volume of a deleted claim", () => {
  function deleted(project?: string): World {
    const world = new World(undefined, project);
    world.claims.set("db", claimOf({ uid: "later" }));
    return world.run();
  }
  const undo = (world: World): unknown => world.annotate(x.RESTORED_FROM, "c").run().claim.spec.volumeName;

  it("is hidden from its provisioner and its node for a day, and an undo binds it", () => {
    const world = deleted();
    expect([world.disk.status?.phase, x.nodesOfVolume(world.disk), undo(world)]).toEqual(["Pending", [], "disk"]);
  });

  it("is not bound again once its provisioner may delete it", () => {
    const world = deleted();
    world.now = DAY;
    expect([world.run().disk.status?.phase, undo(world)]).toEqual(["Released", undefined]);
  });

  it("is released at once outside of a project, or if it is deleted", () => {
    const world = deleted();
    world.disk.metadata.deletionTimestamp = "now";
    expect([world.run(), deleted("chart")].map(({ disk }) => disk.status?.phase)).toEqual(["Released", "Released"]);
  });
});
