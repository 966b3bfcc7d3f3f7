import type { KubeObject } from "@trireme/api";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import {
  holdingsBefore,
  recoveryProblems,
  rollbackProblems,
  withCurrentClasses,
  withLiveStorage,
} from "./rollback-data.ts";

function db(claimName?: string, readOnly = false): KubeObject {
  const containers = [{ volumeMounts: [{ name: "v", mountPath: "/data", readOnly }] }];
  const volumes = claimName === undefined ? [] : [{ name: "v", persistentVolumeClaim: { claimName } }];
  return {
    kind: "StatefulSet",
    metadata: { name: "db" },
    spec: { template: { spec: { containers, volumes } } },
  } as KubeObject;
}

const claim = (name: string, annotations = {}): KubeObject => ({
  kind: "PersistentVolumeClaim",
  metadata: { name, annotations },
});

/** A revision without inspected images, as of a Project with inline objects. */
const uninspected = (...objects: KubeObject[]) => ({
  revision: 1,
  version: { name: "app", objects, inactive: [] },
});
const inspected = (...objects: KubeObject[]) => ({
  revision: 1,
  version: {
    ...uninspected(...objects).version,
    pins: { db: { image: "db", reference: "db", architectures: [], config: {} } },
  },
});

const problem = (text: string) => [expect.objectContaining({ message: expect.stringContaining(text) })];

describe("tri rollback", () => {
  it.each([
    ["/data of db has its data in the volume new, but would get the volume old", [db("new")], inspected(db("old"))],
    ["would get no volume", [db("new")], uninspected(db())],
    ["the volume old was deleted", [], inspected(db("old"), claim("old"))],
  ])("stops if %s", (message, current, target) => expect(rollbackProblems(current, target)).toEqual(problem(message)));

  it.each([
    ["the same volume", [db("a"), claim("a")], uninspected(db("a"), claim("a"))],
    ["a version without the mount", [db("a")], inspected(db())],
    ["a version without the service", [db("a")], uninspected()],
    ["other read-only content", [db("a", true)], inspected(db("b", true), claim("b"))],
    ["an external volume", [db("a")], inspected(db("a"))],
  ])("returns to %s", (_, current, target) => expect(rollbackProblems(current, target)).toEqual([]));
});

describe("the return from a failed release", () => {
  const release = (...before: KubeObject[]) => holdingsBefore(before, [db("new"), claim("new")]);

  it("undoes the release's own switch of volumes", () => {
    expect(recoveryProblems(release(db("old"), claim("new")), uninspected(db("old")))).toEqual([]);
    expect(recoveryProblems(release(db()), uninspected(db()))).toEqual([]);
    const leftOver = claim("new", { [VOLUME_ANNOTATIONS.source]: "volume:new" });
    expect(recoveryProblems(release(db(), leftOver), uninspected(db()))).toEqual([]);
  });

  it("does not undo an earlier switch, or drop the data that was imported from a pod", () => {
    expect(recoveryProblems(release(db("new")), inspected(db("old")))).toEqual(problem("would get the volume old"));
    expect(recoveryProblems(release(db(), claim("new")), uninspected(db()))).toEqual(problem("would get no volume"));
  });
});

it.each([
  [
    "host namespaces",
    { template: { spec: { hostNetwork: true, containers: [] } } },
    { template: { spec: { containers: [] } } },
  ],
  ["address 192.0.2.1", { externalIPs: ["192.0.2.1"] }, { externalIPs: ["192.0.2.2"] }],
])("a revision may keep the %s of a service, but not add to its access", (reason, spec, other) => {
  const object = { metadata: { name: "x" }, spec };
  expect(rollbackProblems([object], inspected(object))).toEqual([]);
  expect(rollbackProblems([{ ...object, spec: other } as KubeObject], inspected(object))).toEqual(
    problem(`x: ${reason}`),
  );
});

it("a rollback keeps the class of a volume that has moved since the revision", () => {
  const data = claim("data", { [VOLUME_ANNOTATIONS.source]: "volume:data" });
  const on = (storageClassName: string) => uninspected({ ...data, spec: { storageClassName } } as KubeObject).version;
  expect(withCurrentClasses(on("local-path"), on("disk"))).toEqual(on("disk"));
});

it("applies the claim of an older revision with the modes and the class of its last move", () => {
  const annotations = { [VOLUME_ANNOTATIONS.source]: "volume:uploads" };
  const claimWith = (spec: object, metadata: object = { annotations }) => ({
    metadata: { name: "uploads", ...metadata },
    spec: { accessModes: ["ReadWriteOnce"], ...spec },
  });
  const moved = claimWith({ accessModes: ["ReadWriteMany"], storageClassName: "files" });
  expect(withLiveStorage(claimWith({ storageClassName: "local-path" }), moved)).toEqual(moved);
  expect(withLiveStorage(claimWith({}), moved)).toEqual(claimWith({ accessModes: ["ReadWriteMany"] }));
  const ofManifest = claimWith({}, {});
  expect(withLiveStorage(ofManifest, moved)).toBe(ofManifest);
});
