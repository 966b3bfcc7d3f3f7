import { readFileSync } from "node:fs";
import { Agent, request as httpsRequest } from "node:https";
import { join } from "node:path";
import { type Resource, SERVED_RESOURCES } from "@trireme/api";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";

/**
 * Goal: every malformed request is rejected with a descriptive Status, and the server keeps running. Method: send
 * bodies and parameters with incorrectly typed values.
 */

/** Reuse connections, or TLS handshakes would dominate the test's run time. */
const keepAlive = new Agent({ keepAlive: true });
let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => {
  keepAlive.destroy();
  return server.stop();
});

interface Answer {
  readonly code: number;
  readonly kind?: string;
  readonly message?: string;
}

function send(method: string, path: string, body?: unknown, type = "application/json"): Promise<Answer> {
  const payload = body === undefined || body instanceof Buffer ? body : Buffer.from(JSON.stringify(body));
  const tls = { ca: readFileSync(join(server.dir, "ca.crt")), ...readKeyPair(server.dir, "admin") };
  // Set Content-Length explicitly, because Node.js omits it for DELETE requests.
  const headers = payload === undefined ? {} : { "content-type": type, "content-length": payload.length };
  return new Promise((resolve, reject) => {
    const options = {
      host: "127.0.0.1",
      port: server.ports.rest,
      path,
      method,
      agent: keepAlive,
      headers,
      ...tls,
    } as const;
    const request = httpsRequest(options, (response) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("end", () => {
        const answer = JSON.parse(Buffer.concat(chunks).toString()) as Partial<Answer>;
        resolve({ ...answer, code: response.statusCode ?? 0 });
      });
    });
    request.on("error", reject);
    request.end(payload);
  });
}

const MAPS = "/api/v1/namespaces/default/configmaps";

describe("DeleteOptions", () => {
  it.each<[unknown, number, string]>([
    [[], 400, "must be a DeleteOptions object"],
    ["Background", 400, "must be a DeleteOptions object"],
    [{ kind: "Pod" }, 400, 'is not the expected "DeleteOptions"'],
    [{ gracePeriodSeconds: "5" }, 400, "gracePeriodSeconds: expected an integer"],
    [{ gracePeriodSeconds: 1.5 }, 400, "gracePeriodSeconds: expected an integer"],
    [{ gracePeriodSeconds: [5] }, 400, "gracePeriodSeconds: expected an integer"],
    [{ gracePeriodSeconds: 1e300 }, 400, "gracePeriodSeconds: expected an integer"],
    [{ propagationPolicy: 5 }, 400, "propagationPolicy: expected a string"],
    [{ propagationPolicy: "Later" }, 422, 'Unsupported value: "Later"'],
    [{ orphanDependents: "yes" }, 400, "orphanDependents: expected true or false"],
    [{ orphanDependents: true, propagationPolicy: "Orphan" }, 422, "cannot be both set"],
    [{ preconditions: "uid" }, 400, "preconditions: expected an object"],
    [{ preconditions: { uid: 5 } }, 400, "preconditions.uid: expected a string"],
    [{ dryRun: true }, 400, "dryRun: expected a list"],
    [{ dryRun: [{}] }, 400, "dryRun[0]: expected a string"],
    [{ dryRun: ["Some"] }, 422, 'Unsupported value: "Some"'],
  ])("%j is refused", async (options, code, message) => {
    for (const path of [`${MAPS}/kube-root-ca.crt`, MAPS]) {
      const answer = await send("DELETE", path, options);
      expect(answer).toMatchObject({ code, kind: "Status" });
      expect(answer.message).toContain(message);
    }
    const eviction = { metadata: { name: "p" }, deleteOptions: options };
    const evicted = await send("POST", "/api/v1/namespaces/default/pods/p/eviction", eviction);
    expect(evicted).toMatchObject({ code: typeof options === "object" && "kind" in options! ? 404 : code });
  });

  it("in a query are validated as well", async () => {
    const queries = ["gracePeriodSeconds=soon", "gracePeriodSeconds=1.5", "dryRun=Some", "propagationPolicy=Later"];
    for (const query of queries) {
      expect((await send("DELETE", `${MAPS}/kube-root-ca.crt?${query}`)).code, query).toBeOneOf([400, 422]);
    }
  });

  it("in protobuf or a form are parsed or rejected", async () => {
    const bytes = (...values: number[]): Buffer => Buffer.from([0x6b, 0x38, 0x73, 0, ...values]);
    const media = "application/vnd.kubernetes.protobuf";
    for (const body of [bytes(), bytes(0xff, 0xff), bytes(0x12, 0x7f), Buffer.from("x")]) {
      expect(await send("DELETE", `${MAPS}/kube-root-ca.crt`, body, media)).toMatchObject({
        code: 400,
        kind: "Status",
      });
    }
    const form = Buffer.from("propagationPolicy=Orphan");
    const answer = await send("DELETE", `${MAPS}/kube-root-ca.crt`, form, "application/x-www-form-urlencoded");
    expect(answer).toMatchObject({ code: 415, kind: "Status" });
  });
});

