import type { ProjectRestore } from "@trireme/api";
import { expect, it } from "vitest";
import type { ChangeObjects } from "../changes.ts";
import { planRestoreUndo } from "./restores.ts";

function restore(name: string, phase: string, spec = {}): ProjectRestore {
  const conditions = [{ type: "Finished", status: phase === "Running" ? "False" : "True" }];
  const volumes = ["db", "uploads", "lost"].map((one) => ({ name: one, part: one, undoable: one !== "lost" }));
  return { metadata: { name, uid: name }, spec, status: { phase, conditions, volumes } } as ProjectRestore;
}

async function undo(items: ProjectRestore[], kind = "ProjectRestore") {
  const namespace = kind === "ProjectRestore" ? "shop" : undefined;
  const object = { apiVersion: "trireme.dev/v1", kind, resource: "any", namespace, name: "r" };
  const entries = items.map(({ metadata }, i) => ({ id: `9${i}`, verb: "create", object: metadata })).toReversed();
  const send = async () => ({ items, entries, problems: [], status: { projects: [{ name: "shop" }] } });
  return (await planRestoreUndo(send, { change: { id: "7", object } } as ChangeObjects))![0]!;
}

it.each(["ProjectRestore", "NodeRecovery"])("returns all kept volumes of a %s by one request", async (kind) => {
  expect((await undo([restore("r", "Succeeded")], kind)).steps).toMatchObject([
    { verb: "create", desired: { metadata: { namespace: "shop" }, spec: { undo: "r", volumes: ["db", "uploads"] } } },
  ]);
});

it("refuses a restore that is running, gone or undone, and repeats an undo that has failed", async () => {
  const after = (phase: string) => undo([restore("r", "Succeeded"), restore("undo-7-1", phase, { undo: "r" })]);
  for (const decision of [undo([restore("r", "Running")]), undo([]), after("Succeeded")])
    expect((await decision).conflicts).toHaveLength(1);
  expect((await after("Failed")).steps[0]?.object.name).toBe("undo-7-2");
});

function withoutKeptData(name: string, phase: string, reason?: string): ProjectRestore {
  const { status, ...rest } = restore(name, phase);
  return { ...rest, status: { ...status, ...(reason && { reason }), volumes: [] } };
}

it("reports that a failed restore has changed no data, and names the undo of the last one that has", async () => {
  const failed = withoutKeptData("r", "Failed", "Busy");
  const unchanged = "ProjectRestore shop/r has failed, and has changed no data.";
  const earlier = [restore("a", "Succeeded"), restore("b", "Succeeded"), withoutKeptData("c", "Failed", "Cancelled")];
  expect(await undo([...earlier, failed])).toMatchObject({
    steps: [],
    conflicts: [`${unchanged} The last restore that replaced data is b, and \`tri undo 91\` reverts it.`],
  });
  expect((await undo([failed])).conflicts).toEqual([unchanged]);
  expect((await undo([...earlier, withoutKeptData("d", "Succeeded"), failed])).conflicts).toEqual([unchanged]);
});

it("does not report unchanged data after a failed switch", async () => {
  expect((await undo([withoutKeptData("r", "Failed", "SwitchFailed")])).conflicts).toEqual([
    "ProjectRestore shop/r has kept no earlier data.",
  ]);
});
