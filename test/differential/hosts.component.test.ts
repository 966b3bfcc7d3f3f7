/**
 * Goal: `x-trireme.host` serves visitors as the labels of Traefik do. Method: each row has a site in both forms, and one
 * check. Each form is converted, planned and rendered, and a real haproxy serves it in front of echo servers.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type IncomingMessage, type Server, type ServerResponse, createServer, request } from "node:http";
import { request as secureRequest } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import type { Ingress, Ipv4, KubeObject, Port, Service } from "@trireme/api";
import { sleep } from "@trireme/base";
import { convert } from "@trireme/compose";
import { planIngresses } from "@trireme/contracts";
import { createCa } from "@trireme/pki";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import { projectOf } from "../../libs/compose/testing/project.ts";
import { ConfigFiles } from "../../services/node-agent/src/traffic/ingress/config-files.ts";
import { Haproxy } from "../../services/node-agent/src/traffic/ingress/haproxy.ts";
import { CONFIG_FILE, proxyFiles } from "../../services/node-agent/src/traffic/ingress/render.ts";
import { assignSlots, serverCommands } from "../../services/node-agent/src/traffic/ingress/slots.ts";

const LOCAL = "127.0.0.1" as Ipv4;
/** In the rows that wait, the proxy's timeouts and the pauses of the pods are shorter by this factor. */
const SPEEDUP = 20;
const PAUSE_MS = 70_000 / SPEEDUP;

interface Echo {
  readonly pod: string;
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingMessage["headers"];
  readonly bytes: number;
}

/** The event streams, which stay open until a check ends them. */
const streams: ServerResponse[] = [];

async function respond(pod: string, received: IncomingMessage, response: ServerResponse): Promise<void> {
  const { headers, method, url } = received;
  if (url === "/never") return;
  if (url === "/events") {
    streams.push(response);
    return void response.setHeader("content-type", "text/event-stream").write("first");
  }
  if (url === "/slow") await sleep(PAUSE_MS);
  const { length: bytes } = Buffer.concat(await received.toArray());
  response.end(JSON.stringify({ pod, method, url, headers, bytes }));
}

async function listen(server: Server): Promise<Port> {
  await once(server.listen(0, LOCAL), "listening");
  return (server.address() as AddressInfo).port as Port;
}

async function startPod(name: string): Promise<{ ip: Ipv4; port: Port }> {
  const server = createServer((received, response) => void respond(name, received, response));
  new WebSocketServer({ server }).on("connection", (socket) => socket.on("message", (data) => socket.send(data)));
  onTestFinished(() => void server.close());
  return { ip: LOCAL, port: await listen(server) };
}

type Pods = ReadonlyMap<string, readonly Awaited<ReturnType<typeof startPod>>[]>;

