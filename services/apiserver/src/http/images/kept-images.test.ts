import { pushedImages } from "@trireme/extensions";
import { expect, it } from "vitest";
import { markOf, sweepKept, withoutKept } from "./kept-images.ts";

const image = (tag: string): string => `shop.trireme.local/web:${tag}@sha256:${"1".repeat(64)}`;
const LIST = { old: image("old"), [markOf("old")]: "1000 first", new: image("new") };

it("leaves the image of a deleted namespace on the nodes, and hides it from the namespace's name", () => {
  expect(pushedImages(LIST).size).toBe(2);
  expect([...pushedImages(withoutKept(LIST)).keys()]).toEqual(["shop.trireme.local/web:new"]);
});

it.each([
  ["stays", undefined, 999, []],
  ["expires", undefined, 1000, ["old.deleted", "old"]],
  ["returns to the restored namespace", "first", 1000, ["old.deleted"]],
  ["is removed for another namespace of that name", "second", 999, ["old.deleted", "old"]],
])("a kept image %s", (_, identity, expiredUntil, removed) => {
  expect(Object.keys(sweepKept(LIST, () => identity, expiredUntil))).toEqual(removed);
});

it("keeps the newest 300 images", () => {
  const entries = Array.from({ length: 301 }, (_, i) => ({ [i]: image(`${i}`), [markOf(`${i}`)]: `${i + 1} first` }));
  expect(sweepKept(Object.assign({}, ...entries), () => undefined, 0)).toEqual({ 0: null, "0.deleted": null });
});
