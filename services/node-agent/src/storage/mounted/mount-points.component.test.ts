import { expect, it } from "vitest";
import { runChild } from "./mount-points.ts";

it("kills a program that hangs when its pod ends", async () => {
  const pod = new AbortController();
  // A program that is not killed succeeds.
  const hanging = runChild(["sleep", "30"], pod.signal);
  pod.abort();
  await expect(hanging).rejects.toMatchObject({ code: "Cancelled" });
});
