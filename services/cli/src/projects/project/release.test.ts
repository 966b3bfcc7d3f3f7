import { expect, it } from "vitest";
import { failureOf } from "./release.ts";

it("a failure has the log of its first service, a line for each other, and all other problems", () => {
  const unready = (name: string) => ({ id: "not-ready", message: `${name} did not start\nlog of ${name}` }) as const;
  const risk = { id: "data-at-risk", message: "a volume would be lost" } as const;
  expect(failureOf([unready("db"), unready("web"), risk], "").problems).toEqual([
    { id: "not-ready", message: "db did not start\nlog of db\nalso: web did not start" },
    risk,
  ]);
});
