import { expect, it, vi } from "vitest";
import { reportingInterrupt } from "./release.ts";

it.each([
  ["ends the process", false],
  ["is left to an earlier handler, such as that of tri watch", true],
])("an interrupt %s", async (_, hasHandler) => {
  const kill = vi.spyOn(process, "kill").mockReturnValue(true);
  vi.spyOn(process.stderr, "write").mockReturnValue(true);
  if (hasHandler) process.once("SIGINT", () => undefined);
  await reportingInterrupt("the release continues", async () => process.emit("SIGINT", "SIGINT"));
  expect(kill.mock.calls).toEqual(hasHandler ? [] : [[process.pid, "SIGINT"]]);
  kill.mockRestore();
});
