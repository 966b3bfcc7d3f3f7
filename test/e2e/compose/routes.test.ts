/**
 * Goal: hosts and ports change without a failed request, and one version serves at a time. Method: a visitor requests a
 * page that names its version, one request after the other, while releases and rollbacks change its route.
 */
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ensureCluster, leaveNamespace, tri } from "../cluster.ts";
import { eventually, within } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-routes-"));
const TIMEOUT_MS = 400_000;
const projects = new Set<string>();
let node = "";

/** A server whose page is its version. Its replicas need between 0 and 3 s to start. */
const server = (version: string, port: number, keys: object): object => ({
  image: BUSYBOX_IMAGE,
  stop_grace_period: "1s",
  restart: "always",
  command: ["sh", "-c", `printf ${version} >/tmp/index.html; sleep $$((RANDOM % 4)); exec httpd -f -p ${port} -h /tmp`],
  ...keys,
});
const BROKEN = { command: ["sh", "-c", "exit 1"] };
const hosted = (name: string, port: number) => ({ "x-trireme": { host: `${name}.test`, port, https: false } });

async function run(code: number, ...args: string[]): Promise<string> {
  const done = await tri(args, { timeoutMs: TIMEOUT_MS });
  expect(done.code, done.stdout + done.stderr).toBe(code);
  return done.stdout + done.stderr;
}

function apply(name: string, services: object, code = 0, ...flags: string[]): Promise<string> {
  const folder = join(HOME, name);
  projects.add(name);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "compose.yaml"), JSON.stringify({ services, volumes: { data: {} } }));
  return run(code, "apply", "-f", folder, ...flags);
}

async function page(name: string, port: number): Promise<string> {
  const options = { host: node, port, headers: { host: `${name}.test` }, signal: AbortSignal.timeout(15_000) };
  const [response] = (await once(get({ ...options, agent: false }), "response")) as [IncomingMessage];
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`HTTP ${response.statusCode}`);
  return body;
}

/** Returns the pages and errors that a visitor gets during `commands`, without repetitions. */
async function seenDuring(name: string, port: number, commands: () => Promise<unknown>): Promise<string[]> {
  const seen = [await eventually("the site responds", () => page(name, port))];
  const done = commands().then(() => true);
  for (let isDone = false; !isDone;) {
    isDone = await Promise.race([done, sleep(50, false)]);
    const next = await page(name, port).catch(String);
    if (next !== seen.at(-1)) seen.push(next);
  }
  return seen;
}

beforeAll(async () => {
  node = (await ensureCluster()).nodes[0]!.address;
});

afterAll(async () => {
  for (const name of projects) await leaveNamespace(name);
  rmSync(HOME, { recursive: true });
});

describe.concurrent("routes", { timeout: TIMEOUT_MS }, () => {
  it("changes the port behind a host, and back", async () => {
    const name = "routes-port";
    const web = (version: string, port: number, change = {}) => ({
      web: server(version, port, { ...hosted(name, port), scale: 2, ...change }),
    });
    await apply(name, web("one", 8080));
    const seen = await seenDuring(name, 80, async () => {
      await apply(name, web("broken", 4000, BROKEN), 1);
      await apply(name, web("two", 3000));
      await run(0, "rollback", name);
    });
    // Pods with different ports serve together for a moment.
    expect([...new Set(seen), seen.at(-1)]).toEqual(["one", "two", "one"]);
  });

  it("changes the version of three replicas in one step", async () => {
    const name = "routes-replicas";
    const web = (version: string) => ({ web: server(version, 8080, { ports: ["8673:8080"], scale: 3 }) });
    await apply(name, web("one"));
    const seen = await seenDuring(name, 8673, async () => {
      await apply(name, web("two"));
      await run(0, "rollback", name);
    });
    expect(seen).toEqual(["one", "two", "one"]);
  });

  it("moves a host only to a service that works, and back", async () => {
    const name = "routes-host";
    // Without its host, `web` is a worker, which stops first.
    const moved = (change = {}) => ({
      web: server("worker", 9000, {}),
      front: server("front", 3000, { ...hosted(name, 3000), ...change }),
    });
    await apply(name, { web: server("web", 8080, hosted(name, 8080)) });
    const seen = await seenDuring(name, 80, async () => {
      await apply(name, moved(BROKEN), 1);
      await apply(name, moved());
      await run(0, "rollback", name);
    });
    expect(seen).toEqual(["web", "front", "web"]);
  });

  it("shows no new page to a visitor whom the new version excludes", async () => {
    const name = "routes-audience";
    const routed = (port: number, ...labels: string[]) => ({
      labels: [
        "traefik.enable=true",
        `traefik.http.routers.web.rule=Host(\`${name}.test\`)`,
        `traefik.http.services.web.loadbalancer.server.port=${port}`,
        ...labels,
      ],
    });
    const allowList = "traefik.http.middlewares.lan.ipallowlist.sourcerange=192.0.2.1/32";
    const restricted = routed(3000, allowList, "traefik.http.routers.web.middlewares=lan");
    await apply(name, { web: server("public", 8080, routed(8080)) });
    const seen = await seenDuring(name, 80, () => apply(name, { web: server("private", 3000, restricted) }));
    expect(seen).not.toContain("private");
    expect(seen.at(-1)).toBe("Error: HTTP 403");
  });

  it("serves a renamed service with a volume that starts after its release has timed out", async () => {
    const name = "routes-renamed";
    const keys = { ...hosted(name, 8080), volumes: ["data:/data"] };
    await apply(name, { old: server("old", 8080, keys) });
    const command = ["sh", "-c", "printf new >/tmp/index.html; sleep 25; exec httpd -f -p 8080 -h /tmp"];
    const flags = ["--remove-orphans", "--no-rollback", "--timeout", "15s"];
    await apply(name, { new: server("new", 8080, { ...keys, command }) }, 1, ...flags);
    expect(await within(120_000, "the site responds", () => page(name, 80))).toBe("new");
  });

  it("changes the target of a node port, and opens a new port only for pods that work", async () => {
    const name = "routes-published";
    await apply(name, { web: server("one", 8080, { ports: ["31871:8080", "8671:8080"] }) });
    const next = (change = {}) => ({ web: server("two", 3000, { ports: ["31871:3000", "8672:3000"], ...change }) });
    const failing = () => apply(name, next(BROKEN), 1);
    const seen = await seenDuring(name, 31_871, async () => {
      expect(await seenDuring(name, 8671, failing)).toEqual(["one"]);
      await apply(name, next());
    });
    expect([...new Set(seen)]).toEqual(["one", "two"]);
    expect(await eventually("the new port responds", () => page(name, 8672))).toBe("two");
  });
});
