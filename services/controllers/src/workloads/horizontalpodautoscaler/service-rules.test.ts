/**
 * Goal: a compose service grows in time for each shape of load, never oscillates, and never shrinks for lack of
 * samples. Method: a queueing model in virtual time, with the real decisions. `RUSH_SEEDS` sets the number of seeds.
 */
import type { Means } from "@trireme/bus";
import { describe, expect, it } from "vitest";
import { type Outcome, type Scenario, simulateRush } from "../../../testing/rush.ts";
import { replicasForRequests } from "./service-rules.ts";

const SEEDS = Array.from({ length: Number(process.env["RUSH_SEEDS"] ?? 2) }, (_, index) => index + 1);

/** When a load begins: between two samples, so that the first one shows only a part of it. */
const START = 61;
const step =
  (before: number, during: number, end = 180) =>
  (at: number): number =>
    at >= START && at < end ? during : before;

const RATE = { rate: 7 };
const CONCURRENT = { concurrent: 1 };
const CPU = { cpu: 70 };

const secondsUntil = ({ ready }: Outcome, count: number): number =>
  ready.findIndex((one, at) => at >= START && one >= count) - START;
const failedShare = ({ failed, requests }: Outcome): number => failed / requests;
const mostOf = ({ ready }: Outcome): number => Math.max(...ready);

/** Returns the times at which the service lost replicas. */
function shrinksOf({ changes }: Outcome): number[] {
  return changes.flatMap(({ at, replicas }, index) => (replicas < (changes[index - 1]?.replicas ?? 0) ? at : []));
}

/** Simulates a load that rises at most once, so that the service must not grow again after it has shrunk. */
function eachOutcome(scenario: Scenario, check: (outcome: Outcome) => void): void {
  for (const seed of SEEDS) {
    const outcome = simulateRush(scenario, seed);
    const [firstShrink = Infinity] = shrinksOf(outcome);
    const later = outcome.changes.filter(({ at }) => at >= firstShrink).map(({ replicas }) => replicas);
    expect(later, `seed ${seed}`).toEqual(later.toSorted((a, b) => b - a));
    check(outcome);
  }
}

describe("a step to ten times the load", () => {
  const tenfold = { seconds: 560, max: 100, rate: step(7, 70) };

  it.each([
    ["arrivals", RATE, 0.03, 13],
    ["open requests", CONCURRENT, 0.001, 30],
    ["CPU", CPU, 0.05, 20],
  ])("is met within seconds by %s, and held for five minutes", (_, target, mayFail, most) => {
    eachOutcome({ ...tenfold, target }, (outcome) => {
      expect(secondsUntil(outcome, 8)).toBeGreaterThan(0);
      expect(secondsUntil(outcome, 8)).toBeLessThanOrEqual(10);
      expect(failedShare(outcome)).toBeLessThan(mayFail);
      expect(mostOf(outcome)).toBeLessThanOrEqual(most);
      expect(outcome.ready[470]).toBeGreaterThanOrEqual(10);
      expect(outcome.ready.at(-1)).toBeLessThanOrEqual(5);
    });
  });

  it("is met in Kubernetes' steps by a manifest", () => {
    eachOutcome({ ...tenfold, target: RATE, isManifest: true }, (outcome) => {
      expect(secondsUntil(outcome, 8)).toBeGreaterThan(20);
      expect(outcome.ready[180]).toBeGreaterThanOrEqual(9);
    });
  });

  it.each([
    ["arrivals", RATE, 13],
    ["open requests", CONCURRENT, 24],
  ])("adds no replicas for those that need 30 s to start, by %s", (_, target, most) => {
    eachOutcome({ ...tenfold, target, startSeconds: 30 }, (outcome) => {
      expect(outcome.ready[START + 36]).toBeGreaterThanOrEqual(8);
      expect(mostOf(outcome)).toBeLessThanOrEqual(most);
    });
  });
});

it.each([
  [35, 3],
  [30, 4],
])("has, for 35 arrivals within the noise of a target of 30 and %d answers, %d replicas", (answers, replicas) => {
  const meansOf = (recent: number): Means => ({ latest: recent, recent, long: 15 });
  const demand = { arrivals: meansOf(35), answers: meansOf(answers), open: meansOf(0) };
  expect(replicasForRequests("arrivals", demand, 10, { specReplicas: 3, pods: [] }, 0)).toBe(replicas);
});

it("follows a ramp up and down without a failure", () => {
  const rate = (at: number): number => (at < 300 ? 7 + 0.21 * at : Math.max(7, 70 - 0.2 * (at - 300)));
  eachOutcome({ seconds: 1000, target: RATE, rate }, (outcome) => {
    expect(outcome.failed).toBe(0);
    expect(outcome.ready.at(-1)).toBe(2);
  });
});