interface Options {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** Starts the proxy of a node. `pods` are the endpoints by Service. */
async function startProxy(objects: readonly KubeObject[], pods: Pods, speedup: number) {
  const plan = planIngresses(
    objects.filter(({ kind }) => kind === "Ingress") as Ingress[],
    (_, name) => objects.find(({ kind, metadata }) => kind === "Service" && metadata.name === name) as Service,
  );
  expect(plan.problems).toEqual([]);
  const dir = mkdtempSync(join(tmpdir(), "hosts-"));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const haproxy = new Haproxy(dir);
  const slotsOf = (all: Pods, present: Awaited<ReturnType<Haproxy["servers"]>>) =>
    new Map(plan.targets.map(({ name, service }) => [name, assignSlots(present.get(name) ?? [], all.get(service!)!)]));
  const { cert, key } = await createCa("test");
  const holders = [createServer(), createServer()];
  const [httpPort, httpsPort] = (await Promise.all(holders.map(listen))) as [Port, Port];
  const trust = { "ingress.trusted-proxies": [], "ingress.trusted-proxy-protocol": "x-forwarded" } as const;
  const address = { address: LOCAL, httpPort, httpsPort, dir, capacity: 1000, trust };
  const rendered = proxyFiles(plan, slotsOf(pods, new Map()), [{ pem: cert + key, hosts: [] }], address, new Map());
  const config = rendered.files
    .get(CONFIG_FILE)!
    .replaceAll(/(?<=timeout (?:client|server|tunnel) )(\d+)([sh])/g, (_, amount: string, unit: string) =>
      String((Number(amount) * (unit === "h" ? 3_600_000 : 1000)) / speedup),
    );
  const files = new Map(rendered.files).set(CONFIG_FILE, config);
  await new ConfigFiles(dir).replace({ ...rendered, files }, (path) => haproxy.check(path));
  // Release the ports as late as possible, so that concurrent tests do not take them.
  for (const holder of holders) holder.close();
  const child = spawn("haproxy", ["-db", "-f", join(dir, "current", CONFIG_FILE)], { stdio: "ignore" });
  onTestFinished(() => void child.kill("SIGKILL"));
  await vi.waitFor(async () => expect(await haproxy.structure()).toBe(rendered.structure), { timeout: 20_000 });

  const open = async (url: string, { body, headers, method }: Options = {}): Promise<IncomingMessage> => {
    const { host, pathname, protocol, search } = new URL(url);
    const options = { host: LOCAL, method, path: pathname + search, headers: { host, ...headers }, agent: false };
    const sent =
      protocol === "https:"
        ? secureRequest({ ...options, port: httpsPort, rejectUnauthorized: false })
        : request({ ...options, port: httpPort });
    return (await once(sent.end(body), "response"))[0];
  };
  return {
    open,
    connect: (host: string) =>
      new WebSocket(`wss://${LOCAL}:${httpsPort}`, { headers: { host }, rejectUnauthorized: false }),
    echo: async (url: string, options?: Options) => (await json(await open(url, options))) as Echo,
    async setPods(all: Pods): Promise<void> {
      const present = await haproxy.servers();
      await haproxy.run(serverCommands(present, slotsOf(all, present)));
    },
  };
}

type Proxy = Awaited<ReturnType<typeof startProxy>>;

/** Starts four pods for each Service. A proxy starts with three of them, in the given order of its slots. */
async function startSite(objects: readonly KubeObject[], speedup = 1) {
  const names = objects.flatMap(({ kind, metadata }) => (kind === "Service" ? metadata.name : []));
  const all = await Promise.all(names.map((name) => Promise.all([0, 1, 2, 3].map((n) => startPod(`${name}-${n}`)))));
  const pods = (...numbers: number[]): Pods =>
    new Map(names.map((name, index) => [`shop/${name}`, numbers.map((number) => all[index]![number]!)]));
  const startNode = (...numbers: number[]): Promise<Proxy> => startProxy(objects, pods(...numbers), speedup);
  return { ...(await startNode(0, 1, 2)), pods, startNode };
}

function objectsOf(services: Readonly<Record<string, object>>): KubeObject[] {
  const all = Object.entries(services).map(([name, keys]) => [name, { image: "app", expose: [80], ...keys }]);
  const text = JSON.stringify({ services: Object.fromEntries(all) }).replaceAll("$", "$$$$");
  const { objects, report } = convert(projectOf(text), { target: "trireme" });
  expect(report.filter(({ outcome }) => outcome === "ignored")).toEqual([]);
  return [...objects];
}

/** Returns a visitor that stores and returns cookies. A visit returns the pod that has responded. */
function newVisitor(): (proxy: Proxy, url: string) => Promise<string> {
  const jar = new Map<string, string>();
  return async (proxy, url) => {
    const response = await proxy.open(url, { headers: { cookie: [...jar.values()].join("; ") } });
    for (const cookie of response.headers["set-cookie"] ?? []) jar.set(cookie.split("=")[0]!, cookie.split(";")[0]!);
    return ((await json(response)) as Echo).pod;
  };
}

async function redirectOf(proxy: Proxy, url: string): Promise<string> {
  const { headers, statusCode } = (await proxy.open(url, { method: "POST", body: "x" })).resume();
  return `${statusCode} ${headers.location}`;
}

const keys = (values: object) => ({ "x-trireme": values });
/** A router with TLS. In `others`, `r.`, `m.` and `s.` abbreviate the router, a middleware and a service of its name. */
function router(name: string, rule: string, ...others: string[]) {
  const kinds: Record<string, string> = { r: "routers", m: "middlewares", s: "services" };
  const labels = [`r.rule=${rule}`, "r.tls=true", ...others];
  return { labels: labels.map((label) => `traefik.http.${kinds[label[0]!]}.${name}${label.slice(1)}`) };
}

type Forms = Readonly<Record<"x-trireme.host" | "Traefik's labels", Readonly<Record<string, object>>>>;

const forms = (own: Forms[keyof Forms], labelled: Forms[keyof Forms]): Forms => ({
  "x-trireme.host": own,
  "Traefik's labels": labelled,
});

const HOST = "Host(`a.test`)";
const API = `${HOST} && PathPrefix(\`/api\`)`;
const COOKIE = "s.loadbalancer.sticky.cookie=true";
const PLAIN = forms({ web: keys({ host: "a.test" }) }, { web: router("web", HOST) });
const STICKY = forms(
  { web: keys({ host: "a.test", balancing: "sticky" }), api: keys({ host: "a.test/api", balancing: "sticky" }) },
  { web: router("web", HOST, COOKIE), api: router("api", API, COOKIE) },
);
const withWww = (name: string): Forms =>
  forms(
    { web: keys({ host: name, redirect_from: `www.${name}` }) },
    {
      web: router(
        "web",
        `Host(\`${name}\`) || Host(\`www.${name}\`)`,
        "r.middlewares=web",
        "m.redirectregex.regex=^https://www[^/]+/(.*)",
        `m.redirectregex.replacement=https://${name}/\${1}`,
        "m.redirectregex.permanent=true",
      ),
    },
  );

interface Row {
  readonly name: string;
  readonly site: Forms;
  readonly speedup?: number;
  readonly check: (site: Awaited<ReturnType<typeof startSite>>) => Promise<void>;
}

const ROWS: readonly Row[] = [
  {
    name: "an event arrives at once, and a response or a WebSocket may pause for 70 s",
    site: PLAIN,
    speedup: SPEEDUP,
    async check({ connect, echo, open }) {
      const events = await open("https://a.test/events", { headers: { "accept-encoding": "gzip" } });
      await once(events, "readable");
      expect(String(events.read())).toBe("first");
      const socket = connect("a.test");
      await once(socket, "open");
      expect(await echo("https://a.test/slow")).toMatchObject({ url: "/slow" });
      streams.pop()!.end("second");
      expect((await events.toArray()).join("")).toBe("second");
      socket.send("ping");
      expect(String((await once(socket, "message"))[0])).toBe("ping");
      socket.terminate();
    },
  },
  {
    name: "a pod receives a large body, the URL and the headers about the visitor",
    site: PLAIN,
    async check({ echo }) {
      const options = { method: "POST", body: "x".repeat(20_000_000), headers: { "x-forwarded-for": "192.0.2.1" } };
      expect(await echo("https://a.test/a%20b?c=d", options)).toMatchObject({
        url: "/a%20b?c=d",
        bytes: 20_000_000,
        headers: { host: "a.test", "x-forwarded-for": LOCAL, "x-forwarded-proto": "https" },
      });
    },
  },
  {
    name: "sticky sessions spread the visitors of one address",
    site: STICKY,
    async check(site) {
      const pods = await Promise.all(Array.from({ length: 30 }, () => newVisitor()(site, "https://a.test/")));
      expect(new Set(pods)).toEqual(new Set(["web-0", "web-1", "web-2"]));
    },
  },
  {
    name: "a visitor keeps a pod of each service, after scaling out and on another node",
    site: STICKY,
    async check(site) {
      const visit = newVisitor();
      const podsAt = async (proxy: Proxy) => [
        await visit(proxy, "https://a.test/"),
        await visit(proxy, "https://a.test/api"),
      ];
      const first = await podsAt(site);
      await site.setPods(site.pods(0, 1, 2, 3));
      // Like a reload, another node starts from files with other slots.
      const other = await site.startNode(3, 2, 0, 1);
      for (const proxy of [site, site, other, other]) expect(await podsAt(proxy)).toEqual(first);
    },
  },
  {
    name: "a visitor whose pod has ended keeps a new one",
    site: STICKY,
    async check(site) {
      const visit = newVisitor();
      await visit(site, "https://a.test/");
      await site.setPods(site.pods(3));
      expect(await visit(site, "https://a.test/")).toBe("web-3");
      await site.setPods(site.pods(0, 1, 2, 3));
      const other = await site.startNode(0, 1, 2, 3);
      for (const proxy of [site, site, other, other]) expect(await visit(proxy, "https://a.test/")).toBe("web-3");
    },
  },
  {
    name: "redirects to HTTPS and from www keep a POST, its path and its query",
    site: withWww("a.test"),
    async check(site) {
      expect(await redirectOf(site, "http://a.test/a%20b?c=d")).toBe("308 https://a.test/a%20b?c=d");
      expect(await redirectOf(site, "http://www.a.test/a%20b?c=d")).toBe("308 https://www.a.test/a%20b?c=d");
      expect(await redirectOf(site, "https://www.a.test/a%20b?c=d")).toBe("308 https://a.test/a%20b?c=d");
    },
  },
  {
    name: "a name may have an umlaut, capital letters and a trailing dot",
    site: withWww("Bücher.Test."),
    async check(site) {
      for (const host of ["xn--bcher-kva.test", "XN--BCHER-KVA.test.:443"])
        expect(await site.echo("https://bücher.test/", { headers: { host } })).toMatchObject({ url: "/" });
      expect(await redirectOf(site, "https://www.bücher.test/a")).toBe("308 https://xn--bcher-kva.test/a");
    },
  },
  {
    name: "a path takes precedence over the label of another service for its whole host",
    site: forms(
      { web: router("web", HOST), api: keys({ host: "a.test/api" }) },
      { web: router("web", HOST), api: router("api", API) },
    ),
    async check({ echo }) {
      expect((await echo("https://a.test/")).pod).toMatch(/^web/);
      expect((await echo("https://a.test/api/items")).pod).toMatch(/^api/);
    },
  },
  {
    name: "a host takes precedence over the fallback of another service",
    site: forms(
      { fallback: router("fallback", "HostRegexp(`.+`)", "r.priority=1"), web: keys({ host: "a.test" }) },
      { fallback: router("fallback", "HostRegexp(`.+`)", "r.priority=1"), web: router("web", HOST) },
    ),
    async check({ echo }) {
      expect((await echo("https://a.test/")).pod).toMatch(/^web/);
      expect((await echo("https://b.test/")).pod).toMatch(/^fallback/);
    },
  },
];

describe.each(["x-trireme.host", "Traefik's labels"] as const)("with %s", (form) => {
  it.each(ROWS)("$name", async ({ check, site, speedup }) => check(await startSite(objectsOf(site[form]), speedup)));
});

it("an Ingress without annotations keeps its timeout", async () => {
  const objects = objectsOf(PLAIN["x-trireme.host"]);
  for (const { metadata } of objects) delete metadata.annotations;
  const { open } = await startSite(objects, SPEEDUP);
  expect((await open("https://a.test/never")).resume().statusCode).toBe(504);
});
