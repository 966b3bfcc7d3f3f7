import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { openSnapshotDir, pruneSnapshots } from "./snapshot-dir.ts";

it("keeps the two newest complete snapshots", async () => {
  const dir = mkdtempSync(path.join(tmpdir(), "snapshots-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const name of ["3.snap", "1.snap", "2.snap", "4.snap.tmp"]) writeFileSync(path.join(dir, name), "");
  await pruneSnapshots(dir);
  await openSnapshotDir(dir);
  expect(readdirSync(dir).toSorted()).toEqual(["2.snap", "3.snap"]);
});
