import { HOSTNAME_LABEL, type PersistentVolume, type Pod, type VolumeCopies } from "@trireme/api";
import { GRANTS, LOCAL_PATH_PROVISIONER, REPLICATED_CLAIM } from "@trireme/contracts";
import { BIND_COMPLETED } from "@trireme/scheduling";
import { describe, expect, it } from "vitest";
import {
  type RecoveryFacts,
  heldBackupWarnings,
  lostCommitWarnings,
  placeVolumes,
  planProjects,
  standbyWarnings,
  volumesLostWith,
  volumesLostWithCluster,
} from "./recovery-plan.ts";

const namespace = "shop";

function node(name: string, cpu: string, status = "True"): object {
  return {
    metadata: { name, labels: { [HOSTNAME_LABEL]: name } },
    status: { conditions: [{ type: "Ready", status }], allocatable: { cpu, pods: "10" } },
  };
}

function volume(name: string, home = "lost", copies: VolumeCopies = {}): PersistentVolume {
  const nodeSelectorTerms = [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: [home] }] }];
  return {
    metadata: { name, labels: { [HOSTNAME_LABEL]: home } },
    spec: { claimRef: { namespace, name }, local: { path: name }, nodeAffinity: { required: { nodeSelectorTerms } } },
    status: { phase: "Bound", data: { copies } },
  } as PersistentVolume;
}

function pod(cpu: string, ...claims: string[]): object {
  const volumes = claims.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const spec = { nodeName: "lost", volumes, containers: [{ name: "c", resources: { requests: { cpu } } }] };
  return { metadata: { name: claims.join(""), namespace, uid: claims.join("") }, spec };
}

function factsOf(volumes: PersistentVolume[], pods: object[] = [], templates: object[] = []): RecoveryFacts {
  const claims = volumes.map(({ metadata: { name }, status }) => ({
    metadata: { name, namespace, annotations: { [BIND_COMPLETED]: "yes" } },
    spec: { volumeName: name },
    status: { phase: "Bound", data: { snapshots: status?.data?.copies?.snapshots } },
  }));
  const nodes = [node("lost", "8", "Unknown"), node("small", "1"), node("large", "2")];
  return { nodes, volumes, claims, pods, templates, backups: [], namespaces: [] } as unknown as RecoveryFacts;
}

const names = (volumes: readonly PersistentVolume[]): string[] =>
  volumes.map(({ metadata }) => metadata.name).toSorted();
const placed = (facts: RecoveryFacts, to?: string): string[] =>
  placeVolumes(facts.volumes, facts, to).map((set) => `${names(set.volumes).join("")} on ${set.node}`);

it("refuses to recover a ready node", () => {
  expect(() => volumesLostWith("small", factsOf([]))).toThrow("is ready");
});

it("recovers nothing for a namespace that is being deleted", () => {
  const namespaces = [{ metadata: { name: namespace, deletionTimestamp: "2026-01-01T00:00:00Z" } }];
  expect(volumesLostWith("lost", { ...factsOf([volume("a")]), namespaces })).toEqual([]);
});

it("restores only the volumes that were lost with the node", () => {
  const folder = { ...volume("folder"), spec: { hostPath: { path: "/home" } } } as PersistentVolume;
  expect(names(volumesLostWith("lost", factsOf([volume("a"), volume("b", "small"), folder])))).toEqual(["a"]);
});

it("keeps the volumes that have outlasted the cluster", () => {
  const facts = factsOf([volume("gone", "removed"), volume("emptied", "small"), volume("kept", "small")]);
  expect(names(volumesLostWithCluster(facts, (_, path) => path === "emptied"))).toEqual(["emptied", "gone"]);
});

it("places connected volumes on one node that can run all their pods", () => {
  const volumes = ["a", "b", "c", "d"].map((name) => volume(name));
  const facts = factsOf(volumes, [pod("1", "a", "b"), pod("1", "b", "c")], [pod("1", "c", "d")]);
  expect(placed(facts)).toEqual(["abcd on large"]);
});

it("counts the pods of earlier sets, and fails without a node unless one is selected", () => {
  const facts = factsOf([volume("a"), volume("b")], [pod("2", "a"), pod("2", "b")]);
  expect(() => placed(facts)).toThrow("no ready node can run the pods of shop/b");
  expect(placed(facts, "small")).toEqual(["a on small", "b on small"]);
  expect(() => placed(facts, "lost")).toThrow("has no ready node");
});

