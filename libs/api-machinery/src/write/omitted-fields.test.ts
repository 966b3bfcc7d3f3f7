import { PODS, type Pod, decodeStrict } from "@trireme/api";
import { expect, it } from "vitest";
import { withoutOmittedFields } from "../index.ts";

const mounts = (more: object) => [{ name: "c", volumeMounts: [{ name: "v", mountPath: "/v", ...more }] }];
const plain: Pod = { metadata: { name: "a" }, spec: { enableServiceLinks: false, containers: mounts({}) } };
const zeros: Pod = { ...plain, spec: { ...plain.spec, hostNetwork: false, containers: mounts({ readOnly: false }) } };

it("drops false and 0, except where they differ from an unset field", () => {
  expect(withoutOmittedFields(PODS, zeros)).toEqual(plain);
  expect(withoutOmittedFields(PODS, zeros, plain)).toEqual(plain);
});

it("keeps them in stored objects, and in the copies that controllers make of those", () => {
  expect(withoutOmittedFields(PODS, zeros, zeros)).toBe(zeros);
  const owner = { apiVersion: "apps/v1", kind: "ReplicaSet", name: "r", uid: "1", controller: true };
  const owned = { ...zeros, metadata: { name: "a", ownerReferences: [owner] } };
  expect(withoutOmittedFields(PODS, owned)).toBe(owned);
});

it("drops the fields of disabled feature gates, for which decoding warns", () => {
  const sidecar = { name: "s", restartPolicy: "Always" };
  const initContainers = [sidecar, { name: "i", restartPolicy: "Never" }];
  const pod: Pod = { ...plain, spec: { ...plain.spec, hostnameOverride: "h", initContainers } };
  expect(withoutOmittedFields(PODS, pod).spec).toEqual({ ...plain.spec, initContainers: [sidecar, { name: "i" }] });
  expect(withoutOmittedFields(PODS, pod, pod)).toBe(pod);
  expect(decodeStrict(PODS, pod, "Ignore").warnings).toEqual([
    "spec.hostnameOverride: ignored, not enforced by this release (feature gate HostnameOverride is disabled)",
    "spec.initContainers[1].restartPolicy: ignored, not enforced by this release (feature gate ContainerRestartRules is disabled)",
  ]);
});
