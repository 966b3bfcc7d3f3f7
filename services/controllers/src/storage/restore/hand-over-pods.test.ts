import { LEAVING, type Node, type Pod, REPLICATED_CLAIM, WARM_UP_SECONDS, formatTime } from "@trireme/api";
import { ADDRESS_HOLDER, PRIMARY_LABELS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { DEADLINE_MS, type PodsObserved, decidePods } from "./hand-over-pods.ts";

const NOW = Date.parse("2026-01-01T00:00:00Z");

function node(name: string, holder?: "True" | "False"): Node {
  return {
    metadata: { name },
    status: { conditions: holder ? [{ type: ADDRESS_HOLDER, status: holder }] : [] },
  } as Node;
}

function pod(name: string, nodeName: string | undefined, metadata: object = {}, condition: object = {}): Pod {
  const owner = name.split("-")[0]!;
  const kind = owner === "db" ? "StatefulSet" : "ReplicaSet";
  const ownerReferences = [{ apiVersion: "apps/v1", kind, name: owner, uid: owner, controller: true }];
  const annotations = { [WARM_UP_SECONDS]: "6", ...(owner === "db" && { [REPLICATED_CLAIM]: "data" }) };
  const conditions = [{ type: "Ready", status: nodeName ? "True" : "False", ...condition }];
  return {
    metadata: { name, ownerReferences, annotations, ...metadata },
    spec: { containers: [], nodeName },
    status: { phase: "Running", conditions },
  } as Pod;
}

const MARKED = pod("api-1", "a", { annotations: { [WARM_UP_SECONDS]: "6", [LEAVING]: formatTime(NOW) } });
const UNSCHEDULABLE = pod("api-2", undefined, {}, { type: "PodScheduled", reason: "Unschedulable" });
const PRIMARY = pod("db-0", "a", { labels: PRIMARY_LABELS });
const DATABASE = [PRIMARY, pod("db-1", "b"), pod("db-2", "c")];
const STOPPING = pod("db-0", "a", { labels: PRIMARY_LABELS, deletionTimestamp: formatTime(NOW) });
const LATE = { elapsedMs: DEADLINE_MS.replicasFirst };

it.each<[string, Pod[], Partial<PodsObserved>, string]>([
  ["marks one replica first", [pod("web-1", "a"), pod("api-1", "a"), ...DATABASE], {}, "Replicas mark api-1"],
  ["waits until its replacement is placed", [MARKED, pod("api-2", undefined), pod("web-1", "a")], {}, "Replicas"],
  ["then marks the next", [MARKED, pod("api-2", "b"), pod("web-1", "a")], {}, "Replicas mark web-1"],
  ["does not wait for a replacement without a node", [MARKED, UNSCHEDULABLE], {}, "Done"],
  ["marks no replica that is not ready", [pod("api-1", "a", {}, { status: "False" })], {}, "Done"],
  ["leaves a service that stops first", [pod("api-1", "a")], { surgingReplicasOf: () => undefined }, "Done"],
  ["then evicts the primary", DATABASE, {}, "Primaries evict db-0"],
  ["does so beside a slow start", [MARKED, pod("web-1", "a"), ...DATABASE], LATE, "Primaries mark web-1 evict db-0"],
  ["waits until the primary has stopped", [STOPPING], {}, "Primaries"],
  ["but not for ever", [STOPPING], { elapsedMs: DEADLINE_MS.primaries }, "Done"],
  ["keeps a primary that lacks a standby", [PRIMARY, pod("db-1", "b"), pod("db-2", undefined)], {}, "Done"],
  ["keeps a primary whose standbys leave too", DATABASE, { staying: [node("d")] }, "Done"],
  ["lets volumes move during a slow start", [MARKED], LATE, "Starting"],
  ["gives up on that start", [MARKED], { elapsedMs: DEADLINE_MS.all }, "Done"],
  ["waits for the address", DATABASE, { node: node("a", "True"), staying: [node("b", "False")] }, "Replicas"],
  ["until another node has it", DATABASE, { node: node("a", "False"), staying: [node("b", "False")] }, "Replicas"],
  ["and then continues", DATABASE, { staying: [node("b", "True")] }, "Primaries evict db-0"],
  ["does nothing if no node stays", [pod("api-1", "a"), ...DATABASE], { staying: [] }, "Done"],
])("%s", (_, pods, change, expected) => {
  const ownerOf = ({ metadata }: Pod) => metadata.ownerReferences![0]!.name;
  const { evict, mark, step } = decidePods({
    node: node("a"),
    staying: [node("b"), node("c")],
    pods: pods.filter(({ spec }) => spec.nodeName === "a"),
    siblingsOf: (own) => pods.filter((one) => ownerOf(one) === ownerOf(own)),
    surgingReplicasOf: (one) => (ownerOf(one) === "db" ? undefined : 1),
    elapsedMs: 0,
    now: NOW,
    ...change,
  });
  const named = (verb: string, some: readonly Pod[]) => some.map(({ metadata }) => `${verb} ${metadata.name}`);
  expect([step, ...named("mark", mark), ...named("evict", evict)].join(" ")).toBe(expected);
});
