import { HOSTNAME_LABEL } from "@trireme/api";
import {
  LOCAL_PATH_PROVISIONER,
  MAX_LOSS,
  PRIMARY_LABELS,
  REPLICATED_CLAIM,
  VOLUME_ANNOTATIONS,
} from "@trireme/contracts";
import { expect, it } from "vitest";
import { type LossFacts, describeLosses, lossesOf } from "./loss.ts";

const conditions = [{ type: "Ready", status: "True" }];
const nodes = ["n1", "n2", "n3"].map((name, i) => ({
  metadata: { name, labels: { [HOSTNAME_LABEL]: name, zone: `z${i}` } },
  status: { conditions, allocatable: { cpu: "2", pods: "9" } },
}));
const pod = (name: string, nodeName: string, spec = {}, kind = "ReplicaSet") => ({
  metadata: {
    name: name + nodeName,
    uid: name + nodeName,
    namespace: "shop",
    ownerReferences: [{ kind, name, controller: true }],
  },
  spec: { nodeName, containers: [{ volumeMounts: [{ name: "v" }] }], ...spec },
  status: { conditions },
});
const only = (key: string, value: string) => ({
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key, operator: "In", values: [value] }] }] } },
});
const database = (spec: object, annotations = {}, copies = {}) => ({
  pods: [pod("db", "n1", { volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] }, "StatefulSet")],
  claims: [
    {
      metadata: { name: "data", namespace: "shop", annotations },
      spec: { volumeName: "pv" },
      status: { phase: "Bound" },
    },
  ],
  volumes: [
    {
      metadata: { name: "pv", annotations },
      spec: { ...spec, claimRef: { name: "data", namespace: "shop" } },
      status: { phase: "Bound", data: { copies } },
    },
  ],
});
const LOCAL = { local: {}, ...only(HOSTNAME_LABEL, "n1") };
const DISK = { csi: { driver: "ebs.csi.aws.com" } };
const LARGE = { containers: [{ resources: { requests: { cpu: "2" } } }] };
const WEB = { pods: [pod("web", "n1"), pod("web", "n2")] };

function costOf(given: object, lost?: string[]): string | undefined {
  const facts = {
    now: 5 * 3600_000,
    nodes,
    claims: [],
    namespaces: [],
    volumes: [],
    drivers: [],
    servers: [{ name: "s", ready: true }],
    ...given,
  };
  return (
    describeLosses(lossesOf(facts as unknown as LossFacts, lost))
      .slice(1)
      .join("\n")
      .replaceAll("  shop  ", "") || undefined
  );
}

it.each([
  ["nothing", WEB],
  [
    "a pause: web on n1",
    { pods: [pod("web", "n1"), { ...pod("web", "n2"), status: {} }, pod("task", "n3", {}, "Job")] },
  ],
  ["a pause: db on n1", database(DISK)],
  ["an outage: db on n1 (too few servers remain)", { ...database(DISK), servers: [{ name: "n1", ready: true }] }],
  ["an outage: db on n1 (fits on no other node)", database({ ...DISK, ...only("zone", "z0") })],
  [
    "an outage: db on n1 (fits on no other node)",
    database(LOCAL, { [VOLUME_ANNOTATIONS.source]: "configuration:./a" }),
  ],
  ["an outage: db on n1 (until the node is tainted out-of-service)", database({ nfs: {} })],
  ["an outage: web on n1 (is not replaced)", { pods: [pod("web", "n1", { tolerations: [{ operator: "Exists" }] })] }],
  ["data since the last backup: volume data on n1 (5h ago)", database(LOCAL, {}, { snapshots: [{ id: "0a", at: 0 }] })],
  ["all data: volume data on n1", { ...database(LOCAL), pods: [] }],
  ["all data: volume data on n1", database({ hostPath: {} })],
  ["all data: volume data on n1", database({ csi: { driver: "lvm" }, ...only("lvm/node", "n1") })],
  ["all data: /srv on n1", { pods: [pod("web", "n1", { volumes: [{ name: "v", hostPath: { path: "/srv" } }] })] }],
])("the loss of one node costs %s", (cost, facts) => expect(costOf(facts)).toBe(cost));

it("considers only the named nodes, and all of them at once", () => {
  expect(costOf(database(LOCAL), ["n2"])).toBe("nothing");
  expect(costOf(WEB, ["n1", "n2"])).toBe("a pause: web on n1");
});

