import type { KubeObject } from "@trireme/api";
import { VOLUME_ANNOTATIONS } from "@trireme/extensions";
import { describe, expect, it } from "vitest";
import type { Change } from "../../manifests/apply.ts";
import { checkRecoveryData, checkRollbackData } from "./rollback-data.ts";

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

/** A revision of release 0.2.0, which did not inspect images. */
const uninspected = (...objects: KubeObject[]) => ({
  revision: 1,
  application: { name: "app", objects, inactive: [], images: {} },
});
const inspected = (...objects: KubeObject[]) => ({
  revision: 1,
  application: { ...uninspected(...objects).application, pins: {} },
});

describe("tri rollback", () => {
  it.each([
    ["/data of db has its data in the volume new, but would get the volume old", [db("new")], inspected(db("old"))],
    ["would get no volume", [db("new")], uninspected(db())],
    ["the volume old was deleted", [], inspected(db("old"), claim("old"))],
  ])("stops if %s", (message, current, target) => expect(() => checkRollbackData(current, target)).toThrow(message));

  it.each([
    ["the same volume", [db("a"), claim("a")], uninspected(db("a"), claim("a"))],
    ["a version without the mount", [db("a")], inspected(db())],
    ["a version without the service", [db("a")], uninspected()],
    ["other read-only content", [db("a", true)], inspected(db("b", true), claim("b"))],
    ["an external volume", [db("a")], inspected(db("a"))],
  ])("returns to %s", (_, current, target) => expect(() => checkRollbackData(current, target)).not.toThrow());
});

describe("the return from a failed release", () => {
  const release = (before: KubeObject, existing?: KubeObject) =>
    [
      { before, after: db("new") },
      { before: existing, after: claim("new") },
    ] as Change[];

  it("undoes the release's own switch of volumes", () => {
    expect(() => checkRecoveryData(release(db("old"), claim("new")), uninspected(db("old")))).not.toThrow();
    expect(() => checkRecoveryData(release(db()), uninspected(db()))).not.toThrow();
    const leftOver = claim("new", { [VOLUME_ANNOTATIONS.source]: "volume:new" });
    expect(() => checkRecoveryData(release(db(), leftOver), uninspected(db()))).not.toThrow();
  });

  it("does not undo an earlier switch, or drop the data that was imported from a pod of 0.2.0", () => {
    expect(() => checkRecoveryData(release(db("new")), inspected(db("old")))).toThrow("would get the volume old");
    expect(() => checkRecoveryData(release(db(), claim("new")), uninspected(db()))).toThrow("would get no volume");
  });
});
