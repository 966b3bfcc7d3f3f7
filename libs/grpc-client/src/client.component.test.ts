/** The client against scripted gRPC servers with real TLS. test/machines/npm.test.ts uses an apiserver. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Metadata, Server, ServerCredentials, type ServerWritableStream, status } from "@grpc/grpc-js";
import { createCa, issue } from "@trireme/pki";
import { type HealthServer, HealthService } from "@trireme/proto/grpc/health/v1/health";
import { ErrorInfo } from "@trireme/proto/google/rpc/error_details";
import { Status } from "@trireme/proto/google/rpc/status";
import {
  DeployResponse,
  type DeployServiceServer,
  DeployServiceService,
  Result_Outcome,
} from "@trireme/proto/trireme/api/v1/deploy";
import {
  EventType,
  GetResponse,
  ListResponse,
  type ManifestServiceServer,
  ManifestServiceService,
  PropagationPolicy,
  WatchResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { describe, expect, it, type TestContext } from "vitest";
import { type ConnectOptions, DEPLOYMENTS, PODS, RolloutError, StatusError, connect } from "./index.ts";

type Handlers = Partial<ManifestServiceServer & DeployServiceServer & Pick<HealthServer, "check">>;
type Stream = Pick<ServerWritableStream<unknown, unknown>, "emit" | "write">;

const ca = await createCa("test CA");
const pair = await issue({ ca, cn: "kube-apiserver", sans: ["127.0.0.1", "kubernetes"], server: true });

async function serve({ onTestFinished }: TestContext, handlers: Handlers): Promise<{ port: number; kill(): void }> {
  const server = new Server();
  for (const service of [ManifestServiceService, DeployServiceService, { check: HealthService.check }])
    server.addService(service, handlers as never);
  const keys = [{ private_key: Buffer.from(pair.key), cert_chain: Buffer.from(pair.cert) }];
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync("127.0.0.1:0", ServerCredentials.createSsl(null, keys), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  onTestFinished(() => server.forceShutdown());
  return { port, kill: () => server.forceShutdown() };
}

/** Returns a client of `count` servers with the same handlers: a busy client may start with any of them. */
async function cluster(test: TestContext, count: number, handlers: Handlers, options: ConnectOptions = {}) {
  const servers = await Promise.all(Array.from({ length: count }, () => serve(test, handlers)));
  const addresses = servers.map(({ port }) => `127.0.0.1:${port}`);
  const client = connect({ servers: addresses, ca: ca.cert, token: "t", timeoutMs: 30_000, ...options });
  test.onTestFinished(() => client.close());
  return { client, killCurrent: () => servers[addresses.indexOf(client.currentServer)]!.kill() };
}

function serverError(code: status, reason: string) {
  const value = Buffer.from(ErrorInfo.encode({ reason, domain: "trireme.dev", metadata: {} }).finish());
  const details = [{ typeUrl: "type.googleapis.com/google.rpc.ErrorInfo", value }];
  const metadata = new Metadata();
  metadata.set("grpc-status-details-bin", Buffer.from(Status.encode({ code, message: reason, details }).finish()));
  return { code, details: reason, metadata };
}

const UNAVAILABLE = serverError(status.UNAVAILABLE, "ServiceUnavailable");
const json = (name: string): Buffer => Buffer.from(JSON.stringify({ metadata: { name } }));
const send = (call: Stream, $case: "accepted" | "progress" | "result", value: object): boolean =>
  call.write(DeployResponse.fromPartial({ event: { $case, value } }));
const SUCCEEDED = { outcome: Result_Outcome.SUCCEEDED, revision: 3n };
const RELEASE = { namespace: "shop", compose: { file: "services: {}" } };

