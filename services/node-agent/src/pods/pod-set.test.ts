import { setImmediate } from "node:timers/promises";
import type { Pod } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import type { Change } from "@trireme/controller";
import { expect, it } from "vitest";
import { PodSet, type PodSetOptions } from "./pod-set.ts";

it("lists the runtime's pods again if a relist is requested during one", async () => {
  const clock = new ManualClock();
  const lists: (() => void)[] = [];
  const index = { relist: () => new Promise((resolve) => lists.push(() => resolve(new Map()))) };
  const pods = new PodSet({ clock, index, metrics: { relist() {} } } as unknown as PodSetOptions);
  for (let requests = 0; requests < 2; requests++) {
    pods.relist();
    clock.advance(1000);
    await setImmediate();
  }
  expect(lists).toHaveLength(1);
  lists[0]!();
  await setImmediate();
  expect(lists).toHaveLength(2);
});

it("terminates a pod if a new list has another pod of its name, as after the restore of a backup", async () => {
  const [first, second] = ["1", "2"].map(
    (uid) => ({ metadata: { namespace: "shop", name: "db-0", uid }, spec: { nodeName: "n" } }) as Pod,
  );
  const sent: string[] = [];
  const listeners: ((change: Change<Pod>) => void)[] = [];
  const pods = new PodSet({
    node: { name: "n" },
    clock: new ManualClock(),
    source: { list: () => [first], onChange: (listener: (typeof listeners)[number]) => listeners.push(listener) },
    index: { relist: () => new Map(), get() {} },
    manifests: { list: () => [], save() {} },
    archive: { observe() {} },
    metrics: { relist() {} },
    actors: {
      spawn: ({ id }: { id: string }) => ({ send: ({ type }: { type: string }) => sent.push(`${id} ${type}`) }),
    },
  } as unknown as PodSetOptions);
  await pods.start();
  sent.length = 0;
  listeners[0]!({ type: "modified", key: "shop/db-0", object: first!, old: first! });
  listeners[0]!({ type: "modified", key: "shop/db-0", object: second!, old: first! });
  expect(sent).toEqual(["shop/db-0/1 desired", "shop/db-0/1 gone"]);
  expect(pods.has("2")).toBe(true);
});
