import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Metadata, type ServiceError, credentials, status } from "@grpc/grpc-js";
import { MAX_MANIFEST_BYTES, MAX_MANIFEST_OBJECTS } from "@trireme/api";
import { GRPC_TO_ADDRESS, readKeyPair } from "@trireme/pki";
import { Status } from "@trireme/proto/google/rpc/status";
import {
  ApplyFailure,
  ApplyRequest,
  type ApplyResponse,
  type ApplyResult,
  ManifestServiceClient,
  ApplyResult_Outcome as Outcome,
} from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";
import { reflect } from "./reflection.ts";

let server: ServerFixture;
let client: ManifestServiceClient;
beforeAll(async () => {
  server = await startServer();
  const { cert, key } = readKeyPair(server.dir, "admin");
  const tls = credentials.createSsl(readFileSync(join(server.dir, "ca.crt")), Buffer.from(key), Buffer.from(cert));
  client = new ManifestServiceClient(`127.0.0.1:${server.ports.grpc}`, tls, GRPC_TO_ADDRESS);
});
afterAll(async () => {
  client.close();
  await server.stop();
});

type Options = Partial<ApplyRequest> & { readonly as?: string };

async function apply(manifest: string | object[], { as, ...options }: Options = {}): Promise<ApplyResult[]> {
  const text = typeof manifest === "string" ? manifest : JSON.stringify({ kind: "List", items: manifest });
  const request = ApplyRequest.fromPartial({ ...options, manifest: Buffer.from(text) });
  const metadata = Metadata.fromHttp2Headers(as === undefined ? {} : { "impersonate-user": as });
  const { results } = await new Promise<ApplyResponse>((resolve, reject) =>
    client.apply(request, metadata, (error, response) => (error === null ? resolve(response) : reject(error))),
  );
  return results;
}

const DETAIL = "type.googleapis.com/trireme.api.v1.ApplyFailure";

/** Returns the status of a failed call. `bytes` is the size of its trailers as HTTP/2 counts it. */
async function failureOf(...args: Parameters<typeof apply>) {
  const { code, details, metadata } = await apply(...args).then(
    () => expect.fail("the manifest was accepted"),
    (error: ServiceError) => error,
  );
  const whole = Status.decode(metadata.get("grpc-status-details-bin")[0] as Buffer);
  const detail = whole.details.find(({ typeUrl }) => typeUrl === DETAIL);
  const headers = Object.entries({ ...metadata.toHttp2Headers(), "grpc-message": encodeURI(details) });
  const bytes = headers.reduce((sum, [name, value]) => sum + name.length + String(value).length + 32, 128);
  return { code, message: details, bytes, failure: detail && ApplyFailure.decode(detail.value) };
}

const core = (kind: string, name: string, rest: object = {}) => ({
  apiVersion: "v1",
  kind,
  metadata: { name },
  ...rest,
});
const configMap = (name: string, data: object = {}) => core("ConfigMap", name, { data });
const read = (path: string) => sendTo(server.dir, server.ports.rest, `/api/v1/namespaces/${path}`);
const CONFIGMAPS = { group: "", version: "v1", resource: "configmaps" };

it("applies the documents and lists of a manifest, and returns the results in its order", async () => {
  const manifest = `
apiVersion: v1
kind: ConfigMapList
items: [{ apiVersion: v1, kind: ConfigMap, metadata: { name: a, namespace: "" } }]
---
---
{ apiVersion: v1, kind: Namespace, metadata: { name: shop } }
`;
  expect(await apply(manifest, { namespace: "shop" })).toMatchObject([
    { object: { resource: CONFIGMAPS, namespace: "shop", name: "a" }, outcome: Outcome.CREATED, diff: [] },
    { object: { namespace: "", name: "shop" }, outcome: Outcome.CREATED, truncated: false },
  ]);
  const [again] = await apply([configMap("a")], { namespace: "shop" });
  expect(JSON.parse(again!.json.toString())).toEqual((await read("shop/configmaps/a")).json);
});

it("uses the defaults of the request, and takes fields from other managers only with force", async () => {
  const metadata = { namespace: "default", managedFields: [{ manager: "trireme" }] };
  const [created] = await apply([configMap("owned", { a: "1" })], { readable: true });
  expect(created).toMatchObject({ applied: { metadata }, json: Buffer.alloc(0) });
  expect(await apply([configMap("owned", { a: "1" })], { fieldManager: "second" })).toMatchObject([
    { outcome: Outcome.UNCHANGED },
  ]);
  const changed = [configMap("owned", { a: "2" })];
  expect(await failureOf(changed)).toMatchObject({ code: status.ABORTED });
  expect(await apply(changed, { force: true })).toMatchObject([{ outcome: Outcome.CONFIGURED }]);
});

it("returns the difference of a dry run, with defaults and admission", async () => {
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const service = (...ports: object[]) => core("Service", "web", { spec: { ports } });
  await apply([service({ name: "a", port: 80 }), configMap("files", { "app.conf": "1", old: "x" }), configMap("same")]);
  const [ports, files, same, created] = await apply(
    [
      service({ name: "a", port: 80, targetPort: 81 }),
      configMap("files", { "app.conf": "2" }),
      configMap("same"),
      core("PersistentVolumeClaim", "data", { spec: claim }),
    ],
    { dryRun: true },
  );
  expect(ports!.diff).toEqual([{ path: "spec.ports[0].targetPort", before: "80", after: "81" }]);
  expect(files!.diff).toEqual([
    { path: "data[app.conf]", before: '"1"', after: '"2"' },
    { path: "data.old", before: '"x"', after: "" },
  ]);
  expect(same).toMatchObject({ outcome: Outcome.UNCHANGED, diff: [] });
  const fields = Object.fromEntries(created!.diff.map(({ path, after }) => [path, JSON.parse(after)]));
  expect(fields).toMatchObject({ spec: { volumeMode: "Filesystem", storageClassName: expect.any(String) } });
  expect((await read("default/persistentvolumeclaims/data")).status).toBe(404);
  expect((await read("default/configmaps/files")).json["data"]).toHaveProperty("old");
});

