// Goal: the node's allocation survives races and restarts of the agent. Method: apply the pure transitions to facts.
import type { Pod } from "@trireme/api";
import { podRequests } from "@trireme/scheduling";
import { describe, expect, it } from "vitest";
import { podStatus } from "./pod-status.ts";
import type { PodFacts } from "../facts.ts";
import { podBehaviour } from "./pod-behaviour.ts";
import { resizeStep, withAllocation, withDesired } from "./resize.ts";

const node = { name: "n", address: "10.0.0.1" };
const empty = podBehaviour({ uid: "u", namespace: "default", name: "p", node }).initial().facts;
const DEFERRED = { reason: "Deferred", message: "full" } as const;

const podWith = (cpu: string, generation: number): Pod => ({
  metadata: { name: "p", generation },
  spec: { containers: [{ name: "c", image: "i", resources: { requests: { cpu } } }] },
});
const after = (...pods: Pod[]): PodFacts => pods.reduce((all, pod) => ({ ...all, ...withDesired(all, pod) }), empty);
const statusOf = (facts: PodFacts) => podStatus({ ...facts, pod: facts.pod! }, node, undefined, 0);
const cpuOf = (pod: Pod | undefined) => pod?.spec.containers[0]!.resources?.requests?.["cpu"];

describe("a resize", () => {
  const first = podWith("1", 1);
  const second = podWith("2", 2);
  const third = podWith("3", 3);
  const waiting = after(first, second);

  it("is retried while it is deferred, but not if it is infeasible", () => {
    const deferred = { ...waiting, ...withAllocation(waiting, second, DEFERRED, 0) };
    expect([resizeStep(deferred, 1), resizeStep(deferred, 1000).type]).toEqual([
      { type: "wait", until: 1000 },
      "allocate",
    ]);
    const infeasible = { ...waiting, ...withAllocation(waiting, second, { ...DEFERRED, reason: "Infeasible" }, 0) };
    expect(resizeStep(infeasible, 1000)).toEqual({ type: "wait", until: Infinity });
    expect(resizeStep({ ...infeasible, ...withDesired(infeasible, third) }, 0).type).toBe("allocate");
  });

  it("allocates only what was admitted if the spec changes meanwhile", () => {
    const { pod, resize } = withAllocation(after(first, second, third), second, undefined, 0);
    expect([cpuOf(pod), cpuOf(resize?.desired), resize?.applying]).toEqual(["2", "3", 2]);
  });

  it("is not taken for allocated by the next agent", () => {
    const status = statusOf({ ...waiting, ...withAllocation(waiting, second, DEFERRED, 0) });
    const { pod, resize } = after({ ...second, status });
    expect([cpuOf(pod), cpuOf(resize?.desired)]).toEqual(["1", "2"]);
  });

  it("counts for the scheduler with the larger request, unless it is infeasible", () => {
    expect(podRequests({ ...first, status: statusOf(after(third)) })["cpu"]).toBe(3000);
    const counted = (["Deferred", "Infeasible"] as const).map((reason) => {
      const status = statusOf({ ...waiting, ...withAllocation(waiting, second, { reason, message: "" }, 0) });
      return podRequests({ ...second, status })["cpu"];
    });
    expect(counted).toEqual([2000, 1000]);
  });
});

it("reports the pod's generation in the agent's conditions and in PodScheduled", () => {
  const conditions = ["PodScheduled", "example.com/gate"].map((type) => ({ type, status: "True" }));
  const status = statusOf(after({ ...podWith("1", 7), status: { conditions } }));
  expect(status.conditions!.map((one) => one.observedGeneration)).toEqual([7, 7, 7, 7, 7, undefined]);
});
