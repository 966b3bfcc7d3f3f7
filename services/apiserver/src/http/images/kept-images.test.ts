import type { Clock } from "@trireme/base";
import { pushedImageKey } from "@trireme/client";
import { COPY_MARK, pushedImages } from "@trireme/extensions";
import type { Logger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { markOf, sweepKept, withoutKept } from "./kept-images.ts";
import { PushedList, type PushedListParts } from "./pushed-list.ts";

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

it.each([
  ["a project", {}, 2],
  ["a copy, which would displace those of projects", { [COPY_MARK]: "{}" }, 0],
])("keeps the images of a deleted namespace, unless it was a copy: %s", async (_, annotations, entries) => {
  const data = new Map([[pushedImageKey("shop.trireme.local/web:1"), image("1")]]);
  const deletion = { previous: { object: { metadata: { name: "shop", uid: "first", annotations } } } };
  const parts = {
    objects: { fresh: async () => ({ object: { metadata: {}, data: Object.fromEntries(data) } }) },
    pipeline: {
      async patch(_caller: unknown, _list: unknown, { body }: { body: { data: Record<string, string | null> } }) {
        for (const [key, value] of Object.entries(body.data)) void (value ? data.set(key, value) : data.delete(key));
      },
    },
    cache: {
      of: () => new Map(),
      subscribe: (_kind: unknown, to: { onEvent(event: object): void }) => to.onEvent(deletion),
    },
  };
  const clock = { now: () => Date.now(), after: () => undefined };
  new PushedList(parts as unknown as PushedListParts).removeWithNamespaces(
    clock as unknown as Clock,
    (ms) => Date.now() - ms,
    {} as Logger,
  );
  await new Promise(setImmediate);
  expect(data.size).toBe(entries);
});