it("masks the values of a Secret, and returns none to a caller without get", async () => {
  const rbac = (kind: string, rest: object) => ({
    ...core(kind, "blind", rest),
    apiVersion: "rbac.authorization.k8s.io/v1",
  });
  const secret = (password: string) => ({
    ...core("Secret", "db", { stringData: { password, user: "app" } }),
    metadata: { name: "db", annotations: { "kubectl.kubernetes.io/last-applied-configuration": password } },
  });
  await apply([
    secret("old"),
    rbac("Role", { rules: [{ apiGroups: [""], resources: ["secrets"], verbs: ["patch"] }] }),
    rbac("RoleBinding", { roleRef: { kind: "Role", name: "blind" }, subjects: [{ kind: "User", name: "amy" }] }),
  ]);
  const [shown] = await apply([secret("new")], { dryRun: true });
  const masked = { before: '"*** (before)"', after: '"*** (after)"' };
  expect(shown!.diff).toMatchObject([masked, masked]);
  expect(await apply([secret("new")], { dryRun: true, as: "amy" })).toMatchObject([
    { outcome: Outcome.CONFIGURED, diff: [], json: Buffer.alloc(0), applied: undefined },
  ]);
});

it("fails with a detail for each object, which reflection describes", async () => {
  const unknown = { ...configMap("what"), apiVersion: "example.com/v1" };
  const { code, message, failure } = await failureOf([configMap("half"), configMap("Bad"), unknown]);
  expect([code, message]).toEqual([status.INVALID_ARGUMENT, expect.stringContaining('"Bad" (v1, object 2)')]);
  expect(failure).toMatchObject({
    errors: [
      { index: 1, object: { resource: CONFIGMAPS, name: "Bad" }, error: { reason: "Invalid", code: 422 } },
      { index: 2, object: { resource: undefined, name: "what" }, error: { reason: "BadRequest" } },
    ],
    errorCount: 2,
    written: [],
  });
  expect((await read("default/configmaps/half")).status).toBe(404);
  expect((await failureOf([configMap("half")], { as: "nobody" })).code).toBe(status.PERMISSION_DENIED);
  const messageRequest = { $case: "fileContainingSymbol", value: DETAIL.split("/")[1]! } as const;
  expect(reflect([], { host: "", messageRequest }).$case).toBe("fileDescriptorResponse");
});

it("cuts the errors to fit the trailers", async () => {
  const data = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`ä ${i}`, ""]));
  const { bytes, failure } = await failureOf(Array.from({ length: 80 }, (_, i) => configMap(`c${i}`, data)));
  expect(bytes).toBeLessThan(8192);
  expect([failure!.errorCount, failure!.errors[4]?.index]).toEqual([80, 4]);
});

it("reports the objects that were written before a failure", async () => {
  const metadata = { name: "budget", annotations: { "trireme.dev/grants": "", "trireme.dev/store-budget": "200Ki" } };
  await apply([core("Namespace", "", { metadata })]);
  const maps = Array.from({ length: 200 }, (_, i) => configMap(`${"long-".repeat(10)}${i}`));
  const { bytes, failure } = await failureOf(maps, { namespace: "budget" });
  const { errors, written, writtenCount } = failure!;
  expect(bytes).toBeLessThan(8192);
  expect(errors).toMatchObject([{ index: writtenCount }]);
  expect(written.length).toBeGreaterThan(10);
  expect(written.map(({ name }) => name)).toEqual(maps.slice(0, written.length).map((one) => one.metadata.name));
  expect((await read("budget/configmaps?fieldSelector=metadata.name!=kube-root-ca.crt")).json["items"]).toHaveLength(
    writtenCount,
  );
});

it("accepts a manifest of 6 MB, and leaves the largest parts out of the response", async () => {
  const large = Array.from({ length: 6 }, (_, i) => configMap(`large-${i}`, { text: "x".repeat(1_000_000) }));
  const results = await apply([...large, configMap("small")], { dryRun: true });
  expect(results.map(({ diff, json, truncated }) => [diff.length > 0, json.length > 0, truncated])).toEqual([
    ...Array.from({ length: 6 }, (_, i) => [i < 3, false, true]),
    [true, true, false],
  ]);
});

it("rejects a manifest that is malformed or too large as a whole", async () => {
  const malformed = ["a: [", "", "kind: ConfigMap", '{"kind": "List", "items": [], "items": []}', [core("Secret", "")]];
  for (const manifest of malformed) {
    expect(await failureOf(manifest)).toMatchObject({ code: status.INVALID_ARGUMENT, failure: undefined });
  }
  const many = Array.from({ length: MAX_MANIFEST_OBJECTS + 1 }, () => configMap("a"));
  for (const manifest of [many, " ".repeat(MAX_MANIFEST_BYTES + 1)]) {
    expect(await failureOf(manifest)).toMatchObject({ code: status.RESOURCE_EXHAUSTED });
  }
});
