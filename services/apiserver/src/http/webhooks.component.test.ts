import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { type Server, createServer, request as httpsRequest } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { readKeyPair } from "@trireme/pki";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { type AgentFixture, serviceAt, startAgent } from "../../testing/agent-fixture.ts";
import { podNamed } from "../../testing/fixture.ts";
import { type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

// Goal: admission webhooks admit and deny writes as in Kubernetes. Method: an HTTPS server behind a Service returns
// scripted responses.

const MAPS = "/api/v1/namespaces/default/configmaps";
const MERGE = "application/merge-patch+json";
const CONFIGURATIONS = "/apis/admissionregistration.k8s.io/v1";

interface Reviewed {
  readonly uid: string;
  readonly name: string;
  readonly operation: string;
  readonly dryRun: boolean;
  readonly userInfo: { readonly username: string };
  readonly object: { metadata: Record<string, unknown>; data?: Record<string, string>; spec?: Record<string, unknown> };
  readonly oldObject: object | null;
}

interface Decision {
  readonly allowed: boolean;
  readonly status?: object;
  readonly patch?: readonly object[];
  readonly warnings?: readonly string[];
}

let server: ServerFixture;
let agent: AgentFixture;
let hook: Server;
let calls: { path: string; request: Reviewed }[] = [];
let decide: (path: string, request: Reviewed) => Decision | Promise<Decision> = () => ({ allowed: true });

beforeAll(async () => {
  server = await startServer();
  agent = await startAgent(server.dir);
  await server.identity("hook", { cn: "hook", san: "hook.default.svc" });
  hook = createServer(readKeyPair(server.dir, "hook"), async (message, response) => {
    const { request } = (await json(message)) as { request: Reviewed };
    const path = message.url!.split("?")[0]!;
    if (path === "/partial") {
      response.write("{");
      return;
    }
    calls.push({ path, request });
    const { patch, ...decision } = await decide(path, request);
    const encoded = patch && { patchType: "JSONPatch", patch: Buffer.from(JSON.stringify(patch)).toString("base64") };
    const body = { uid: request.uid, ...decision, ...encoded };
    response.end(JSON.stringify({ apiVersion: "admission.k8s.io/v1", kind: "AdmissionReview", response: body }));
  });
  await new Promise<void>((resolve) => hook.listen(0, "127.0.0.1", resolve));
  const { port } = hook.address() as AddressInfo;
  await send("POST", "/api/v1/nodes", agent.node);
  for (const [path, object] of serviceAt("hook", port)) await send("POST", path, object);
});
afterAll(async () => {
  agent.stop();
  hook.close();
  await server.stop();
});
beforeEach(() => (calls = []));
afterEach(async () => {
  for (const kind of ["mutating", "validating"]) await send("DELETE", `${CONFIGURATIONS}/${kind}webhookconfigurations`);
});

interface Answer {
  readonly code: number | undefined;
  readonly warning: string | undefined;
  readonly body: { message?: string; data?: Record<string, string>; metadata: Record<string, unknown>; spec?: unknown };
}

async function send(method: string, path: string, body?: object, type = "application/json"): Promise<Answer> {
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const to = {
    host: "127.0.0.1",
    port: server.ports.rest,
    path,
    method,
    agent: false,
    ca,
    ...readKeyPair(server.dir, "admin"),
  };
  const request = httpsRequest({ ...to, headers: { "content-type": type } });
  request.end(body === undefined ? undefined : JSON.stringify(body));
  const [response] = (await once(request, "response")) as [IncomingMessage];
  const warning = response.headers["warning"];
  return { code: response.statusCode, warning, body: (await json(response)) as Answer["body"] };
}

const patchMap = (name: string, data: object, query = ""): Promise<Answer> =>
  send("PATCH", `${MAPS}/${name}${query}`, { data }, MERGE);

/** Creates a configuration with webhooks for all operations on ConfigMaps. */
async function configure(
  kind: "mutating" | "validating",
  ...webhooks: { path: string; [field: string]: unknown }[]
): Promise<void> {
  const answer = await send("POST", `${CONFIGURATIONS}/${kind}webhookconfigurations`, {
    metadata: { name: "test" },
    webhooks: webhooks.map(({ path, ...more }) => ({
      name: `${path.slice(1)}.example.com`,
      ...at({ path }),
      rules: [{ operations: ["*"], apiGroups: [""], apiVersions: ["v1"], resources: ["configmaps"] }],
      sideEffects: "None",
      admissionReviewVersions: ["v1"],
      ...more,
    })),
  });
  expect([answer.code, answer.body.message]).toEqual([201, undefined]);
}

const at = (service: object) => {
  const caBundle = readFileSync(join(server.dir, "ca.crt")).toString("base64");
  return { clientConfig: { service: { namespace: "default", name: "hook", ...service }, caBundle } };
};

const rule = (...resources: string[]) => ({
  rules: [{ operations: ["CREATE"], apiGroups: ["*"], apiVersions: ["*"], resources }],
});

describe("a mutating webhook", () => {
  it("changes an object after the previous one, and again if later ones have changed it", async () => {
    decide = (path, { object }) => {
      const seen = object.data?.["seen"] ?? "";
      return {
        allowed: true,
        warnings: [`hello from ${path}`],
        patch: [{ op: "add", path: "/data/seen", value: seen + path }],
      };
    };
    await configure("mutating", { path: "/a.x", reinvocationPolicy: "IfNeeded" }, { path: "/b.x" });
    const { code, body, warning } = await send("POST", MAPS, { metadata: { name: "m" }, data: { x: "y" } });
    expect([code, body.data]).toEqual([201, { x: "y", seen: "/a.x/b.x/a.x" }]);
    expect(warning).toContain("hello from /b.x");
  });

  it("causes a warning if it changes a binding", async () => {
    decide = () => ({ allowed: true, patch: [{ op: "add", path: "/metadata/labels", value: { a: "b" } }] });
    await configure("mutating", { path: "/bind.x", ...rule("pods/binding") });
    await send("POST", "/api/v1/namespaces/default/pods", podNamed("bound"));
    const target = { kind: "Node", name: "node1" };
    const { code, warning } = await send("POST", "/api/v1/namespaces/default/pods/bound/binding", { target });
    expect([code, warning]).toEqual([201, expect.stringContaining("cannot change this request")]);
  });

  it("returns objects that get defaults and are validated", async () => {
    let name = "added";
    decide = () => ({
      allowed: true,
      patch: [{ op: "add", path: "/spec/initContainers", value: [{ name, image: "x", workingDir: "" }] }],
    });
    await configure("mutating", { path: "/pods.x", ...rule("pods") });
    const created = await send("POST", "/api/v1/namespaces/default/pods", podNamed("defaulted"));
    expect(created.body.spec).toMatchObject({ initContainers: [{ name, terminationMessagePolicy: "File" }] });
    expect(created.body.spec).not.toHaveProperty("initContainers.0.workingDir");
    expect(calls).toHaveLength(1);
    name = "Invalid!";
    const refused = await send("POST", "/api/v1/namespaces/default/pods", podNamed("invalid"));
    expect([refused.code, refused.body.message]).toEqual([422, expect.stringContaining("spec.initContainers[0].name")]);
  });
});

it("receives custom resources in the version of its rules, whatever version they are stored in", async () => {
  decide = () => ({ allowed: true, patch: [{ op: "add", path: "/seen", value: "yes" }] });
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const versions = ["v1", "v2"].map((name) => ({ name, served: true, storage: name === "v2", schema }));
  const names = { kind: "Thing", plural: "things" };
  await send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
    metadata: { name: "things.example.com" },
    spec: { group: "example.com", scope: "Namespaced", names, versions },
  });
  const rules = [{ operations: ["*"], apiGroups: ["example.com"], apiVersions: ["v1"], resources: ["things"] }];
  await configure("mutating", { path: "/things.x", rules });
  const created = await send("POST", "/apis/example.com/v2/namespaces/default/things", { metadata: { name: "a" } });
  expect([created.code, created.body]).toEqual([201, expect.objectContaining({ seen: "yes" })]);
  expect(calls[0]!.request.object).toMatchObject({ apiVersion: "example.com/v1" });
});

