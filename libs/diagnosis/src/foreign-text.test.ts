import { expect, it } from "vitest";
import { probeFailure } from "./foreign-text.ts";

it.each([
  ["Liveness probe failed: context deadline exceeded", "liveness", "Timeout"],
  ["Readiness probe failed: HTTP probe failed with statuscode: 500", "readiness", "HttpStatus"],
  ["Startup probe failed: connection refused", "startup", undefined],
])("classifies %s", (message, probe, reason) => {
  expect(probeFailure(message)).toEqual({ probe, reason });
});
