/**
 * Goal: the command line and the plan of a project use the server's apply, and send the objects one by one if it
 * rejects a manifest, as for an aggregated API. Method: their functions against an apiserver in this process.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { APPLY_PATH, CONFIGMAPS, type KubeObject } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type ApiClient, createApiClient } from "@trireme/client";
import { readKeyPair } from "@trireme/pki";
import { type ReleaseRequest, asApplied, planRelease, readDeployed } from "@trireme/release";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type ServerFixture, startServer } from "../../services/apiserver/testing/server-fixture.ts";
import type { CliError } from "../../services/cli/src/shared/errors/problem.ts";
import {
  type Change,
  applyChanges,
  describeChange,
  planChanges,
  apiWithManifests,
} from "../../services/cli/src/kubectl/manifests/apply.ts";
import { parseManifests } from "../../services/cli/src/kubectl/manifests/parse.ts";
import { resolveManifests } from "../../services/cli/src/kubectl/manifests/resolve.ts";

let server: ServerFixture;
let current: ApiClient;
let oneByOne: ApiClient;
beforeAll(async () => {
  server = await startServer();
  const tls = { ca: readFileSync(join(server.dir, "ca.crt")), ...readKeyPair(server.dir, "admin") };
  current = createApiClient({ servers: [`127.0.0.1:${server.ports.rest}`], tls, userAgent: "test" });
  oneByOne = rejectingManifests(current);
});
afterAll(async () => {
  current.close();
  await server.stop();
});

function rejectingManifests(client: ApiClient): ApiClient {
  const rejection = new TriremeError("MethodNotAllowed", "the manifest has an object of an aggregated API");
  const raw: ApiClient["raw"] = (method, path, options) =>
    path.startsWith(APPLY_PATH) ? Promise.reject(rejection) : client.raw(method, path, options);
  return { ...client, raw };
}

/** Contents come before their namespace and definition. The size is on line 4. */
const manifestOf = (name: string, size: unknown, text = "") => `apiVersion: ${name}.io/v1
kind: Widget
metadata: { name: w }
size: ${String(size)}
---
{ apiVersion: v1, kind: ConfigMapList, items: [{ apiVersion: v1, kind: ConfigMap, metadata: { name: c }, data: { a: "${text}" } }] }
---
{ apiVersion: v1, kind: Namespace, metadata: { name: ${name} } }
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: widgets.${name}.io }
spec:
  group: ${name}.io
  scope: Namespaced
  names: { kind: Widget, plural: widgets }
  versions:
    - name: v1
      served: true
      storage: true
      schema: { openAPIV3Schema: { type: object, properties: { size: { type: integer, maximum: 9 } } } }
`;

async function plan(client: ApiClient, text: string, namespace: string, planned: Change[] = []): Promise<Change[]> {
  return planChanges(client, await resolveManifests(client, parseManifests("app.yaml", text), namespace), planned);
}

const failureOf = (work: Promise<unknown>): Promise<CliError> =>
  work.then(
    () => expect.fail("the manifest was accepted"),
    (error: CliError) => error,
  );

const INVALID = { outcome: "nothing was applied", problems: [{ place: { file: "app.yaml", line: 4 } }] };

describe.each(["at-once", "one-by-one"])("%s", (name) => {
  const client = (): ApiClient => (name === "at-once" ? current : oneByOne);

  it("applies documents in any order, and locates an error", async () => {
    const text = manifestOf(name, 1, "x".repeat(500_000));
    const lines: string[] = [];
    await applyChanges(client(), await plan(client(), text, name), (change) => lines.push(describeChange(change)));
    expect(lines.slice(0, 2)).toEqual([`widget.${name}.io/w created (${name})`, `configmap/c created (${name})`]);
    expect(new Set((await plan(client(), text, name)).map(({ result }) => result))).toEqual(new Set(["unchanged"]));
    expect(await failureOf(plan(client(), manifestOf(name, 10), name))).toMatchObject(INVALID);
  });

  it("reports the refusal of an object", async () => {
    const user = name === "at-once" ? current.as("nobody") : rejectingManifests(current.as("nobody"));
    const text = "{ apiVersion: v1, kind: ConfigMap, metadata: { name: c } }";
    const { problems } = await failureOf(plan(user, text, "default"));
    expect(problems).toMatchObject([{ id: "forbidden", message: expect.stringContaining('"configmaps"') }]);
  });
});

it("checks the contents of a new namespace and a new definition", async () => {
  expect(await failureOf(plan(current, manifestOf("checked", 10), "checked"))).toMatchObject(INVALID);
});

it("counts the objects that were written before a failure", async () => {
  const metadata = '{ name: small, annotations: { trireme.dev/grants: "", trireme.dev/store-budget: 30Ki } }';
  await applyChanges(
    current,
    await plan(current, `{ apiVersion: v1, kind: Namespace, metadata: ${metadata} }`, ""),
    () => {},
  );
  const maps = ["a", "b", "c"].map(
    (name) => `{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name} }, data: { a: ${"x".repeat(20_000)} } }`,
  );
  const failure = await failureOf(applyChanges(current, await plan(current, maps.join("\n---\n"), "small"), () => {}));
  expect(failure).toMatchObject({ outcome: "1 of 3 objects were applied", problems: [{ place: { line: 3 } }] });
  await current.resource(CONFIGMAPS, "small").get("a");
});

it("checks the objects of a new project, and the manifests beside it", async () => {
  const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
  const service = (port: number) =>
    ({
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "web", namespace: "shop" },
      spec: { ports: [{ port }] },
    }) as KubeObject;
  const deployed = await readDeployed(current, "shop");
  const planOf = (client: ApiClient, port: number) => {
    const version = { name: "shop", inactive: [], objects: [namespace, service(port)] };
    return planRelease(apiWithManifests(client), {
      deployed,
      version,
      spec: {},
      problems: [],
    } as unknown as ReleaseRequest);
  };
  expect((await planOf(current, 80_000)).obstacles).toEqual([expect.stringContaining("spec.ports[0].port")]);
  for (const client of [current, oneByOne]) {
    const { changes, obstacles } = await planOf(client, 80);
    expect([changes.map(({ result }) => result), obstacles]).toEqual([["created", "created"], []]);
    const own = changes.map((one) => ({ ...one, manifest: { ...asApplied(one.object), place: "compose.yaml" } }));
    const beside = await plan(client, "{ apiVersion: v1, kind: ConfigMap, metadata: { name: c } }", "shop", own);
    expect(beside.map(({ result }) => result)).toEqual(["created", "created", "created"]);
  }
});
