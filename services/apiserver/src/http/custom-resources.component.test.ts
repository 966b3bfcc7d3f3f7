import { readFileSync } from "node:fs";
import { createServer, request as httpsRequest } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { serviceAt, startAgent } from "../../testing/agent-fixture.ts";
import { GrpcFixture, ref } from "../../testing/grpc-fixture.ts";
import { KEEP_ALIVE, type ServerFixture, startServer } from "../../testing/server-fixture.ts";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

interface Item {
  readonly metadata: { readonly name: string; readonly generation: number; readonly resourceVersion: string };
  readonly versions: unknown;
}

/** The response fields that these tests read. */
interface Body extends Item {
  readonly items: readonly Item[];
  readonly spec: { readonly versions: readonly object[] };
  readonly status: { readonly storedVersions: unknown; readonly conditions: unknown };
  readonly preferredVersion: { readonly version: string };
  readonly columnDefinitions: readonly { readonly name: string }[];
  readonly rows: readonly { readonly cells: unknown }[];
  readonly paths: Readonly<Record<string, { readonly serverRelativeURL: string }>>;
  readonly components: { readonly schemas: Readonly<Record<string, unknown>> };
  readonly definitions: unknown;
  readonly resources: unknown;
}

interface Answer {
  readonly code: number;
  readonly warning: string | undefined;
  readonly body: Body;
}

function send(
  method: string,
  path: string,
  body?: unknown,
  type = "application/json",
  accept = "*/*",
): Promise<Answer> {
  const options = {
    host: "127.0.0.1",
    port: server.ports.rest,
    path,
    method,
    agent: KEEP_ALIVE,
    ca: readFileSync(join(server.dir, "ca.crt")),
    ...readKeyPair(server.dir, "admin"),
    headers: { accept, ...(body === undefined ? {} : { "content-type": type }) },
  };
  return new Promise((resolve, reject) => {
    const request = httpsRequest(options, (response) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("end", () => {
        const text = Buffer.concat(chunks).toString();
        const warning = response.headers["warning"] as string | undefined;
        resolve({ code: response.statusCode!, warning, body: text.startsWith("{") ? JSON.parse(text) : { text } });
      });
    });
    request.on("error", reject);
    request.end(body === undefined ? undefined : typeof body === "string" ? body : JSON.stringify(body));
  });
}

const MERGE = "application/merge-patch+json";
const APPLY = "application/apply-patch+yaml";
const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io";
const CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

const SCHEMA = {
  type: "object",
  description: "A backup.",
  properties: {
    spec: {
      type: "object",
      properties: {
        size: { type: "integer", default: 3 },
        schedule: { type: "string" },
        targets: {
          type: "array",
          items: {
            type: "object",
            required: ["name"],
            properties: { name: { type: "string" }, url: { type: "string" } },
          },
          "x-kubernetes-list-type": "map",
          "x-kubernetes-list-map-keys": ["name"],
        },
      },
    },
    status: { type: "object", properties: { size: { type: "integer" }, selector: { type: "string" } } },
  },
};

interface Options {
  readonly names?: object;
  readonly versions?: readonly string[];
  readonly [field: string]: unknown;
}

