/** Goal: Ctrl-C cancels only a release that has applied nothing, and reports the decision of the controllers. */
import {
  CANCEL,
  PROJECTS,
  type Project,
  type ProjectRelease,
  type ProjectRestoreStatus,
  type ProjectStatus,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { cancelRelease } from "./cancel.ts";

const metadata = { name: "shop", uid: "p", generation: 2 };
const SUBMITTED: Project = { metadata, spec: { restore: { name: "r" } } };
const ENDED = { message: "nothing was applied", conditions: [{ type: "Finished", status: "True" }] } as ProjectStatus;

const planning = (type?: string, more = {}): ProjectStatus => ({
  release: { step: "Plan", ...(type && { data: { type } }), ...more } as ProjectRelease,
});

/** Each read returns the next status of its resource. Returns the outcome, and the requests that were to be cancelled. */
async function cancel(projects: ProjectStatus[], restores: ProjectRestoreStatus[] = []) {
  const cancelled: unknown[] = [];
  const project = () => ({ metadata, spec: {}, status: { observedGeneration: 2, ...projects.shift() } });
  const restore = () => ({ metadata: { name: "r", uid: "r", generation: 1 }, status: restores.shift() });
  const resource = (kind: unknown) => ({
    get: async () => (kind === PROJECTS ? project() : restore()),
    patch: async (_: string, { body }: { body: Project }) => cancelled.push(body.metadata.annotations?.[CANCEL]),
  });
  return [await cancelRelease({ resource } as unknown as ApiClient, SUBMITTED), cancelled];
}

it("waits for the plan, and then cancels a release during its backup", async () => {
  const statuses = [{ observedGeneration: 1 }, planning(), planning("Backup"), ENDED];
  expect(await cancel(statuses)).toEqual(["the release has ended: nothing was applied", ["p/2"]]);
});

it.each<[string, ProjectStatus]>([
  ["has its backup", planning("Done")],
  ["applies its objects", planning(undefined, { step: "Apply" })],
  ["has superseded an unfinished one", planning("Backup", { hasSuperseded: true })],
])("leaves a release that %s", async (_, status) => {
  expect(await cancel([status, ENDED])).toEqual([undefined, []]);
});

it.each<[ProjectRestoreStatus, string | undefined]>([
  [{ phase: "Failed", reason: "Cancelled" }, "the restore is cancelled, and no data has changed"],
  [{ phase: "Failed", message: "no room" }, "the restore has failed by itself (no room), and no data has changed"],
  [{ phase: "Failed", step: "Switching" }, undefined],
  [{ step: "Waiting" }, undefined],
  [{ phase: "Succeeded" }, "the data is already restored, and the services continue to start"],
])("asks to cancel the restore of a rollback, and reports its status %j", async (status, outcome) => {
  expect(await cancel([planning("Restore")], [{}, status])).toEqual([outcome, ["r/1"]]);
});
