import type { Node, PersistentVolume, PersistentVolumeClaim, Pod, StorageClass } from "@trireme/api";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { ClaimDecision } from "./claim-decision.ts";
import { decideClaim } from "./decide-claim.ts";

const UID = "00000000-0000-0000-0000-000000000001";
const NAME = `pvc-${UID}`;
const CLASS: StorageClass = {
  metadata: { name: "local-path" },
  provisioner: "trireme.dev/local-path",
  reclaimPolicy: "Delete",
  volumeBindingMode: "WaitForFirstConsumer",
};
const node = (name: string): Node | undefined =>
  ["n1", "n2"].includes(name)
    ? {
        metadata: {
          name,
          labels: { "kubernetes.io/hostname": name },
          annotations: { "trireme.dev/local-path-root": `/${name}` },
        },
      }
    : undefined;

/** Short names of the annotations. */
const KEYS: Readonly<Record<string, string>> = {
  backup: "backup.trireme.dev/request",
  restore: "backup.trireme.dev/restore",
  move: "trireme.dev/move-to",
  task: "trireme.dev/volume-task",
  done: "trireme.dev/volume-task-done",
  snapshots: "backup.trireme.dev/snapshots",
  from: "trireme.dev/moved-from",
};
type Short = Readonly<Record<string, string>>;
const long = (short: Short): Record<string, string> =>
  Object.fromEntries(Object.entries(short).map(([key, value]) => [KEYS[key]!, value]));

function claim(requests: Short): PersistentVolumeClaim {
  const annotations = { "pv.kubernetes.io/bind-completed": "yes", ...long(requests) };
  return {
    metadata: { name: "data", namespace: "ns", uid: UID, annotations },
    spec: { accessModes: ["ReadWriteOnce"], storageClassName: "local-path", volumeName: NAME },
    status: { phase: "Bound" },
  };
}

function volume(on: string, annotations: Short = {}): PersistentVolume {
  return {
    metadata: {
      name: NAME,
      labels: { "kubernetes.io/hostname": on },
      annotations: { "pv.kubernetes.io/provisioned-by": "trireme.dev/local-path", ...long(annotations) },
    },
    spec: { claimRef: { namespace: "ns", name: "data", uid: UID }, local: { path: `/${on}/${NAME}` } },
  };
}

function pod(name: string, on: string, state: object, owned = true): Pod {
  const owner = { apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true };
  return {
    metadata: { name, namespace: "ns", ...(owned ? { ownerReferences: [owner] } : {}) },
    spec: { nodeName: on, containers: [{ name: "c" }] },
    status: { containerStatuses: [{ name: "c", ready: false, restartCount: 0, image: "", imageID: "", state }] },
  };
}

/** Summarizes the actions. */
function describeActions({ actions }: ClaimDecision): string[] {
  const shorten = (annotations: Record<string, string> = {}): string =>
    Object.entries(KEYS)
      .flatMap(([key, name]) => (annotations[name] === undefined ? [] : [`${key}=${annotations[name]}`]))
      .join(" ");
  return actions.map((action) => {
    if (action.type === "stopPod") return `stop ${action.pod.metadata.name}`;
    if (action.type === "unprotect") return action.type;
    const object = action.type === "writeClaim" ? action.claim : action.volume;
    const on = object.metadata.labels?.["kubernetes.io/hostname"];
    return [action.type, on, shorten(object.metadata.annotations)].filter(Boolean).join(" ");
  });
}

function decide(requests: Short, of: PersistentVolume | undefined, pods: readonly Pod[] = []): string[] {
  const volumes = of === undefined ? [] : [of];
  return describeActions(decideClaim({ claim: claim(requests), volumes, classes: [CLASS], node, pods }));
}

