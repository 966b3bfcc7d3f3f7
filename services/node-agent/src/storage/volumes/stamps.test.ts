import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { readStamp, removeStamp, stampedVolumes, stillRunning, writeStamp } from "./stamps.ts";

it("replaces a stamp despite an interrupted write, and never lowers its epoch", async () => {
  const root = mkdtempSync(join(tmpdir(), "trireme-stamps-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  expect(await stampedVolumes(root)).toEqual([]);
  await writeStamp(root, "pv", { epoch: 0 });
  symlinkSync("9", join(root, "_stamps/_pv"));
  expect([await stampedVolumes(root), await readStamp(root, "pv")]).toEqual([["pv"], { epoch: 0 }]);
  for (const stamp of [{ epoch: 1 }, { epoch: 1, member: { generation: "g", token: "t" } }, { epoch: 1 }]) {
    await writeStamp(root, "pv", stamp);
    expect(await readStamp(root, "pv")).toEqual(stamp);
  }
  await expect(writeStamp(root, "pv", { epoch: 0 })).rejects.toThrow("never decreases");
  for (const name of ["pv", "absent"]) await removeStamp(root, name);
  expect(await stampedVolumes(root)).toEqual([]);
});

it("counts a pod as running unless it is known to have ended", () => {
  const pods = ["Running", "Failed"].map((phase) => ({ metadata: { uid: phase }, status: { phase } }));
  expect(stillRunning(["Running", "Failed", "unknown"], pods as never)).toEqual(["Running", "unknown"]);
});
