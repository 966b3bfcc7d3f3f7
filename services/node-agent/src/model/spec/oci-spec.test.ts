import type { Container, PodSpec } from "@trireme/api";
import { expect, it } from "vitest";
import { securityEdit } from "./oci-spec.ts";

const SPEC = JSON.stringify({
  process: { user: { gid: 5, additionalGids: [5, 50_000] } },
  mounts: [{ destination: "/v", options: ["ro"] }],
});

function editOf(recursiveReadOnly: string, kernel: string, spec: Partial<PodSpec> = {}) {
  const mount = { name: "v", mountPath: "/v/", readOnly: true, recursiveReadOnly };
  const container = { name: "c", volumeMounts: [mount] } as Container;
  return securityEdit({ metadata: { name: "p" }, spec: { ...spec, containers: [container] } }, container, kernel);
}

it("drops the groups of the image, and makes mounts recursively read-only, once", () => {
  const securityContext = { supplementalGroupsPolicy: "Strict", fsGroup: 7 } as const;
  const edit = editOf("IfPossible", "5.12.0", { securityContext: { ...securityContext, supplementalGroups: [6] } })!;
  expect(JSON.parse(edit(edit(SPEC)))).toEqual({
    process: { user: { gid: 5, additionalGids: [5, 6, 7] } },
    mounts: [{ destination: "/v", options: ["ro", "rro"] }],
  });
});

it.each([
  ["5.10.0-9", {}],
  ["6.1.0", { runtimeClassName: "other" }],
])("fails or falls back without recursive read-only mounts: %s %j", (kernel, spec) => {
  expect(() => editOf("Enabled", kernel, spec)).toThrow("requested recursive read-only mode");
  expect(editOf("IfPossible", kernel, spec)).toBeUndefined();
});
