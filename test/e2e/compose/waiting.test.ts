/**
 * Goal: while the only pod of a service is replaced, its visitors wait and no request arrives twice, and a stopped or
 * crashing service refuses at once. Method: visitors without retries post numbered requests, which the server records.
 */
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ensureCluster, kubectl, leaveNamespace, tri, triOk } from "../cluster.ts";
import { fetchText } from "../http.ts";
import { untilLeftoverClaimsAreGone } from "../leftovers.ts";
import { eventually, within } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-waiting-"));
const TIMEOUT_MS = 400_000;
/** Longer than any wait, with the pause of TCP before its next attempt. */
const PATIENCE_MS = 70_000;
const VISIT_MS = 300;
const projects = new Set<string>();
let nodes: readonly { readonly name: string; readonly address: string }[] = [];

const CGI = String.raw`#!/bin/sh\necho $$QUERY_STRING >>/data/requests\nprintf "\\r\\nok"\n`;

/** The only writer of a volume, which records each request. `start` runs before it listens. */
const server = (start: string, keys: object): object => ({
  image: BUSYBOX_IMAGE,
  stop_grace_period: "1s",
  restart: "always",
  volumes: ["data:/data"],
  command: [
    "sh",
    "-c",
    `mkdir -p /tmp/cgi-bin; cd /tmp; echo >index.html; printf '${CGI}' >cgi-bin/add; chmod +x cgi-bin/add; ${start}; exec httpd -f -p 8080`,
  ],
  ...keys,
});

async function run(name: string, args: readonly string[], code = 0): Promise<string> {
  const done = await tri(args, { cwd: join(HOME, name), timeoutMs: TIMEOUT_MS });
  expect(done.code, done.stdout + done.stderr).toBe(code);
  return done.stdout;
}

const inWeb = (name: string, ...command: string[]): Promise<string> =>
  kubectl("exec", "-n", name, "statefulset/web", "--", ...command);

function write(name: string, services: object): void {
  projects.add(name);
  mkdirSync(join(HOME, name), { recursive: true });
  writeFileSync(join(HOME, name, "compose.yaml"), JSON.stringify({ services, volumes: { data: {} } }));
}

interface Address {
  readonly host: string;
  readonly port: number;
}

/** Returns `ok`, or the error. */
async function post(name: string, address: Address, id = "probe"): Promise<string> {
  const options = { ...address, method: "POST", path: `/cgi-bin/add?${id}`, headers: { host: `${name}.test` } };
  try {
    const sent = request({ ...options, agent: false, signal: AbortSignal.timeout(PATIENCE_MS) }).end();
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    const body = await text(response);
    return response.statusCode === 200 ? body : `HTTP ${response.statusCode}`;
  } catch (error) {
    return String(error);
  }
}

/** Posts to each address at a fixed rate during `commands`. Returns the results by the identifier of their request. */
async function postDuring(name: string, addresses: readonly Address[], commands: () => Promise<void>) {
  for (const one of addresses)
    await eventually("the site responds", async () => expect(await post(name, one)).toBe("ok"));
  const results: Promise<[string, string]>[] = [];
  const done = commands().then(() => true);
  while (!(await Promise.race([done, sleep(VISIT_MS, false)]))) {
    for (const address of addresses) {
      const id = `visit-${address.host}-${address.port}-${results.length}`;
      results.push(post(name, address, id).then((result) => [id, result]));
    }
  }
  return new Map(await Promise.all(results));
}

/** Returns the result of a request, or `waits` if it has none within 5 s. */
const resultAt = (name: string, port: number): Promise<string> =>
  Promise.race([post(name, { host: nodes[0]!.address, port }), sleep(5000, "waits")]);

async function expectRefusals(name: string, port: number): Promise<void> {
  expect(await resultAt(name, port)).toContain("ECONNREFUSED");
  expect(await resultAt(name, 80)).toBe("HTTP 503");
}

const hosted = (name: string) => ({ "x-trireme": { host: `${name}.test`, port: 8080, https: false } });
const routed = (name: string, port: number) => ({ ports: [`${port}:8080`], ...hosted(name) });

beforeAll(async () => {
  ({ nodes } = await ensureCluster());
  await untilLeftoverClaimsAreGone();
  // A move passes through the repository.
  mkdirSync(join(HOME, "backups"));
  await triOk("backup", "enable", join(HOME, "backups"), "--schedule", "none");
});

afterAll(async () => {
  await triOk("backup", "disable");
  await kubectl("delete", "secret", "trireme-backup", "-n", "kube-system");
  for (const name of projects) await leaveNamespace(name);
  rmSync(HOME, { recursive: true });
});

