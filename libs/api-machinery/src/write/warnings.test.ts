import { HOST_IP, RESOURCES, decodeStrict } from "@trireme/api";
import { expect, it } from "vitest";
import { applyDefaults, warningsFor } from "../index.ts";

function warnings(kind: string, body: object, isUpdate = false): string[] {
  const resource = RESOURCES.find((one) => one.kind === kind)!;
  const object = applyDefaults(
    resource,
    decodeStrict(resource, { metadata: { name: "a", generation: 1 }, ...body }).object,
  );
  return warningsFor(resource, object, isUpdate ? object : undefined);
}

const pod = (spec: object, container: object = {}) => ({
  spec: { containers: [{ name: "c", image: "x:1", ...container }], ...spec },
});
const items = ["a", "a-b", "a/b"].map((path) => ({ key: "k", path }));

it.each([
  ["Pod", pod({ nodeSelector: { "beta.kubernetes.io/os": "linux" } }), "[beta.kubernetes.io/os]: deprecated since"],
  ["Pod", pod({}, { resources: { requests: { memory: "100m" } } }), 'fractional byte value "100m"'],
  ["Pod", pod({}, { env: [{ name: "A" }, { name: "A", value: "$(A):b" }, { name: "A" }] }), "env[2]: hides previous"],
  ["Pod", pod({}, { ports: [{ containerPort: 1 }, { containerPort: 1 }] }), "ports[1]: duplicate port definition"],
  ["Pod", pod({ volumes: [{ name: "v", secret: { secretName: "s", items } }] }), 'overlapping paths: "a/b" with "a"'],
  ["Deployment", { spec: { template: pod({ imagePullSecrets: [{}] }) } }, "spec.template.spec.imagePullSecrets[0]"],
  ["Service", { spec: { externalName: "a" } }, "spec.externalName is ignored"],
  ["Service", { spec: { externalIPs: ["192.0.2.1"] } }, "spec.externalIPs is deprecated"],
  ["Endpoints", {}, "v1 Endpoints is deprecated"],
])("warns about a %s (%#)", (kind, body, text) => {
  expect(warnings(kind, body)).toEqual([expect.stringContaining(text)]);
});

it("does not warn about a workload whose spec is unchanged", () => {
  expect(warnings("Deployment", { spec: { template: pod({ imagePullSecrets: [{}] }) } }, true)).toEqual([]);
});

it("does not warn about the externalIPs of a port that compose publishes", () => {
  const metadata = { name: "a", annotations: { [HOST_IP]: "192.0.2.1" } };
  expect(warnings("Service", { metadata, spec: { externalIPs: ["192.0.2.1"] } })).toEqual([]);
});
