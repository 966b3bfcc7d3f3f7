import { type KubeObject, type Pod, podTemplateOf } from "@trireme/api";
import { DEPENDS_ON, FENCING, REPLICATED_CLAIM, SINGLETON, STANDBYS_LABEL } from "@trireme/contracts";
import { inLinearTime } from "@trireme/fixtures";
import { expect, it } from "vitest";
import { converted } from "../testing/projects.ts";
import { nodeDownProblems, nodeDownWarnings, oneOffProblems, removalProblems, strandedWorkloads } from "./stranded.ts";

const READY = { type: "Ready", status: "True" };
const LOST = { type: "Ready", status: "False", reason: "NodeNotReady" };
const NODELESS = { type: "PodScheduled", status: "False", reason: "Unschedulable" };
const STOPS_FIRST = { strategy: { type: "Recreate" } };
const WITH_VOLUME = { volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] };

function workload(app: string, spec = {}, dependsOn = "", kind = "Deployment"): KubeObject {
  const template = { metadata: { annotations: dependsOn ? { [DEPENDS_ON]: dependsOn } : {} } };
  const whole = { selector: { matchLabels: { app } }, template, ...spec };
  return { apiVersion: "apps/v1", kind, metadata: { name: app, namespace: "shop" }, spec: whole } as KubeObject;
}

function pod(app: string, condition: object, spec = {}, annotations = {}, kind = "ReplicaSet"): Pod {
  const nodeName = condition === NODELESS ? undefined : condition === LOST ? "node3" : "node1";
  const ownerReferences = [{ controller: true, kind, name: app }];
  const metadata = { name: `${app}-2`, labels: { app, [STANDBYS_LABEL]: "2" }, annotations, ownerReferences };
  return { metadata, spec: { nodeName, ...spec }, status: { conditions: [condition] } } as unknown as Pod;
}

const update = (object: KubeObject, result = "configured") => ({
  object,
  result,
  before: object,
  after: workload("x", { template: {} }),
});

it.each<[string, KubeObject, Pod[], boolean]>([
  ["a stateless pod", workload("a", STOPS_FIRST), [pod("a", LOST)], false],
  ["a pod that requests fencing", workload("a"), [pod("a", LOST, {}, { [FENCING]: "true" })], true],
  ["a pod with a volume", workload("a"), [pod("a", LOST, WITH_VOLUME), pod("a", NODELESS)], true],
  ["a replaced pod with a volume", workload("a"), [pod("a", LOST, WITH_VOLUME), pod("a", READY)], false],
  ["the same, if it stops first", workload("a", STOPS_FIRST), [pod("a", LOST, WITH_VOLUME), pod("a", READY)], true],
  [
    "a replaced worker",
    workload("a", STOPS_FIRST),
    [pod("a", LOST, WITH_VOLUME, { [SINGLETON]: "true" }), pod("a", READY)],
    false,
  ],
  ["a pod of a global service", workload("a", {}, "", "DaemonSet"), [pod("a", LOST), pod("a", READY)], true],
  ["a pod of another service", workload("a"), [pod("b", LOST, WITH_VOLUME)], false],
])("%s on a lost node", (_, one, pods, isStranded) => {
  expect(strandedWorkloads({ members: [one], pods }).get("a")).toBe(isStranded ? "node3" : undefined);
});

it("traverses the dependencies once for all workloads of a lost node", () => {
  const dependsOn = Array.from({ length: 256 }, (_, i) => `s${i}`).join();
  const selector = { matchLabels: { app: "a" } };
  const members = Array.from({ length: 1000 }, (_, i) => workload(`s${i}`, { selector }, dependsOn, "StatefulSet"));
  expect(inLinearTime(() => nodeDownWarnings({ members, pods: [pod("a", LOST)] }))).toHaveLength(1000);
});

const cache = workload("cache", STOPS_FIRST);
const api = workload("api", {}, "cache");
const web = workload("web", {}, "api");
const withCache = (condition: object) => ({
  members: [cache, api, web],
  pods: [pod("cache", LOST, WITH_VOLUME), pod("api", condition), pod("web", READY)],
});
const refused = (...input: Parameters<typeof nodeDownProblems>) => nodeDownProblems(...input).map(({ name }) => name);