describe.concurrent("connect", () => {
  it("finds the servers, the token and the namespace of a context", async (test) => {
    const { port } = await serve(test, {
      get: (call, done) => done(null, GetResponse.fromPartial({ json: json(`${call.metadata.get("authorization")}`) })),
    });
    const dir = mkdtempSync(join(tmpdir(), "grpc-client-"));
    test.onTestFinished(() => rmSync(dir, { recursive: true }));
    const extension = { servers: [{ api: "127.0.0.1:1" }, { api: `localhost:${port - 1}` }] };
    const access = { server: "https://127.0.0.1:1", "certificate-authority": "ca", "tls-server-name": "kubernetes" };
    const config = {
      clusters: [{ name: "c", cluster: { ...access, extensions: [{ name: "trireme.dev/servers", extension }] } }],
      users: [{ name: "u", user: { token: "secret" } }],
      contexts: [{ name: "shop", context: { cluster: "c", user: "u", namespace: "shop" } }],
    };
    const kubeconfig = join(dir, "config");
    writeFileSync(kubeconfig, JSON.stringify(config));
    writeFileSync(join(dir, "ca"), ca.cert);
    expect(() => connect({ kubeconfig })).toThrow("no context is selected; contexts: shop");
    await using client = connect({ kubeconfig, context: "shop" });
    expect(await client.resource(PODS, "shop").get("web")).toEqual({ metadata: { name: "Bearer secret" } });
    expect(client).toMatchObject({ namespace: "shop", currentServer: `localhost:${port}` });
  });

  it("reports why no server is reachable, and that nothing was deployed", async (test) => {
    const { client } = await cluster(test, 1, {}, { ca: (await createCa("another CA")).cert, timeoutMs: 1500 });
    const message = expect.stringMatching(/no server is reachable\n {2}127\.0\.0\.1:\d+: \w+/);
    await expect(client.deploy(RELEASE)).rejects.toMatchObject({ code: "ServiceUnavailable", message });
  });
});

describe.concurrent("calls", () => {
  it("uses a new connection after a failure, so that a load balancer can select another server", async (test) => {
    const peers: string[] = [];
    const get: Handlers["get"] = (call, done) =>
      done(peers.push(call.getPeer()) === 1 ? UNAVAILABLE : null, GetResponse.fromPartial({ json: json("web") }));
    const { client } = await cluster(test, 1, { get });
    await client.resource(PODS, "shop").get("web");
    expect(new Set(peers).size).toBe(2);
  });

  it("sends the propagation policy of a deletion, and rejects a misspelled one", async (test) => {
    const sent: PropagationPolicy[] = [];
    const { client } = await cluster(test, 1, {
      delete(call, done) {
        sent.push(call.request.propagation);
        done(null, { gone: true, json: json("web") });
      },
    });
    const pods = client.resource(PODS, "shop");
    await pods.delete("web", { propagationPolicy: "Orphan" });
    await expect(pods.delete("web", { propagationPolicy: "orphan" as never })).rejects.toThrow("must be Background");
    expect(sent).toEqual([PropagationPolicy.ORPHAN]);
  });

  it("does not repeat a write whose server was lost", async (test) => {
    let calls = 0;
    const { client, killCurrent } = await cluster(test, 2, { scale: () => ++calls && killCurrent() });
    await expect(client.resource(DEPLOYMENTS, "shop").scale("web", 2)).rejects.toMatchObject({ code: "Unknown" });
    expect(calls).toBe(1);
  });

  it("sends no write on a connection whose server does not respond", async (test) => {
    let silent: string | undefined;
    const { client } = await cluster(test, 1, {
      check: (call, done) => call.getPeer() !== (silent ??= call.getPeer()) && done(null, { status: 1 }),
      scale: (call, done) => call.getPeer() !== silent && done(null, { replicas: 2, resourceVersion: "" }),
    });
    expect(await client.resource(DEPLOYMENTS, "shop").scale("web", 2)).toBe(2);
    expect(silent).toBeDefined();
  });

  it("follows the pages of a list", async (test) => {
    const list: Handlers["list"] = ({ request: { continueToken: at } }, done) =>
      done(
        null,
        ListResponse.fromPartial({ json: [json(`a${at}`)], resourceVersion: "7", continueToken: at ? "" : "b" }),
      );
    const pods = (await cluster(test, 1, { list })).client.resource(PODS);
    const items = [{ metadata: { name: "a" } }, { metadata: { name: "ab" } }];
    expect(await pods.list()).toEqual({ items, resourceVersion: "7" });
    const iterated = [];
    for await (const pod of pods.iterate()) iterated.push(pod);
    expect(iterated).toEqual(items);
  });

  it("starts no call that was cancelled while it connected", async (test) => {
    let calls = 0;
    const { client } = await cluster(test, 1, { exec: () => void calls++ });
    const stop = new AbortController();
    const running = client.exec({ namespace: "shop", pod: "web", command: ["true"], signal: stop.signal });
    stop.abort();
    await expect(running).rejects.toMatchObject({ code: "Cancelled" });
    expect(calls).toBe(0);
  });

  it("cancels its calls when it is closed", async (test) => {
    const { client } = await cluster(test, 1, { wait: () => client.close() });
    await expect(client.wait(DEPLOYMENTS, "web")).rejects.toMatchObject({ code: "Cancelled" });
    await expect(client.resource(PODS).list()).rejects.toMatchObject({ code: "Cancelled" });
  });

  it("resumes a watch after the last heartbeat, and ends it on abort", async (test) => {
    const event = (eventType: EventType, resourceVersion: string, name = "") =>
      WatchResponse.fromPartial({ eventType, resourceVersion, json: json(name) });
    const watch: Handlers["watch"] = (call) => {
      const from = call.request.resourceVersion;
      if (from !== "1") return void call.write(event(EventType.DELETED, "10", `after ${from}`));
      call.write(event(EventType.ADDED, "5", "a"));
      call.write(event(EventType.HEARTBEAT, "9"));
      call.end();
    };
    const { client } = await cluster(test, 2, { watch });
    const stop = new AbortController();
    const seen = [];
    for await (const { type, object } of client.resource(PODS).watch({ resourceVersion: "1", signal: stop.signal })) {
      if (seen.push(`${type} ${object.metadata.name}`) === 2) stop.abort();
    }
    expect(seen).toEqual(["ADDED a", "DELETED after 9"]);
  });
});

