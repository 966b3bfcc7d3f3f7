import type { ProjectRestore } from "@trireme/api";
import { expect, it } from "vitest";
import type { ChangeObjects } from "../changes.ts";
import { planRestoreUndo } from "./restores.ts";

function restore(name: string, phase: string, spec = {}): ProjectRestore {
  const conditions = [{ type: "Finished", status: phase === "Running" ? "False" : "True" }];
  const volumes = ["db", "uploads", "lost"].map((one) => ({ name: one, part: one, undoable: one !== "lost" }));
  return { metadata: { name }, spec, status: { phase, conditions, volumes } } as ProjectRestore;
}

async function undo(items: ProjectRestore[], kind = "ProjectRestore") {
  const namespace = kind === "ProjectRestore" ? "shop" : undefined;
  const object = { apiVersion: "trireme.dev/v1", kind, resource: "any", namespace, name: "r" };
  const send = async () => ({ items, status: { projects: [{ name: "shop" }] } });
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