it("prunes what a webhook adds to a custom resource, and rejects changes of resources and definitions", async () => {
  const schema = { openAPIV3Schema: { type: "object", properties: { known: { type: "string" } } } };
  const names = { kind: "Part", plural: "parts" };
  const definition = {
    metadata: { name: "parts.example.com" },
    spec: {
      group: "example.com",
      scope: "Namespaced",
      names,
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  };
  const definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
  await send("POST", definitions, definition);
  const rules = [
    { operations: ["*"], apiGroups: ["*"], apiVersions: ["*"], resources: ["parts", "customresourcedefinitions"] },
  ];
  const added = ["known", "unknown"].map((field) => ({ op: "add", path: `/${field}`, value: "x" }));
  decide = () => ({ allowed: true, patch: added });
  await configure("mutating", { path: "/parts.x", rules: [{ ...rules[0], resources: ["parts"] }] });
  const parts = "/apis/example.com/v1/namespaces/default/parts";
  const { code, body } = await send("POST", parts, { metadata: { name: "a" } });
  expect([code, body]).toEqual([201, expect.objectContaining({ known: "x" })]);
  expect(body).not.toHaveProperty("unknown");
  await send("DELETE", `${CONFIGURATIONS}/mutatingwebhookconfigurations`);

  decide = () => ({ allowed: false });
  await configure("validating", { path: "/parts.x", rules });
  const refused = [
    await send("POST", parts, { metadata: { name: "b" } }),
    await send("PATCH", `${parts}/a`, { known: "y" }, MERGE),
    await send("DELETE", `${parts}/a`),
    await send("POST", definitions, {
      metadata: { name: "others.example.com" },
      spec: { ...definition.spec, names: { kind: "Other", plural: "others" } },
    }),
  ];
  expect(refused.map((answer) => answer.code)).toEqual([400, 400, 400, 400]);
});

it("rejects a patch that renames the object or is invalid", async () => {
  await configure("mutating", { path: "/rename.x" });
  const patches = [
    [{ op: "replace", path: "/metadata/name", value: "other" }, "does not match the name"],
    [{ op: "replace", path: "/none/x", value: "" }, "returned an invalid patch"],
    [{ op: "add", path: "/data", value: "text" }, "returned an invalid patch"],
  ] as const;
  for (const [patch, reason] of patches) {
    decide = () => ({ allowed: true, patch: [patch] });
    const { code, body } = await send("POST", MAPS, { metadata: { name: "named" } });
    expect([code, body.message]).toEqual([500, expect.stringContaining(reason)]);
  }
});

describe("a validating webhook", () => {
  it("rejects creates, updates and deletions", async () => {
    await configure("validating", { path: "/deny.x" });
    decide = (_, { operation }) => ({ allowed: operation === "CREATE", status: { message: "no", code: 403 } });
    expect((await send("POST", MAPS, { metadata: { name: "kept" }, data: { a: "b" } })).code).toBe(201);
    const message = 'admission webhook "deny.x.example.com" denied the request: no';
    expect(await patchMap("kept", { a: "c" })).toMatchObject({ code: 403, body: { message } });
    expect(await send("DELETE", `${MAPS}/kept`)).toMatchObject({ code: 403, body: { message } });
    expect(calls.map(({ request }) => request.operation)).toEqual(["CREATE", "UPDATE", "DELETE"]);
    expect(calls[1]!.request).toMatchObject({
      name: "kept",
      userInfo: { username: "admin" },
      object: { kind: "ConfigMap", data: { a: "c" } },
      oldObject: { data: { a: "b" } },
      dryRun: false,
    });
    decide = () => ({ allowed: true });
    await patchMap("kept", { a: "d" }, "?dryRun=All");
    expect(calls.at(-1)!.request.dryRun).toBe(true);
    expect((await send("GET", `${MAPS}/kept`)).body.data).toEqual({ a: "b" });
  });

  it("follows changes of its configuration", async () => {
    decide = () => ({ allowed: false });
    const create = async (): Promise<number | undefined> =>
      (await send("POST", MAPS, { metadata: { generateName: "c-" } })).code;
    await configure("validating", { path: "/create.x" });
    expect(await create()).toBe(400);
    const path = `${CONFIGURATIONS}/validatingwebhookconfigurations`;
    const current = (await send("GET", `${path}/test`)).body as unknown as { webhooks: [{ rules: [object] }] };
    const operations = (operation: string): object => ({
      webhooks: [{ ...current.webhooks[0], rules: [{ ...current.webhooks[0].rules[0], operations: [operation] }] }],
    });
    await send("PUT", `${path}/test`, { ...current, metadata: { name: "test" }, ...operations("UPDATE") });
    expect(await create()).toBe(201);
    await send("PATCH", `${path}/test`, operations("CREATE"), MERGE);
    expect(await create()).toBe(400);
    await send("DELETE", path);
    expect(await create()).toBe(201);
  });

  it("is called once for objects with generated and allocated values", async () => {
    decide = () => ({ allowed: true });
    await configure("validating", { path: "/all.x", ...rule("*") });
    const service = { metadata: { generateName: "s-" }, spec: { type: "NodePort", ports: [{ port: 80 }] } };
    const created = await send("POST", "/api/v1/namespaces/default/services", service);
    const applied = await send(
      "PATCH",
      "/api/v1/namespaces/default/services/applied?fieldManager=t",
      { apiVersion: "v1", kind: "Service", metadata: { name: "applied" }, spec: service.spec },
      "application/apply-patch+yaml",
    );
    for (const [i, { code, body }] of [created, applied].entries()) {
      const { metadata, spec } = calls[i]!.request.object;
      expect([code, body.spec, body.metadata["uid"]]).toEqual([201, spec, metadata["uid"]]);
    }
    expect(calls).toHaveLength(2);
  });

  it("decides again about an object that changes during the call", async () => {
    await send("POST", MAPS, { metadata: { name: "raced" }, data: { a: "1", b: "1" } });
    await configure("validating", { path: "/race.x" });
    let isFirst = true;
    decide = async () => {
      if (!isFirst) return { allowed: true };
      isFirst = false;
      await patchMap("raced", { b: "2" });
      return { allowed: true };
    };
    expect((await patchMap("raced", { a: "2" })).body.data).toEqual({ a: "2", b: "2" });
    expect(calls.map(({ request }) => request.object.data)).toEqual([
      { a: "2", b: "1" },
      { a: "1", b: "2" },
      { a: "2", b: "2" },
    ]);
  });

  it("delays no other create under a quota, which is charged once for each, and is not called again", async () => {
    const path = "/api/v1/namespaces/limited";
    await send("POST", "/api/v1/namespaces", { metadata: { name: "limited" } });
    const hard = { configmaps: "2" };
    await send("POST", `${path}/resourcequotas`, { metadata: { name: "q" }, spec: { hard } });
    await send("PATCH", `${path}/resourcequotas/q/status`, { status: { hard, used: { configmaps: "0" } } }, MERGE);
    await configure("validating", { path: "/quota.x" });
    const allCalled = Promise.withResolvers<Decision>();
    decide = () => {
      if (calls.length === 3) allCalled.resolve({ allowed: true });
      return allCalled.promise;
    };
    const create = (name: string): Promise<Answer> => send("POST", `${path}/configmaps`, { metadata: { name } });
    const answers = await Promise.all(["a", "b", "c"].map(create));
    expect(answers.map(({ code }) => String(code)).toSorted()).toEqual(["201", "201", "403"]);
    expect(calls).toHaveLength(3);
    const quota = await send("GET", `${path}/resourcequotas/q`);
    expect(quota.body).toMatchObject({ status: { used: { configmaps: "2" } } });
  });

  it("runs concurrently with others, and cannot admit into a namespace that is deleted during the call", async () => {
    const path = "/api/v1/namespaces/ending";
    await send("POST", "/api/v1/namespaces", { metadata: { name: "ending" } });
    await configure("validating", { path: "/first.x" }, { path: "/second.x" });
    const bothCalled = Promise.withResolvers<Decision>();
    decide = async () => {
      if (calls.length < 2) return bothCalled.promise;
      await send("DELETE", path);
      bothCalled.resolve({ allowed: true });
      return { allowed: true };
    };
    const { code, body } = await send("POST", `${path}/configmaps`, { metadata: { name: "late" } });
    expect([code, body.message, calls.length]).toEqual([403, expect.stringContaining("being terminated"), 2]);
  });

  it("is only called for matching objects, and never for configurations", async () => {
    decide = () => ({ allowed: false });
    await configure(
      "validating",
      { path: "/label.x", objectSelector: { matchLabels: { a: "b" } } },
      { path: "/namespace.x", namespaceSelector: { matchLabels: { a: "b" } } },
      { path: "/subresource.x", ...rule("configmaps/status", "pods") },
      { path: "/cluster.x", rules: [{ ...rule("*/*").rules[0], operations: ["*"], scope: "Cluster" }] },
    );
    expect((await send("POST", MAPS, { metadata: { name: "free" } })).code).toBe(201);
    expect(calls).toEqual([]);
    const denied = await send("POST", MAPS, { metadata: { name: "labelled", labels: { a: "b" } } });
    expect(denied).toMatchObject({
      code: 400,
      body: { message: expect.stringContaining("denied the request without") },
    });
    expect((await send("POST", "/api/v1/namespaces", { metadata: { name: "denied" } })).code).toBe(400);
    expect((await send("DELETE", `${CONFIGURATIONS}/validatingwebhookconfigurations/test`)).code).toBe(200);
  });

  it("is only called if its match conditions hold", async () => {
    decide = () => ({ allowed: false, status: { message: "no" } });
    const conditions = (...expressions: string[]): object => {
      return { matchConditions: expressions.map((expression, i) => ({ name: `c${i}`, expression })) };
    };
    const isAdmin = "request.userInfo.username == 'admin'";
    await configure(
      "validating",
      { path: "/held.x", ...conditions(isAdmin, "object.data.a == 'b'") },
      { path: "/failed.x", failurePolicy: "Ignore", ...conditions("object.missing == 1") },
    );
    expect((await send("POST", MAPS, { metadata: { name: "unmatched" }, data: { a: "c" } })).code).toBe(201);
    expect(calls).toEqual([]);
    expect((await send("POST", MAPS, { metadata: { name: "matched" }, data: { a: "b" } })).code).toBe(400);
    const failed = await send("POST", MAPS, { metadata: { name: "failed" } });
    expect([failed.code, failed.body.message]).toEqual([403, expect.stringContaining("no such key: data")]);
    expect(calls.map(({ path }) => path)).toEqual(["/held.x"]);
    const { body } = await send("GET", `${CONFIGURATIONS}/validatingwebhookconfigurations/test`);
    const [held] = (body as unknown as { webhooks: object[] }).webhooks;
    const changed = { webhooks: [{ ...held, ...conditions("false") }] };
    await send("PATCH", `${CONFIGURATIONS}/validatingwebhookconfigurations/test`, changed, MERGE);
    expect((await send("POST", MAPS, { metadata: { name: "failed" } })).code).toBe(201);
  });

  it("reviews evictions and bindings instead of the deletion and the update of the pod", async () => {
    decide = () => ({ allowed: false });
    await send("POST", "/api/v1/namespaces/default/pods", podNamed("reviewed"));
    await configure("validating", { path: "/pods.x", ...rule("pods/eviction", "pods/binding") });
    const pod = "/api/v1/namespaces/default/pods/reviewed";
    expect((await send("POST", `${pod}/eviction`, { metadata: { name: "reviewed" } })).code).toBe(400);
    expect((await send("POST", `${pod}/binding`, { target: { kind: "Node", name: "node1" } })).code).toBe(400);
    expect(calls.map(({ request }) => request)).toMatchObject([
      { operation: "CREATE", name: "reviewed", subResource: "eviction", kind: { group: "policy", kind: "Eviction" } },
      { operation: "CREATE", subResource: "binding", object: { kind: "Binding", target: { name: "node1" } } },
    ]);
  });

  it("rejects connections to pods", async () => {
    decide = () => ({ allowed: false, status: { message: "no" } });
    const connects = [{ ...rule("pods/proxy").rules[0], operations: ["CONNECT"] }];
    await configure("validating", { path: "/connect.x", rules: connects });
    const pod = podNamed("proxied", { nodeName: "node1" });
    expect((await send("POST", "/api/v1/namespaces/default/pods", { ...pod, status: {} })).code).toBe(201);
    await send("PATCH", "/api/v1/namespaces/default/pods/proxied/status", { status: { podIP: "10.244.0.9" } }, MERGE);
    const { code, body } = await send("GET", "/api/v1/namespaces/default/pods/proxied/proxy/x");
    expect([code, body.message]).toEqual([400, expect.stringContaining("denied the request: no")]);
    const request = { operation: "CONNECT", name: "proxied", object: { kind: "PodProxyOptions", path: "/x" } };
    expect(calls.map((one) => one.request)).toMatchObject([request]);
  });

  it.each([
    ["exec?command=a&command=b&stdout=1&tty=false", { kind: "PodExecOptions", command: ["a", "b"], stdout: true }],
    ["attach?stdin=true&container=a&container=b&x=y", { kind: "PodAttachOptions", stdin: true, container: "a" }],
    ["portforward?ports=80,81", { kind: "PodPortForwardOptions", ports: [80, 81] }],
  ])("receives the typed options of %s", async (path, options) => {
    decide = () => ({ allowed: false });
    const name = path.split("?")[0]!;
    const connects = [{ ...rule(`pods/${name}`).rules[0], operations: ["CONNECT"] }];
    await configure("validating", { path: "/connect.x", rules: connects });
    await send("POST", "/api/v1/namespaces/default/pods", podNamed(name, { nodeName: "node1" }));
    const headers = { connection: "Upgrade", upgrade: "SPDY/3.1", "x-stream-protocol-version": "v4.channel.k8s.io" };
    await sendTo(server.dir, server.ports.rest, `/api/v1/namespaces/default/pods/${name}/${path}`, { headers });
    expect(calls.map(({ request }) => [request.name, request.object])).toEqual([
      [name, { apiVersion: "v1", ...options }],
    ]);
  });

  it("is not awaited beyond the timeout of the request", async () => {
    decide = () => new Promise(() => undefined);
    await configure("validating", { path: "/slow.x" });
    const { code, body } = await send("POST", `${MAPS}?timeout=100ms`, { metadata: { name: "late" } });
    expect([code, body.message]).toEqual([504, expect.stringContaining("within 0.1 s")]);
  });

  it("that fails is ignored or rejects the request", async () => {
    decide = () => new Promise(() => undefined);
    const elsewhere = { url: "https://169.254.169.254/x" };
    const failures: [object, string][] = [
      [{ timeoutSeconds: 1 }, "context deadline exceeded"],
      [{ timeoutSeconds: 1, ...at({ path: "/partial" }) }, "context deadline exceeded"],
      [{ clientConfig: { service: { namespace: "default", name: "none" } } }, 'service "none" not found'],
      [{ clientConfig: { service: { namespace: "default", name: "hook" } } }, "tls: "],
      [{ clientConfig: elsewhere }, "address not allowed: 169.254.169.254"],
    ];
    for (const [webhook, reason] of failures) {
      for (const failurePolicy of ["Fail", "Ignore"]) {
        await configure("validating", { path: "/fail.x", failurePolicy, ...webhook });
        const { code, body } = await send("POST", MAPS, { metadata: { generateName: "f-" } });
        expect([reason, code]).toEqual([reason, failurePolicy === "Fail" ? 500 : 201]);
        if (failurePolicy === "Fail") expect(body.message).toContain(`failed calling webhook "fail.x.example.com"`);
        if (failurePolicy === "Fail") expect(body.message).toContain(reason);
        await send("DELETE", `${CONFIGURATIONS}/validatingwebhookconfigurations/test`);
      }
    }
  });
});
