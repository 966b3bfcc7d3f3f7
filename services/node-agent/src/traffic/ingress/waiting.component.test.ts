/**
 * Goal: during a wait, a request reaches the next pod once, and under the rules of its Ingress. Method: run a real
 * haproxy. An address on loopback stands for the cluster IP, at which nothing listens until the wait has ended.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { Agent, type IncomingMessage, type RequestOptions, type Server, createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Ingress, Ipv4, Port, Service } from "@trireme/api";
import { ALL_PORTS, HTTP_PORT, NGINX_PREFIX, planIngresses } from "@trireme/contracts";
import { createCa } from "@trireme/pki";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import type { Target } from "../proxy/endpoints.ts";
import { httpPortsOf } from "../proxy/http-ports.ts";
import { MAX_QUEUE } from "./balancing.ts";
import { userListsOf } from "./basic-auth.ts";
import { ConfigFiles } from "./config-files.ts";
import { Haproxy } from "./haproxy.ts";
import { innerTargets } from "./inner-proxy.ts";
import { proxyFiles } from "./render.ts";
import { type ServerState, assignSlots, serverCommands } from "./slots.ts";
import { isWaitingTarget, withWaitingTarget } from "./waiting.ts";

const WAIT = { timeout: 20_000 };
const LOCAL = "127.0.0.1" as Ipv4;
/** Where the inner proxy listens, and where the next pod does. A real node translates the one into the other. */
const CLUSTER_IP = "127.0.2.1";
const NEXT_POD = "127.0.2.2" as Ipv4;
const dir = mkdtempSync(join(tmpdir(), "waiting-"));
const haproxy = new Haproxy(dir);
const oldPod = createServer((_, response) => response.end("old"));
let ports: { http: Port; https: Port; service: Port; oldPod: Port };
let stateOf: (isWaiting: boolean) => ServerState;
let process: ChildProcess;

async function listen(server: Server): Promise<Port> {
  await once(server.listen(0, LOCAL), "listening");
  return (server.address() as AddressInfo).port as Port;
}

function ingress(name: string, annotations: Record<string, string> = {}): Ingress {
  const backend = { service: { name: "web", port: { number: ports.service } } };
  const rules = [{ host: `${name}.test`, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }];
  return { metadata: { name, namespace: "n", annotations }, spec: { rules } } as Ingress;
}

beforeAll(async () => {
  const reserved = [createServer(), createServer(), createServer()];
  const [http, https, port] = await Promise.all(reserved.map(listen));
  ports = { http: http!, https: https!, service: port!, oldPod: await listen(oldPod) };
  const service: Service = {
    metadata: { name: "web", namespace: "n", annotations: { [ALL_PORTS]: "true", [HTTP_PORT]: String(port) } },
    spec: { clusterIP: CLUSTER_IP, selector: { a: "b" }, ports: [{ port: port! }] },
  };
  const ingresses = [
    ingress("open"),
    ingress("listed", { [`${NGINX_PREFIX}whitelist-source-range`]: "192.0.2.0/24" }),
    ingress("password", { [`${NGINX_PREFIX}auth-secret`]: "users" }),
  ];
  const plan = planIngresses(ingresses, () => service);
  const inner = { listener: `${CLUSTER_IP}:${port}`, ports: httpPortsOf([service]) };
  const targets = [...plan.targets, ...innerTargets(inner.ports)].flatMap(withWaitingTarget);
  stateOf = (isWaiting) => {
    const next: Target[] = isWaiting ? [{ ip: NEXT_POD, port: ports.service }] : [];
    const old = [{ ip: LOCAL, port: ports.oldPod }];
    return new Map(targets.map((one) => [one.name, assignSlots([], isWaitingTarget(one) ? next : old)]));
  };
  const { cert, key } = await createCa("test");
  const trust = { "ingress.trusted-proxies": [], "ingress.trusted-proxy-protocol": "x-forwarded" } as const;
  // A namespace gets half of the capacity.
  const capacity = 3 * MAX_QUEUE;
  const proxy = { address: LOCAL, httpPort: ports.http, httpsPort: ports.https, dir, capacity, trust, inner };
  const users = userListsOf(plan.targets, () => ({ auth: Buffer.from("ada:{SHA}5jwS8T0bGzbMyAYQRv3ZINtFGOo=") }));
  const files = proxyFiles(plan, stateOf(false), [{ pem: cert + key, hosts: [] }], proxy, users);
  await new ConfigFiles(dir).replace(files, (path) => haproxy.check(path));
  for (const server of reserved) server.close();
  process = spawn("haproxy", ["-W", "-f", join(dir, "current/haproxy.cfg")], { stdio: "ignore" });
  await vi.waitFor(async () => expect(await haproxy.structure()).toBe(files.structure), WAIT);
});

afterAll(() => {
  process?.kill("SIGTERM");
  oldPod.close();
  rmSync(dir, { recursive: true, force: true });
});

const setWaiting = async (isWaiting: boolean): Promise<void> =>
  haproxy.run(serverCommands(await haproxy.servers(), stateOf(isWaiting)));

async function send(options: RequestOptions, body = ""): Promise<string> {
  const [response] = (await once(request({ agent: false, ...options }).end(body), "response")) as [IncomingMessage];
  const content = await text(response);
  return response.statusCode === 200 ? content : `HTTP ${response.statusCode}`;
}

const atHost = (name: string): RequestOptions => ({ host: LOCAL, port: ports.http, headers: { host: `${name}.test` } });

async function startNextPod(handle: Parameters<typeof createServer>[1]): Promise<void> {
  const pod = createServer({}, handle);
  onTestFinished(() => void pod.close());
  await once(pod.listen(ports.service, NEXT_POD), "listening");
}

it.each([
  ["a host", () => atHost("open")],
  ["a name inside the cluster", () => ({ host: CLUSTER_IP, port: ports.service })],
])("holds an upload on a kept connection to %s until the next pod listens", async (_, address) => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  onTestFinished(() => agent.destroy());
  const options = { ...address(), method: "POST", agent };
  expect(await send(options)).toBe("old");

  await setWaiting(true);
  const upload = send(options, "x".repeat(200_000));
  await vi.waitFor(async () => expect([...(await haproxy.openRequests()).keys()].join()).toContain("waiting"), WAIT);
  await setWaiting(false);
  await startNextPod((received, response) => void text(received).then((body) => response.end(`${body.length}`)));
  expect(await upload).toBe("200000");
  expect(await send(options)).toBe("old");
});

it("applies passwords and allow lists during a wait, and repeats no request", async () => {
  let requests = 0;
  await startNextPod(({ socket }) => {
    requests += 1;
    socket.destroy();
  });
  await setWaiting(true);
  onTestFinished(() => setWaiting(false));
  expect(await send(atHost("listed"))).toBe("HTTP 403");
  expect(await send(atHost("password"))).toBe("HTTP 401");
  expect(await send(atHost("open"))).toBe("HTTP 502");
  expect(requests).toBe(1);
});

it("refuses a request beyond the limit at once, and keeps those that wait", { timeout: 60_000 }, async () => {
  await setWaiting(true);
  onTestFinished(() => setWaiting(false));
  const results = Array.from({ length: MAX_QUEUE + 1 }, () => send(atHost("open")));
  expect(await Promise.race(results)).toBe("HTTP 503");
  await startNextPod((_, response) => response.end("next"));
  expect((await Promise.all(results)).filter((result) => result === "next")).toHaveLength(MAX_QUEUE);
});
