import { afterEach, expect, it, vi } from "vitest";
import { checkUrls } from "./http-errors.ts";

afterEach(() => vi.useRealTimers());

it.each([
  ["after a response of an old pod", [200, 500, 200, 500], "HTTP 500"],
  ["before it stops responding", [500, undefined], "HTTP 500"],
  ["only while it starts", [502, 502, 200], "good"],
])("a URL that fails %s", async (_, codes, outcome) => {
  vi.useFakeTimers();
  const statuses = async (): Promise<Map<string, number>> => {
    const status = codes.length > 1 ? codes.shift() : codes[0];
    return new Map(status === undefined ? [] : [["url", status]]);
  };
  const result = checkUrls({ statuses }, ["url"], { note() {} }).then(() => "good", String);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(await result).toContain(outcome);
});
