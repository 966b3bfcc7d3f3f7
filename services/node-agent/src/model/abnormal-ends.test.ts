import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { abnormalEnds } from "./abnormal-ends.ts";
import type { ContainerFact, PodFacts } from "./facts.ts";

const pod: Pod = { metadata: { name: "p" }, spec: { containers: [] } };
const KILLED = { killing: { c: 1 } };

function reasons(exit: Partial<ContainerFact>, before: Partial<PodFacts> = {}, synced = true): string[] {
  const factsWith = (container: object) =>
    ({ pod, hooks: {}, killing: {}, probes: {}, runtime: { containers: [container] }, ...before }) as PodFacts;
  const exited = { id: "c", state: "exited", exitCode: 137, reason: "Error", ...exit };
  const facts = factsWith({ id: "c", state: "running" });
  expect(abnormalEnds({ facts: factsWith(exited), synced }, factsWith(exited))).toEqual([]);
  return abnormalEnds({ facts, synced }, factsWith(exited)).map(({ reason }) => reason);
}

it.each<[string, Partial<ContainerFact>, Partial<PodFacts>, string[]]>([
  ["a success", { exitCode: 0 }, {}, []],
  ["an error", { exitCode: 1 }, {}, ["Error"]],
  ["a failed start", { exitCode: 128, reason: "StartError" }, {}, ["StartError"]],
  ["an ordinary stop", {}, KILLED, []],
  ["a shutdown of the node", {}, { ...KILLED, ended: { phase: "Failed", reason: "Terminated" } }, []],
  ["an OOM kill during a stop", { reason: "OOMKilled" }, KILLED, ["OOMKilled"]],
  ["an eviction", { exitCode: 0 }, { ...KILLED, ended: { phase: "Failed", reason: "Evicted" } }, ["Evicted"]],
  ["a failed hook", {}, { ...KILLED, hooks: { c: "failed" } }, ["FailedPostStartHook"]],
  [
    "a failed probe",
    { exitCode: 0 },
    { ...KILLED, probes: { c: { started: true, ready: true, failed: "liveness" } } },
    ["LivenessProbeFailed"],
  ],
])("classifies %s, once", (_, exit, before, expected) => expect(reasons(exit, before)).toEqual(expected));

it("reports after a restart of the agent only the exits that the pod's status lacks", () => {
  const status = { containerStatuses: [{ lastState: { terminated: { containerID: "containerd://c" } } }] };
  expect(reasons({}, {}, false)).toEqual(["Error"]);
  expect(reasons({}, { pod: { ...pod, status } as Pod }, false)).toEqual([]);
});
