/**
 * Goal: the promises of manifest.proto that need a container runtime, controllers or several servers. Method: the
 * generated client with default options.
 */
import { once } from "node:events";
import type { Readable } from "node:stream";
import { type ServiceError, credentials, status as Code } from "@grpc/grpc-js";
import { CONFIGMAPS } from "@trireme/api";
import {
  AttachOpen,
  DeleteRequest,
  ExecOpen,
  type ExecRequest,
  type ExecResponse,
  LogsRequest,
  type LogsResponse,
  ManifestServiceClient,
  PropagationPolicy,
  WatchRequest,
  type WatchResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type ServerStatus,
  adminCredentials,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  settledStatus,
  triOk,
} from "../cluster.ts";
import { eventually } from "../process.ts";

const NS = "grpc-streams";

let servers: ServerStatus[];
let clients: ManifestServiceClient[];
/** The client of a follower. */
let client: ManifestServiceClient;

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  const { ca, cert, key } = await adminCredentials();
  servers = (await settledStatus()).servers.toSorted((a, b) => Number(a.leader) - Number(b.leader));
  // TLS server names cannot be IP addresses. All server certificates contain this name.
  const options = { "grpc.ssl_target_name_override": "localhost" };
  const secure = credentials.createSsl(ca, key, cert);
  clients = servers.map(({ address }) => new ManifestServiceClient(`${address}:6444`, secure, options));
  client = clients[0]!;
});
afterAll(async () => {
  for (const one of clients) one.close();
  await leaveNamespace(NS);
});

type Message = NonNullable<ExecResponse["message"]>;

const messagesOf = async (call: Readable): Promise<Message[]> => (await call.toArray()).map(({ message }) => message);

/** Any other message appears by its type. */
const stdoutOf = (messages: readonly Message[]): string =>
  messages.map(({ $case, value }) => ($case === "stdout" ? value.toString() : $case)).join("");

describe("streams into a pod", () => {
  const pod = { namespace: NS, pod: "echo" };
  beforeAll(async () => {
    const command = ["sh", "-c", "echo started; while read line && [ $line != end ]; do echo got $line; done"];
    const containers = [{ name: "c", image: "trireme.local/hello:1", command, stdin: true }];
    const spec = { restartPolicy: "Never", containers };
    await applyText(JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "echo", namespace: NS }, spec }));
    await kubectl("wait", "-n", NS, "pod/echo", "--for=condition=Ready", "--timeout=120s");
  });

  async function exec(open: Partial<ExecOpen>, ...more: ExecRequest["message"][]) {
    const call = client.exec();
    call.write({ message: { $case: "open", value: ExecOpen.fromPartial({ ...pod, ...open }) } });
    for (const message of more) call.write({ message });
    return messagesOf(call);
  }

  const resize = { $case: "resize", value: { columns: 77, rows: 11 } } as const;

  it("Exec has a terminal of the requested size, whose output is all stdout", async () => {
    const script = 'until [ "$(busybox stty size 2>&1)" = "11 77" ]; do sleep 1; done; echo resized >&2; exit 3';
    const [first, ...rest] = await exec({ command: ["sh", "-c", script], tty: true }, resize);
    expect([first!.$case, rest.pop()]).toEqual(["opened", { $case: "exit", value: { code: 3 } }]);
    expect(stdoutOf(rest)).toBe("resized\r\n");
  });

  it("Exec rejects input that `open` has not requested", async () => {
    for (const message of [resize, { $case: "stdin", value: Buffer.from("x") } as const]) {
      await expect(exec({ command: ["sleep", "60"] }, message)).rejects.toMatchObject({ code: Code.INVALID_ARGUMENT });
    }
  });

  it("Attach reaches the main process, and ends with it, as does a followed log", async () => {
    const log = client.logs(LogsRequest.fromPartial({ ...pod, follow: true })).toArray();
    const call = client.attach();
    call.write({ message: { $case: "open", value: AttachOpen.fromPartial({ ...pod, stdin: true }) } });
    const type = (line: string) => call.write({ message: { $case: "stdin", value: Buffer.from(`${line}\n`) } });
    const messages: Message[] = [];
    const ended = once(
      call.on("data", ({ message }) => messages.push(message)),
      "end",
    );
    // containerd forwards input before it subscribes to the output, so the first reply may be only in the log.
    await eventually("the output is attached", async () => {
      type("first");
      expect(messages.length).toBeGreaterThan(1);
    });
    type("last");
    type("end");
    await ended;
    const [first, ...rest] = messages;
    expect(first!.$case).toBe("opened");
    expect(stdoutOf(rest)).toMatch(/^(?:got first\n)+got last\n$/);
    const logged = (await log).map(({ data }: LogsResponse) => data.toString()).join("");
    expect(logged).toMatch(/^started\n(?:got first\n)+got last\n$/);
  });
});

it("Delete removes dependents unless they are orphaned", async () => {
  for (const policy of ["BACKGROUND", "FOREGROUND", "ORPHAN"] as const) {
    const name = policy.toLowerCase();
    const uid = await kubectl("create", "configmap", name, "-n", NS, "-o", "jsonpath={.metadata.uid}");
    const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name, uid, blockOwnerDeletion: true }];
    const metadata = { name: `of-${name}`, namespace: NS, ownerReferences };
    await applyText(JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata }));
    const object = { resource: CONFIGMAPS, namespace: NS, name };
    const request = DeleteRequest.fromPartial({ object, propagation: PropagationPolicy[policy] });
    expect(await new Promise((resolve) => client.delete(request, resolve))).toBeNull();
  }
  const names = async () =>
    (await getJson("configmaps", "-n", NS)).items.map(({ metadata }: never) => metadata["name"]);
  await expect.poll(names, { timeout: 90_000 }).toEqual(["kube-root-ca.crt", "of-orphan"]);
});

it("Watch ends on a server that has lost the majority, and resumes on another", async () => {
  const request = WatchRequest.fromPartial({
    resource: CONFIGMAPS,
    namespace: NS,
    fieldSelector: "metadata.name=late",
  });
  let resourceVersion = "";
  let error: ServiceError | undefined;
  const watch = client.watch(request).on("error", (thrown: ServiceError) => (error = thrown));
  watch.on("data", (message: WatchResponse) => ({ resourceVersion } = message));
  await expect.poll(() => resourceVersion).not.toBe("");
  const [isolated, ...others] = servers.map(({ name }) => name);
  try {
    for (const other of others) await triOk("local", "cut", isolated!, "--from", other);
    await expect.poll(() => error?.details, { timeout: 60_000 }).toContain("no response from a majority");
    expect(error!.code).toBe(Code.UNAVAILABLE);
  } finally {
    await triOk("local", "heal", isolated!);
  }
  await settledStatus();
  await kubectl("create", "configmap", "late", "-n", NS);
  const resumed = clients.at(-1)!.watch({ ...request, resourceVersion, readable: true });
  const seen: unknown[] = [];
  resumed.on("data", ({ object }: WatchResponse) => seen.push(object?.["metadata"].name));
  resumed.on("error", (thrown) => seen.push(thrown));
  await expect.poll(() => seen).toContain("late");
  resumed.cancel();
});
