import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { Freshness } from "./freshness.ts";

/** Returns a reconciliation that updates and then deletes. Its caches cannot catch up until they are repaired. */
function start() {
  const done: string[] = [];
  const caches = { isBroken: true };
  const freshness = new Freshness({
    catchUp: async () => {
      if (caches.isBroken) throw new TriremeError("InternalError", "conversion webhook failed");
    },
  });
  const reconcile = (): Promise<void> =>
    freshness.run("key", async () => {
      done.push("update");
      if (freshness.allows("key", [])) done.push("delete");
    });
  return { caches, done, freshness, reconcile };
}

it("holds up only destructive actions while a cache cannot be listed", async () => {
  const { caches, done, reconcile } = start();
  await expect(reconcile()).rejects.toThrow("webhook");
  await expect(reconcile()).rejects.toThrow("webhook");
  expect(done.splice(0)).toEqual(["update", "update"]);
  caches.isBroken = false;
  await reconcile();
  expect(done).toEqual(["update", "update", "delete"]);
});

it("holds up everything after a write with an unknown outcome", async () => {
  const { caches, done, freshness, reconcile } = start();
  freshness.require("key", []);
  await expect(reconcile()).rejects.toThrow("webhook");
  await expect(reconcile()).rejects.toThrow("webhook");
  expect(done).toEqual([]);
  caches.isBroken = false;
  await reconcile();
  expect(done).toEqual(["update", "delete"]);
});
