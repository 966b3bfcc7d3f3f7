import { expect, it } from "vitest";
import { roundOf } from "./round.ts";

const VISITS = [
  { arrivedAt: 9.5, answeredAt: undefined },
  { arrivedAt: 10, answeredAt: 12.1 },
  { arrivedAt: 11.9, answeredAt: undefined },
  { arrivedAt: 12, answeredAt: 12.2 },
  { arrivedAt: 12.5, answeredAt: 20 },
];
const START = { at: 0, ready: 2 };

it("counts an answer when it comes, and a failure when its visitor arrived", () => {
  const round = roundOf("Trireme", VISITS, [START, { at: 10.5, ready: 7 }, { at: 11.5, ready: 8 }]);
  expect(round).toMatchObject({ secondsToEnough: 1.5, failedPercent: 25 });
  expect([round.arrivals, round.answers, round.failed, round.ready].map((list) => list.slice(9))).toEqual([
    [1, 1, 1, 2],
    [0, 0, 0, 2],
    [1, 0, 1, 0],
    [2, 7, 8, 8],
  ]);
});

it("reports the length of the rush if too few replicas become ready in it", () => {
  expect(roundOf("Trireme", VISITS, [START, { at: 19, ready: 8 }]).secondsToEnough).toBe(3);
});
