import { expect, it } from "vitest";
import { backoffDelay } from "./backoff.ts";

it("doubles the delay up to the maximum, also once the power overflows", () => {
  const delays = [0, 1, 2, 3, 5000].map((retries) => backoffDelay({ baseMs: 100, maxMs: 500 }, retries));
  expect(delays).toEqual([100, 200, 400, 500, 500]);
});
