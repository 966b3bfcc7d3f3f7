import type { EndpointSlice } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { AppliedSlices } from "./applied-slices.ts";
import type { Drain, DrainInput, ProxyState } from "./drain-step.ts";
import { STALE_AFTER_MS, MAX_DRAIN_MS, drainStep, startDrain } from "./drain-step.ts";

const START = 10_000;

function slice(name: string, revision: number, pods: Readonly<Record<string, "in" | "ending">>): EndpointSlice {
  return {
    metadata: { name, namespace: "default", resourceVersion: String(revision) },
    addressType: "IPv4",
    endpoints: Object.entries(pods).map(([uid, state]) => ({
      addresses: ["10.244.0.2"],
      conditions: { ready: state === "in", serving: true, terminating: state === "ending" },
      targetRef: { kind: "Pod", name: uid, uid },
    })),
  };
}

const proxy = (node: string, applied: Record<string, number>, lastSeenAt = START): ProxyState => ({
  node,
  lastSeenAt,
  applied: new Map(Object.entries(applied)),
});

/** Runs one drain step and formats the result as text. */
function step(drain: Drain, seen: Omit<DrainInput, "now"> & { now?: number }): { drain: Drain; result: string } {
  const next = drainStep(drain, { now: START, ...seen });
  if (next.result.type === "wait") return { drain: next.drain, result: `wait ${next.result.until - START}` };
  const { outcome, behind } = next.result;
  return { drain: next.drain, result: `go ${outcome}${behind.length > 0 ? ` behind ${behind.join()}` : ""}` };
}

describe("drainStep", () => {
  const drain = startDrain("p", START);
  const ending = [slice("web-1", 20, { p: "ending", q: "in" })];

  it("accepts unready endpoints of a pod that the node terminates", () => {
    const web = slice("web-1", 20, { p: "in" });
    const unready = {
      ...web,
      endpoints: web.endpoints?.map((one) => ({ ...one, conditions: { ready: false } })) ?? [],
    };
    const proxies = [proxy("n1", { "default/web-1": 20 })];
    const resultOf = (isDeleted: boolean, of: EndpointSlice): string => {
      return drainStep(startDrain("p", START, isDeleted), { slices: [of], proxies, now: START }).result.type;
    };
    expect([resultOf(false, web), resultOf(false, unready), resultOf(true, unready)]).toEqual(["wait", "go", "wait"]);
  });

  it.each<[string, Omit<DrainInput, "now"> & { now?: number }, string]>([
    ["in no slice", { slices: [slice("web-1", 20, { q: "in" })], proxies: [proxy("n1", {})] }, "go unlisted"],
    ["slices not listed yet", { slices: undefined, proxies: [] }, `wait ${MAX_DRAIN_MS}`],
    [
      "not marked as terminating, whatever is acknowledged",
      { slices: [slice("web-1", 19, { p: "in" })], proxies: [proxy("n1", { "default/web-1": 99 })] },
      "wait 2000",
    ],
    [
      "one proxy behind",
      { slices: ending, proxies: [proxy("n1", { "default/web-1": 20 }), proxy("n2", { "default/web-1": 19 })] },
      "wait 2000",
    ],
    [
      "all proxies acknowledged",
      { slices: ending, proxies: [proxy("n1", { "default/web-1": 20 }), proxy("n2", { "default/web-1": 21 })] },
      "go acknowledged",
    ],
    [
      "a Ready node without acknowledgements",
      { slices: ending, proxies: [proxy("n1", { "default/web-1": 20 }), proxy("n2", {}, Number.NEGATIVE_INFINITY)] },
      "wait 2000",
    ],
    [
      "a stale acknowledgement",
      { slices: ending, proxies: [proxy("n1", { "default/web-1": 20 }, START - STALE_AFTER_MS - 1)] },
      "wait 2000",
    ],
    [
      "in two Services, one of them behind",
      {
        slices: [...ending, slice("api-1", 22, { p: "ending" })],
        proxies: [proxy("n1", { "default/web-1": 20 })],
      },
      "wait 2000",
    ],
    [
      "timeout",
      { slices: ending, proxies: [proxy("n1", { "default/web-1": 20 }), proxy("n2", {})], now: START + MAX_DRAIN_MS },
      "go late behind n2",
    ],
    ["timeout before the first list", { slices: undefined, proxies: [], now: START + MAX_DRAIN_MS }, "go late"],
  ])("%s", (_, input, result) => {
    expect(step(drain, input).result).toBe(result);
  });

  it("waits for the revision that marked the pod, not for the newest", () => {
    const first = step(drain, { slices: [slice("web-1", 18, { p: "in" })], proxies: [] });
    const second = step(first.drain, { slices: ending, proxies: [proxy("n1", { "default/web-1": 19 })] });
    const newer = [slice("web-1", 25, { p: "ending", r: "in" })];
    expect(second.result).toBe("wait 2000");
    expect(step(second.drain, { slices: newer, proxies: [proxy("n1", { "default/web-1": 20 })] }).result).toBe(
      "go acknowledged",
    );
  });

  it("accepts slices that do not contain the pod, or were deleted", () => {
    const { drain: listed } = step(drain, { slices: [slice("web-1", 18, { p: "in" })], proxies: [] });
    const without = [slice("web-1", 21, {})];
    expect(step(listed, { slices: without, proxies: [proxy("n1", { "default/web-1": 20 })] }).result).toBe("wait 2000");
    expect(step(listed, { slices: without, proxies: [proxy("n1", { "default/web-1": 21 })] }).result).toBe(
      "go acknowledged",
    );
    expect(step(listed, { slices: [], proxies: [proxy("n1", {})] }).result).toBe("go unlisted");
  });
});

describe("AppliedSlices", () => {
  it("repeats each change for three seconds, and drops deleted slices", () => {
    const applied = new AppliedSlices();
    expect(applied.update([slice("a", 1, {}), slice("b", 2, {})], 0)).toEqual({ "default/a": 1, "default/b": 2 });
    expect(applied.update([slice("a", 3, {}), slice("b", 2, {})], 2000)).toEqual({ "default/a": 3 });
    expect(applied.acknowledgement(3000)).toEqual({ "default/a": 3, "default/b": 2 });
    expect(applied.acknowledgement(4000)).toEqual({ "default/a": 3 });
    applied.update([slice("b", 2, {})], 4500);
    expect(applied.acknowledgement(4500)).toEqual({});
  });
});
