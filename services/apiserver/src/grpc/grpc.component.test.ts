import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type ServiceError, credentials, status } from "@grpc/grpc-js";
import { GRPC_TO_ADDRESS, readKeyPair } from "@trireme/pki";
import {
  type ApplyResponse,
  ApplyResult_Outcome as Outcome,
  type DeleteResponse,
  type GetResponse,
  type ListResponse,
  ManifestServiceClient,
  type PatchResponse,
  PatchType,
  type ScaleResponse,
  type WatchResponse,
  type WhyResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { eventTypeName } from "../../testing/grpc-fixture.ts";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";

let server: ServerFixture;
const clients: ManifestServiceClient[] = [];
beforeAll(async () => {
  server = await startServer();
});
afterAll(async () => {
  for (const client of clients) client.close();
  await server.stop();
});

function clientOf(as: string): ManifestServiceClient {
  const { cert, key } = readKeyPair(server.dir, as);
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const client = new ManifestServiceClient(
    `127.0.0.1:${server.ports.grpc}`,
    credentials.createSsl(ca, Buffer.from(key), Buffer.from(cert)),
    GRPC_TO_ADDRESS,
  );
  clients.push(client);
  return client;
}

type Callback<A> = (error: ServiceError | null, answer: A) => void;

function call<A>(run: (callback: Callback<A>) => unknown): Promise<A> {
  return new Promise((resolve, reject) => run((error, answer) => (error === null ? resolve(answer) : reject(error))));
}

const DEPLOYMENTS = { group: "apps", version: "v1", resource: "deployments" };
const PODS = { group: "", version: "v1", resource: "pods" };
const WEB = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec: { containers: [{ name: c, image: "x:1" }] }
`;

const apply = (manifest: string, more: { dryRun?: boolean } = {}) =>
  call<ApplyResponse>((done) =>
    clientOf("admin").apply(
      {
        manifest: Buffer.from(manifest),
        fieldManager: "t",
        force: false,
        dryRun: more.dryRun ?? false,
        namespace: "",
        readable: false,
      },
      done,
    ),
  );
const outcomes = ({ results }: ApplyResponse): Outcome[] => results.map((one) => one.outcome);
const web = { resource: DEPLOYMENTS, namespace: "default", name: "web" };

describe("ManifestService", () => {
  it("applies, watches, gets, lists, patches, scales and deletes", async () => {
    const client = clientOf("admin");
    const events: string[] = [];
    const watch = client.watch({
      resource: DEPLOYMENTS,
      namespace: "",
      labelSelector: "",
      fieldSelector: "",
      resourceVersion: "",
      readable: false,
    });
    watch.on("data", ({ eventType, json }: WatchResponse) => {
      const type = eventTypeName(eventType);
      if (type !== "HEARTBEAT") events.push(`${type} ${JSON.parse(json.toString()).spec.replicas}`);
    });
    watch.on("error", () => events.push("end"));
    expect(outcomes(await apply(WEB, { dryRun: true }))).toEqual([Outcome.CREATED]);
    expect(outcomes(await apply(WEB))).toEqual([Outcome.CREATED]);
    expect(outcomes(await apply(WEB))).toEqual([Outcome.UNCHANGED]);
    expect(outcomes(await apply(WEB.replace("replicas: 2", "replicas: 3")))).toEqual([Outcome.CONFIGURED]);
    const got = await call<GetResponse>((done) =>
      client.get({ object: web, subresource: "", resourceVersion: "", readable: false }, done),
    );
    expect(JSON.parse(got.json.toString())).toMatchObject({ kind: "Deployment", spec: { replicas: 3 } });
    const listed = await call<ListResponse>((done) =>
      client.list(
        {
          resource: DEPLOYMENTS,
          namespace: "default",
          labelSelector: "",
          fieldSelector: "metadata.name=web",
          resourceVersion: "",
          limit: 0n,
          continueToken: "",
          readable: false,
        },
        done,
      ),
    );
    expect(listed.json).toHaveLength(1);
    const patch = Buffer.from(JSON.stringify({ spec: { replicas: 4 } }));
    const patched = await call<PatchResponse>((done) =>
      client.patch(
        {
          object: web,
          subresource: "",
          type: PatchType.MERGE,
          patch,
          fieldManager: "",
          force: false,
          dryRun: false,
          readable: false,
        },
        done,
      ),
    );
    expect(JSON.parse(patched.json.toString()).spec.replicas).toBe(4);
    const scaled = await call<ScaleResponse>((done) =>
      client.scale({ object: web, replicas: 5, currentReplicas: 4 }, done),
    );
    expect(scaled.replicas).toBe(5);
    const stale = call<ScaleResponse>((done) => client.scale({ object: web, replicas: 6, currentReplicas: 4 }, done));
    await expect(stale).rejects.toMatchObject({ code: status.ABORTED });
    const deleted = await call<DeleteResponse>((done) =>
      client.delete({ object: web, propagation: 0, dryRun: false, readable: false }, done),
    );
    expect(deleted.gone).toBe(true);
    await expect.poll(() => events).toEqual(["ADDED 2", "MODIFIED 3", "MODIFIED 4", "MODIFIED 5", "DELETED 5"]);
    watch.cancel();
    await expect.poll(() => events.at(-1)).toBe("end");
  });

  it("returns reason and Status of an error in trailers", async () => {
    const error = (await call<GetResponse>((done) =>
      clientOf("admin").get(
        { object: { ...web, name: "no" }, subresource: "", resourceVersion: "", readable: false },
        done,
      ),
    ).catch((thrown: unknown) => thrown)) as ServiceError;
    expect(error.metadata.get("trireme-reason")).toEqual(["NotFound"]);
    const [bytes] = error.metadata.get("trireme-status-bin");
    expect(JSON.parse(String(bytes))).toMatchObject({ kind: "Status", code: 404, details: { name: "no" } });
  });

  it("reads and patches objects only through subresources that contain them", async () => {
    await apply("apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {ports: [{port: 80}]}\n");
    const object = { resource: { group: "", version: "v1", resource: "services" }, namespace: "default", name: "web" };
    const rest = { fieldManager: "", force: false, dryRun: false, readable: false };
    const patch = (subresource: string) =>
      call<PatchResponse>((done) =>
        clientOf("admin").patch(
          { object, subresource, type: PatchType.MERGE, patch: Buffer.from("{}"), ...rest },
          done,
        ),
      );
    const get = (subresource: string) =>
      call<GetResponse>((done) =>
        clientOf("admin").get({ object, subresource, resourceVersion: "", readable: false }, done),
      );
    for (const subresource of ["proxy", "unknown", "constructor"]) {
      // Otherwise, permission on the proxy subresource would allow modifying the Service.
      await expect(patch(subresource)).rejects.toMatchObject({ code: status.NOT_FOUND });
      await expect(get(subresource)).rejects.toMatchObject({ code: status.NOT_FOUND });
    }
    await get("status");
    await patch("status");
  });

  it("explains a pending pod", async () => {
    await apply("apiVersion: v1\nkind: Pod\nmetadata: {name: pending}\nspec: {containers: [{name: c, image: x}]}\n");
    const object = { resource: PODS, namespace: "default", name: "pending" };
    const { diagnosis } = await call<WhyResponse>((done) => clientOf("admin").why({ object }, done));
    expect(diagnosis).toMatchObject({
      object: "pod/pending",
      healthy: false,
      message: "does not fit on any node: the cluster has none",
    });
  });

  it("rejects missing credentials and forbidden calls", async () => {
    const ca = readFileSync(join(server.dir, "ca.crt"));
    const anonymous = new ManifestServiceClient(
      `127.0.0.1:${server.ports.grpc}`,
      credentials.createSsl(ca),
      GRPC_TO_ADDRESS,
    );
    clients.push(anonymous);
    const list = {
      resource: PODS,
      namespace: "",
      labelSelector: "",
      fieldSelector: "",
      resourceVersion: "",
      limit: 0n,
      continueToken: "",
      readable: false,
    };
    await expect(call<ListResponse>((done) => anonymous.list(list, done))).rejects.toMatchObject({
      code: status.UNAUTHENTICATED,
      details: expect.stringContaining("client certificate of the cluster's CA"),
    });
    await expect(call<ListResponse>((done) => clientOf("foreign").list(list, done))).rejects.toMatchObject({
      code: status.UNAUTHENTICATED,
      details: expect.stringContaining("invalid client certificate"),
    });
    const secrets = { ...list, resource: { group: "", version: "v1", resource: "secrets" } };
    await expect(call<ListResponse>((done) => clientOf("node").list(secrets, done))).rejects.toMatchObject({
      code: status.PERMISSION_DENIED,
    });
  });
});
