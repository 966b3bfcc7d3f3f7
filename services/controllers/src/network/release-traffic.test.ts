import { type Deployment, PROVEN, type Pod, formatTime } from "@trireme/api";
import { MANIFEST_SERVICE, PORTS_CLOSED, SERVE_UNREADY, WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { decideTraffic } from "./release-traffic.ts";

const NOW = 1_000_000;
const ago = (seconds: number): string => formatTime(NOW - seconds * 1000);

/** The first letter of the name stands for the release. */
function pod(name: string, age: number, change: { ready?: false; deleted?: true; state?: object } = {}): Pod {
  const { ready = true, deleted, state = { running: { startedAt: ago(age) } } } = change;
  return {
    metadata: {
      name,
      annotations: { [WARM_UP_SECONDS]: "6", [SERVE_UNREADY]: "true" },
      creationTimestamp: ago(age),
      ownerReferences: [{ uid: name[0], controller: true }],
      ...(deleted && { deletionTimestamp: ago(0) }),
    },
    status: {
      conditions: [{ type: "Ready", status: ready ? "True" : "False", lastTransitionTime: ago(age) }],
      containerStatuses: [{ ready, state }],
    },
  } as unknown as Pod;
}

it("warms up the new pod of a released manifest, but no other pod", () => {
  const servingWith = (annotations: Record<string, string>): number => {
    const pods = [pod("a", 60), pod("b", 2)].map((one) => ({ ...one, metadata: { ...one.metadata, annotations } }));
    return decideTraffic(pods, NOW).serving.size;
  };
  expect([servingWith({ [MANIFEST_SERVICE]: "web" }), servingWith({})]).toEqual([1, 2]);
});

it.each([
  ["the first release serves at once", [pod("a", 0)], "a", undefined],
  ["so does another replica", [pod("a1", 60), pod("a2", 0)], "a1 a2", undefined],
  ["a new release warms up", [pod("b", 2), pod("a", 60)], "a", 4000],
  ["and then serves", [pod("a", 60), pod("b", 6)], "a b", undefined],
  ["a restart starts over", [pod("a", 60), pod("b", 9, { state: { running: { startedAt: ago(1) } } })], "a", 5000],
  ["it serves once the old pod goes", [pod("a", 60, { deleted: true }), pod("b", 2)], "a b", undefined],
  ["or is unready", [pod("a", 60, { ready: false }), pod("b", 2)], "b", undefined],
  ["an unready pod serves if no other does", [pod("a", 60, { ready: false })], "a", undefined],
  ["a completed pod does not", [pod("a", 60, { state: { terminated: { exitCode: 0 } } })], "", undefined],
])("%s", (_, pods, names, changesInMs) => {
  const traffic = decideTraffic(pods, NOW);
  expect([...traffic.serving].map(({ metadata }) => metadata.name).join(" ")).toBe(names);
  expect(traffic.changesInMs).toBe(changesInMs);
});

it("a pod of a good revision takes the traffic of one old pod while it warms up", () => {
  const proven = pod("b", 0);
  proven.metadata.annotations![PROVEN] = "true";
  const { serving } = decideTraffic([pod("a1", 60), pod("a2", 60), proven], NOW);
  expect([...serving].map(({ metadata }) => metadata.name)).toEqual(["a1", "b"]);
});

it("the only old pod gets no traffic between the warm-up of a good revision and its deletion", () => {
  const proven = pod("b", 7);
  proven.metadata.annotations![PROVEN] = "true";
  expect([...decideTraffic([pod("a", 60), proven], NOW).serving]).toEqual([proven]);
});

it("an added pod serves before it listens only if no other pod does", () => {
  const closed = pod("a2", 1);
  closed.status!.conditions!.push({ type: PORTS_CLOSED, status: "True" });
  const servesBeside = (...others: Pod[]): boolean => decideTraffic([...others, closed], NOW).serving.has(closed);
  expect(servesBeside(pod("a1", 60))).toBe(false);
  expect(servesBeside(pod("a1", 60, { deleted: true }))).toBe(true);
  expect(servesBeside()).toBe(true);
});

const OLD = [pod("a1", 60), pod("a2", 60)];
const proven = (one: Pod): Pod => ({
  ...one,
  metadata: { ...one.metadata, annotations: { ...one.metadata.annotations, [PROVEN]: "true" } },
});

it.each([
  ["the old pods serve alone until all new ones have passed", [...OLD, pod("b1", 9), pod("b2", 2)], "a1 a2"],
  ["then the new pods serve alone", [pod("b1", 9), pod("b2", 6), ...OLD], "b1 b2"],
  ["a rollback waits for all its pods", [...OLD, proven(pod("b1", 1))], "a1 a2"],
  ["but not for their warm-up", [...OLD, proven(pod("b1", 1)), proven(pod("b2", 0))], "b1 b2"],
  ["both versions serve if neither has all replicas", [pod("a1", 60), pod("b1", 9), pod("b2", 2)], "a1 b1"],
])("with two replicas, %s", (_, pods, names) => {
  const deployment = { spec: { replicas: 2 } } as Deployment;
  const { serving } = decideTraffic(pods, NOW, () => deployment);
  expect([...serving].map(({ metadata }) => metadata.name).join(" ")).toBe(names);
});
