/**
 * Goal: each fault has the same true verdict everywhere, one message, a fix that works as typed, and one message when it
 * is over. Good releases have none. Method: the example blog, and small projects of its nginx and Redis, with default
 * settings on a cluster of their own. TRIREME_QUIET_MINUTES sets the duration of the good releases.
 */
import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, renameSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { sleep } from "@trireme/base";
import { type Pebble, startPebble } from "@trireme/fixtures";
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { attachDisk } from "@trireme/cli";
import { fetchText, openLoop } from "../http.ts";
import { eventually, must, run } from "../process.ts";
import { DIR, type Incident, OnCall, get, ok, status, tri, type, withoutAlerts } from "./on-call.ts";

const QUIET_MS = Number(process.env["TRIREME_QUIET_MINUTES"] ?? 3) * 60_000;
const LONG = { timeout: 900_000 };
const BLOG = "deploy/examples/blog/compose.yaml";
const home = mkdtempSync(join(tmpdir(), "trireme-faults-"));
const repository = join(home, "repository");

/** nginx responds with 500 if the index of a path is missing. */
const NGINX = `pid /tmp/nginx.pid; events {} http { access_log off;
  ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path /tmp/${name};`).join(" ")}
  server { listen 8080; root /tmp;
    location / { try_files $$uri /index.html; }
    location /cart { try_files $$uri /cart.html; } } }`;
const PUBLISH = "cp /srv/blog/index.html /tmp/; cp /tmp/index.html /tmp/cart.html";
/** node3 has the small disk. */
const SERVICE = { restart: "always", deploy: { placement: { constraints: ["node.hostname != node3"] } } };
const REDIS = { ...SERVICE, image: "trireme.local/blog-redis:1", command: "--protected-mode no --dir /tmp" };
const STORE = { ...REDIS, command: "--dir /data", volumes: ["data:/data"] };

vi.setConfig({ maxConcurrency: 10 });

let onCall: OnCall;
const projects = new Set<string>();
let blog = "";
let nextPort = 18_440;

function site(options = "") {
  const entrypoint = ["sh", "-c", `${PUBLISH}; exec /usr/sbin/nginx -e stderr -c /nginx -g 'daemon off; ${options}'`];
  return { ...SERVICE, image: "trireme.local/blog-frontend:1", entrypoint, configs: ["nginx"] };
}

const published = (port = nextPort++) => ({ ...site(), ports: [`${port}:8080`] });
const hosted = (host: string) => ({ ...site(), "x-trireme": { host, port: 8080 } });

/** Writes a compose file, and returns the arguments that apply it. */
function project(name: string, services: object): string[] {
  const file = join(home, name, "compose.yaml");
  mkdirSync(dirname(file), { recursive: true });
  projects.add(name);
  const volumes = JSON.stringify(services).includes("data:/data") ? { data: {} } : {};
  writeFileSync(file, JSON.stringify({ name, services, volumes, configs: { nginx: { content: NGINX } } }));
  return ["apply", "-f", file];
}

const shell = (name: string, service: string, script: string): Promise<string> =>
  ok(["exec", "-n", name, service, "--", "sh", "-ec", script]);

async function volumeOf(name: string): Promise<{ node: string; path: string }> {
  const { volumeName } = (await get(`/api/v1/namespaces/${name}/persistentvolumeclaims/data`)).spec;
  const { metadata, spec } = await get(`/api/v1/persistentvolumes/${volumeName}`);
  return { node: metadata.labels["kubernetes.io/hostname"], path: (spec.local ?? spec.hostPath).path };
}

/** Waits for the message about a fault, and checks that all other places show the same. */
async function reported(key: string, sentence: RegExp, since?: number): Promise<Incident> {
  const incident = await onCall.paged(key, sentence, since);
  await onCall.shownEverywhere(key, sentence);
  return incident;
}

async function startIssuer(): Promise<Pebble> {
  const [{ prefsrc }] = JSON.parse(await must("ip", ["-json", "route", "get", onCall.receivers.address]));
  const pebble = await startPebble(prefsrc);
  const data = { "ingress.acme-directory": pebble.directory, "ingress.acme-ca": pebble.ca };
  const metadata = { name: "trireme-settings", namespace: "kube-system" };
  await ok(["apply", "-f", "-"], { input: JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data }) });
  return pebble;
}

beforeAll(async () => {
  await ok(["up", "--servers", "1", "--nodes", "2"]);
  blog = (await ok(["up", "--servers", "3", "--nodes", "2", "-f", BLOG, "--run-images-ts"])).trim().split("\n").at(-1)!;
  const body = JSON.stringify({ title: "Before the faults", author: "Ada", body: "Kept." });
  const headers = { "content-type": "application/json" };
  expect((await fetch(`${blog}api/articles`, { method: "POST", headers, body })).status).toBe(201);
  mkdirSync(repository);
  await ok(["backup", "enable", repository]);
  onCall = await OnCall.start();
}, LONG.timeout);

afterEach(() => expect(onCall.falseAlarms()).toEqual([]));

afterAll(async () => {
  await onCall?.stop();
  await run("umount", ["--lazy", `${DIR}/hosts/node3`]);
  await ok(["down", "--purge"]);
  rmSync(home, { recursive: true });
}, LONG.timeout);

describe.concurrent("faults of projects", LONG, () => {
  let issuer: Pebble;

  beforeAll(async () => {
    issuer = await startIssuer();
    await ok(project("shop", { web: hosted("shop.example.com") }));
    await eventually("it has its certificate", () => get("/api/v1/namespaces/shop/secrets/shop.example.com-tls"));
  }, LONG.timeout);

  afterAll(async () => {
    await Promise.all([...projects].map((name) => ok(["down", "-f", join(home, name), "--volumes"])));
    await issuer.stop();
  }, LONG.timeout);

  it("a full disk", async () => {
    const disk = `${DIR}/hosts/node3`;
    await attachDisk({ image: join(home, "disk"), bytes: 3 * 2 ** 30, dir: disk });
    await ok(["up", "--nodes", "3"]);
    const deploy = { placement: { constraints: ["node.hostname == node3"] } };
    await ok(project("archive", { store: { ...STORE, deploy } }));
    const file = `${(await volumeOf("archive")).path}/large`;
    const { bavail, bsize } = statfsSync(disk);
    await must("fallocate", ["-l", String(bavail * bsize - 2 ** 24), file]);
    const incident = await reported("kube-system/disk/node3", /the disk of node3 is full since/);
    expect(await type(incident.fix)).toMatch(/^node3 .* \d[.\d]* GB +volume archive\/data$/m);
    rmSync(file);
    await onCall.resolved(incident);
  });

  it("a dead backup repository", async () => {
    renameSync(repository, `${repository}.away`);
    const since = Date.now();
    expect((await tri(["volume", "backup", "data", "-n", "blog"])).code).toBe(1);
    const incident = await reported("kube-system/backups/repository", /backups to the repository are failing/, since);
    expect(await type(incident.fix, 1)).toContain(repository);
    renameSync(`${repository}.away`, repository);
    await type(incident.fix);
    await onCall.resolved(incident);
  });

  it("a crash loop", async () => {
    await ok(project("sessions", { web: { ...published(), depends_on: ["store"] }, store: STORE }));
    const file = `${(await volumeOf("sessions")).path}/dump.rdb`;
    writeFileSync(file, "These are not the bytes of a database.");
    await tri(["exec", "-n", "sessions", "store", "--", "redis-cli", "shutdown", "nosave"]);
    const incident = await reported(
      "sessions/application/sessions",
      /sessions is down since \S+ store keeps restarting/,
    );
    expect(await type(incident.fix)).toContain("Wrong signature");
    rmSync(file);
    await onCall.resolved(incident);
  });

  it("a worker that fails", async () => {
    const entrypoint = "redis-cli -e -h queue -r -1 blpop jobs 0";
    const worker = { ...REDIS, command: [], entrypoint, depends_on: ["queue"] };
    await ok(project("mailer", { web: published(), queue: REDIS, worker }));
    await shell("mailer", "queue", "printf 'config set requirepass new\\nclient kill type normal\\n' | redis-cli");
    const incident = await reported(
      "mailer/application/mailer",
      /mailer is degraded since \S+ worker keeps restarting/,
    );
    expect(await type(incident.fix)).toContain("NOAUTH");
    await shell("mailer", "queue", "redis-cli -a new config set requirepass ''");
    await onCall.resolved(incident);
  });

  it("a scheduled job that fails", async () => {
    const job = { entrypoint: "redis-cli -e -h store incr runs", "x-trireme": { schedule: "* * * * *" } };
    await ok(project("reports", { store: REDIS, count: { ...REDIS, command: [], restart: "no", ...job } }));
    await shell("reports", "store", "redis-cli set runs many");
    const nextRun = Math.ceil(Date.now() / 60_000) * 60_000;
    const incident = await reported("reports/job/count", /the scheduled service count is failing since/, nextRun);
    expect(await type(incident.fix)).toContain("not an integer");
    await shell("reports", "store", "redis-cli del runs");
    await onCall.resolved(incident);
  });

  it("500s without visitors", async () => {
    await ok(project("wiki", { web: published() }));
    await shell("wiki", "web", "rm /tmp/index.html");
    const incident = await reported("wiki/application/wiki", /wiki is down since \S+ it responds to \/ with HTTP 500/);
    expect((await tri(["status"])).code).toBe(1);
    expect(await type(incident.fix)).toContain("redirection cycle");
    await shell("wiki", "web", PUBLISH);
    await onCall.resolved(incident);
  });

  it("500s on a path that only visitors request", async ({ onTestFinished: finished }) => {
    const { address } = (await status()).nodes[0]!;
    const url = "https://shop.example.com/cart";
    const visitors = openLoop(1, () => must("curl", ["-ks", "--resolve", `shop.example.com:443:${address}`, url]));
    finished(async () => void (await visitors.stop()));
    await shell("shop", "web", "rm /tmp/cart.html");
    const incident = await reported("shop/application/shop", /shop is down since .* all visitors with server errors/);
    expect(await type(incident.fix)).toContain("GET /cart");
    await shell("shop", "web", PUBLISH);
    await onCall.resolved(incident);
  });

  it("a site that hangs", async () => {
    await ok(project("forum", { web: published() }));
    // The controller has requested the site by then. A port that has never responded may have another protocol.
    await sleep(5_000);
    await shell("forum", "web", "kill -STOP $(cat /proc/$(cat /tmp/nginx.pid)/task/*/children)");
    const incident = await reported("forum/application/forum", /forum is down since \S+ it does not respond at \//);
    await type(incident.fix);
    await onCall.resolved(incident);
  });

  it("a release that fails", async () => {
    const web = published();
    await ok(project("docs", { web }));
    expect((await tri(project("docs", { web: { ...web, ...site("mistyped on;") } }))).stderr).toContain("rolled back");
    const incident = await reported("docs/release/docs/2", /the last release of docs was rolled back at/);
    const shown = await type(incident.fix);
    await ok(project("docs", { web: { ...web, ...site("worker_processes 1;") } }));
    await onCall.resolved(incident);
    expect(shown).toContain('unknown directive "mistyped"');
  });

  it("a dead issuer of certificates", async () => {
    await issuer.stop();
    await ok([...project("news", { web: hosted("news.example.com") }), "--detach"]);
    const incident = await reported(
      "news/certificate/news.example.com-tls",
      /certificate for news.example.com .*ECONNREFUSED/,
    );
    expect(await type(incident.fix)).toContain(issuer.directory);
    issuer = await startIssuer();
    await onCall.resolved(incident);
  });
});

it("good releases beside busy loops send nothing", { timeout: QUIET_MS + LONG.timeout }, async () => {
  const spin = () => spawn("sh", ["-c", "while :; do :; done"]);
  const loops = Array.from({ length: availableParallelism() }, spin);
  onTestFinished(() => loops.forEach((loop) => loop.kill()));
  const file = join(home, "versions.yaml");
  const services: Record<string, object> = {};
  const before = onCall.receivers.received.length;
  let releases = 0;
  for (const end = Date.now() + QUIET_MS; Date.now() < end || releases < 3; releases++) {
    services[["postgres", "frontend", "backend"][releases % 3]!] = { environment: { RELEASE: releases } };
    writeFileSync(file, JSON.stringify({ services }));
    await ok(["apply", "-f", BLOG, "-f", file, "--no-build"]);
    await withoutAlerts();
  }
  // Longer than the delays of an alert and of its message.
  await sleep(30_000);
  expect(onCall.receivers.received.slice(before)).toEqual([]);
  onCall.figures.push(`no message for ${releases} releases`);
});

describe("faults of machines", LONG, () => {
  it("a dead server that leads the controllers", async () => {
    const leader = (await status()).elections["controllers"]!;
    await ok(["host", "kill", leader]);
    const incident = await reported(`kube-system/server/${leader}`, new RegExp(`server ${leader} is down since`));
    expect(incident.fix).toContain(`start ${leader}`);
    await ok(["host", "start", leader]);
    await onCall.resolved(incident);
  });

  it("a dead node with the database", async () => {
    const { node } = await volumeOf("blog");
    await ok(["host", "kill", node]);
    const incident = await reported(`kube-system/node/${node}`, new RegExp(`node ${node} is down since`));
    const outage = new RegExp(`blog is down since \\S+ postgres was on ${node}`);
    expect(incident.text).toMatch(outage);
    await onCall.shownEverywhere("blog/application/blog", outage);
    expect(await type(incident.fix)).toContain(`tri local start ${node}`);
    await type(`${/`(tri node recover \w+)` discards the writes since/.exec(incident.text)![1]} --yes`);
    await eventually("the article is back", async () =>
      expect(await fetchText(`${blog}api/articles`)).toContain("Before the faults"),
    );
    await onCall.resolved(incident);
  });

  it("a lost majority", async () => {
    await ok(["host", "kill", "server1", "server2"]);
    const incident = await onCall.paged("kube-system/cluster/majority", /majority of the servers is lost since/);
    for (const args of [["status"], ["ps", "-n", "blog"], ["why", "-n", "blog"]]) {
      const { code, stdout, stderr } = await tri(args);
      expect([code === 0, stdout + stderr]).toEqual([false, expect.stringContaining("majority of the servers")]);
    }
    await type(`${/`(.*)`/.exec(incident.fix!)![1]} --yes`);
    await onCall.resolved(incident);
    expect(await fetchText(`${blog}api/articles`)).toContain("Before the faults");
  });
});
