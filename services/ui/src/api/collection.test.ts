import { expect, it, onTestFinished, vi } from "vitest";
import { SECRETS } from "../model/kinds.ts";
import { Collection, stale } from "./collection.ts";

vi.mock("./http.ts", () => ({ request: () => Promise.reject(new Error("the server is down")) }));
vi.mock("./watches.ts", () => ({}));

it("no longer reports a list as stale once it is forbidden", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  let isAllowed = true;
  const collection = new Collection({ kind: SECRETS }, async () => isAllowed);
  collection.retain(() => {});
  await vi.advanceTimersByTimeAsync(0);
  expect(stale.get().size).toBe(1);
  isAllowed = false;
  await vi.runOnlyPendingTimersAsync();
  expect(collection.listed.get().state).toBe("forbidden");
  expect(stale.get().size).toBe(0);
});
