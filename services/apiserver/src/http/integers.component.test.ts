// Goal: integers of 64 bits come back as they were written. The assertions read the text of the responses.
import { decodeProtobuf, encodeProtobuf } from "@trireme/api-machinery";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Answer, type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

const MAX = 2n ** 63n - 1n;
const JOBS = "/apis/batch/v1/namespaces/default/jobs";
const TOPICS = "/apis/example.com/v1/namespaces/default/topics";
const PROTOBUF = "application/vnd.kubernetes.protobuf";
const APPLY = "application/apply-patch+yaml";
const DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

let server: ServerFixture;
const send = (method: string, path: string, body: unknown, type = "application/json"): Promise<Answer> =>
  sendTo(server.dir, server.ports.rest, path, { method, body, headers: { "content-type": type } });
const get = (path: string, accept = "application/json"): Promise<Answer> =>
  sendTo(server.dir, server.ports.rest, path, { headers: { accept } });

const job = (name: string, activeDeadlineSeconds: unknown) => {
  const template = { spec: { restartPolicy: "Never", containers: [{ name: "c", image: "x:1" }] } };
  return { apiVersion: "batch/v1", kind: "Job", metadata: { name }, spec: { activeDeadlineSeconds, template } };
};
const topic = (name: string, spec: object) => ({
  apiVersion: "example.com/v1",
  kind: "Topic",
  metadata: { name },
  spec,
});

const properties = {
  id: { type: "integer", maximum: MAX - 1n },
  even: { type: "integer", multipleOf: 2 },
  small: { type: "integer", format: "int32" },
  odd: { type: "integer", "x-kubernetes-validations": [{ rule: "self % 2 == 1" }] },
  real: { type: "number", "x-kubernetes-validations": [{ rule: "self / 2.0 > 1.0" }] },
  ids: { type: "array", maxItems: MAX, items: { type: "integer" }, "x-kubernetes-list-type": "set" },
  free: { type: "object", "x-kubernetes-preserve-unknown-fields": true },
};

beforeAll(async () => {
  server = await startServer();
  const schema = { openAPIV3Schema: { type: "object", properties: { spec: { type: "object", properties } } } };
  const additionalPrinterColumns = [{ name: "Id", type: "integer", jsonPath: ".spec.id" }];
  const versions = [{ name: "v1", served: true, storage: true, schema, additionalPrinterColumns }];
  const spec = { group: "example.com", scope: "Namespaced", names: { kind: "Topic", plural: "topics" }, versions };
  expect((await send("POST", DEFINITIONS, { metadata: { name: "topics.example.com" }, spec })).status).toBe(201);
});
afterAll(() => server.stop());

it("keeps them in every encoding of a built-in kind", async () => {
  expect((await send("POST", JOBS, Buffer.from(encodeProtobuf(job("a", MAX))), PROTOBUF)).status).toBe(201);
  expect((await get(JOBS)).text).toContain(`"activeDeadlineSeconds":${MAX}`);
  expect((await get(`${JOBS}?watch=1&timeoutSeconds=1`)).text).toContain(`"activeDeadlineSeconds":${MAX}`);
  expect((await get(`${JOBS}/a`, "application/yaml")).text).toContain(`activeDeadlineSeconds: ${MAX}\n`);
  expect(decodeProtobuf((await get(`${JOBS}/a`, PROTOBUF)).bytes)).toMatchObject(job("a", MAX));
  expect((await get(DEFINITIONS, PROTOBUF)).status).toBe(200);
  expect((await send("POST", JOBS, job("b", MAX + 1n))).text).toContain("does not fit 64 bits");
});

it("keeps them in every kind of patch", async () => {
  await send("POST", JOBS, job("patched", MAX));
  const path = "/spec/activeDeadlineSeconds";
  const replace = [
    { op: "test", path, value: MAX },
    { op: "replace", path, value: MAX - 1n },
  ];
  const patch = async (body: unknown, type: string) => (await send("PATCH", `${JOBS}/patched`, body, type)).text;
  expect(await patch(replace, "application/json-patch+json")).toContain(`:${MAX - 1n}`);
  expect(await patch(replace, "application/json-patch+json")).toContain('"Failure"');
  expect(await patch(job("patched", MAX - 2n), "application/merge-patch+json")).toContain(`:${MAX - 2n}`);
  expect(await patch(job("patched", MAX - 3n), "application/strategic-merge-patch+json")).toContain(`:${MAX - 3n}`);
});

it("keeps them in a custom resource, and a second apply changes nothing", async () => {
  const spec = `{id: ${MAX - 1n}, ids: [${MAX}, ${MAX - 1n}], free: {a: -0x8000000000000000, b: 1e18, c: 1e19}}`;
  const yaml = Buffer.from(`apiVersion: example.com/v1\nkind: Topic\nmetadata: {name: a}\nspec: ${spec}`);
  const apply = async (body: unknown) => (await send("PATCH", `${TOPICS}/a?fieldManager=m`, body, APPLY)).text;
  const first = await apply(yaml);
  expect(first).toContain(`"ids":[${MAX},${MAX - 1n}]`);
  expect(first).toContain('{"a":-9223372036854775808,"b":1000000000000000000,"c":10000000000000000000}');
  expect(await apply(yaml)).toBe(first);
  expect((await send("PUT", `${TOPICS}/a`, Buffer.from(first))).text).toBe(first);
  expect((await get(TOPICS, "application/json;as=Table;v=v1;g=meta.k8s.io")).text).toContain(`["a",${MAX - 1n}]`);
});

it("reads a float as Kubernetes does", async () => {
  const body = (text: string) => Buffer.from(JSON.stringify(topic("float", { free: { a: "?" } })).replace('"?"', text));
  const apply = (text: string) => send("PATCH", `${TOPICS}/float?fieldManager=m`, body(text), APPLY);
  expect((await apply("1e18")).text).toBe((await apply("1000000000000000000")).text);
  expect((await apply("1e400")).status).toBe(400);
});

it.each([
  ["id", MAX - 1n, MAX],
  ["even", MAX - 1n, MAX],
  ["small", 1, MAX],
  ["odd", MAX, MAX - 1n],
  ["real", MAX, -MAX],
  ["ids", [MAX, MAX - 1n], [MAX, MAX]],
  ["ids", [MAX], [MAX + 1n]],
])("validates %s exactly", async (field, valid, invalid) => {
  const create = (value: unknown) => send("POST", `${TOPICS}?dryRun=All`, topic("b", { [field]: value }));
  expect([(await create(valid)).status, (await create(invalid)).status]).toEqual([201, 422]);
});
