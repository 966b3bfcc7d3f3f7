import { HAND_OVER, HOSTNAME_LABEL, type Node, type PersistentVolume, type StatefulSet } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, MAX_LOSS, type ServerStatus, withCopies, withGeneration } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type ClusterState, shortfallsOf } from "./shortfalls.ts";

const server = (name: string, appliedIndex = 1000, role = "follower") =>
  ({ name, raft: { role, commitIndex: appliedIndex, appliedIndex } }) as ServerStatus;
const node = (name: string, status = "True", annotations = {}): Node =>
  ({ metadata: { name, annotations }, status: { conditions: [{ type: "Ready", status }] } }) as Node;
const database = (readyReplicas: number) =>
  ({ metadata: { namespace: "shop", name: "db" }, spec: { replicas: 3 }, status: { readyReplicas } }) as StatefulSet;
const sync = (sync_standby: string) => ({
  metadata: { namespace: "shop", name: "db-g1-sync", annotations: { sync_standby } },
});

function volume(name: string): PersistentVolume {
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, [MAX_LOSS]: "2m" };
  const metadata = { name, annotations, labels: { [HOSTNAME_LABEL]: "a" } };
  return { metadata, spec: { claimRef: { namespace: "shop", name } }, status: { phase: "Bound" } };
}

const members = ["a", "b", "c"].map((name) => ({ node: name, token: name }));
const fresh = { copy: { id: "1", at: 0, bytes: 0, holder: "b" }, fenceMs: 120_000 };
const WHOLE: ClusterState = {
  servers: [server("a", 1000, "leader"), server("b", 990)],
  nodes: [node("a"), node("b")],
  volumes: [
    withGeneration(volume("data"), { id: "g1", workload: "db", members, phase: "Running" }),
    withCopies(volume("uploads"), { fresh }),
  ],
  workloads: [database(3)],
  endpoints: [sync("db-1,db-2")],
};

it("accepts a whole cluster, and a single node without a copy", () => {
  expect(shortfallsOf(WHOLE)).toEqual({ protection: [], replicas: [] });
  expect(shortfallsOf({ ...WHOLE, nodes: [node("a")], volumes: [volume("uploads")] }).protection).toEqual([]);
});

it.each<[string, Partial<ClusterState>]>([
  ["server b does not respond: timeout", { servers: [{ name: "b", problem: "timeout" } as ServerStatus] }],
  ["the store of server b has not caught up", { servers: [server("a"), server("b", 10)] }],
  ["the store of server b has not caught up", { servers: [server("b", 1000, "candidate")] }],
  ["node b is not ready", { nodes: [node("a"), node("b", "False")] }],
  ["node b is shutting down", { nodes: [node("a"), node("b", "True", { [HAND_OVER]: "Finished" })] }],
  ["database shop/db lacks a standby that is in sync", { workloads: [database(2)] }],
  ["database shop/db lacks a standby that is in sync", { endpoints: [sync("db-1")] }],
  ["volume shop/uploads has no current copy", { volumes: [volume("uploads")] }],
])("reports that %s", (message, change) => {
  expect(shortfallsOf({ ...WHOLE, ...change }).protection).toEqual([message]);
});
