import { HAND_OVER, type Node } from "@trireme/api";
import { AGENT_RESTARTING, FENCED_PODS, NODE_SHUT_DOWN } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FenceTimers } from "./fencing.ts";

function node(status: string, { annotations = {}, reason = "", unschedulable = false } = {}): Node {
  const own = { conditions: [{ type: "Ready", status, reason }], nodeInfo: { kubeletVersion: "v1" } };
  return { metadata: { name: "n1", annotations }, spec: { unschedulable }, status: own } as Node;
}

/** Returns the seconds for which the volumes wait for a node that is first seen at 100 s, and was last heard at 95 s. */
function patience(lost: Node, prepare: (timers: FenceTimers) => void = () => {}, heardAt = 95_000): number {
  const timers = new FenceTimers();
  prepare(timers);
  return timers.msUntilAbandoned(lost, 15_000, heardAt, 100_000) / 1000;
}

const COPIED = { [HAND_OVER]: "Copied" };

it.each([
  ["that has failed alone", 15, node("Unknown")],
  ["that is only not ready", Infinity, node("False")],
  ["that was shut down", 300, node("Unknown", { reason: NODE_SHUT_DOWN })],
  ["that was shut down after its last copies", 15, node("Unknown", { reason: NODE_SHUT_DOWN, annotations: COPIED })],
  ["that is cordoned", 300, node("Unknown", { unschedulable: true })],
  ["whose agent is restarting", 300, node("Unknown", { annotations: { [AGENT_RESTARTING]: "true" } })],
  ["that fences pods", 48, node("Unknown", { annotations: { [FENCED_PODS]: "v1 45 pod" } })],
])("waits for a node %s: %d s", (_, seconds, lost) => expect(patience(lost)).toBe(seconds));

it("waits for a reboot of a node that has failed with the control plane, but not only with its leader", () => {
  const lost = node("Unknown");
  expect(patience(lost, (timers) => timers.startTerm(99_000))).toBe(15);
  expect(patience(lost, (timers) => timers.startTerm(99_000), 40_000)).toBe(300);
  expect(patience(lost, (timers) => timers.startTerm(99_000), -Infinity)).toBe(300);
});

it("waits while most nodes are lost, and for a reboot if that has lasted", () => {
  const lost = node("Unknown");
  const massLoss = (from: number) => (timers: FenceTimers) => {
    timers.observe("n1", lost, from);
    for (const now of [from, 99_000]) timers.observeMassLoss(true, now);
  };
  expect(patience(lost, massLoss(80_000), 75_000)).toBe(14);
  expect(patience(lost, massLoss(40_000), 35_000)).toBe(240);
});