it("gives the free capacity to one replacement in each case", () => {
  const pods = [pod("a", "n1", LARGE), pod("b", "n2", LARGE)];
  expect(costOf({ pods })).toBe("a pause: a on n1, b on n2");
  expect(costOf({ pods }, ["n1", "n2"])).toBe("an outage: b on n2 (fits on no other node)");
});

it("reports no cost for a namespace that is being deleted", () => {
  const namespaces = [{ metadata: { name: "shop", deletionTimestamp: "2026-01-01T00:00:00Z" } }];
  expect(costOf({ ...database(LOCAL), namespaces })).toBeUndefined();
});

/** A database with a member on each of the first nodes. The first is the primary. */
function withStandbys(...isReady: boolean[]) {
  const plain = database(LOCAL);
  const pods = isReady.map((ready, i) => {
    const { metadata, spec, status } = plain.pods[0]!;
    const own = { name: `db-${i}`, uid: `db-${i}`, labels: i === 0 ? PRIMARY_LABELS : {} };
    const annotations = { [REPLICATED_CLAIM]: "data" };
    return {
      metadata: { ...metadata, ...own, annotations },
      spec: { ...spec, nodeName: `n${i + 1}` },
      status: ready ? status : {},
    };
  });
  return { ...plain, pods };
}
const THREE = withStandbys(true, true, true);

it.each([
  ["a pause: db on n1", THREE, undefined],
  ["nothing", THREE, ["n2"]],
  ["an outage: db on n1 (too few members remain)", THREE, ["n1", "n2"]],
  ["an outage: db on n2 (too few members remain)", withStandbys(true, true, false), ["n2"]],
  [
    "an outage: db on n1 (the last commits may be on these nodes only)",
    withStandbys(true, true, true, true),
    ["n1", "n2"],
  ],
  ["an outage: db on n2 (too few servers remain)", { ...THREE, servers: [{ name: "n2", ready: true }] }, ["n2"]],
  ["all data: volume data on n1", withStandbys(true, false, false), undefined],
  ["all data: volume data on n1", THREE, ["n1", "n2", "n3"]],
])("with standbys, a loss costs %s", (cost, facts, lost) => expect(costOf(facts, lost)).toBe(cost));

it("adds the outages to a loss of data while a server is down", () => {
  const cache = pod("cache", "n3", { volumes: [{ name: "v", hostPath: { path: "/srv" } }] });
  const costWith = (ready: boolean) => {
    const servers = ["n1", "n2", "n3"].map((name) => ({ name, ready: ready || name !== "n3" }));
    return costOf({ ...THREE, pods: [...THREE.pods, cache], servers });
  };
  expect(costWith(true)).toBe("all data: /srv on n3");
  expect(costWith(false)).toMatch(/^all data: \/srv on n3\nan outage: .*db on n1 \(too few servers remain\)/);
});

it("states the max_loss of a volume whose copy is fresh and survives", () => {
  const withRecord = (more: object) =>
    database(
      LOCAL,
      { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, [MAX_LOSS]: "2m" },
      { fresh: { copy: { id: "0a", at: 0, bytes: 1, holder: "n2" }, revision: 1, ...more } },
    );
  expect(costOf(withRecord({ fenceMs: 120_000 }))).toBe("recent writes: volume data on n1 (up to 2m)");
  expect(costOf(withRecord({ fenceMs: 120_000 }), ["n1", "n2"])).toBe("all data: volume data on n1");
  expect(costOf(withRecord({}))).toBe("all data: volume data on n1");
});

it("states no limit for a Redis that does not write each change to its volume", () => {
  const costWith = (args: string[]) => {
    const facts = database(
      LOCAL,
      { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, [MAX_LOSS]: "2m" },
      { fresh: { copy: { id: "0a", at: 0, bytes: 1, holder: "n2" }, revision: 1, fenceMs: 120_000 } },
    );
    Object.assign(facts.pods[0]!.spec.containers[0]!, { image: "redis:7", args });
    return costOf(facts);
  };
  expect(costWith([])).toBe("writes that are only in memory: db on n1 (it runs without --appendonly yes)");
  expect(costWith(["--appendonly", "yes"])).toBe("recent writes: volume data on n1 (up to 2m)");
});