it("keeps its replicas between bursts", () => {
  eachOutcome({ seconds: 1200, target: RATE, rate: (at) => (at % 60 >= 56 ? 60 : 7) }, (outcome) => {
    expect(failedShare(outcome)).toBeLessThan(0.005);
    expect(Math.min(...outcome.ready.slice(70))).toBeGreaterThanOrEqual(8);
  });
});

it.each([
  ["70 arrivals", RATE, 70],
  ["almost one replica's arrivals", RATE, 6],
  ["few arrivals", { rate: 1 }, 2.2],
  ["five open requests", CONCURRENT, 50],
  ["rarely an open request", CONCURRENT, 2],
  ["five replicas' CPU", CPU, 50],
])("does not follow the noise of %s", (_, target, rate) => {
  eachOutcome({ seconds: 1500, min: 1, max: 40, target, rate: () => rate }, ({ changes }) => {
    expect(changes.filter(({ at }) => at > 400).length).toBeLessThanOrEqual(3);
  });
});

it("has room for requests that take 20 s", () => {
  const long = { slots: 5, workSeconds: () => 20, patienceSeconds: 60, target: { concurrent: 5 } };
  for (const seed of SEEDS) {
    // Among 40 open requests, chance alone sometimes adds 20. They stay for long, so they are a real load.
    const outcome = simulateRush({ ...long, seconds: 1200, max: 40, rate: step(0.2, 2, 1200) }, seed);
    expect(outcome.failed).toBe(0);
    expect(mostOf(outcome)).toBeLessThanOrEqual(20);
    expect(outcome.changes.filter(({ at }) => at > 600).length, `seed ${seed}`).toBeLessThanOrEqual(4);
  }
});

it("keeps the replicas of WebSockets while none arrives", () => {
  const sockets = { slots: 100, isStream: true, workSeconds: () => 500, target: { concurrent: 100 } };
  eachOutcome({ ...sockets, seconds: 960, rate: step(0, 10, 120) }, (outcome) => {
    expect(outcome.failed).toBe(0);
    expect(outcome.ready[620]).toBeGreaterThanOrEqual(7);
    expect(outcome.ready.at(-1)).toBe(2);
  });
});

describe("a database that becomes twenty times slower", () => {
  const slow = { seconds: 560, max: 40, slots: 10, workSeconds: step(0.1, 2), rate: () => 15 };

  it("adds no more replicas by arrivals than their noise asks for", () => {
    eachOutcome({ ...slow, target: { rate: 10 } }, (outcome) => expect(mostOf(outcome)).toBeLessThanOrEqual(3));
  });

  it("adds those that the open requests need", () => {
    eachOutcome({ ...slow, target: { concurrent: 10 } }, (outcome) => {
      expect(outcome.failed).toBe(0);
      expect(mostOf(outcome)).toBeLessThanOrEqual(10);
      expect(outcome.ready.at(-1)).toBe(2);
    });
  });
});

describe.each([
  ["arrivals", RATE],
  ["open requests", CONCURRENT],
  ["CPU", CPU],
])("by %s", (_, target) => {
  it("does not shrink below its load when a node is lost", () => {
    eachOutcome({ seconds: 600, target, rate: () => 50, nodeLostAt: 200 }, ({ changes }) => {
      expect(changes.filter(({ at, replicas }) => at > 200 && replicas < 8)).toEqual([]);
    });
  });

  it.each([1, 3])("waits five minutes after the samples have returned, if %d of 3 nodes were silent", (silent) => {
    const silentNodes = (at: number): number => (at >= 120 && at < 600 ? silent : 0);
    eachOutcome({ seconds: 940, target, rate: step(1, 50), silentNodes }, (outcome) => {
      expect(shrinksOf(outcome)[0]).toBeGreaterThanOrEqual(899);
    });
  });
});

describe("a start that needs ten times the reserved CPU for 25 s", () => {
  const busy = { seconds: 200, max: 40, busySeconds: 25, target: CPU };

  it("adds no replicas", () => {
    eachOutcome({ ...busy, min: 1, rate: () => 1 }, ({ changes }) => expect(changes).toEqual([]));
  });

  it("adds none to those of a rush", () => {
    eachOutcome({ ...busy, rate: step(7, 25, 200) }, (outcome) => {
      expect(mostOf(outcome)).toBeGreaterThanOrEqual(3);
      expect(mostOf(outcome)).toBeLessThanOrEqual(6);
    });
  });
});
