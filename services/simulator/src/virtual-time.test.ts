import { expect, it } from "vitest";
import { VirtualTime } from "./virtual-time.ts";

it("lets the work start before time advances, even if it is called from an event", async () => {
  const time = new VirtualTime(0);
  time.after(1000, () => undefined);
  const startedAt = await new Promise((resolve) =>
    setImmediate(() => resolve(time.run(Promise.resolve().then(() => time.monotonic())))),
  );
  expect(startedAt).toBe(0);
});
