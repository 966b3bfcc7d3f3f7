import { createPrng } from "@trireme/base";
import { expect, it } from "vitest";
import type { Kind, Tally, Write } from "../e2e/blog-visitor.ts";
import { EVENTS, type Event, drawEvents } from "./events.ts";
import { type Outcome, brokenPromises } from "./judge.ts";

function outcome(event: Event, failures: Partial<Record<Kind, number>> = {}): Outcome {
  const tally = (kind: Kind): Tally => ({
    sent: 1000,
    failed: failures[kind] ?? 0,
    longestWaitMs: 0,
    errors: ["HTTP 502"],
  });
  const tallies = { page: tally("page"), upload: tally("upload"), article: tally("article") };
  return { event, tallies, lost: [], announced: undefined };
}

const write = (kind: Write["kind"], at: number): Write => ({ kind, at, id: "id", path: "/" });

it("accepts a failed page only in a rush, a restore and a power cut", () => {
  const events = Object.keys(EVENTS) as Event[];
  const accepting = events.filter((event) => brokenPromises(outcome(event, { page: 1 })).length === 0);
  expect(accepting).toEqual(["rush", "restore", "power cut"]);
});

it("bounds the failures of a rush and the transactions that a switchover ends", () => {
  expect(brokenPromises(outcome("rush", { page: 30 }))).toEqual([]);
  expect(brokenPromises(outcome("rush", { page: 31 }))).toEqual([
    "31 of 1000 pages failed, 30 may; the last: HTTP 502",
  ]);
  expect(brokenPromises(outcome("drain", { article: 20 }))).toEqual([]);
  expect(brokenPromises(outcome("drain", { article: 21, upload: 1 }))).toHaveLength(2);
});

it("accepts only the lost writes of the announced kinds and time", () => {
  const cut: Outcome = { ...outcome("power cut"), announced: { kinds: ["upload"], since: 5000 } };
  expect(brokenPromises({ ...cut, lost: [write("upload", 5000)] })).toEqual([]);
  expect(brokenPromises({ ...cut, lost: [write("upload", 4999), write("article", 6000)] })).toEqual([
    "2 writes were lost without notice; the first is the upload of 1970-01-01T00:00:04.999Z",
  ]);
  expect(brokenPromises({ ...outcome("release"), lost: [write("upload", 6000)] })).toHaveLength(1);
});

it("begins with the upgrade, which it never repeats", () => {
  const events = [...drawEvents(createPrng(1)).take(500)];
  expect(events.lastIndexOf("upgrade")).toBe(0);
  expect(new Set(events.slice(Object.keys(EVENTS).length)).size).toBe(Object.keys(EVENTS).length - 1);
});
