import { mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir, uptime } from "node:os";
import { expect, it, onTestFinished } from "vitest";
import { checkFencing, countFencedPods } from "./fencing.ts";

it("reports fenced pods only after the watchdog's deadline", () => {
  const dir = mkdtempSync(`${tmpdir()}/fence-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  expect(checkFencing(countFencedPods(dir))).toEqual([]);
  writeFileSync(`${dir}/fence`, "/pids/poda\n/unified/poda\n/pids/podb\n");
  utimesSync(`${dir}/fence`, 0, uptime() + 1000);
  expect(countFencedPods(dir)).toBe(0);
  utimesSync(`${dir}/fence`, 0, 1);
  expect(checkFencing(countFencedPods(dir))).toMatchObject([{ level: "fail", message: expect.stringMatching(/: 2$/) }]);
});
