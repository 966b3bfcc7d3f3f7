/** Goal: the kinds of resource.k8s.io are defaulted, validated, printed and encoded as in Kubernetes. */
import { applyDefaults, decodeProtobuf, encodeProtobuf, validateCreate, validateUpdate } from "@trireme/api-machinery";
import { expect, it } from "vitest";
import { type KubeObject, type Resource, resourceForKind, tableFor } from "../../index.ts";

const apiVersion = "resource.k8s.io/v1";
const resourceOf = ({ kind }: { kind?: string }): Resource => resourceForKind(apiVersion, kind!)!;

function objectOf(kind: string, spec: object, status?: object): KubeObject {
  const resource = resourceOf({ kind });
  const metadata = { name: "a", ...(resource.namespaced ? { namespace: "default" } : {}) };
  return applyDefaults(resource, structuredClone({ apiVersion, kind, metadata, spec, ...(status && { status }) }));
}

const exactly = { deviceClassName: "gpu" };
const requests = [
  { name: "a", exactly },
  { name: "b", firstAvailable: [{ name: "x", ...exactly, allocationMode: "All" }] },
];
const config = [{ requests: ["b/x"], opaque: { driver: "example.com", parameters: { a: 1 } } }];
const claim = (devices: object = {}, status?: object): KubeObject =>
  objectOf("ResourceClaim", { devices: { requests, config, ...devices } }, status);
const allocated = (device: string): object => ({
  allocation: { devices: { results: [{ request: "a", driver: "example.com", pool: "p", device }] } },
});
const pool = { name: "a/b", resourceSliceCount: 1 };
const slice = (spec: object): KubeObject =>
  objectOf("ResourceSlice", { driver: "example.com", pool, nodeName: "n", ...spec });

it.each([
  [objectOf("DeviceClass", { selectors: [{ cel: { expression: "false" } }] }), []],
  [claim(), ["pending"]],
  [claim({}, allocated("d")), ["allocated"]],
  [objectOf("ResourceClaimTemplate", { spec: { devices: { requests } } }), []],
  [slice({ devices: [{ name: "d", attributes: { "example.com/a": { int: 0 } } }] }), ["n", "example.com", "a/b"]],
])("accepts, prints and encodes object %#", (object, cells) => {
  expect(validateCreate(resourceOf(object), object)).toEqual([]);
  expect(tableFor(resourceOf(object), [object], { now: 0 }).rows[0]!.cells.slice(1, -1)).toEqual(cells);
  expect(decodeProtobuf(encodeProtobuf(object))).toEqual(object);
});

it("requests one device by default", () => {
  const expected = [{ exactly: { allocationMode: "ExactCount", count: 1 } }, requests[1]];
  expect(claim()).toMatchObject({ spec: { devices: { requests: expected } } });
});

it.each([
  ["spec.selectors[0].cel", objectOf("DeviceClass", { selectors: [{}] })],
  ["spec.devices.requests[2]", claim({ requests: [...requests, { name: "a", exactly }] })],
  ["spec.devices.requests[2]", claim({ requests: [...requests, { name: "c" }] })],
  ["spec.devices.config[0].requests[0]", claim({ requests: [] })],
  ["spec.devices.constraints[0].matchAttribute", claim({ constraints: [{ matchAttribute: "a" }] })],
  ["status.reservedFor", claim({}, { reservedFor: [{ resource: "pods", name: "p", uid: "u" }] })],
  ["spec", slice({ allNodes: true })],
  ["spec.pool.name", slice({ pool: { generation: 0, resourceSliceCount: 1 } })],
  ["spec.devices[0].attributes[a]", slice({ devices: [{ name: "d", attributes: { a: {} } }] })],
])("rejects an invalid %s", (field, object) => {
  expect(validateCreate(resourceOf(object), object)).toMatchObject([{ field }]);
});

it.each([
  ["spec", claim(), claim({ config: [] })],
  ["status.allocation", claim({}, allocated("d")), claim({}, allocated("e"))],
  ["spec.nodeName", slice({}), slice({ nodeName: "m" })],
])("rejects a change of %s", (field, old, object) => {
  expect(validateUpdate(resourceOf(object), object, old)).toMatchObject([{ field }]);
});
