/** Goal: a power cut cannot take the workspace from a switch. Method: real folders, and a record of the syncs. */
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { syncDirectory } from "@trireme/system";
import { expect, it, onTestFinished, vi } from "vitest";
import { createWorkspace } from "./switch.ts";

vi.mock("@trireme/system", { spy: true });

it("syncs each folder that leads to a new workspace", async () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "trireme-switch-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const workspace = await createWorkspace(root, "pv", "undo", { path: join(root, "pv"), outer: undefined });
  for (let dir = workspace; dir !== root; dir = dirname(dir)) expect(syncDirectory).toHaveBeenCalledWith(dirname(dir));
});
