import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import type { AddressInfo, Server } from "node:net";
import type { Container, Pod } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { PROBE_PORTS, WARM_UP_SECONDS } from "@trireme/contracts";
import type { Cri } from "@trireme/cri";
import { expect, it, onTestFinished } from "vitest";
import type { ContainerFact } from "../../model/facts.ts";
import { LISTEN_TIMEOUT_MS, OTHER_PORTS_TIMEOUT_MS } from "../../model/lifecycle/listening.ts";
import type { PodMessage } from "../../model/lifecycle/messages.ts";
import { openPorts } from "./open-ports.ts";
import { Prober } from "./prober.ts";
import { PodPauses } from "../../runtime/pod-pauses.ts";

const pod: Pod = {
  metadata: { name: "p", namespace: "ns", uid: "u" },
  spec: { containers: [{ name: "c", readinessProbe: { exec: { command: ["x"] }, periodSeconds: 1 } }] },
};
const running = { id: "c0", name: "c", startedAt: 0 } as ContainerFact;

it("reports changed results, and the current ones to a restarted actor", async () => {
  const clock = new ManualClock(0);
  let exitCode = 0;
  const output = { stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
  const cri = { execSync: async () => ({ exitCode, ...output }) } as unknown as Cri;
  const events: string[] = [];
  const recorder = { normal: () => undefined, warning: (_: object, reason: string) => void events.push(reason) };
  const prober = new Prober({ cri, events: recorder, clock, pauses: new PodPauses("/none", [], { pathOf: String }) });
  const received: unknown[] = [];
  const actorOf = (name: string) => ({
    send: (message: PodMessage) => received.push([name, message.type === "probe" && message.fact.ready]) > 0,
  });
  const advance = async (ms: number): Promise<void> => {
    clock.advance(ms);
    for (let i = 0; i < 10; i++) await Promise.resolve();
  };
  prober.sync(pod, [running], "", actorOf("first"));
  await advance(0);
  await advance(1000);
  expect(received).toEqual([
    ["first", undefined],
    ["first", true],
  ]);
  prober.sync(pod, [running], "", actorOf("second"));
  expect(received.at(-1)).toEqual(["second", true]);
  exitCode = 1;
  for (let i = 0; i < 3; i++) await advance(1000);
  expect(received.at(-1)).toEqual(["second", false]);
  expect(events).toEqual(["Unhealthy", "Unhealthy", "Unhealthy"]);
  expect(prober.tallies()).toMatchObject([{ kind: "readiness", successful: 2, failed: 3 }]);
  prober.sync(pod, [], "", actorOf("second"));
  await advance(5000);
  expect(prober.tallies()).toEqual([]);
  expect(events).toHaveLength(3);
});

it.each([
  ["the same command", "x", true],
  ["another command", "y", undefined],
])("after a startup probe with %s, %s, readiness is %s", async (_, command, ready) => {
  const clock = new ManualClock(0);
  const output = { exitCode: 0, stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
  const prober = new Prober({
    cri: { execSync: async () => output } as unknown as Cri,
    events: { normal: () => undefined, warning: () => undefined },
    clock,
    pauses: new PodPauses("/none", [], { pathOf: String }),
  });
  const spec = { containers: [{ ...pod.spec.containers[0]!, startupProbe: { exec: { command: [command] } } }] };
  const received: PodMessage[] = [];
  prober.sync({ ...pod, spec }, [running], "", { send: (message) => received.push(message) > 0 });
  clock.advance(0);
  await expect.poll(() => received.at(-1)).toMatchObject({ fact: { started: true, ready } });
});

it("runs only the readiness probe of a deleted pod, without events", async () => {
  const clock = new ManualClock(0);
  const output = { exitCode: 1, stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
  const events: string[] = [];
  const recorder = { normal: () => undefined, warning: (_: object, reason: string) => void events.push(reason) };
  const prober = new Prober({
    cri: { execSync: async () => output } as unknown as Cri,
    events: recorder,
    clock,
    pauses: new PodPauses("/none", [], { pathOf: String }),
  });
  const container = pod.spec.containers[0]!;
  const spec = { containers: [{ ...container, livenessProbe: container.readinessProbe! }] };
  prober.sync({ ...pod, spec }, [running], "", { send: () => true });
  const metadata = { ...pod.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" };
  prober.sync({ metadata, spec }, [running], "", { send: () => true });
  clock.advance(1000);
  for (let i = 0; i < 10; i++) await Promise.resolve();
  expect(prober.tallies()).toMatchObject([{ kind: "readiness", failed: 1 }]);
  expect(events).toEqual([]);
});

it.each<[string, () => Server]>([
  ["httpGet", createServer],
  ["grpc", createHttp2Server],
])("ends a hanging %s probe with its pod", async (handler, create) => {
  const server = create().listen(0, "127.0.0.1");
  await once(server, "listening");
  const readinessProbe = { [handler]: { port: (server.address() as AddressInfo).port }, timeoutSeconds: 86_400 };
  const clock = new ManualClock(0);
  const events = { normal: () => undefined, warning: () => undefined };
  const prober = new Prober({ cri: {} as Cri, events, clock, pauses: new PodPauses("/none", [], { pathOf: String }) });
  prober.sync({ ...pod, spec: { containers: [{ name: "c", readinessProbe }] } }, [running], "127.0.0.1", {
    send: () => true,
  });
  clock.advance(0);
  const [, response] = await once(server, "request");
  prober.remove("u");
  await once(response, "close");
  server.close();
});

it("does not count an exec probe while the runtime is down", async () => {
  const clock = new ManualClock(0);
  let calls = 0;
  const execSync = () => Promise.reject(new TriremeError(++calls <= 10 ? "ServiceUnavailable" : "Timeout", "failed"));
  const events = { normal: () => undefined, warning: () => undefined };
  const prober = new Prober({
    cri: { execSync } as unknown as Cri,
    events,
    clock,
    pauses: new PodPauses("/none", [], { pathOf: String }),
  });
  prober.sync(pod, [running], "", { send: () => true });
  for (let second = 0; second < 12; second++) {
    clock.advance(1000);
    await new Promise(setImmediate);
  }
  expect([calls, prober.tallies()[0]?.failed]).toEqual([12, 2]);
});

/** Returns a server that does not listen yet, and a free port for it. */
async function closedServer(): Promise<{ server: Server; port: number }> {
  const server = createServer();
  onTestFinished(() => void server.close());
  await once(server.listen(0), "listening");
  const { port } = server.address() as AddressInfo;
  server.close();
  return { server, port };
}

/** Probes a compose service that runs in this process. `after` polls a value, and advances the clock before each read. */
function probeService(container: Container, annotations: Record<string, string> = {}) {
  const clock = new ManualClock(0);
  const seen = { searches: 0, fact: {} };
  const podSandboxProcess = async () => {
    seen.searches += 1;
    return { pid: process.pid };
  };
  const events = { normal: () => undefined, warning: () => undefined };
  const pauses = new PodPauses("/none", [], { pathOf: String });
  const prober = new Prober({ cri: { podSandboxProcess } as unknown as Cri, events, clock, pauses });
  onTestFinished(() => prober.stop());
  const metadata = { ...pod.metadata, annotations: { [WARM_UP_SECONDS]: "6", ...annotations } };
  const send = (message: PodMessage): boolean => Boolean(message.type === "probe" && (seen.fact = message.fact));
  prober.sync({ metadata, spec: { containers: [container] } }, [running], "127.0.0.1", { send });
  const after = <T>(ms: number, value: () => T) => {
    const read = (): T => {
      clock.advance(ms);
      return value();
    };
    return expect.poll(read, { timeout: 20_000 });
  };
  return { after, clock, seen };
}

it.each(["opens", "never opens"])("waits for an exposed port that %s, without connecting to it", async (outcome) => {
  const { port, server } = await closedServer();
  let connections = 0;
  server.on("connection", () => connections++);
  const { after, seen } = probeService({ name: "c", ports: [{ containerPort: port }] });
  await after(100, () => seen.searches).toBeGreaterThan(1);
  expect(seen.fact).toEqual({ started: true, ready: true });
  if (outcome === "opens") await once(server.listen(port), "listening");
  await after(outcome === "opens" ? 100 : 60_000, () => seen.fact).toMatchObject({ listens: true });
  expect(connections).toBe(0);
});

// Gitea's sshd listens some seconds before its web server.
it.each(["opens", "never opens"])("waits briefly for a second published port that %s", async (outcome) => {
  const ssh = await closedServer();
  await once(ssh.server.listen(ssh.port), "listening");
  const web = await closedServer();
  const { after, clock, seen } = probeService(
    { name: "c", startupProbe: { tcpSocket: { port: web.port } } },
    { [`${PROBE_PORTS}c`]: `${web.port},${ssh.port}` },
  );
  await after(0, () => seen).toMatchObject({ searches: 2, fact: { started: true } });
  expect(seen.fact).not.toHaveProperty("listens");
  if (outcome === "opens") await once(web.server.listen(web.port), "listening");
  await after(100, () => seen.fact).toMatchObject({ listens: true });
  expect(clock.now() < OTHER_PORTS_TIMEOUT_MS).toBe(outcome === "opens");
  expect(clock.now()).toBeLessThan(LISTEN_TIMEOUT_MS);
});

it("reads only the start of a long table of sockets", async () => {
  const servers = Array.from({ length: 1000 }, () => createServer().listen(0, "127.0.0.1"));
  onTestFinished(() => servers.forEach((server) => server.close()));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const { length } = await openPorts(process.pid);
  expect(length).toBeGreaterThan(400);
  expect(length).toBeLessThan(servers.length);
});
