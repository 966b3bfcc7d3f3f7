import { expect, it } from "vitest";
import { type Kind, type Purpose, needOf, planRoom } from "./room.ts";

const KINDS: readonly Kind[] = [
  "Garbage",
  "UnusedImage",
  "SpareImage",
  "StagingCopy",
  "Cache",
  "Logs",
  "DeletedVolume",
  "ReplacedData",
];

/** Plans a write to a disk of 1000 bytes with a reserve of 100, and an item of 10 bytes of each kind. */
function plan(purpose: Purpose, bytes: number, free: number): Kind[] {
  const items = KINDS.toReversed().map((kind) => ({ kind, bytes: 10 }));
  const need = needOf(purpose, bytes, { total: 1000, free, reserve: 100 });
  return planRoom(need, free, items).map(({ kind }) => kind);
}

const upTo = (last: Kind): Kind[] => KINDS.slice(0, KINDS.indexOf(last) + 1);

it.each(KINDS)("deletes in one order, and stops after %s once a restore fits", (last) => {
  expect(plan("restore", 400 + 10 * upTo(last).length, 500)).toEqual(upTo(last));
});

it("deletes garbage, and nothing else, from a disk that has room", () => {
  expect(plan("check", 0, 900)).toEqual(["Garbage"]);
});

it.each<[Purpose, Kind]>([
  ["staging", "SpareImage"],
  ["image", "Cache"],
  ["copy", "Cache"],
  ["clone", "Cache"],
  ["pod", "Logs"],
])("a request for %s deletes at most up to %s, and never the data of an undo", (purpose, last) => {
  const plans = Array.from({ length: 1000 }, (_, bytes) => plan(purpose, bytes, 500));
  expect(new Set(plans.flat())).toEqual(new Set(upTo(last)));
});

it("deletes only garbage for a copy that cannot fit, and no logs or data for such a restore", () => {
  expect([plan("copy", 451, 500), plan("restore", 481, 500)]).toEqual([["Garbage"], upTo("Cache")]);
});

it("deletes all that it may before a pod is evicted, but only images in the periodic check", () => {
  expect([plan("pressure", 0, 0), plan("check", 0, 0)]).toEqual([KINDS, upTo("SpareImage")]);
});

it("deletes images from a usage of 85 % on until it is 80 %, and nothing else for that", () => {
  const wanted = (free: number, bytes = 0): number =>
    needOf("image", bytes, { total: 1000, free, reserve: 100 }).wanted;
  expect([wanted(151), wanted(150), wanted(200, 50)]).toEqual([100, 200, 250]);
  expect(plan("image", 50, 150)).toEqual(upTo("SpareImage"));
});

it("keeps a clone further from the eviction threshold than a move", () => {
  const least = (purpose: Purpose): number => needOf(purpose, 300, { total: 2000, free: 500, reserve: 200 }).least;
  expect([least("copy"), least("clone")]).toEqual([500, 550]);
});

it("lets only the image of a pod take most of the reserve", () => {
  const least = (purpose: Purpose): number => needOf(purpose, 300, { total: 2000, free: 500, reserve: 200 }).least;
  expect([least("image"), least("restore"), least("pod")]).toEqual([500, 500, 340]);
});