it("counts a terminating pod only if its replacement does not exist yet", () => {
  const beside = (kind: string): string[] => {
    const { metadata, spec } = pod("2", "a") as Pod;
    const ending = {
      uid: "old",
      deletionTimestamp: "1970-01-01T00:00:00Z",
      ownerReferences: [{ kind, controller: true }],
    };
    return placed(factsOf([volume("a")], [{ metadata: { ...metadata, ...ending }, spec }, pod("1500m", "a")]));
  };
  expect(beside("ReplicaSet")).toEqual(["a on large"]);
  expect(() => beside("StatefulSet")).toThrow("no ready node");
});

it("counts a workload that is between two pods, once, unless it is stopped", () => {
  const lost = volume("a");
  const beside = (cpu: string, replicas: number, hasPod = false): string => {
    const { metadata, spec } = pod(cpu, "b") as Pod;
    const other = { metadata: { ...metadata, labels: { app: "b" } }, spec: { ...spec, nodeName: "" } };
    const pods = [pod("1500m", "a"), ...(hasPod ? [other] : [])];
    const template = { ...other, metadata: { ...other.metadata, name: "template", uid: "template" }, replicas };
    return placeVolumes([lost], factsOf([lost, volume("b", "large")], pods, [template]))[0]!.node;
  };
  expect(() => beside("1", 1)).toThrow("no ready node");
  expect(beside("1", 0)).toBe("large");
  expect(beside("500m", 1, true)).toBe("large");
});

it("leaves a stopped pod its room at home, until the move of its volume has switched", () => {
  const lost = volume("a");
  const moving = volume("b", "large");
  const operation = { id: "m", source: "move", phase: "Confirming", from: "large", node: "small", volumes: ["b"] };
  Object.assign(moving.status!.data!, { operation });
  const { metadata, spec } = pod("1", "b") as Pod;
  const facts = factsOf([lost, moving], [pod("1500m", "a"), { metadata, spec: { ...spec, nodeName: "" } }]);
  expect(() => placeVolumes([lost], facts)).toThrow("no ready node");
});

it.each(["large", "lost"])(
  "reserves no room for a tenant's pod that was never admitted, with a volume on %s",
  (home) => {
    const own = volume("b", home);
    own.spec.claimRef!.namespace = "tenant";
    const template = { ...pod("2", "b"), metadata: { name: "b", namespace: "tenant", uid: "b" }, replicas: 1 };
    const facts = factsOf([own, volume("a")], [pod("1500m", "a")], [template]);
    facts.claims[0]!.metadata.namespace = "tenant";
    const namespaces = [{ metadata: { name: "tenant", annotations: { [GRANTS]: "" } } }];
    const sets = placeVolumes(volumesLostWith("lost", facts), { ...facts, namespaces });
    expect(sets.at(-1)!.node).toBe("large");
  },
);

/** `db` is lost. Each volume has snapshots of these hours, and it is five o'clock. */
function recover(hours: Record<string, number[]>, restoresSurvivors = true, homeOfUploads = "small", holder?: string) {
  const volumes = Object.entries(hours).map(([name, own]) =>
    volume(name, name === "uploads" ? homeOfUploads : "lost", {
      snapshots: own.map((hour) => ({
        id: `${name}${hour}`,
        at: hour * 3600_000,
        bytes: 1,
        holder: name === "uploads" ? holder : undefined,
      })),
    }),
  );
  const lost = volumes.filter(({ metadata }) => metadata.name !== "uploads");
  return planProjects([{ volumes: lost, node: "large" }], factsOf(volumes), restoresSurvivors, 5 * 3600_000)[0]!;
}

it("keeps the data of surviving volumes, and names those that can return to the backup", () => {
  expect(recover({ db: [4, 2], uploads: [3, 2] }, false)).toEqual({
    name: "shop",
    restore: { backup: "db4", volumes: ["db"], nodes: { db: "large" }, mixInstants: true },
    survivors: ["shop/uploads"],
    rows: [["shop/db", "60m old", "large"]],
    warnings: [expect.stringContaining("the data of uploads stays")],
  });
});

it.each([false, true])("skips a backup that is dated in the future, and names it (survivors: %s)", (survivors) => {
  const { restore, warnings } = recover({ db: [600, 4], uploads: [600, 4] }, survivors);
  expect(restore.backup).toBe("db4");
  expect(warnings).toContainEqual(expect.stringContaining("backup db600 is dated in the future"));
  expect(recover({ db: [600] }, survivors).rows).toEqual([["shop/db", "dated in the future", "large"]]);
});

it("returns the surviving volumes to the instant of the lost ones on request, and shows that", () => {
  expect(recover({ db: [4, 2], uploads: [3, 2] })).toEqual({
    name: "shop",
    restore: { backup: "db2", volumes: ["db", "uploads"], nodes: { db: "large" } },
    survivors: ["shop/uploads"],
    rows: [
      ["shop/db", "3h old", "large"],
      ["shop/uploads", "3h old", "stays, and loses its newer data"],
    ],
    warnings: [],
  });
});