describe("other options", () => {
  it.each([
    "limit=abc",
    "limit=",
    "timeoutSeconds=abc",
    "resourceVersion=abc",
    "continue=%00",
    "labelSelector=%28",
    "fieldSelector=x",
    "fieldSelector=__proto__%3Dx",
    "fieldSelector=constructor%3Dx",
    "watch=true&sendInitialEvents=false&resourceVersionMatch=NotOlderThan&fieldSelector=__defineGetter__%3Dx",
  ])("%s is refused", async (query) => {
    expect(await send("GET", `${MAPS}?${query}`)).toMatchObject({ code: 400, kind: "Status" });
  });
});

describe("a body", () => {
  const text = (value: string): Buffer => Buffer.from(value);

  it("nested 10,000 levels deep is refused", async () => {
    const deep = (open: string, close: string): Buffer => text(open.repeat(10_000) + close.repeat(10_000));
    for (const body of [deep("[", "]"), text(`{"data":${deep('{"a":', "}").toString().replace("}", "1}")}}`)]) {
      for (const [method, path, type] of [
        ["POST", MAPS, "application/json"],
        ["PUT", `${MAPS}/kube-root-ca.crt`, "application/json"],
        ["PATCH", `${MAPS}/kube-root-ca.crt`, "application/merge-patch+json"],
        ["PATCH", `${MAPS}/kube-root-ca.crt`, "application/strategic-merge-patch+json"],
        ["PATCH", `${MAPS}/kube-root-ca.crt`, "application/json-patch+json"],
        ["PATCH", `${MAPS}/kube-root-ca.crt?fieldManager=x`, "application/apply-patch+yaml"],
        ["POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", "application/json"],
        ["DELETE", `${MAPS}/kube-root-ca.crt`, "application/json"],
      ] as const) {
        expect((await send(method, path, body, type)).code, `${method} ${type}`).toBe(400);
      }
    }
  });

  it("in YAML does not block other requests", async () => {
    const yaml = (lines: string): Promise<Answer> =>
      send("POST", `${MAPS}?dryRun=All`, text(lines), "application/yaml");
    const map = (keys: number): string =>
      `metadata: {name: large}\ndata:\n${Array.from({ length: keys }, (_, i) => `  key-${i}: x\n`).join("")}`;
    let isDone = false;
    const large = yaml(map(20_000)).finally(() => (isDone = true));
    let answered = 0;
    while (!isDone) {
      expect((await send("GET", `${MAPS}/kube-root-ca.crt`)).code).toBe(200);
      answered += 1;
    }
    expect((await large).code).toBe(201);
    expect(answered).toBeGreaterThan(3);
    expect((await yaml(`a: ${"[".repeat(20_000)}`)).code).toBe(400);
    const levels = Array.from({ length: 30 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}, *a${i}]`);
    expect((await yaml(`a0: &a0 x\n${levels.join("\n")}`)).message).toContain("aliases make it too large");
  });

  it("with names of prototype properties is harmless", async () => {
    const body =
      '{"metadata":{"name":"a","labels":{"__proto__":"x"}},"__proto__":{"polluted":"yes"},"constructor":{"x":1}}';
    expect(await send("POST", MAPS, text(body))).toMatchObject({ code: 400 });
    expect(({} as Record<string, unknown>)["polluted"]).toBeUndefined();
  });

  const served = (SERVED_RESOURCES as readonly Resource[]).filter((one) => one.verbs.includes("create"));
  it.each(served.map((resource) => [`${resource.group}/${resource.version} ${resource.resource}`, resource] as const))(
    "of %s without fields or with empty ones causes no server error",
    async (_, { group, version, resource, namespaced, schema }) => {
      const root = group === "" ? `/api/${version}` : `/apis/${group}/${version}`;
      const path = `${root}${namespaced ? "/namespaces/default" : ""}/${resource}`;
      const empty = Object.keys(schema.fields).filter((name) => !["metadata", "apiVersion", "kind"].includes(name));
      for (const fields of [{}, ...empty.flatMap((name) => [{ [name]: {} }, { [name]: [{}] }, { [name]: null }])]) {
        const answer = await send("POST", `${path}?dryRun=All`, { metadata: { name: "some" }, ...fields });
        expect(answer.code, `${JSON.stringify(fields)}: ${answer.message}`).toBeLessThan(500);
      }
    },
  );
});
