import { expect, it } from "vitest";
import type { Target } from "../proxy/endpoints.ts";
import type { Slots } from "./slots.ts";
import { stickyEntries } from "./sticky.ts";

const pod = (index: number) => ({ ip: `10.0.0.${index}`, port: 80 }) as Target;
const bucketsOf = (slots: Slots): string[] => stickyEntries("web", slots).filter((line) => line.includes("/"));

it("assigns addresses independently of a node's slots", () => {
  expect(bucketsOf([pod(1), pod(2)])).toEqual(bucketsOf([undefined, pod(2), pod(1)]));
});

it("moves addresses only to a new pod", () => {
  const before = bucketsOf([pod(1), pod(2)]);
  const moved = bucketsOf([pod(1), pod(2), pod(3)]).filter((line) => !before.includes(line));
  expect(moved.length).toBeGreaterThan(0);
  expect(bucketsOf([pod(3)])).toEqual(expect.arrayContaining(moved));
});