it.each([
  ["the backups have no common instant", recover({ db: [2], uploads: [3] })],
  ["only the lost node held their copies", recover({ db: [2], uploads: [2] }, true, "small", "lost")],
  ["the set lacks one", recover({ db: [2], uploads: [] })],
  ["their node is gone as well", recover({ db: [2], uploads: [2] }, true, "gone")],
])("leaves the surviving volumes despite a request, with a warning, if %s", (_, { restore, survivors, warnings }) => {
  expect([restore.volumes, restore.mixInstants, survivors]).toEqual([["db"], true, []]);
  expect(warnings).toEqual([expect.stringContaining("the data of uploads stays")]);
});

it("restores lost volumes without a common instant from the newest snapshot of each", () => {
  const { restore, rows } = recover({ db: [2, 1], log: [3] });
  expect([restore.backup, restore.mixInstants, rows.map(([, age]) => age)]).toEqual([
    undefined,
    true,
    ["3h old", "120m old"],
  ]);
});

describe("a volume with standbys", () => {
  const SAVED = { snapshots: [{ id: "s", at: Date.parse("2026-01-01T00:00:00Z") }] };
  /** The first node is the home. A node in brackets has no complete copy. */
  const replicated = (...nodes: string[]): PersistentVolume => {
    const members = nodes.map((name) => ({ node: name.replaceAll(/[()]/g, ""), hasCopy: name[0] !== "(" }));
    return volume("db", nodes[0], { ...SAVED, standbys: { id: "g", workload: "db", phase: "Running", members } });
  };

  it.each([
    ["lost small large", 0, 0],
    ["small lost gone", 0, 0],
    ["lost gone small", 0, 1],
    ["gone lost small", 0, 1],
    ["lost (small) (large)", 1, 0],
    ["gone lost away", 1, 0],
  ])("on %s is restored only if no other node has a copy", (nodes, lost, warnings) => {
    const facts = factsOf([replicated(...nodes.split(" "))]);
    const risks = lostCommitWarnings("lost", facts);
    expect([volumesLostWith("lost", facts).length, risks.length]).toEqual([lost, warnings]);
  });

  it("lacks a standby if no node is free", () => {
    const facts = factsOf([replicated("small", "lost", "large")]);
    expect(standbyWarnings("lost", facts)).toEqual([
      expect.stringContaining("db lacks a standby until you add a node"),
    ]);
    expect(standbyWarnings("lost", { ...facts, nodes: [...facts.nodes, node("free", "1")] } as RecoveryFacts)).toEqual(
      [],
    );
  });

  it("names the way back to commits if one member is left", () => {
    const nodes = [node("lost", "1", "Unknown"), node("small", "1"), node("large", "1", "Unknown")];
    const facts = { ...factsOf([replicated("small", "lost", "large")]), nodes } as RecoveryFacts;
    expect(standbyWarnings("lost", facts)).toEqual([expect.stringMatching(/accepts no commit.*`standbys: 0`/)]);
  });

  it("does not return to the backup of a lost volume, or of a restored cluster", () => {
    const database = replicated("small", "lost", "large");
    const facts = factsOf([volume("files", "lost", SAVED), volume("uploads", "small", SAVED), database]);
    const [plan] = planProjects([{ volumes: [facts.volumes[0]!], node: "small" }], facts, true, 0);
    // The uploads stay with the rows that name them.
    expect([plan!.restore.volumes, plan!.survivors]).toEqual([["files"], []]);
    expect(names(volumesLostWithCluster(facts, (name) => name === "small"))).toEqual(["uploads"]);
    expect(names(volumesLostWithCluster(facts, () => true))).toEqual(["db", "files", "uploads"]);
  });

  it("is restored on a node that fits its first member", () => {
    const ownerReferences = [{ kind: "StatefulSet", name: "db", controller: true }];
    const metadata = { namespace, ownerReferences, annotations: { [REPLICATED_CLAIM]: "db" } };
    const pods = [0, 1, 2].map((i) => ({ ...pod("2", "db"), metadata: { ...metadata, name: `db-${i}` } }));
    expect(placed(factsOf([replicated("lost", "gone", "away")], pods))).toEqual(["db on large"]);
  });
});

it("warns of the backups that the lost node holds", () => {
  const heldBy = (name: string, holder: string): PersistentVolume => {
    const { metadata, ...rest } = volume(name, "small", { snapshots: [{ id: name, at: 0, holder }] });
    const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
    return { ...rest, metadata: { ...metadata, annotations } };
  };
  expect(heldBackupWarnings("lost", factsOf([heldBy("db", "lost"), heldBy("files", "large")]))).toEqual([
    expect.stringContaining(`the backups of ${namespace}/db that lost holds are lost`),
  ]);
});