describe("a request to", () => {
  it("back up a volume is passed to its agent once, and removed when it is completed", () => {
    expect(decide({}, volume("n1"))).toEqual([]);
    expect(decide({ backup: "x" }, volume("n1"))).toEqual(["writeVolume n1 task=backup x"]);
    expect(decide({ backup: "x" }, volume("n1", { task: "backup x" }), [pod("a", "n1", { running: {} })])).toEqual([]);
    expect(decide({ backup: "x" }, volume("n1", { task: "backup x", done: "backup x" }))).toEqual(["writeClaim"]);
    expect(decide({}, volume("n1", { task: "backup x", done: "backup x" }))).toEqual(["writeVolume n1"]);
  });

  it("restore a volume replaces the pods that use it, but not those that wait for it", () => {
    const restoring = volume("n1", { task: "restore s" });
    const pods = [
      pod("uses", "n1", { running: {} }),
      pod("waits", "n1", { waiting: {} }),
      pod("elsewhere", "n2", { waiting: {} }),
      pod("alone", "n1", { running: {} }, false),
    ];
    expect(decide({ restore: "s" }, volume("n1"))).toEqual(["writeVolume n1 task=restore s"]);
    expect(decide({ restore: "s" }, restoring, pods)).toEqual(["stop uses", "stop elsewhere"]);
    expect(decide({}, restoring)).toEqual([]);
    expect(decide({ restore: "s" }, volume("n1", { task: "restore s", done: "restore s" }))).toEqual(["writeClaim"]);
  });

  it("restore a folder of a node only extracts the snapshot, and a request to move it does nothing", () => {
    const folder = (annotations: Short, mark = "true"): PersistentVolume => {
      const { metadata, spec } = volume("n1");
      return {
        metadata: { ...metadata, annotations: { "backup.trireme.dev/folder": mark, ...long(annotations) } },
        spec: { claimRef: spec.claimRef!, hostPath: { path: "/home/ada/data" } },
      };
    };
    expect(decide({ backup: "x" }, folder({}))).toEqual(["writeVolume n1 task=backup x"]);
    expect(decide({ backup: "x" }, folder({}, "false"))).toEqual([]);
    expect(decide({ restore: "s" }, folder({}))).toEqual(["writeVolume n1 task=extract s"]);
    expect(decide({ restore: "s" }, folder({ task: "extract s" }), [pod("uses", "n1", { running: {} })])).toEqual([]);
    expect(decide({}, folder({ task: "extract s" }))).toEqual(["writeVolume n1"]);
    expect(decide({ restore: "s", move: "n2" }, folder({}))).toEqual([]);
  });

  it("move a volume archives it first, then restores it on the other node", () => {
    const archive = { task: "archive n2", snapshots: "b@2026-12-02T00:00:00Z,a@2026-12-01T00:00:00Z" };
    const steps = [
      decide({ move: "n2" }, volume("n1")),
      decide({ move: "n2" }, volume("n1", archive), [pod("uses", "n1", { running: {} })]),
      decide({ move: "n2" }, volume("n1", { ...archive, done: "archive n2" })),
      decide({ move: "n2", restore: "b" }, volume("n1", archive)),
      decide({ move: "n2", restore: "b", from: "n1" }, undefined),
      decide({ move: "n2", restore: "b" }, volume("n2", { task: "restore b" }), [pod("old", "n1", { waiting: {} })]),
      decide({ move: "n2", restore: "b" }, volume("n2", { task: "restore b", done: "restore b" })),
      decide({}, volume("n2", { task: "restore b", done: "restore b" })),
    ];
    expect(steps.flat()).toEqual([
      "writeVolume n1 task=archive n2",
      "stop uses",
      "writeClaim restore=b move=n2 from=n1",
      `dropVolume n1 task=archive n2 snapshots=${archive.snapshots}`,
      "provision n2 task=restore b from=n1",
      "stop old",
      "writeClaim",
      "writeVolume n2",
    ]);
  });

  it("move a volume to an unknown node is rejected with an event", () => {
    const unknown = { claim: claim({ move: "n9" }), volumes: [volume("n1")], classes: [CLASS], node, pods: [] };
    expect(decideClaim(unknown)).toMatchObject({ actions: [], event: { reason: "VolumeRequestFailed" } });
  });
});

it("drops a volume only after its archive, and completes a move at any pace of the agents", () => {
  fc.assert(
    fc.property(fc.array(fc.boolean(), { maxLength: 20 }), fc.boolean(), (agentTurns, hasBackup) => {
      let current = claim({ move: "n2", ...(hasBackup && { backup: "x" }) });
      let volumes = [volume("n1", { snapshots: "old@2026-12-01T00:00:00Z" })];
      const done = new Set<string>();
      for (const agentRuns of [...agentTurns, ...Array<boolean>(20).fill(true)]) {
        for (const action of decideClaim({ claim: current, volumes, classes: [CLASS], node, pods: [] }).actions) {
          if (action.type === "writeClaim") current = action.claim;
          if (action.type === "dropVolume") expect(done).toContain("archive n2");
          if ("volume" in action) volumes = action.type === "dropVolume" ? [] : [action.volume];
        }
        const annotations = volumes[0]?.metadata.annotations ?? {};
        const task = annotations[KEYS["task"]!];
        if (!agentRuns || task === undefined) continue;
        done.add(task);
        Object.assign(annotations, long({ done: task, snapshots: "new@2026-12-02T00:00:00Z" }));
      }
      expect([...done]).toEqual(["archive n2", "restore new", ...(hasBackup ? ["backup x"] : [])]);
      expect(current.metadata.annotations).toEqual(claim({}).metadata.annotations);
    }),
  );
});
