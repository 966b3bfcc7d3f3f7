import { describe, expect, it } from "vitest";
import { judgeVerdicts, lostWrites } from "./judge.ts";
import { FAULT_KINDS, type Fault, MINUTE_MS, OPERATIONS, isDamage, planRound } from "./plan.ts";
import { type Verdict, emptyTimeline } from "./timeline.ts";

const HEALTHY = { state: "Healthy", summary: "blog is up", problems: [] };
const blaming = (host: string, state = "Degraded"): Verdict => ({
  state,
  summary: "",
  problems: [{ id: `node/${host}`, summary: `${host} is down` }],
});
const fault = (kind: Fault["kind"], host: string, peer = "node2"): Fault => ({ kind, host, peer, delayMs: 0 });

/** Judges a round in which nothing changes. */
function judge(
  verdict: Verdict,
  faults: readonly Fault[],
  { seconds = 70, error = undefined as string | undefined } = {},
) {
  const timeline = emptyTimeline(0);
  timeline.faults.push(...faults.map((one) => ({ fault: one, from: 0, to: seconds * 1000 })));
  for (let from = 0; from < seconds * 1000; from += 1000) {
    timeline.visits.push({ from, to: from + 10, error });
    timeline.verdicts.push({ from, to: from + 10, ...verdict });
  }
  return judgeVerdicts(timeline).map((text) => /, ([^:]*):/.exec(text)![1]);
}

/** Judges one verdict Healthy, given in seconds, beside a visit in each second. */
function judgeHealthy(from: number, to: number, fails: (second: number) => boolean): string[] {
  const timeline = emptyTimeline(0);
  for (let second = 0; second < 160; second++)
    timeline.visits.push({ from: second * 1000, to: second * 1000 + 10, error: fails(second) ? "502" : undefined });
  timeline.verdicts.push({ from: from * 1000, to: to * 1000, ...HEALTHY });
  return judgeVerdicts(timeline);
}

describe("the observer", () => {
  const stall = [fault("stalled disk", "node1")];

  it("accepts true verdicts, and any verdict within the first minute", () => {
    expect(judge(HEALTHY, [])).toEqual([]);
    expect(judge(blaming("node1", "Down"), stall, { error: "timeout" })).toEqual([]);
    expect(judge(HEALTHY, stall, { seconds: 59, error: "timeout" })).toEqual([]);
    expect(judge(HEALTHY, [fault("partition", "server1", "node1")])).toEqual([]);
  });

  it("rejects Healthy while visitors fail or redundancy is lost", () => {
    expect(judge(HEALTHY, [], { error: "502" })).toEqual(["visitors fail for a minute"]);
    expect(judge(HEALTHY, [fault("one-way partition", "node1")])).toContain("redundancy is lost for a minute");
  });

  it("accepts Healthy as soon as the visitors are served again", () => {
    expect(judgeHealthy(70, 70.5, (second) => second < 70)).toEqual([]);
  });

  it("accepts Healthy between two outages, as in both runs of seed 32", () => {
    expect(judgeHealthy(113, 115, (second) => second < 112 || second > 118)).toEqual([]);
    expect(judgeHealthy(123, 126, (second) => second < 122 || second > 125)).toEqual([]);
  });

  it("rejects Healthy while every third visit fails, or long after a brief service", () => {
    expect(judgeHealthy(100, 101, (second) => second % 3 === 0)).toHaveLength(1);
    expect(judgeHealthy(140, 141, (second) => second < 122 || second > 125)).toHaveLength(1);
  });

  it("rejects a verdict that names the wrong machine", () => {
    expect(judge(blaming("node2"), stall)).toEqual([
      "the verdict omits the stalled disk of node1",
      "node2 has no fault",
    ]);
  });

  it("requires an unknown verdict to name one of the machines", () => {
    const faults = [...stall, fault("cut", "server1")];
    expect(judge(blaming("server1", "Unknown"), faults)).toEqual([]);
    expect(judge({ ...HEALTHY, state: "Unknown" }, faults)).toHaveLength(2);
  });

  it("rejects Down while the site serves", () => {
    expect(judge(blaming("node1", "Down"), stall)).toEqual(["the site serves for a minute"]);
  });

  it("excuses only the lost writes between a backup and its restore", () => {
    const acknowledged = new Map([10, 20, 30, 40].map((at) => [`w${at}`, { from: at, to: at + 1 }]));
    expect(lostWrites(acknowledged, new Set(["w40"]))).toEqual(["w10", "w20", "w30"]);
    expect(lostWrites(acknowledged, new Set(), { from: 15, to: 35 })).toEqual(["w10", "w40"]);
  });
});

it.each([0, 7, 1001])("28 seeds from %i have each operation, and each fault both briefly and for a minute", (first) => {
  const rounds = Array.from({ length: 28 }, (_, i) => planRound(first + i));
  expect(new Set(rounds.map(({ operation }) => operation))).toEqual(new Set(OPERATIONS));
  const beginnings = rounds.map(({ faults, holdMs }) => `${faults[0]!.kind} ${holdMs > MINUTE_MS}`);
  expect(new Set(beginnings).size).toBe(2 * FAULT_KINDS.length);
  for (const { faults } of rounds) expect(faults.filter(({ kind }) => isDamage(kind)).length).toBeLessThan(2);
});
