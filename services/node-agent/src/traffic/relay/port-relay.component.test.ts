/**
 * Goal: published ports work without root and without the agent, and no namespace takes the connections of another.
 * Method: run the real haproxy as the supervisor does, in front of an echo server.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { type AddressInfo, type Server, type Socket, connect, createServer } from "node:net";
import { networkInterfaces, tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Port, Service } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { HOST_IP, IPV6_PORTS, LOOPBACK_PORTS } from "@trireme/contracts";
import { processIdOf, readListeners, writePidFile } from "@trireme/machine";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { Haproxy } from "../ingress/haproxy.ts";
import { PortRelay } from "./port-relay.ts";
import { HEALTH_TTL_MS, MAX_NAMESPACE_PORTS, admitPorts, relayFiles } from "./render.ts";
import { UdpPorts } from "./udp/udp-ports.ts";

const USER = 65_106;
/** The address of the node and of all Services. */
const TARGET = "127.0.0.9";
const WAIT = { timeout: 20_000 };
const root = mkdtempSync(join(tmpdir(), "relay-"));
const dir = join(root, "relay");
const servers: Server[] = [];
let services: Service[] = [];
let ports: { a: Port; b: Port; health: Port };
let haproxy: ChildProcess;

async function listen(port = 0, host = TARGET): Promise<Port> {
  const server = createServer({ allowHalfOpen: true }, (socket) => socket.on("error", () => undefined).pipe(socket));
  servers.push(server);
  await once(server.listen({ port, host, backlog: 4096 }), "listening");
  return (server.address() as AddressInfo).port as Port;
}

const service = (namespace: string, port: number, protocol = "TCP"): Service =>
  ({
    metadata: { namespace, name: "web", annotations: { [HOST_IP]: "0.0.0.0", [IPV6_PORTS]: String(port) } },
    spec: { type: "LoadBalancer", clusterIP: TARGET, ports: [{ port, protocol }] },
    status: { loadBalancer: { ingress: [{ ip: TARGET }] } },
  }) as Service;

const healthOf = (localEndpoints: number) =>
  new Map([[ports.health, { service: { namespace: "a", name: "web" }, localEndpoints }]]);

/** Starts an agent, and stops it after its first update. Returns the ports of its warnings. */
async function runAgent(health = healthOf(1)): Promise<unknown[]> {
  const informer = (items: unknown[]): never => ({ list: () => items, onChange: () => undefined }) as never;
  const nodes = informer([{ status: { addresses: [{ address: TARGET }] } }]);
  const informers = { nodes, services: informer(services), policies: informer([]), pods: informer([]) };
  const log = { ...silentLogger, warn: vi.fn<typeof silentLogger.warn>(), error: vi.fn<typeof silentLogger.error>() };
  const relay = new PortRelay({ dir, address: TARGET, informers, clock: systemClock, log });
  relay.setHealth(health);
  await relay.start();
  relay.stop();
  expect(log.error.mock.calls).toEqual([]);
  return log.warn.mock.calls.map(([, keys]) => keys?.["port"]);
}

const echo = (host: string, port: number, sent = "ping"): Promise<string> => text(connect({ host, port }).end(sent));

/** Opens a connection. Returns undefined if the relay rejects it. */
function hold(host: string, port: number): Promise<Socket | undefined> {
  const socket = connect({ host, port }).on("error", () => undefined);
  socket.write("ping");
  return new Promise((resolve) => socket.once("data", () => resolve(socket)).once("close", () => resolve(undefined)));
}

beforeAll(async () => {
  for (const folder of [join(dir, "run"), join(root, "run")]) mkdirSync(folder, { recursive: true });
  chmodSync(root, 0o755);
  chownSync(dir, 0, USER);
  chmodSync(dir, 0o2750);
  chownSync(join(dir, "run"), USER, USER);
  ports = { a: await listen(), b: await listen(), health: await listen(0, "::") };
  servers.pop()!.close();
  services = [service("a", ports.a), service("b", ports.b)];
  const config = join(dir, "current/haproxy.cfg");
  const supervise = async (): Promise<void> => {
    await vi.waitUntil(() => existsSync(config), WAIT);
    const options = { uid: USER, gid: USER, cwd: "/", env: { ...process.env, TRIREME_UNPRIVILEGED: "1" } };
    haproxy = spawn("haproxy", ["-W", "-S", join(dir, "run/master.sock"), "-f", config], {
      ...options,
      stdio: "ignore",
    });
    writePidFile(join(root, "run/relay.pid"), processIdOf(haproxy.pid!)!);
  };
  await Promise.all([runAgent(), supervise()]);
});

afterAll(() => {
  haproxy?.kill();
  for (const server of servers) server.close();
  rmSync(root, { recursive: true, force: true });
});

it.each(["::1", "127.0.0.1"])("relays a half-closed connection to %s completely", async (host) => {
  expect(await echo(host, ports.a, "x".repeat(4_000_000))).toHaveLength(4_000_000);
});

it("keeps connections while agents restart and ports change, and skips the port of another program", async () => {
  const held = (await hold("127.0.0.1", ports.a))!;
  const added = await listen();
  await listen(added, "127.0.0.1");
  services.push(service("c", added));
  expect(await runAgent()).toEqual([`127.0.0.1:${added}`]);
  expect([await echo("::1", added), await echo("::1", ports.a), await text(held.end("ping"))]).toEqual([
    "ping",
    "ping",
    "ping",
  ]);
  services.pop();
  await runAgent();
  await vi.waitFor(() => expect(echo("::1", added)).rejects.toThrow("ECONNREFUSED"), WAIT);
});

