/**
 * Goal: the gRPC API applies a manifest and watches its objects. Method: the generated client with the admin
 * certificate.
 */
import { Metadata, type ServiceError, credentials } from "@grpc/grpc-js";
import { sleep } from "@trireme/base";
import { PODS, connect } from "@trireme/grpc-client";
import {
  type ApplyResponse,
  ApplyResult_Outcome as Outcome,
  EventType,
  ManifestServiceClient,
  type WatchResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { adminCredentials, type Any, ensureCluster, leaveNamespace, status, tryKubectl } from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "grpc";
const MANIFEST = `
apiVersion: v1
kind: Namespace
metadata: { name: ${NS} }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: by-grpc, namespace: ${NS} }
spec:
  replicas: 2
  selector: { matchLabels: { app: by-grpc } }
  template:
    metadata: { labels: { app: by-grpc } }
    spec: { terminationGracePeriodSeconds: 1, containers: [{ name: c, image: "trireme.local/hello:1" }] }
`;
const DEPLOYMENTS = { group: "apps", version: "v1", resource: "deployments" };

type Unary = "apply" | "get" | "list" | "scale" | "delete";

/** Calls a unary method with a timeout of ten seconds. */
function call(client: ManifestServiceClient, method: Unary, request: object): Promise<Any> {
  return new Promise((resolve, reject) => {
    const options = { deadline: Date.now() + 10_000 };
    const done = (error: ServiceError | null, response: unknown): void =>
      error === null ? resolve(response) : reject(error);
    (client as Any)[method](request, new Metadata(), options, done);
  });
}

describe("the API in gRPC", () => {
  let client: ManifestServiceClient;
  beforeAll(async () => {
    await ensureCluster();
    await tryKubectl(["delete", "namespace", NS, "--ignore-not-found", "--timeout=60s"]);
    const { ca, cert, key } = await adminCredentials();
    client = new ManifestServiceClient(
      (await status()).servers[0]!.endpoints.grpc,
      credentials.createSsl(ca, key, cert),
      // TLS server names cannot be IP addresses. All server certificates contain this name.
      { "grpc.ssl_target_name_override": "localhost" },
    );
  });
  afterAll(async () => {
    client.close();
    await leaveNamespace(NS);
  });

  const apply = (manifest: string) =>
    call(client, "apply", {
      manifest: Buffer.from(manifest),
      fieldManager: "e2e",
      force: false,
      dryRun: false,
      namespace: "",
    }) as Promise<ApplyResponse>;

  it("applies a manifest, watches, lists, scales and deletes its objects", async () => {
    const seen: Any[] = [];
    const watch = client.watch({
      resource: DEPLOYMENTS,
      namespace: NS,
      labelSelector: "",
      fieldSelector: "",
      resourceVersion: "",
      readable: false,
    });
    watch.on("data", (event: WatchResponse) => {
      if (event.json.length > 0) seen.push({ type: event.eventType, object: JSON.parse(event.json.toString()) });
    });
    const broken: string[] = [];
    watch.on("error", (error: ServiceError) => {
      if (error.details !== "Cancelled on client") broken.push(error.message);
    });
    expect((await apply(MANIFEST)).results.map((result) => result.outcome)).toEqual([Outcome.CREATED, Outcome.CREATED]);
    await eventually("the watch shows two available", () => {
      expectThat(seen.at(-1)?.object.status?.availableReplicas === 2, JSON.stringify(seen.at(-1)));
    });
    expect(seen[0].type).toBe(EventType.ADDED);
    expect((await apply(MANIFEST)).results.map((result) => result.outcome)).toEqual([
      Outcome.UNCHANGED,
      Outcome.UNCHANGED,
    ]);

    const object = { resource: DEPLOYMENTS, namespace: NS, name: "by-grpc" };
    const got = await call(client, "get", { object, subresource: "", resourceVersion: "" });
    expect(JSON.parse(got.json.toString()).spec.replicas).toBe(2);
    await call(client, "scale", { object, replicas: 1 });
    await eventually("one left", () =>
      expectThat(seen.at(-1)?.object.status?.replicas === 1, JSON.stringify(seen.at(-1)?.object.status)),
    );
    const list = await call(client, "list", {
      resource: DEPLOYMENTS,
      namespace: NS,
      labelSelector: "",
      fieldSelector: "",
      resourceVersion: "",
      limit: 0n,
      continueToken: "",
    });
    expect(list.json).toHaveLength(1);
    await call(client, "delete", {
      object,
      propagation: 0,
      dryRun: false,
    });
    await eventually("the watch shows it gone", () =>
      expectThat(seen.at(-1)?.type === EventType.DELETED, "no deletion"),
    );
    watch.cancel();
    expect(broken).toEqual([]);
  });

  it("fails the Deploy of a manifest without a probe that exits after 3 s, and the old pods serve on", async () => {
    const { ca, cert, key } = await adminCredentials();
    await using deployer = connect({
      servers: (await status()).servers.map((one) => one.endpoints.grpc),
      ca,
      cert,
      key,
    });
    const good = `${MANIFEST.replaceAll("by-grpc", "released")}---
apiVersion: v1
kind: Service
metadata: { name: released, namespace: ${NS} }
spec: { type: NodePort, selector: { app: released }, ports: [{ port: 8080 }] }
`;
    const pods = async (): Promise<string[]> => {
      const { items } = await deployer.resource(PODS, NS).list({ labelSelector: "app=released" });
      return items.flatMap(({ metadata }) => (metadata.deletionTimestamp ? [] : metadata.name));
    };
    const { urls } = await deployer.deploy({ manifest: good });
    expect(urls).toEqual([expect.stringMatching(/^http:\/\/[\d.]+:\d+\/$/)]);
    const old = await pods();
    const bad = good.replace("name: c,", 'name: c, command: [sh, -c, "sleep 3; exit 1"],');
    const ended = deployer.deploy({ manifest: bad }).catch((error: unknown) => error);
    do {
      // Each request has a new connection, which may go to any endpoint.
      const response = await fetch(urls[0]!, { headers: { connection: "close" }, signal: AbortSignal.timeout(10_000) });
      expect(response.status, await response.text()).toBe(200);
    } while ((await Promise.race([ended, sleep(200)])) === undefined);
    expect(await ended).toMatchObject({ outcome: "rolledBack", problems: [{ name: "released" }] });
    expect(await pods()).toEqual(old);
    await deployer.remove({ namespace: NS });
    expect(await pods()).toEqual([]);
  }, 180_000);

  it("reports an unknown field and applies no object of the manifest", async () => {
    const manifest = MANIFEST.replaceAll("by-grpc", "half").replace("replicas: 2", "replica: 2");
    await expect(apply(manifest)).rejects.toMatchObject({ details: expect.stringContaining("spec.replica") });
    expect((await tryKubectl(["get", "deployment", "half", "-n", NS])).code).not.toBe(0);
  });
});