// A replacement must end within the wait, so no other case competes with these for the machine.
describe("visitors of a service that is replaced", { timeout: TIMEOUT_MS }, () => {
  it("wait during a release, a restart and a move of the volume", async () => {
    const name = "waiting-good";
    // It would not pass if its own connections waited too.
    const healthcheck = { test: "wget -qO- -T 1 http://web:8080/", interval: "1s" };
    const version = (start: string) => ({
      web: server(start, { ...routed(name, 8681), healthcheck }),
      client: {
        image: BUSYBOX_IMAGE,
        stop_grace_period: "1s",
        depends_on: { web: { condition: "service_healthy" } },
        command: ["sh", "-c", "while sleep 0.3; do wget -qO- http://web:8080/cgi-bin/add?inner || echo failed; done"],
      },
    });
    write(name, version("sleep 2"));
    await run(name, ["apply"]);
    write(name, version("sleep 3"));
    expect(await run(name, ["plan"])).toContain("web: restarts; visitors wait up to 30 s; if it is no database");

    const ofNodes = nodes.slice(0, 2).flatMap(({ address }) => [80, 8681].map((port) => ({ host: address, port })));
    const results = await postDuring(name, [...ofNodes, { host: "127.0.0.1", port: 8681 }], async () => {
      await run(name, ["apply"]);
      await run(name, ["restart", "web"]);
      const listing = await run(name, ["get", "pods", "-n", name, "-l", "app.kubernetes.io/name=web", "-o", "wide"]);
      const other = nodes.find((node) => !listing.includes(node.name))!;
      await run(name, ["volume", "move", "data", "--to", other.name]);
    });

    expect([...results].filter(([, result]) => result !== "ok")).toEqual([]);
    const recorded = (await inWeb(name, "cat", "/data/requests")).split(/\s+/);
    expect(recorded.filter((id) => id.startsWith("visit")).toSorted()).toEqual([...results.keys()].toSorted());
    expect(recorded).toContain("inner");
    expect(await run(name, ["logs", "client"])).not.toContain("failed");
    expect(await run(name, ["events", "-n", name])).not.toMatch(/Application(?:Down|Degraded|Slow)|Overloaded/);
    write(name, version("sleep 2"));
    expect(await run(name, ["plan"])).toMatch(/^web: restarts; visitors wait up to 30 s, last time \d+ s;/m);
  });

  // Unlike a published port, the port of a host admits only the project and the ingress proxy.
  it("wait at each node for a service that has only a host", async () => {
    const name = "waiting-host";
    write(name, { web: server("sleep 3", hosted(name)) });
    await run(name, ["apply"]);
    const addresses = nodes.map(({ address }) => ({ host: address, port: 80 }));
    const results = await postDuring(name, addresses, async () => void (await run(name, ["restart", "web"])));
    expect([...new Set(results.values())]).toEqual(["ok"]);
    // As a client, a pod repeats its SYN each second, if the kernel can.
    const linear = "/proc/sys/net/ipv4/tcp_syn_linear_timeouts";
    expect(await inWeb(name, "sh", "-c", `cat ${linear} || true`)).toBe(existsSync(linear) ? "30\n" : "");
  });
});

describe.concurrent("visitors", { timeout: TIMEOUT_MS }, () => {
  it.each([
    ["exits at once", 8684, "exit"],
    ["finishes its requests", 8685, "while pidof sleep; do usleep 100000; done; usleep 500000; exit"],
  ])("get the responses to their open requests from a server that %s", async (_, port, onSignal) => {
    const name = `waiting-open-${port}`;
    const slow = String.raw`#!/bin/sh\ntouch /data/$$QUERY_STRING\nsleep 8\nprintf "\\r\\nok"\n`;
    const start = `printf '${slow}' >cgi-bin/add; trap '${onSignal}' TERM; httpd -f -p 8080 & wait`;
    write(name, { web: server(start, { ...routed(name, port), stop_grace_period: "10s" }) });
    await run(name, ["apply"]);
    const addresses = nodes.slice(0, 2).flatMap(({ address: host }) => [80, port].map((one) => ({ host, port: one })));
    for (const { host, port: one } of addresses)
      await eventually("the site responds", () => fetchText(`http://${host}:${one}/`, 5000, { host: `${name}.test` }));
    const results = addresses.map((address, index) => post(name, address, `open-${index}`));
    await eventually("the requests are open", () => inWeb(name, "ls", ...results.map((_, i) => `/data/open-${i}`)));
    await kubectl("delete", "pod", "web-0", "-n", name, "--wait=false");
    expect(await Promise.race([...results, sleep(0, "open")])).toBe("open");
    expect(await Promise.all(results)).toEqual(addresses.map(() => "ok"));
  });

  it("are refused by a service that is stopped or crashes", async () => {
    const name = "waiting-bad";
    write(name, { web: server("test ! -e /data/broken || exit 1", routed(name, 8682)) });
    await run(name, ["apply"]);
    await inWeb(name, "touch", "/data/broken");
    await run(name, ["restart", "web"], 1);
    await within(15_000, "the crash ends the wait", () => expectRefusals(name, 8682));

    write(name, { web: server("true", routed(name, 8682)) });
    await run(name, ["apply"]);
    await run(name, ["stop"]);
    // A connection that the node has just sent to the address of the last pod hangs for 5 s. A wait would last for 30 s.
    await within(15_000, "the stopped service refuses", () => expectRefusals(name, 8682));
  });

  it("are refused after 30 s, which the next plan says", async () => {
    const name = "waiting-slow";
    write(name, { web: server("test ! -e /data/slow || sleep 600", routed(name, 8683)) });
    await run(name, ["apply"]);
    await inWeb(name, "touch", "/data/slow");
    await run(name, ["rollout", "restart", "statefulset/web", "-n", name]);
    await eventually("visitors wait", async () => expect(await resultAt(name, 8683)).toBe("waits"));
    await within(60_000, "the wait ends", () => expectRefusals(name, 8683));

    write(name, { web: server("true", routed(name, 8683)) });
    expect(await run(name, ["plan"])).toContain(
      "web: restarts, with downtime: last time, it took longer than the 30 s",
    );
  });
});
