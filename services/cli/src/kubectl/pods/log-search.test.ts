import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { literalOf, searchLogs } from "./log-search.ts";

function serving(respond: (query: URLSearchParams) => object, status = 200): Pick<ApiClient, "raw"> {
  const raw = async (_: string, path: string) => {
    return { status, body: Buffer.from(JSON.stringify(respond(new URL(path, "https://server").searchParams))) };
  };
  return { raw } as unknown as ApiClient;
}

it("reads all pages of a search, and returns each line once", async () => {
  const all = ["001000000", "002000000", "002500000", "003000000", "004000000"].map((fraction, index) => {
    return { time: `2026-01-01T00:00:00.${fraction}Z`, text: `${index}` };
  });
  const client = serving((query) => {
    const matching = all.filter(({ time }) => Date.parse(time) <= Number(query.get("until") ?? Infinity));
    return { lines: matching.slice(-3), pods: [], truncated: matching.length > 3, problems: ["a node is down"] };
  });
  const found = await searchLogs(client, {}, ({ text }) => text !== "3");
  expect([found?.lines.map(({ text }) => text), found?.problems]).toEqual([["0", "1", "2", "4"], ["a node is down"]]);
  const earlier = await searchLogs(client, { until: Date.parse(all[3]!.time) }, () => true);
  expect(earlier?.lines.map(({ text }) => text)).toEqual(["0", "1", "2", "3"]);
  const newest = await searchLogs(client, { limit: 4 }, () => true);
  expect(newest?.lines.map(({ text }) => text)).toEqual(["1", "2", "3", "4"]);
});

it.each([403, 404])("returns nothing for the status %d", async (code) => {
  const status = { kind: "Status", code, reason: code === 403 ? "Forbidden" : "NotFound" };
  expect(
    await searchLogs(
      serving(() => status, code),
      {},
      () => true,
    ),
  ).toBeUndefined();
});

it("leaves only plain text to the nodes", () => {
  expect([[/level=error/], [/a|b/], [/a.c/], [/a/, /b/]].map(literalOf)).toEqual([
    "level=error",
    undefined,
    undefined,
    undefined,
  ]);
});