it("refuses new pods of a stranded service, and of those that would wait for it", () => {
  const updates = [cache, api, web].map((one) => update(one));
  expect(refused(withCache(READY), updates, {})).toEqual(["cache", "api"]);
  expect(refused(withCache(NODELESS), updates, {})).toEqual(["cache", "api", "web"]);
  expect(refused(withCache(READY), [], { restarted: ["cache", "web"] })).toEqual(["cache"]);
  expect(refused(withCache(READY), [{ ...update(cache), after: cache }, update(workload("api"))], {})).toEqual([]);
});

it.each([
  [false, ["api"]],
  [true, []],
])("releases the dependents of a Redis on a lost node only if it is a cache: %s", (isCache, names) => {
  const { objects } = converted(`services: { cache: { image: redis, x-trireme: { cache: ${isCache} } } }`);
  const redis = objects.find(podTemplateOf)!;
  const { metadata, spec } = podTemplateOf(redis)!;
  const lost = pod("cache", LOST, spec, metadata!.annotations, redis.kind!.replace("Deployment", "ReplicaSet"));
  lost.metadata.labels = metadata!.labels!;
  expect(refused({ members: [redis, api], pods: [lost, pod("api", READY)] }, [update(api)], {})).toEqual(names);
});

it("recognizes a node that was shut down by the volume that a new pod waits for", () => {
  const running = { members: [cache, api], pods: [pod("cache", NODELESS, WITH_VOLUME), pod("api", READY)] };
  const updates = [update(cache), update(api)];
  expect(refused({ ...running, lostClaims: new Map([["data", "node3"]]) }, updates, {})).toEqual(["cache", "api"]);
  expect(refused({ ...running, lostClaims: new Map() }, updates, {}), "it may lack only memory").toEqual([]);
});

it("refuses to replace a working pod whose volume is on a cordoned node, also in a rollback", () => {
  const db = workload("db", { template: { spec: WITH_VOLUME } });
  const running = { members: [db, api], pods: [pod("db", READY, WITH_VOLUME), pod("api", READY)] };
  const cordonedClaims = new Map([["data", "node1"]]);
  expect(refused(running, [update(db), update(api)], {})).toEqual([]);
  for (const isRollback of [false, true])
    expect(refused({ ...running, cordonedClaims }, [update(db), update(api)], { isRollback })).toEqual(["db"]);
});

it("refuses a rollback only if it must delete a stranded workload", () => {
  expect(refused(withCache(READY), [update(cache), update(api, "replaced")], { isRollback: true })).toEqual([]);
  expect(refused(withCache(READY), [update(cache, "replaced")], { isRollback: true })).toEqual(["cache"]);
});

const database = workload("db", { selector: { matchLabels: { app: "db", [STANDBYS_LABEL]: "2" } } }, "", "StatefulSet");
const member = (condition: object) => pod("db", condition, WITH_VOLUME, { [REPLICATED_CLAIM]: "data" }, "StatefulSet");

it.each([
  ["all members", [READY, READY, READY], "configured", undefined],
  ["a member on a lost node", [READY, READY, LOST], "configured", "db-2 is on node node3"],
  ["a member without a node", [READY, READY, NODELESS], "configured", "db-2 has no node"],
  ["another number of standbys", [READY, LOST, LOST], "replaced", undefined],
  ["no working member", [{}, {}, LOST], "configured", undefined],
])("the update of a database with %s", (_, conditions, result, cause) => {
  const found = nodeDownProblems({ members: [database], pods: conditions.map(member) }, [update(database, result)], {});
  expect(found.map(({ message }) => message)).toEqual(cause ? [expect.stringContaining(cause)] : []);
});

it("refuses to remove only a pod that may write its volume", () => {
  const pods = [pod("cache", LOST, WITH_VOLUME), pod("web", LOST), member(LOST)];
  const members = [cache, web, database, { kind: "Secret", metadata: { name: "login" } }];
  expect(removalProblems({ members, pods }).map(({ name }) => name)).toEqual(["cache"]);
});

it("names the node for a one-off pod, and after a release", () => {
  const oneOff = pod("run", NODELESS, WITH_VOLUME, { [DEPENDS_ON]: "api,cache" });
  expect(oneOffProblems(withCache(READY), oneOff).map(({ message }) => message)).toEqual([
    "volume data waits for node node3, which is down",
    "the dependency cache waits for node node3, which is down",
  ]);
  expect(oneOffProblems({ members: [], pods: [member(LOST), member(READY)] }, oneOff)).toEqual([]);
  expect(nodeDownWarnings(withCache(READY))).toEqual([
    expect.stringMatching(/^cache waits .*`tri node recover node3`/),
  ]);
});
