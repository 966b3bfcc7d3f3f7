/** Goal: gRPC rejects the same requests as REST, and survives a frozen server. Method: the client runs as several users. */
import { credentials } from "@grpc/grpc-js";
import { sleep } from "@trireme/base";
import {
  CONFIGMAPS,
  type ConnectOptions,
  DEPLOYMENTS,
  type GrpcClient,
  PODS,
  type Resource,
  SECRETS,
  StatusError,
  connect as connectTo,
} from "@trireme/grpc-client";
import {
  type AttachResponse,
  ManifestServiceClient,
  type PortForwardResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { adminCredentials, ensureCluster, kubectl, settledStatus, status, triOk, tryKubectl } from "../cluster.ts";
import { eventually } from "../process.ts";

const NAMESPACES = ["grpc-a", "grpc-b"];
const remove = () => tryKubectl(["delete", "namespace", ...NAMESPACES, "--ignore-not-found", "--timeout=60s"]);

/** Grants user amy the `edit` role in the grpc-a namespace. */
const AMY = `
apiVersion: v1
kind: Namespace
metadata: { name: grpc-a }
---
apiVersion: v1
kind: Namespace
metadata: { name: grpc-b }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: amy-edits, namespace: grpc-a }
subjects:
  - { kind: User, name: amy, apiGroup: rbac.authorization.k8s.io }
  - { kind: ServiceAccount, name: default, namespace: grpc-a }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit }
`;
const configMap = (name: string) => `apiVersion: v1\nkind: ConfigMap\nmetadata: { name: ${name} }\n`;

const clients: GrpcClient[] = [];
function connect(options: ConnectOptions): GrpcClient {
  const client = connectTo(options);
  clients.push(client);
  return client;
}

let servers: readonly string[];
let admin: GrpcClient;
let amy: GrpcClient;
let tls: { ca: Buffer; cert: Buffer; key: Buffer };

beforeAll(async () => {
  await ensureCluster();
  await remove();
  const { ca, cert, key } = await adminCredentials();
  tls = { ca, cert, key };
  // Sort the leader last, because the test freezes the first server.
  const sorted = (await settledStatus()).servers.toSorted((a, b) => Number(a.leader) - Number(b.leader));
  servers = sorted.map((one) => one.endpoints.grpc);
  admin = connect({ servers, ...tls });
  amy = connect({ servers, ...tls, impersonate: { user: "amy" } });
  const applied = await admin.apply(AMY);
  expect(applied.map((one) => one.outcome)).toEqual(["created", "created", "created"]);
});
afterAll(async () => {
  for (const client of clients) client.close();
  // Not awaited: the namespaces are deleted in the background.
  await tryKubectl(["delete", "namespace", ...NAMESPACES, "--ignore-not-found", "--wait=false"]);
});

const failure = (work: Promise<unknown>): Promise<StatusError> =>
  work.then(
    () => Promise.reject(new Error("the call succeeded")),
    (error: unknown) => {
      if (error instanceof StatusError) return error;
      throw error;
    },
  );

describe("gRPC authorization", () => {
  it("allows the actions of the user's role in its namespace only", async () => {
    const inA = await amy.apply(configMap("mine"), { namespace: "grpc-a" });
    expect(inA.map((one) => one.outcome)).toEqual(["created"]);
    expect((await amy.resource(CONFIGMAPS, "grpc-a").get("mine")).metadata.name).toBe("mine");
    const b = (resource: Resource) => amy.resource(resource, "grpc-b");
    const forbidden: (() => Promise<unknown>)[] = [
      () => b(CONFIGMAPS).get("mine"),
      () => b(PODS).list(),
      () => b(SECRETS).watch({ resourceVersion: "0" }).next(),
      () => b(DEPLOYMENTS).scale("web", 3),
      () => b(CONFIGMAPS).patch("mine", { type: "merge", patch: {} }),
      () => b(CONFIGMAPS).delete("mine"),
      () => amy.logs({ namespace: "grpc-b", pod: "web" }).next(),
      () => amy.resource(PODS).list(),
      () => amy.apply(configMap("mine"), { namespace: "grpc-b" }),
      () => amy.apply("apiVersion: v1\nkind: Namespace\nmetadata: { name: grpc-c }\n"),
    ];
    for (const work of forbidden) expect((await failure(work())).code).toBe("Forbidden");
  });

  it("requires permission to impersonate", async () => {
    const token = (await kubectl("create", "token", "default", "-n", "grpc-a")).trim();
    const account = connect({ servers, ca: tls.ca, token });
    expect((await account.resource(CONFIGMAPS, "grpc-a").get("mine")).metadata.name).toBe("mine");
    const asAmy = connect({ servers, ca: tls.ca, token, impersonate: { user: "amy" } });
    const error = await failure(asAmy.resource(CONFIGMAPS, "grpc-a").get("mine"));
    expect(error).toMatchObject({ code: "Forbidden", grpcCode: 7, fromServer: true });
    expect(error.message).toContain('cannot impersonate resource "users"');
    const asMaster = connect({ servers, ca: tls.ca, token, impersonate: { user: "x", groups: ["system:masters"] } });
    expect((await failure(asMaster.resource(CONFIGMAPS, "grpc-a").get("mine"))).code).toBe("Forbidden");
  });
});

describe("gRPC streams to a pod", () => {
  let pod: string;
  beforeAll(async () => {
    const { items } = await admin.resource(PODS, "default").list({ labelSelector: "app=hello" });
    pod = items.find((one) => one.status?.phase === "Running")!.metadata.name!;
  });

  /** Runs a command and returns its exit code and output. */
  async function run(client: GrpcClient, command: string[], stdin?: string[]) {
    const wrote = { stdout: "", stderr: "" };
    const code = await client.exec({
      namespace: "default",
      pod,
      command,
      timeoutMs: 20_000,
      ...(stdin === undefined ? {} : { stdin }),
      stdout: (data) => (wrote.stdout += data.toString()),
      stderr: (data) => (wrote.stderr += data.toString()),
    });
    return { code, ...wrote };
  }

  it("runs commands with input, output and exit codes, and rejects unauthorized ones", async () => {
    expect(await run(admin, ["hostname"])).toEqual({ code: 0, stdout: `${pod}\n`, stderr: "" });
    expect(await run(admin, ["sh", "-c", "echo no >&2; exit 7"])).toEqual({ code: 7, stdout: "", stderr: "no\n" });
    const long = "x".repeat(300_000);
    expect(await run(admin, ["wc", "-c"], [long, long, "end"])).toMatchObject({ code: 0, stdout: "600003\n" });
    const echoed = await run(admin, ["cat"], [long]);
    expect(echoed.stdout.length).toBe(long.length);
    expect((await failure(run(amy, ["hostname"]))).code).toBe("Forbidden");
    const absent = admin.exec({ namespace: "default", pod: "none", command: ["true"], timeoutMs: 10_000 });
    expect((await failure(absent)).code).toBe("NotFound");
    const timed = admin.exec({ namespace: "default", pod, command: ["sleep", "60"], timeoutMs: 1000 });
    expect((await failure(timed)).code).toBe("Timeout");
  });

  it("forwards a port, and attaches", async () => {
    const { ca, cert, key } = tls;
    const secure = credentials.createSsl(ca, key, cert);
    const client = new ManifestServiceClient(servers[0]!, secure, { "grpc.ssl_target_name_override": "localhost" });
    const deadline = Date.now() + 20_000;
    const forwarded = client.portForward({ deadline });
    forwarded.write({ message: { $case: "open", value: { namespace: "default", pod, port: 8080 } } });
    const request = "GET / HTTP/1.0\r\n\r\n";
    forwarded.write({ message: { $case: "data", value: Buffer.from(request) } });
    let page = "";
    for await (const { message } of forwarded as AsyncIterable<PortForwardResponse>) {
      if (message?.$case === "data") page += message.value.toString();
    }
    expect(page).toContain("200 OK");
    expect(page).toContain(pod);
    const closedPort = client.portForward({ deadline });
    closedPort.write({ message: { $case: "open", value: { namespace: "default", pod, port: 9 } } });
    const error = await (async () => {
      for await (const _ of closedPort as AsyncIterable<PortForwardResponse>);
    })().catch((thrown: unknown) => thrown as Error);
    expect(String(error)).toMatch(/refused|the container runtime returned/);
    const attached = client.attach({ deadline });
    const place = { namespace: "default", pod, container: "", stdin: false, tty: false };
    attached.write({ message: { $case: "open", value: place } });
    const first = await new Promise<AttachResponse>((resolve, reject) =>
      attached.once("data", resolve).once("error", reject),
    );
    expect(first.message?.$case).toBe("opened");
    attached.on("error", () => undefined);
    attached.cancel();
    client.close();
  });
});

describe("gRPC errors", () => {
  it("contain the reason, the resource and the field", async () => {
    const maps = admin.resource(CONFIGMAPS, "grpc-a");
    await admin.apply(configMap("labelled"), { namespace: "grpc-a" });
    const unauthenticated = connect({ servers, ca: tls.ca, token: "no.such.token" }).resource(CONFIGMAPS, "grpc-a");
    const table: [string, () => Promise<unknown>, object][] = [
      [
        "an unknown name",
        () => maps.get("none"),
        { code: "NotFound", grpcCode: 5, resource: { type: "configmaps", name: "none" } },
      ],
      ["an invalid token", () => unauthenticated.get("mine"), { code: "Unauthorized", grpcCode: 16 }],
      [
        "an invalid field",
        () => maps.patch("labelled", { type: "merge", patch: { metadata: { labels: { "a b": "" } } } }),
        {
          code: "Invalid",
          grpcCode: 3,
          fields: [{ field: "metadata.labels", message: expect.stringContaining("a b") }],
        },
      ],
      [
        "a typo in a manifest",
        () => admin.apply(configMap("x").replace("kind", "kindd")),
        { code: "BadRequest", grpcCode: 3 },
      ],
      [
        "an unknown patch type",
        () => maps.patch("labelled", { type: "some" as "json", patch: {} }),
        { code: "BadRequest", grpcCode: 3 },
      ],
      [
        "a scale with a failed precondition",
        () => admin.resource(DEPLOYMENTS, "default").scale("hello", 3, { current: 77 }),
        { code: "Conflict", grpcCode: 10 },
      ],
      [
        "a deadline that has passed",
        () => maps.watch({ resourceVersion: "0", fieldSelector: "metadata.name=none", timeoutMs: 300 }).next(),
        { code: "Timeout", grpcCode: 4 },
      ],
    ];
    for (const [what, work, expected] of table) expect(await failure(work()), what).toMatchObject(expected);
  });
});

describe("a frozen server", () => {
  it("completes a write if it continues before the deadline", async () => {
    const frozen = (await status()).servers.find((one) => one.endpoints.grpc === servers[0])!.name;
    const client = connect({ servers, ...tls, timeoutMs: 60_000 });
    await client.apply(configMap("connected"), { namespace: "grpc-a" });
    await triOk("host", "freeze", frozen);
    const applied = client.apply(configMap("delayed"), { namespace: "grpc-a" }).then(
      () => "applied",
      (error: unknown) => error,
    );
    await sleep(5000);
    await triOk("host", "thaw", frozen);
    expect(await applied).toBe("applied");
    await expect.poll(async () => (await client.health()).every((one) => one.serving), { timeout: 90_000 }).toBe(true);
  });

  it("causes a failover within seconds, without lost events", async () => {
    const frozen = (await status()).servers.find((one) => one.endpoints.grpc === servers[0])!.name;
    const client = connect({ servers, ...tls });
    const maps = client.resource(CONFIGMAPS, "grpc-a");
    const done = new AbortController();
    const seen: string[] = [];
    const { resourceVersion } = await maps.list();
    const watching = (async () => {
      for await (const { type, object } of maps.watch({
        resourceVersion,
        signal: done.signal,
        fieldSelector: "metadata.name!=mine",
      })) {
        seen.push(`${type} ${object.metadata.name}`);
      }
    })();
    await client.apply(configMap("before"), { namespace: "grpc-a" });
    await expect.poll(() => seen, { timeout: 90_000 }).toContain("ADDED before");
    await triOk("host", "freeze", frozen);
    try {
      // The read is retried on another server within its deadline.
      expect((await maps.get("before")).metadata.name).toBe("before");
      expect(client.currentServer).not.toBe(servers[0]);
      await eventually("the health checks find the frozen server", async () => {
        const health = new Map((await client.health()).map((one) => [one.server, one.serving]));
        expect(health.get(servers[0]!)).toBe(false);
        expect(health.get(client.currentServer)).toBe(true);
      });
      await client.apply(configMap("while"), { namespace: "grpc-a" });
      await expect.poll(() => seen, { timeout: 90_000 }).toContain("ADDED while");
    } finally {
      await triOk("host", "thaw", frozen);
    }
    await expect.poll(async () => (await client.health()).every((one) => one.serving), { timeout: 90_000 }).toBe(true);
    done.abort();
    await watching;
    expect(seen.filter((one) => one !== "ADDED kube-root-ca.crt")).toEqual(["ADDED before", "ADDED while"]);
  });
});
