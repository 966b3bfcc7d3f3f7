import { readFileSync } from "node:fs";
import { Agent } from "node:https";
import { Metadata, credentials, status } from "@grpc/grpc-js";
import { PODS, type Pod, type Resource, type TokenRequest } from "@trireme/api";
import { LOGIN_CODES_PATH, REPLICATED_CLAIM, controllerUser, scopeLabels } from "@trireme/contracts";
import { GRPC_TO_ADDRESS } from "@trireme/pki";
import { GetRequest, ManifestServiceClient } from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { callerNamed, podNamed } from "../../testing/fixture.ts";
import { type SendOptions, type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

const NAMESPACE = "/api/v1/namespaces/default";
const POD = `${NAMESPACE}/pods/db-0`;
const NODE = "127.0.0.1";
const OTHER_NODE = "127.0.0.2";

let server: ServerFixture;
let authorization: string;

async function create(path: string, body: object): Promise<unknown> {
  const response = await sendTo(server.dir, server.ports.rest, path, { method: "POST", body });
  expect(response.status, response.text).toBe(201);
  return response.json;
}

beforeAll(async () => {
  server = await startServer();
  for (const [index, address] of [NODE, OTHER_NODE].entries()) {
    const addresses = [{ type: "InternalIP", address }];
    await create("/api/v1/nodes", { metadata: { name: `node${index}` }, status: { addresses } });
  }
  await create(`${NAMESPACE}/serviceaccounts`, { metadata: { name: "db-standbys" } });
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true }];
  await create(`${NAMESPACE}/pods`, {
    metadata: { name: "db-0", ownerReferences, annotations: { [REPLICATED_CLAIM]: "data" } },
    spec: { ...(podNamed("db-0") as Pod).spec, serviceAccountName: "db-standbys", nodeName: "node0" },
  });
  await server.pipeline.patch(
    callerNamed(controllerUser("persistent-volume-binder"), "system:masters"),
    { resource: PODS as Resource, namespace: "default", name: "db-0" },
    { type: "merge", body: { metadata: { labels: scopeLabels("db-g1") } } },
  );
  const spec = { boundObjectRef: { apiVersion: "v1", kind: "Pod", name: "db-0" } };
  const request = (await create(`${NAMESPACE}/serviceaccounts/db-standbys/token`, { spec })) as TokenRequest;
  authorization = `Bearer ${request.status!.token}`;
});
afterAll(() => server.stop());

async function statusFrom(localAddress: string, path: string, options: SendOptions = {}): Promise<number> {
  const headers = { authorization, ...options.headers };
  const agent = new Agent({ localAddress });
  return (await sendTo(server.dir, server.ports.rest, path, { ...options, as: "", headers, agent })).status;
}

it("accepts the token of a member only from its node", async () => {
  expect(await statusFrom(NODE, POD)).toBe(200);
  expect(await statusFrom(OTHER_NODE, POD)).toBe(401);
  expect(await statusFrom("127.0.0.3", POD)).toBe(401);
});

it("rejects the token if the ingress proxy of that node has forwarded it", async () => {
  expect(await statusFrom(NODE, POD, { headers: { "x-forwarded-for": NODE } })).toBe(401);
});

it("rejects a forwarded token in a gRPC call", async () => {
  const tls = credentials.createSsl(readFileSync(`${server.dir}/ca.crt`));
  const client = new ManifestServiceClient(`${NODE}:${server.ports.grpc}`, tls, GRPC_TO_ADDRESS);
  onTestFinished(() => client.close());
  const object = { resource: { version: "v1", resource: "pods" }, namespace: "default", name: "db-0" };
  const codeWith = (headers: object): Promise<status> =>
    new Promise((resolve) => {
      const metadata = Metadata.fromHttp2Headers({ authorization, ...headers });
      client.get(GetRequest.fromPartial({ object }), metadata, (error) => resolve(error?.code ?? status.OK));
    });
  expect(await codeWith({})).toBe(status.OK);
  expect(await codeWith({ "x-forwarded-for": NODE })).toBe(status.UNAUTHENTICATED);
});

it("does not exchange the token for a session", async () => {
  expect(await statusFrom(NODE, LOGIN_CODES_PATH, { method: "POST" })).toBe(403);
});
