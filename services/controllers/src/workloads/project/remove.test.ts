import type { KubeObject, ProjectSpec } from "@trireme/api";
import { DEPENDS_ON, MOVE_STATE, ORPHANED_VOLUME, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { deleted, entry, member, result, workload } from "../../../testing/project-fixture.ts";
import { type Removing, decideRemove } from "./remove.ts";

function remove(members: KubeObject[], spec: ProjectSpec = {}, change: Partial<Removing> = {}) {
  const status = { phase: "Removing", observedGeneration: 2 };
  const project = { metadata: { name: "shop", generation: 2 }, spec: { timeoutSeconds: 300, ...spec }, status };
  return decideRemove({ project, members, pods: [], history: [], secrets: [], now: 0, stepMs: 0, ...change });
}

it.each([[{ phase: "Succeeded", observedGeneration: 2 }], [{ phase: "Removing", observedGeneration: 1 }], [undefined]])(
  "records the removal before it deletes anything, and forgets the completed tasks: %j",
  (status) => {
    const project = {
      metadata: { name: "shop", generation: 2 },
      spec: { skipServices: ["kept"] },
      ...(status && { status }),
    };
    const history = [{ ...entry(1), completedTasks: ["kept", "seed"] }];
    const decision = remove([workload("web")], {}, { project, history });
    const revisions = [{ completedTasks: ["kept"] }];
    expect(decision.status).toMatchObject({ phase: "Removing", observedGeneration: 2, revisions, folders: [] });
    expect([deleted(decision), decision.status?.conditions?.[0]?.status]).toEqual([[], "False"]);
  },
);

const claim = (name: string) => member("PersistentVolumeClaim", name);

it("stops dependents first, and deletes the other members after the pods", () => {
  const template = { metadata: { annotations: { [DEPENDS_ON]: "db=started" } }, spec: { containers: [] } };
  const members = [workload("web", {}, { template }), workload("db"), member("Service", "db")];
  expect([0, 1, 2].map((gone) => deleted(remove(members.slice(gone))))).toEqual([
    ["Deployment/web"],
    ["Deployment/db"],
    ["Service/db"],
  ]);
});

it("deletes only the requested claims, and nothing that a skipped service uses", () => {
  const other = workload("other", { volumes: [{ persistentVolumeClaim: { claimName: "used" } }] });
  const spec = { skipServices: ["other"], deleteVolumes: ["PersistentVolumeClaim/a", "PersistentVolumeClaim/used"] };
  const members = [other, claim("a"), claim("b"), claim("used"), member("ConfigMap", "foreign", { managedFields: [] })];
  expect(deleted(remove(members, spec))).toEqual(["PersistentVolumeClaim/a"]);
});

it("gives up an anonymous volume, unless it is part of a move", () => {
  const annotations = { [VOLUME_ANNOTATIONS.source]: "anonymous:db:/data" };
  const members = [
    member("PersistentVolumeClaim", "plain", { annotations }),
    member("PersistentVolumeClaim", "moved", { annotations: { ...annotations, [MOVE_STATE]: "unconfirmed" } }),
  ];
  expect(remove(members).patches?.map(({ object }) => object.metadata.name)).toEqual(["plain"]);
});

it("deletes the history last, but no version of a later apply", () => {
  const secrets = ["v1", "new"].map((name) => member("Secret", name, { creationTimestamp: "2026-01-01T00:00:00Z" }));
  expect(deleted(remove([], {}, { secrets, history: [entry(1)] }))).toEqual(["Secret/v1"]);
  expect(result(remove([], {}, { secrets: secrets.slice(1) }))).toBe("Removed");
});

it("keeps the history while a skipped service remains", () => {
  const history = { secrets: [member("Secret", "v1")], history: [entry(1)] };
  expect(result(remove([workload("other")], { skipServices: ["other"] }, history))).toBe("Removed");
});

it("fails if a member outlasts the timeout", () => {
  const decision = remove([workload("web")], {}, { stepMs: 301_000 });
  expect([result(decision), decision.status?.problems?.[0]?.message]).toEqual(["Failed", "web was not deleted"]);
});

it("marks the images as spare, unless a service remains", () => {
  const pins = [{ name: "web:1", digest: "" }];
  expect(remove([], {}, { pins }).pins).toEqual([{ name: "web:1", to: "spare" }]);
  expect(remove([workload("other")], { skipServices: ["other"] }, { pins }).pins).toEqual([]);
});

it("ends with the volumes that it has kept, and marks an anonymous one as an orphan first", () => {
  const foreign = member("ConfigMap", "foreign", { managedFields: [] });
  expect(remove([claim("data"), foreign]).status).toMatchObject({ phase: "Removed", volumes: ["data"], revisions: [] });
  const marked = (source: string) => ({ annotations: { [VOLUME_ANNOTATIONS.source]: source } });
  const object = member("PersistentVolumeClaim", "cache", marked("anonymous:web"));
  expect(remove([object, claim("data")]).patches).toEqual([{ object, body: { metadata: marked(ORPHANED_VOLUME) } }]);
});
