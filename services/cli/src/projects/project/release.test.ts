import { expect, it, vi } from "vitest";
import { failureOf, reportingInterrupt } from "./release.ts";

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

it("a failure has the log of its first service, a line for each other, and all other problems", () => {
  const unready = (name: string) => ({ id: "not-ready", message: `${name} did not start\nlog of ${name}` }) as const;
  const risk = { id: "data-at-risk", message: "a volume would be lost" } as const;
  expect(failureOf([unready("db"), unready("web"), risk], "").problems).toEqual([
    { id: "not-ready", message: "db did not start\nlog of db\nalso: web did not start" },
    risk,
  ]);
});
