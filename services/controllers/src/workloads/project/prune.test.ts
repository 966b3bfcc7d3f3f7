import type { KubeObject, Pod } from "@trireme/api";
import { COPY_LABEL, VERSION_OF } from "@trireme/contracts";
import { expect, it } from "vitest";
import {
  AUTOMATIC_ROLLBACK,
  BASELINE,
  type Change,
  ROLLBACK,
  deleted,
  live,
  member,
  ofService,
  pod,
  releasing,
  result,
  workload,
} from "../../../testing/project-fixture.ts";
import { decidePrune } from "./prune.ts";
import type { InRelease } from "./release.ts";

const web = workload("web");
const claim = (name: string) => member("PersistentVolumeClaim", name);
const mounts = (claimName: string) => ({ volumes: [{ persistentVolumeClaim: { claimName } }] });
const reads = (name: string) => ({ volumes: [{ configMap: { name } }] });
const deleteVolumes = ["PersistentVolumeClaim/a"];
const prune = (state: InRelease, members: KubeObject[], ...pods: Pod[]) =>
  decidePrune({ ...state, live: live(members, ...pods), controllerRevisions: [] });

it("deletes only the requested claims, and their copy pods", () => {
  const copy = (name: string) => pod(name, {}, mounts(name), { labels: { [COPY_LABEL]: "" } });
  const pods = [copy("a"), copy("b"), pod("user", {}, mounts("a"))];
  const decision = prune(releasing([], {}, { deleteVolumes }), [claim("a"), claim("b")], ...pods);
  expect(deleted(decision)).toEqual([...deleteVolumes, "Pod/a"]);
  expect(decision.status).toMatchObject({ phase: "Succeeded", volumes: ["b"] });
});

it("deletes no claim in a rollback", () => {
  const decision = prune(releasing([], AUTOMATIC_ROLLBACK, { deleteVolumes }), [claim("a")]);
  expect([deleted(decision), result(decision)]).toEqual([[], "RolledBack"]);
});

it("releases the image of a failed release after its rollback", () => {
  const pins = [{ name: "web:2", to: "spare" }] as const;
  const state = { ...releasing([], AUTOMATIC_ROLLBACK), live: live([]), controllerRevisions: [], pins };
  expect(decidePrune(state).pins).toEqual(pins);
});

it("keeps the members that the version refers to", () => {
  const state = releasing([workload("db", mounts("a")), workload("web", reads("a"))], {}, { deleteVolumes });
  expect(deleted(prune(state, [claim("a"), member("ConfigMap", "a"), member("ConfigMap", "b")]))).toEqual([
    "ConfigMap/b",
  ]);
});

it("removes an orphan only on request, and its pods before its policy", () => {
  const members = [web, workload("old"), member("NetworkPolicy", "old", ofService("old"))];
  expect(deleted(prune(releasing([web]), members))).toEqual([]);
  const state = releasing([web], {}, { removeOrphans: true });
  expect(prune(state, members)).toEqual({ deletions: [members[1]], abandoned: [], recheckMs: expect.any(Number) });
  expect(deleted(prune(state, members.toSpliced(1, 1)))).toEqual(["NetworkPolicy/old"]);
});

it("keeps a skipped service, and any volume that may belong to it", () => {
  const state = releasing([web, workload("db")], { skipped: ["db"] }, { deleteVolumes, removeOrphans: true });
  expect(deleted(prune(state, [web, workload("db"), claim("a")]))).toEqual([]);
});

it("rolls back only the services that the failed release has added", () => {
  const state = releasing([web], { ...AUTOMATIC_ROLLBACK, baseline: { ...BASELINE, services: ["web", "orphan"] } });
  expect(deleted(prune(state, [web, workload("orphan"), workload("added")]))).toEqual(["Deployment/added"]);
});

it("deletes a version of mounted files once nothing can use it", () => {
  const files = (name: string, more = {}) => member("ConfigMap", name, { annotations: { [VERSION_OF]: "f" }, ...more });
  const members = ["unused", "desired", "pod", "history"].map((name) => files(name));
  const decision = decidePrune({
    ...releasing([files("desired")]),
    live: live([...members, files("foreign", { managedFields: [] })], pod("web", {}, reads("pod"))),
    controllerRevisions: [member("ControllerRevision", "db", {}, { data: workload("db", reads("history")) })],
  });
  expect(deleted(decision)).toEqual(["ConfigMap/unused"]);
});