it("sends keep-alive probes to a pod, so that a vanished one frees its connections", async () => {
  const held = (await hold("::1", ports.b))!;
  onTestFinished(() => void held.destroy());
  // An established connection to the port of TARGET, with timer 2. See proc_net_tcp in the kernel's documentation.
  const port = ports.b.toString(16).toUpperCase().padStart(4, "0");
  await expect
    .poll(() => readFileSync("/proc/net/tcp", "utf8").match(`0900007F:${port} 01 \\S+ (\\d+):`)?.[1])
    .toBe("02");
});

it("relays the port of a tenant without a grant, but not from ::1", async () => {
  const closed = await listen();
  const granted = await listen();
  for (const port of [closed, granted]) {
    const { metadata, ...rest } = service(`tenant${port}`, port);
    const annotations = { [IPV6_PORTS]: String(port), [LOOPBACK_PORTS]: `127.0.0.1:${granted}/TCP` };
    services.push({ ...rest, metadata: { ...metadata, annotations } });
  }
  await runAgent();
  expect([await hold("::1", closed), await echo("::1", granted)]).toEqual([undefined, "ping"]);
  const remote = Object.values(networkInterfaces())
    .flat()
    .find((one) => one?.scopeid === 0 && !one.internal);
  if (remote !== undefined) expect(await echo(remote.address, closed)).toBe("ping");
  services.splice(-2);
});

it("is not reported as another program", async () => {
  expect((await readListeners()).map(({ port }) => port)).not.toContain(ports.health);
});

it("serves other namespaces and loopback while remote clients exhaust the share of one", async () => {
  const held: (Socket | undefined)[] = [];
  while (held.length < 2100) held.push(...(await Promise.all(Array.from({ length: 100 }, () => hold("::1", ports.a)))));
  expect(held.filter(Boolean)).toHaveLength(2048);
  expect([await echo("::1", ports.b), await echo("127.0.0.1", ports.a)]).toEqual(["ping", "ping"]);
  for (const socket of held) socket?.resetAndDestroy();
  await expect.poll(() => echo("::1", ports.a), WAIT).toBe("ping");
});

it("responds to health checks, and fails them once no agent renews the health", async () => {
  const check = (host = "127.0.0.1"): Promise<Response> => fetch(`http://${host}:${ports.health}/`);
  await runAgent(healthOf(0));
  expect((await check()).status).toBe(503);
  await runAgent(healthOf(2));
  const response = await check("[::1]");
  expect([response.status, response.headers.get("x-load-balancing-endpoint-weight")]).toEqual([200, "2"]);
  expect(await response.json()).toMatchObject({ service: { name: "web" }, localEndpoints: 2 });
  await new Haproxy(dir).changeMaps(relayFiles(dir, [], healthOf(2), Date.now() - HEALTH_TTL_MS - 5000));
  expect((await check()).status).toBe(503);
});

it("does not follow a link that haproxy has put in place of its socket", async () => {
  const other = new Haproxy(join(root, "other"));
  symlinkSync(join(dir, "run/admin.sock"), join(root, "other/run/admin.sock"));
  expect(await other.structure()).toBeUndefined();
});

it("limits the ports of each namespace", () => {
  const claim = (namespace: string, port: number) => ({ namespace, protocol: "tcp", address: "::", port });
  const many = Array.from({ length: MAX_NAMESPACE_PORTS + 1 }, (_, index) => claim("a", index + 2));
  expect(admitPorts([...many, claim("b", 1), claim("b", 2)])).toEqual({
    ports: [...many.slice(0, -1), claim("b", 1)],
    exceeding: ["a"],
  });
});

// The shorter timeouts stay until the next test ends haproxy.
it("closes an idle connection that only the client has closed", async () => {
  const config = join(dir, "current/haproxy.cfg");
  const short = readFileSync(config, "utf8").replaceAll("-fin 1m", "-fin 100ms");
  writeFileSync(config, short.replace(/description .*/, "description short"));
  await new Haproxy(dir).load({ version: "", structure: "short", files: new Map() }, true, systemClock);
  servers[1]!.once("connection", (socket) => socket.unpipe().resume().write("pong"));
  const held = (await hold("::1", ports.b))!.resume().end();
  await expect.poll(() => held.destroyed, WAIT).toBe(true);
});

it("relays UDP, and ends haproxy with its last port", async () => {
  const server = createSocket("udp4", (data, from) => server.send(data, from.port, from.address));
  await once(server.bind(0, TARGET), "listening");
  services = [service("a", server.address().port, "UDP")];
  await Promise.all([runAgent(new Map()), once(haproxy, "exit")]);
  const udp = new UdpPorts();
  const fail = ({ message }: Error): void => expect.unreachable(message);
  udp.update(JSON.parse(readFileSync(join(dir, "udp.json"), "utf8")), fail);
  const replies: string[] = [];
  const client = createSocket("udp4", (data) => replies.push(String(data)));
  onTestFinished(() => void (udp.update([], fail), server.close(), client.close()));
  await vi.waitFor(() => {
    client.send("ping", server.address().port, "127.0.0.1");
    expect(replies).toContain("ping");
  }, WAIT);
  services = [];
  await runAgent(new Map());
  expect(existsSync(join(dir, "udp.json"))).toBe(false);
});