function definition(group: string, { names = {}, versions = ["v1"], ...version }: Options = {}) {
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `backups.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { plural: "backups", kind: "Backup", shortNames: ["bk"], ...names },
      versions: versions.map((name, index) => ({
        name,
        served: true,
        storage: index === 0,
        schema: { openAPIV3Schema: SCHEMA },
        ...version,
      })),
    },
  };
}

const backup = (name: string, extra: object = {}, version = "a.example.com/v1"): object => ({
  apiVersion: version,
  kind: "Backup",
  metadata: { name },
  ...extra,
});

it("serves a resource from its definition to its deletion", async () => {
  const created = await send("POST", CRDS, definition("a.example.com"));
  expect(created).toMatchObject({
    code: 201,
    body: {
      metadata: { generation: 1 },
      spec: { names: { singular: "backup", listKind: "BackupList" }, conversion: { strategy: "None" } },
      status: {
        acceptedNames: { plural: "backups", kind: "Backup" },
        storedVersions: ["v1"],
        conditions: [
          { type: "NamesAccepted", status: "True" },
          { type: "Established", status: "True" },
        ],
      },
    },
  });
  const path = "/apis/a.example.com/v1/namespaces/default/backups";
  const made = await send("POST", path, backup("one", { spec: { schedule: "daily", typo: 1 } }));
  expect(made).toMatchObject({
    code: 201,
    body: { metadata: { generation: 1 }, spec: { schedule: "daily", size: 3 } },
  });
  expect(made.body.spec).not.toHaveProperty("typo");
  expect(made.warning).toContain('unknown field \\"spec.typo\\"');
  expect(await send("GET", `${path}/one`)).toMatchObject({ code: 200, body: { spec: { size: 3 } } });
  const list = await send("GET", "/apis/a.example.com/v1/backups");
  expect(list.body).toMatchObject({ kind: "BackupList", items: [{ kind: "Backup", metadata: { name: "one" } }] });
  const since = list.body.metadata.resourceVersion;
  expect((await send("PATCH", `${path}/one`, { spec: { size: 4 } }, MERGE)).body.metadata.generation).toBe(2);
  const events = await send("GET", `${path}?watch=true&timeoutSeconds=1&resourceVersion=${since}`);
  expect(events.body).toMatchObject({ type: "MODIFIED", object: { spec: { size: 4 } } });

  expect(await send("DELETE", `${CRDS}/backups.a.example.com`)).toMatchObject({ code: 200 });
  await vi.waitFor(async () => {
    expect((await send("GET", `${CRDS}/backups.a.example.com`)).code).toBe(404);
    expect((await send("GET", path)).code).toBe(404);
  }, 10_000);
  expect((await send("POST", CRDS, definition("a.example.com"))).code).toBe(201);
  expect((await send("GET", path)).body).toMatchObject({ kind: "BackupList", items: [] });
});

it("applies, patches and shows objects by the schema of the definition", async () => {
  const columns = [
    { name: "Size", type: "integer", jsonPath: ".spec.size" },
    { name: "First", type: "string", jsonPath: '.spec.targets[?(@.name=="a")].url', priority: 1 },
    { name: "Age", type: "date", jsonPath: ".metadata.creationTimestamp" },
  ];
  const scale = {
    specReplicasPath: ".spec.size",
    statusReplicasPath: ".status.size",
    labelSelectorPath: ".status.selector",
  };
  const version = {
    additionalPrinterColumns: columns,
    subresources: { status: {}, scale },
    selectableFields: [{ jsonPath: ".spec.schedule" }],
  };
  await send("POST", CRDS, definition("b.example.com", version));
  const path = "/apis/b.example.com/v1/namespaces/default/backups";
  const apply = (manager: string, spec: object, query = ""): Promise<Answer> =>
    send("PATCH", `${path}/one?fieldManager=${manager}${query}`, backup("one", { spec }, "b.example.com/v1"), APPLY);
  expect(await apply("x", { targets: [{ name: "a", url: "u" }] })).toMatchObject({ code: 201 });
  // List items are merged by key.
  expect((await apply("y", { schedule: "daily", targets: [{ name: "b" }] })).body.spec).toEqual({
    size: 3,
    schedule: "daily",
    targets: [{ name: "a", url: "u" }, { name: "b" }],
  });
  expect(await apply("y", { targets: [{ name: "a", url: "v" }] })).toMatchObject({ code: 409 });
  expect(await apply("y", { wrong: 1 }, "&fieldValidation=Strict")).toMatchObject({
    code: 400,
    body: { message: expect.stringContaining(".spec.wrong: field not declared in schema") },
  });
  const strict = backup("two", { spec: { wrong: 1 } }, "b.example.com/v1");
  expect(await send("POST", `${path}?fieldValidation=Strict`, strict)).toMatchObject({
    code: 400,
    body: { message: expect.stringContaining('strict decoding error: unknown field "spec.wrong"') },
  });
  const strategic = "application/strategic-merge-patch+json";
  expect(await send("PATCH", `${path}/one`, {}, strategic)).toMatchObject({ code: 415 });

  // Status is writable only through its subresource, and status updates do not increment the generation.
  const status = { status: { size: 2, selector: "app=x" } };
  expect((await send("PATCH", `${path}/one`, status, MERGE)).body).not.toHaveProperty("status");
  expect((await send("PATCH", `${path}/one/status`, {}, MERGE)).code, "without status").toBe(200);
  const reported = await send("PATCH", `${path}/one/status`, { ...status, spec: { size: 9 } }, MERGE);
  expect(reported.body).toMatchObject({ metadata: { generation: 2 }, spec: { size: 3 }, ...status });
  const scaled = { spec: { replicas: 3 }, status: { replicas: 2, selector: "app=x" } };
  expect((await send("GET", `${path}/one/scale`)).body).toMatchObject({ kind: "Scale", ...scaled });
  await send("PATCH", `${path}/one/status`, { status: { size: 2 ** 60 } }, MERGE);
  expect((await send("GET", `${path}/one/scale`)).body).toMatchObject({ status: { replicas: 2 ** 31 - 1 } });
  await send("PATCH", `${path}/one/scale`, { spec: { replicas: 5 } }, MERGE);

  const table = await send("GET", path, undefined, undefined, TABLE);
  expect(table.body.columnDefinitions.map((one) => one.name)).toEqual(["Name", ...columns.map((one) => one.name)]);
  expect(table.body.rows[0]!.cells).toEqual(["one", 5, "u", expect.stringMatching(/^\d+s$/)]);
  const selected = async (selector: string): Promise<Answer> => send("GET", `${path}?fieldSelector=${selector}`);
  expect((await selected("spec.schedule=weekly")).body.items).toEqual([]);
  expect((await selected("spec.schedule=daily")).body.items).toHaveLength(1);
  expect((await selected("spec.size=5")).code).toBe(400);
});

it("converts stored objects to every served version and to the newest schema", async () => {
  await send("POST", CRDS, definition("c.example.com", { versions: ["v1beta1", "v1"] }));
  const at = (version: string): string => `/apis/c.example.com/${version}/namespaces/default/backups`;
  await send("POST", at("v1beta1"), backup("one", {}, "c.example.com/v1beta1"));
  const read = async (version: string): Promise<unknown> => (await send("GET", `${at(version)}/one`)).body;
  expect(await read("v1")).toMatchObject({ apiVersion: "c.example.com/v1", kind: "Backup" });
  expect((await send("GET", "/apis/c.example.com")).body.preferredVersion.version).toBe("v1");
  const crd = (await send("GET", `${CRDS}/backups.c.example.com`)).body;
  const [old, next] = crd.spec.versions;
  const defaulted = structuredClone(SCHEMA.properties);
  const versions = [
    { ...old, storage: false, deprecated: true },
    {
      ...next,
      storage: true,
      schema: {
        openAPIV3Schema: { type: "object", properties: { ...defaulted, spec: { ...defaulted.spec, default: {} } } },
      },
    },
  ];
  const updated = await send("PATCH", `${CRDS}/backups.c.example.com`, { spec: { versions } }, MERGE);
  expect(updated.body.status.storedVersions).toEqual(["v1beta1", "v1"]);
  expect(await read("v1")).toMatchObject({ apiVersion: "c.example.com/v1", spec: { size: 3 } });
  expect((await send("GET", `${at("v1beta1")}/one`)).warning).toContain("c.example.com/v1beta1 Backup is deprecated");
  expect((await send("GET", at("v1beta1"))).warning).toContain("c.example.com/v1beta1 Backup is deprecated");
  const without = await send("PATCH", `${CRDS}/backups.c.example.com`, { spec: { versions: [versions[1]] } }, MERGE);
  expect(without).toMatchObject({
    code: 422,
    body: { message: expect.stringContaining("missing from spec.versions") },
  });
});

it("warns about misspelled fields of a schema", async () => {
  const schema = { openAPIV3Schema: { ...SCHEMA, maxPropertys: 1 } };
  const created = await send("POST", CRDS, definition("h.example.com", { schema }));
  expect(created).toMatchObject({ code: 201, warning: expect.stringContaining("openAPIV3Schema.maxPropertys") });
});

it("keeps conditions of other writers in the status of a definition", async () => {
  const path = `${CRDS}/backups.g.example.com`;
  await send("POST", CRDS, definition("g.example.com"));
  const own = { type: "Checked", status: "True" };
  const status = await send("PATCH", `${path}/status`, { status: { conditions: [own] } }, MERGE);
  expect(status.body.status.conditions).toMatchObject([{ type: "NamesAccepted" }, { type: "Established" }, own]);
  expect((await send("GET", `${path}/status`)).body.status).toEqual(status.body.status);
  expect((await send("GET", "/apis/g.example.com/v1/backups")).code).toBe(200);
});

/** Starts a conversion webhook behind the Service `webhook`. It converts between v1 `host` and v2 `hosts`. */
async function startWebhook(): Promise<{ readonly reviews: unknown[]; stop(): Promise<void> }> {
  const reviews: unknown[] = [];
  await server.identity("webhook", { cn: "webhook", san: "webhook.default.svc" });
  const webhook = createServer(readKeyPair(server.dir, "webhook"), (request, response) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const { request: review } = JSON.parse(Buffer.concat(chunks).toString());
      reviews.push(review);
      const convertedObjects = review.objects.map(({ host, hosts, ...rest }: { host?: string; hosts?: string[] }) => ({
        ...rest,
        apiVersion: review.desiredAPIVersion,
        ...(hosts === undefined ? { hosts: [host], first: host } : { host: hosts[0] }),
      }));
      response.end(JSON.stringify({ response: { uid: review.uid, result: { status: "Success" }, convertedObjects } }));
    });
  });
  await new Promise<void>((resolve) => webhook.listen(0, "127.0.0.1", resolve));
  const agent = await startAgent(server.dir);
  await send("POST", "/api/v1/nodes", agent.node);
  const { port } = webhook.address() as AddressInfo;
  for (const [path, object] of serviceAt("webhook", port)) await send("POST", path, object);
  const stop = async (): Promise<void> => {
    agent.stop();
    await new Promise((resolve) => webhook.close(resolve));
  };
  return { reviews, stop };
}

it("converts objects with the webhook of a definition", async () => {
  const webhook = await startWebhook();
  const caBundle = readFileSync(join(server.dir, "ca.crt")).toString("base64");
  const clientConfig = { service: { namespace: "default", name: "webhook" }, caBundle };
  const given = definition("f.example.com", { versions: ["v1", "v2"] });
  const conversion = { strategy: "Webhook", webhook: { conversionReviewVersions: ["v1"], clientConfig } };
  const schemaOf = (field: object): object => ({ openAPIV3Schema: { type: "object", properties: field } });
  const [v1, v2] = given.spec.versions;
  const versions = [
    { ...v1, schema: schemaOf({ host: { type: "string" } }) },
    {
      ...v2,
      schema: schemaOf({ hosts: { type: "array", items: { type: "string" } }, first: { type: "string" } }),
      selectableFields: [{ jsonPath: ".first" }],
    },
  ];
  await send("POST", CRDS, { ...given, spec: { ...given.spec, conversion, versions } });
  const at = (version: string): string => `/apis/f.example.com/${version}/namespaces/default/backups`;
  await send("POST", at("v1"), backup("a", { host: "x" }, "f.example.com/v1"));
  expect(webhook.reviews).toHaveLength(0);
  expect((await send("POST", at("v2"), backup("b", { hosts: ["y"] }, "f.example.com/v2"))).body).toMatchObject({
    apiVersion: "f.example.com/v2",
    hosts: ["y"],
  });
  expect((await send("GET", at("v1"))).body.items).toMatchObject([{ host: "x" }, { host: "y" }]);
  const list = (await send("GET", at("v2"))).body;
  expect(list.items).toMatchObject([{ hosts: ["x"] }, { hosts: ["y"] }]);
  const patched = await send("PATCH", `${at("v2")}/a`, { hosts: ["z"] }, MERGE);
  expect(patched).toMatchObject({ code: 200, body: { hosts: ["z"] } });
  expect((await send("GET", `${at("v1")}/a`)).body).toMatchObject({ host: "z" });
  const since = list.metadata.resourceVersion;
  const event = await send("GET", `${at("v2")}?watch=true&timeoutSeconds=1&resourceVersion=${since}`);
  expect(event.body).toMatchObject({ type: "MODIFIED", object: { hosts: ["z"] } });
  const selected = async (first: string, query = ""): Promise<Body> =>
    (await send("GET", `${at("v2")}?fieldSelector=first%3D${first}${query}`)).body;
  expect((await selected("y")).items).toMatchObject([{ hosts: ["y"] }]);
  expect((await selected("x", `&resourceVersionMatch=Exact&resourceVersion=${since}`)).items).toHaveLength(1);
  const watch = "&watch=true&timeoutSeconds=1";
  expect(await selected("z", watch)).toMatchObject({ type: "ADDED", object: { hosts: ["z"] } });
  expect(await selected("x", `${watch}&resourceVersion=${since}`)).toMatchObject({ type: "DELETED" });
  await webhook.stop();
  await send("POST", at("v1"), backup("c", { host: "w" }, "f.example.com/v1"));
  expect(await send("GET", `${at("v2")}/c`)).toMatchObject({
    code: 503,
    body: { message: expect.stringContaining("conversion webhook for f.example.com/v2, Kind=Backup failed: Post") },
  });
  expect((await send("GET", `${at("v1")}/c`)).code).toBe(200);
  const grpc = new GrpcFixture(server);
  const object = ref({ group: "f.example.com", version: "v2", resource: "backups" }, "c");
  const deleted = await grpc.call("delete", { object, readable: true }).finally(() => grpc.client.close());
  expect(deleted).toMatchObject({ gone: true, object: { apiVersion: "f.example.com/v1", host: "w" } });
});

it("publishes resources in discovery and OpenAPI while they are served", async () => {
  const path = `${CRDS}/backups.d.example.com`;
  const index = async (): Promise<string | undefined> =>
    (await send("GET", "/openapi/v3")).body.paths["apis/d.example.com/v1"]?.serverRelativeURL;
  expect(await index()).toBeUndefined();
  await send("POST", CRDS, definition("d.example.com"));
  const url = await index();
  const document = (await send("GET", url!)).body;
  const schema = document.components.schemas["com.example.d.v1.Backup"];
  expect(schema).toMatchObject({ description: "A backup.", properties: { kind: {}, spec: SCHEMA.properties.spec } });
  for (const [, name] of JSON.stringify(document).matchAll(/"#\/components\/schemas\/([^"]+)"/g)) {
    expect(document.components.schemas).toHaveProperty([name!]);
  }
  expect((await send("GET", "/openapi/v2")).body.definitions).toHaveProperty(["com.example.d.v1.Backup"]);
  const aggregated = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
  const groups = (await send("GET", "/apis", undefined, undefined, aggregated)).body.items;
  expect(groups.find((one) => one.metadata.name === "d.example.com")?.versions).toMatchObject([
    { version: "v1", resources: [{ resource: "backups", scope: "Namespaced", shortNames: ["bk"] }] },
  ]);
  expect((await send("GET", "/apis/d.example.com/v1")).body.resources).toHaveLength(1);
  const text = {
    spec: {
      versions: [{ ...definition("d.example.com").spec.versions[0], schema: { openAPIV3Schema: { type: "object" } } }],
    },
  };
  await send("PATCH", path, text, MERGE);
  expect(await index()).not.toBe(url);
  await send("DELETE", path);
  await vi.waitFor(async () => expect(await index()).toBeUndefined(), 10_000);
  expect((await send("GET", "/apis/d.example.com")).code).toBe(404);
});

it("publishes the schema of each served version of each definition", async () => {
  const anything = { "x-kubernetes-preserve-unknown-fields": true };
  const schema = {
    openAPIV3Schema: { type: "object", ...anything, properties: { spec: { type: "object", ...anything } } },
  };
  const restores = definition("i.example.com", {
    schema,
    names: { plural: "restores", kind: "Restore", shortNames: [] },
  });
  restores.metadata.name = "restores.i.example.com";
  const backups = definition("i.example.com", { versions: ["v1", "v2"] });
  for (const one of [backups, restores, definition("j.example.com")]) await send("POST", CRDS, one);
  const published = async (): Promise<string[]> =>
    Object.keys((await send("GET", "/openapi/v2")).body.definitions as object)
      .filter((name) => /example\.[ij]\..*(Backup|Restore)$/.test(name))
      .map((name) => name.replace("com.example.", ""));
  const others = ["i.v1.Restore", "j.v1.Backup"];
  expect(new Set(await published())).toEqual(new Set(["i.v1.Backup", "i.v2.Backup", ...others]));
  const { definitions } = (await send("GET", "/openapi/v2")).body as unknown as { definitions: Record<string, object> };
  expect(definitions["com.example.i.v1.Restore"], "allows any field").toEqual({
    type: "object",
    "x-kubernetes-group-version-kind": [{ group: "i.example.com", version: "v1", kind: "Restore" }],
  });

  const [first, second] = backups.spec.versions;
  const change = (version: object): Promise<Answer> =>
    send("PATCH", `${CRDS}/backups.i.example.com`, { spec: { versions: [first, { ...second, ...version }] } }, MERGE);
  await change({ name: "v3" });
  expect(new Set(await published())).toEqual(new Set(["i.v1.Backup", "i.v3.Backup", ...others]));
  await change({ name: "v3", served: false });
  expect(new Set(await published())).toEqual(new Set(["i.v1.Backup", ...others]));
});

it("rejects names of other definitions until these are gone", async () => {
  await send("POST", CRDS, definition("e.example.com"));
  const other = definition("e.example.com", { names: { plural: "others" } });
  other.metadata.name = "others.e.example.com";
  const created = await send("POST", CRDS, other);
  expect(created.body.status.conditions).toMatchObject([
    { type: "NamesAccepted", status: "False", reason: "ShortNamesConflict", message: '"bk" is already in use' },
    { type: "Established", status: "False" },
  ]);
  expect((await send("GET", "/apis/e.example.com/v1/others")).code).toBe(404);
  await send("DELETE", `${CRDS}/backups.e.example.com`);
  await vi.waitFor(async () => expect((await send("GET", "/apis/e.example.com/v1/others")).code).toBe(200), 10_000);
});

it("requires a resourceVersion in updates, and tracks managers of a resource with a built-in name", async () => {
  const events = definition("put.example.com", { names: { plural: "events" } });
  await send("POST", CRDS, { ...events, metadata: { name: "events.put.example.com" } });
  const path = "/apis/put.example.com/v1/namespaces/default/events";
  const object = backup("a", { spec: { size: 1 } }, "put.example.com/v1");
  const { body } = await send("POST", path, object);
  expect(body.metadata).toHaveProperty("managedFields");
  expect((await send("PUT", `${path}/a`, object)).code).toBe(422);
  expect((await send("PUT", `${path}/a`, body)).code).toBe(200);
});
