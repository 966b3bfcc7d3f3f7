import type { KubeObject } from "@trireme/api";
import { CLUSTER_SAVED, REPLACE_REQUEST, SNAPSHOTS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import type { Change } from "../changes.ts";
import { decideRevert } from "./revert.ts";
import { replacementOf } from "./state.ts";

function object(kind: string, team: string, annotations: Record<string, string>): KubeObject {
  return { apiVersion: "v1", kind, metadata: { name: "a", labels: { team }, annotations }, spec: {} } as KubeObject;
}

const change = { id: "1", object: { name: "a" } } as Change;

describe("an annotation that the history omits", () => {
  it.each([
    ["ConfigMap", CLUSTER_SAVED],
    ["PersistentVolume", SNAPSHOTS],
  ])("is neither compared nor reverted: %s, %s", (kind, key) => {
    const [before, after] = [object(kind, "old", { [key]: "1" }), object(kind, "new", { [key]: "2" })];
    for (const value of ["2", "3"]) {
      const decision = decideRevert({ change, before, after }, object(kind, "new", { [key]: value }), []);
      const steps = [{ desired: object(kind, "old", { [key]: value }) }];
      expect(decision).toMatchObject({ steps, losses: [], conflicts: [] });
    }
  });

  it("returns with a deleted volume if it lists snapshots, but not with a claim if it requests a restore", () => {
    const recreated = (kind: string, key: string) =>
      replacementOf({ change, before: object(kind, "old", { [key]: "1" }) }).metadata.annotations;
    expect(recreated("PersistentVolume", SNAPSHOTS)).toEqual({ [SNAPSHOTS]: "1" });
    expect(recreated("PersistentVolumeClaim", REPLACE_REQUEST)).toBeUndefined();
  });
});