describe.concurrent("deploy", () => {
  it("resumes with its request ID after a dead server, and reports each progress once", async (test) => {
    const requests: string[] = [];
    const deploy: Handlers["deploy"] = (call) => {
      const { namespace, requestId, source } = call.request;
      const isFirst = requests.push(`${requestId} ${namespace}/${source?.$case ?? "follow"}`) === 1;
      send(call, "progress", {});
      send(call, "accepted", { namespace: "named", changes: isFirst ? ["create web"] : [] });
      send(call, "progress", { message: "starting" });
      if (!isFirst) send(call, "result", SUCCEEDED);
    };
    const { client, killCurrent } = await cluster(test, 2, { deploy });
    const steps: string[] = [];
    const result = await client.deploy({
      compose: RELEASE.compose,
      onProgress: ({ message }) => steps.push(message) && killCurrent(),
    });
    expect(result).toMatchObject({ changes: ["create web"], revision: 3 });
    expect(requests).toEqual([`${result.requestId} /compose`, `${result.requestId} named/follow`]);
    expect(steps).toEqual(["starting"]);
  });

  it("leaves a server that responds to pings but sends no heartbeat", async (test) => {
    let calls = 0;
    const deploy: Handlers["deploy"] = (call) => calls++ > 0 && send(call, "result", SUCCEEDED);
    const { client } = await cluster(test, 2, { deploy }, { heartbeatTimeoutMs: 500 });
    expect(await client.deploy(RELEASE)).toMatchObject({ revision: 3 });
  });

  it("rejects a failed rollout with its problems", async (test) => {
    const problems = [{ id: "not-ready", kind: "service", name: "web", message: "is not ready", fix: "" }];
    const failed = { outcome: Result_Outcome.ROLLED_BACK, message: "failed", problems };
    const { client } = await cluster(test, 1, { deploy: (call) => send(call, "result", failed) });
    const error: unknown = await client.deploy({ ...RELEASE, requestId: "r" }).catch((thrown: unknown) => thrown);
    expect([error instanceof RolloutError, error instanceof StatusError]).toEqual([true, false]);
    expect(error).toMatchObject({ name: "RolloutError", outcome: "rolledBack", problems, requestId: "r" });
  });

  const INVALID = serverError(status.INVALID_ARGUMENT, "Invalid");
  const FORBIDDEN = serverError(status.PERMISSION_DENIED, "Forbidden");
  it.for([
    ["a rejection", [FORBIDDEN], "Forbidden"],
    ["an invalid source after a lost attempt", [UNAVAILABLE, INVALID], "Invalid"],
    ["another error after a lost attempt", [UNAVAILABLE, FORBIDDEN], "Unknown"],
    ["an error after the acceptance", ["accepted", INVALID], "Unknown"],
    ["an outage", [], "Unknown"],
  ] as const)("reports %s", async ([, script, code], test) => {
    const steps = [...script];
    const deploy: Handlers["deploy"] = (call) => {
      const step = steps.shift() ?? UNAVAILABLE;
      if (step !== "accepted") return call.emit("error", step);
      send(call, "accepted", {});
      return call.end();
    };
    const { client } = await cluster(test, 1, { deploy }, { resumeTimeoutMs: script.length > 0 ? 30_000 : 500 });
    const requestId = code === "Unknown" ? "r" : undefined;
    await expect(client.deploy({ ...RELEASE, requestId: "r" })).rejects.toMatchObject({ code, requestId });
  });
});
