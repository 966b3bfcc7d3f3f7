import type { KubeObject } from "@trireme/api";
import { CLUSTER_SAVED, NEWER_FOLDERS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import type { Change } from "../changes.ts";
import { decideRevert } from "./revert.ts";

function object(kind: string, team: string, annotations: Record<string, string>): KubeObject {
  return { apiVersion: "v1", kind, metadata: { name: "a", labels: { team }, annotations }, spec: {} } as KubeObject;
}

const change = { id: "1", object: { name: "a" } } as Change;

describe("an annotation that the history omits", () => {
  it.each([
    ["ConfigMap", CLUSTER_SAVED],
    ["Node", NEWER_FOLDERS],
  ])("is neither compared nor reverted: %s, %s", (kind, key) => {
    const before = object(kind, "old", { [key]: "1" });
    const after = object(kind, "new", { [key]: "2" });
    for (const value of ["2", "3"]) {
      const decision = decideRevert({ change, before, after }, object(kind, "new", { [key]: value }), []);
      const steps = [{ desired: object(kind, "old", { [key]: value }) }];
      expect(decision).toMatchObject({ steps, losses: [], conflicts: [] });
    }
  });
});
