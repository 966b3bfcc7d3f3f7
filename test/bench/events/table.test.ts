import { expect, it } from "vitest";
import { type Line, renderTable } from "./table.ts";

function line(system: Line["system"], event: Line["event"], failed: number, longestWaitMs: number): Line {
  const quiet = { sent: 9, failed: 0, longestWaitMs: 1, errors: [] };
  const article = { ...quiet, failed, longestWaitMs };
  const lost = { upload: failed, article: 0 };
  return { system, event, load: 0, seconds: 1, lost, page: quiet, upload: { ...quiet, failed: 1 }, article };
}

it("shows the worst round of each figure, and only the events that have run", () => {
  const lines = [line("trireme", "drain", 0, 2010), line("trireme", "drain", 3, 5), line("compose", "release", 7, 900)];
  expect(renderTable(lines).split("\n").slice(2, 5)).toEqual([
    "| a release |                 |              |       | 0 / 1 / 7       | 0.9 s        | 7 / 0 |",
    "| a drain   | 0 / 1 / 3       | 2.1 s        | 3 / 0 |                 |              |       |",
    "",
  ]);
  expect(renderTable(lines)).toContain("only once");
  expect(renderTable(lines.slice(0, 2))).toContain("the worst of 2 rounds");
});
