import { CONTROLLERREVISIONS, decodeStrict } from "@trireme/api";
import { inLinearTime } from "@trireme/fixtures";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Answer, type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";
import { repeatedJsonKeys } from "../yaml/json-keys.ts";

const PATH = "/apis/apps/v1/namespaces/default/deployments";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

const write = (method: string, path: string, type: string, body: string): Promise<Answer> =>
  sendTo(server.dir, server.ports.rest, path, { method, body: Buffer.from(body), headers: { "content-type": type } });

const CONTAINER = '{"name":"c","image":"x","imagePullPolicy":"Never","nope":1,"imagePullPolicy":"Always"}';
const JSON_BODY = `{"metadata":{"name":"NAME","labels":{"a":"1","a":"2"},"unknownMeta":"x"},"spec":{"unknown1":"x","unknownDupe":"x",
  "unknownDupe":"y","paused":true,"paused":false,"selector":{"matchLabels":{"a":"b"}},
  "template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[${CONTAINER}]}}}}`;
const JSON_PROBLEMS = [
  'duplicate field "metadata.labels.a"',
  'unknown field "metadata.unknownMeta"',
  'unknown field "spec.unknown1"',
  'unknown field "spec.unknownDupe"',
  'duplicate field "spec.paused"',
  'duplicate field "spec.template.spec.containers[0].imagePullPolicy"',
  'unknown field "spec.template.spec.containers[0].nope"',
];
const YAML_BODY = `metadata:
  name: NAME
spec:
  unknown: x
  paused: true
  paused: false
  selector: {matchLabels: {a: b}}
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: x, image: z}]}}
`;

describe("unknown and repeated fields", () => {
  it.each([
    ["application/json", JSON_BODY, JSON_PROBLEMS.join(", "), JSON_PROBLEMS],
    [
      "application/yaml",
      YAML_BODY,
      'yaml: unmarshal errors:\n  line 6: key "paused" already set in map\n  line 8: key "image" already set in map, unknown field "spec.unknown"',
      [
        'line 6: key "paused" already set in map',
        'line 8: key "image" already set in map',
        'unknown field "spec.unknown"',
      ],
    ],
  ])("of %s are reported as in Kubernetes", async (type, body, strict, warnings) => {
    const named = (name: string): string => body.replace("NAME", name);
    const rejected = await write("POST", `${PATH}?fieldValidation=Strict`, type, named("strict"));
    expect(rejected.json).toMatchObject({ code: 400, reason: "BadRequest" });
    expect(rejected.json["message"]).toContain(`strict decoding error: ${strict}`);
    const name = type.replace("/", "-");
    const { status, headers, json } = await write("POST", PATH, type, named(name));
    expect(status).toBe(201);
    expect(headers["warning"]).toBe(warnings.map((text) => `299 - ${JSON.stringify(text)}`).join(", "));
    expect(json["spec"]).not.toHaveProperty("paused", true);
    const ignored = await write("PUT", `${PATH}/${name}?fieldValidation=Ignore`, type, named(name));
    expect([ignored.status, ignored.headers["warning"]]).toEqual([200, undefined]);
    for (const [patch, text] of [
      ["merge", '{"spec":{"paused":true,"paused":false}}'],
      ["strategic-merge", '{"spec":{"paused":true,"paused":false}}'],
    ]) {
      const path = `${PATH}/${name}?fieldValidation=Strict`;
      const patched = await write("PATCH", path, `application/${patch}-patch+json`, text!);
      expect(patched.json).toMatchObject({ code: 422, details: { causes: [{ field: "patch" }] } });
      expect(patched.json["message"]).toContain('strict decoding error: duplicate field "spec.paused"');
    }
  });
});

it("reports repeated fields and unknown metadata of custom resources that keep unknown fields", async () => {
  const embedded = {
    type: "object",
    "x-kubernetes-embedded-resource": true,
    "x-kubernetes-preserve-unknown-fields": true,
  };
  const schema = {
    openAPIV3Schema: {
      type: "object",
      "x-kubernetes-preserve-unknown-fields": true,
      properties: { template: embedded },
    },
  };
  const definition = {
    metadata: { name: "things.example.com" },
    spec: {
      group: "example.com",
      scope: "Namespaced",
      names: { kind: "Thing", plural: "things" },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  };
  const definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
  expect((await write("POST", definitions, "application/json", JSON.stringify(definition))).status).toBe(201);
  const things = "/apis/example.com/v1/namespaces/default/things?fieldValidation=Strict";
  const create = (body: string): Promise<Answer> => write("POST", things, "application/json", body);
  const free = await create('{"metadata":{"name":"free"},"any":{"thing":1}}');
  expect([free.status, free.json["any"]]).toEqual([201, { thing: 1 }]);
  const template = '{"apiVersion":"v1","kind":"Pod","metadata":{"unknownSub":"x"}}';
  const refused = await create(`{"metadata":{"name":"a","unknownMeta":"x"},"any":1,"any":2,"template":${template}}`);
  for (const problem of [
    'duplicate field "any"',
    'unknown field "metadata.unknownMeta"',
    'unknown field "template.metadata.unknownSub"',
  ]) {
    expect(refused.json).toMatchObject({ code: 400, message: expect.stringContaining(problem) });
  }
});

it("finds repeated keys of JSON in linear time", () => {
  const text = String.raw`{"a\"b":[{"x":1},{"x":"{,\\","\u0078":2,"y":{}}],"c":{"":1,"":2},"d":[],"a\"b":1}`;
  expect([...repeatedJsonKeys(text)]).toEqual(['a"b[1].x', "c.", 'a"b']);
  const backslashes = JSON.stringify({ a: "\\".repeat(1_000_000), b: '\\"'.repeat(500_000) });
  expect(inLinearTime(() => repeatedJsonKeys(backslashes)).size).toBe(0);
  const belowLongKey = `{"${"k".repeat(1_000_000)}":{${'"a":1,'.repeat(300_000)}"a":1}}`;
  expect(inLinearTime(() => repeatedJsonKeys(belowLongKey)).size).toBe(1);
});

it("decodes many values below a long key in linear time", () => {
  const entries = Array.from({ length: 20_000 }, (_, i) => `"a${100_000 + i}":1`).join();
  const text = `{"data":{"${"k".repeat(2_500_000)}":{"a100000":1,${entries}}}}`;
  inLinearTime(() => decodeStrict(CONTROLLERREVISIONS, JSON.parse(text), "Warn", { fields: repeatedJsonKeys(text) }));
});