it("ends a release whose deletions keep failing", () => {
  const decision = prune({ ...releasing([]), stepMs: 400_000 }, [member("ConfigMap", "held")]);
  expect([deleted(decision), result(decision)]).toEqual([[], "Failed"]);
  expect(decision.status?.problems?.[0]?.message).toContain("config held");
});

it("keeps an object that has moved from the compose file to a manifest", () => {
  const applied = (name: string, ...managers: string[]) =>
    member("ConfigMap", name, {
      managedFields: managers.map((manager, i) => ({ manager, operation: "Apply", time: `2026-01-01T00:00:0${i}Z` })),
    });
  const members = [applied("moved", "tri-compose", "tri"), applied("adopted", "tri", "tri-compose")];
  expect(deleted(prune(releasing([]), members))).toEqual(["ConfigMap/adopted"]);
});

it("deletes an old secret although a workload has a revision with it", () => {
  const old = member("Secret", "old", { annotations: { [VERSION_OF]: "key" } });
  const data = workload("db", { volumes: [{ secret: { secretName: "old" } }] });
  const decision = decidePrune({
    ...releasing([]),
    live: live([old]),
    controllerRevisions: [member("ControllerRevision", "db", {}, { data })],
  });
  expect(deleted(decision)).toEqual(["Secret/old"]);
});

it("makes read-only only the project's own folders, and none that is written", () => {
  const folder = (name: string, namespace: string) => ({
    metadata: { name },
    spec: { hostPath: { path: "/" }, claimRef: { name, namespace } },
  });
  const containers = [{ volumeMounts: [{ name: "v" }] }];
  const writer = workload("web", {
    containers,
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "written" } }],
  });
  const folders = [folder("own", "shop"), folder("foreign", "blog"), folder("written", "shop")];
  const decision = decidePrune({ ...releasing([writer]), live: live([writer]), controllerRevisions: [], folders });
  expect(decision.readOnlyFolders).toEqual(["own"]);
});

it.each<[Change, string[], string]>([
  [{ omitted: ["seed"] }, ["seed"], "revision 2 is running"],
  [ROLLBACK, [], "revision 2 is running"],
  [{ ...ROLLBACK, omitted: ["seed"] }, [], "revision 2 is running; tasks left out: seed"],
  [
    { ...AUTOMATIC_ROLLBACK, omitted: ["seed"] },
    ["seed"],
    "shop was rolled back to revision 1, which is running; volumes keep their content; tasks left out: seed; the next apply runs seed",
  ],
])("names the omitted tasks only after a rollback: %j", (change, dueTasks, message) => {
  const state = releasing([web], change);
  const project = { ...state.project, status: { ...state.project.status, dueTasks } };
  expect(prune({ ...state, project }, [web]).status?.message).toBe(message);
});

it("repeats a deletion for a minute after the timeout, and then cleans up nothing more", () => {
  const pins = [{ name: "a", to: "spare" }] as const;
  const at = (stepMs: number, ...members: KubeObject[]) =>
    decidePrune({
      ...releasing([], {}, { deleteVolumes }),
      stepMs,
      live: live(members),
      controllerRevisions: [],
      pins,
    });
  expect([result(at(360_000, claim("a"))), result(at(360_001, claim("a")))]).toEqual(["Succeeded", "Failed"]);
  expect([at(359_999).pins, at(360_000).pins]).toEqual([pins, undefined]);
});

it("records the volumes, hosts and images that remain, and keeps the earlier warnings", () => {
  const running = (name: string, image: string) => workload(name, { containers: [{ image }] });
  const rules = ["b.test", "a.test"].map((host) => ({ host, http: { paths: [{ path: "/" }] } }));
  const objects = [
    running("a", "z"),
    running("b", "y"),
    running("c", "z"),
    member("Ingress", "a", {}, { spec: { rules } }),
  ];
  const state = releasing(objects);
  const project = { ...state.project, status: { ...state.project.status, warnings: ["no backup"] } };
  expect(prune({ ...state, project }, [...objects, claim("b"), claim("a")]).status).toMatchObject({
    volumes: ["a", "b"],
    hosts: ["a.test", "b.test"],
    images: ["y", "z"],
    warnings: ["no backup"],
  });
});
