import { PRUNED, PRUNE_PROBLEM } from "@trireme/contracts";
import { expect, it } from "vitest";
import { sweepRecord } from "./prune-schedule.ts";

it("records a success only for a sweep without problems", () => {
  expect(sweepRecord("s1", [], 0)).toEqual({ [PRUNED]: "1970-01-01T00:00:00Z", [PRUNE_PROBLEM]: null });
  expect(sweepRecord("s1", ["a", "b"], 0)).toEqual({ [PRUNE_PROBLEM]: "server s1: a; b" });
});
