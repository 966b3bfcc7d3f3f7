/**
 * Goal: haproxy routes requests according to the Ingresses, and endpoints change without a reload. Method: run a real
 * haproxy with the rendered files in front of echo servers.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type IncomingMessage, type Server, type ServerResponse, createServer, request } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { createServer as createSecureServer, request as secureRequest } from "node:https";
import { type AddressInfo, createConnection } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "node:tls";
import type { Ingress, Ipv4, Port, Service } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { type HostPattern, NGINX_PREFIX, PROXY_PREFIX, planIngresses, webIngress } from "@trireme/contracts";
import { createCa, issue } from "@trireme/pki";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { userListsOf } from "./basic-auth.ts";
import type { TrustSettings } from "./client.ts";
import { ConfigFiles } from "./config-files.ts";
import { Haproxy } from "./haproxy.ts";
import { type CertificateFile, type ProxyFiles, proxyFiles } from "./render.ts";
import { assignSlots, serverCommands } from "./slots.ts";

const LOCAL = "127.0.0.1" as Ipv4;
const dir = mkdtempSync(join(tmpdir(), "ingress-"));
const haproxy = new Haproxy(dir);
const configFiles = new ConfigFiles(dir);
const servers: Server[] = [];
let ports: { http: Port; https: Port; app: Port; other: Port };
let process: ChildProcess;
let certificate = "";
let clusterCa = "";

const CAPACITY = 100;
let capacity = CAPACITY;
const MAX_HEADER_SIZE = 65_536;
const COOKIES = Array.from({ length: 7 }, (_, index) => `c${index}=${"x".repeat(4000)}`);
const MANY = Object.fromEntries(Array.from({ length: 400 }, (_, index) => [`h${index}`, "1"]));
/** Responses that stay open until a test ends them. */
const held: ServerResponse[] = [];

/** An authentication service. The request's header `verdict` selects the response. */
function authorize({ headers, method, socket }: IncomingMessage, response: ServerResponse): void {
  const { host, verdict = "401" } = headers;
  if (verdict === "reset") return void socket.destroy();
  if (verdict === "endless") return void socket.write(`HTTP/1.1 200 OK\r\nA: ${"x".repeat(100_000)}`);
  response.writeHead(Number(verdict), {
    "x-user": `${method} ${host} ${headers["x-original-method"]} ${headers["x-original-url"]}`,
    "x-private": "1",
    "set-cookie": ["a=1", "b=2"],
    "www-authenticate": "Bearer",
  });
  response.end("verdict");
}

/** Starts a server that returns its name, the request's path and one header. */
async function listen(name: string): Promise<Port> {
  const server = createServer({ maxHeaderSize: MAX_HEADER_SIZE }, (received, response) => {
    const { headers, url } = received;
    if (url === "/check?a=%20") return authorize(received, response);
    if (url === "/held") return void held.push(response);
    if (url === "/login") response.setHeader("set-cookie", COOKIES);
    if (url === "/many") response.setHeaders(new Map(Object.entries(MANY)));
    response
      .setHeader("received", `${headers.host} ${headers["x-forwarded-prefix"]}`)
      .setHeader("request", JSON.stringify(headers))
      .setHeader("content-type", "text/plain")
      .end(
        url === "/large"
          ? "x".repeat(100_000)
          : `${name} ${url} ${headers["x-forwarded-proto"]} ${headers["x-forwarded-for"]}`,
      );
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, LOCAL, resolve));
  return (server.address() as AddressInfo).port as Port;
}

const web = { metadata: { name: "web", namespace: "n" }, spec: { ports: [{ port: 80 }, { port: 443 }] } } as Service;

/** A path that starts with `=` is exact. An annotation that starts with `+` is one of Trireme's own. */
function ingress(
  name: string,
  host: string,
  paths: readonly string[],
  annotations: Record<string, string> = {},
): Ingress {
  const backend = { service: { name: "web", port: { number: 80 } } };
  return {
    metadata: {
      name,
      namespace: "n",
      annotations: {
        "kubernetes.io/tls-acme": "true",
        ...Object.fromEntries(
          Object.entries(annotations).map(([key, text]) => [
            key.startsWith("+") ? PROXY_PREFIX + key.slice(1) : NGINX_PREFIX + key,
            text,
          ]),
        ),
      },
    },
    spec: {
      rules: [
        {
          host,
          http: {
            paths: paths.map((path) => ({
              path: path.replace("=", ""),
              pathType: path.startsWith("=") ? "Exact" : "Prefix",
              backend,
            })),
          },
        },
      ],
      ...(host.startsWith("tls") ? { tls: [{ hosts: [host], secretName: "tls" }] } : {}),
    },
  } as Ingress;
}

const PASSWORD = "open: sesame, 17+ bytes";
const HASHES = {
  apr1: "$apr1$a.b/C123$rNJ6f8Ng539IpoIfld4mu/",
  bcrypt: "$2y$05$abcdefghijklmnopqrstuuozwWyCry12FG9YaUNK7IhXli7mngl3K",
  sha1: "{SHA}5jwS8T0bGzbMyAYQRv3ZINtFGOo=",
  sha256: "$5$salt$eD0TB8tGMeE1bHJATow1bsYmo0pLduLm2EI9fqOMvs7",
};
const SECRETS: Readonly<Record<string, string>> = {
  users: Object.entries(HASHES)
    .map((user) => user.join(":"))
    .join("\n"),
  others: `other:${HASHES.sha1}`,
  slow: `slow:$2b$12$abcdefghijklmnopqrstuu2fe1lRnUkHtgACrCGmOrwcAcUaE1N22\nfast:${HASHES.sha1}`,
  plain: "ada:password",
};
const POLICY = `default-src 'self' "a" \\ #b %[src] $HOME \${HOME} ${"x".repeat(2500)}`;

const AUTH_URL = "http://web.n.svc.cluster.local/check?a=%20";
const CLOSED = { "whitelist-source-range": "192.0.2.0/24" };

const INGRESSES = [
  ingress("regex", "regex.test", ["/(api|auth)/.*", "/users/[0-9]+/posts$", String.raw`/.*\.(css|js)$`]),
  ingress("regex-admin", "regex.test", ["/api/administration", "/(api|auth)/v[12]/keys"], CLOSED),
  ingress("regex-strip", "regex.test", ["/svc(.*)"], { "rewrite-target": "/v1/$1" }),
  ingress("regex-swap", "regex.test", ["/swap/([^/]+)/(x)?(.*)"], { "rewrite-target": "/$3/$2of/$1.json" }),
  ingress("regex-bare", "regex.test", ["/bare(/.*)?"], { "rewrite-target": "$1" }),
  ingress("regex-greedy", "regex.te", ["/?.*"], CLOSED),
  ingress("unsupported", "admin.example", ["/private/(a+)+"], CLOSED),
  ingress("forced", "forced.test", ["/"], { "force-ssl-redirect": "true" }),
  ingress("code", "code.test", ["/"], { "permanent-redirect": "https://b.test", "permanent-redirect-code": "308" }),
  ...["rpm", "rpm2"].map((name) => ingress(name, `${name}.test`, ["/"], { "limit-rpm": "1" })),
  ingress("rps", "rps.test", ["/"], { "limit-rps": "2", "limit-burst-multiplier": "1" }),
  ingress("rates", "rates.test", ["/"], { "limit-rps": "1", "limit-rpm": "1000" }),
  ingress("exempt", "exempt.test", ["/"], { "limit-rpm": "1", "limit-whitelist": "127.0.0.0/8" }),
  ingress("single", "single.test", ["/"], { "limit-connections": "1" }),
  ingress("sso", "sso.test", ["/"], { "auth-url": AUTH_URL, "auth-response-headers": "X-User, X-Groups" }),
  ingress("signin", "signin.test", ["/"], { "auth-url": AUTH_URL, "auth-signin": "https://$host/start" }),
  ingress("outside", "outside.test", ["/"], { "auth-url": "http://169.254.169.254/" }),
  ...["users", "others", "plain", "missing"].map((secret) =>
    ingress(secret, `${secret}.example`, ["/"], { "auth-type": "basic", "auth-secret": secret, "auth-realm": "A b" }),
  ),
  {
    ...ingress("slow", "slow.example", ["/"]),
    metadata: { name: "slow", namespace: "other", annotations: { [`${NGINX_PREFIX}auth-secret`]: "slow" } },
  },
  {
    ...ingress("both", "both.example", ["/"]),
    metadata: {
      name: "both",
      namespace: "both",
      annotations: { [`${NGINX_PREFIX}auth-secret`]: "slow", [`${NGINX_PREFIX}limit-rps`]: "1000" },
    },
  },
  {
    ...ingress("next", "next.test", ["/"]),
    metadata: { name: "next", namespace: "next", annotations: { [`${NGINX_PREFIX}limit-rpm`]: "1" } },
  },
  ingress("tls-users", "tls.users.test", ["/"], { "auth-secret": "users" }),
  ingress("partial", "partial.example", ["/api(/|$)(.*)"], { "+partial-paths": "true", "rewrite-target": "/$2" }),
  ingress("nested", "partial.example", ["/app(/|$)(.*)"], { "+partial-paths": "true", "rewrite-target": "/v1/app/$2" }),
  ingress("headers", "headers.example", ["/"], {
    "+request-headers": "X-Added: it's 100%\nX-Removed:",
    "+response-headers": `Content-Security-Policy: ${POLICY}\nReceived:`,
    "+compression": "true",
  }),
  ingress("manual", "manual.test", ["/api(/|$)(.*)"], { "rewrite-target": "/$2" }),
  ingress("manual-admin", "manual.test", ["/api/admin", "=/api/keys"], CLOSED),
  ingress("a", "a.example", ["/shop"]),
  ingress("moved", "a.example", ["/shop/old(/|$)(.*)"], { "rewrite-target": "/new/$2" }),
  ingress("fixed", "a.example", ["=/exact"], { "rewrite-target": "/fixed" }),
  ingress("public", "admin.example", ["/"]),
  ingress("admin", "admin.example", ["/admin"], { "whitelist-source-range": "192.0.2.0/24" }),
  ingress("wildcard", "*.example", ["/"]),
  ingress("tls", "tls.example", ["/"]),
  ingress("closed", "closed.example", ["/"], { "whitelist-source-range": "192.0.2.0/24" }),
  ingress("denied", "denied.example", ["/"], { "denylist-source-range": "192.0.2.1, 127.0.0.0/8" }),
  ingress("root", "root.example", ["/", "/old"], { "rewrite-target": "/", "app-root": "/app" }),
  ingress("gone", "gone.example", ["/"], { "permanent-redirect": "https://b.example/a%20b$request_uri" }),
  ingress("away", "away.example", ["/"], { "temporal-redirect": "https://b.example/?a=b#c" }),
  ingress("vhost", "vhost.example", ["/"], { "upstream-vhost": "inner:81", "x-forwarded-prefix": "/p" }),
  ingress("open", "open.example", ["/"], { "enable-cors": "true" }),
  ingress("cors", "cors.example", ["/"], {
    "enable-cors": "true",
    "cors-allow-origin": "https://a.test, https://*.b.test",
    "cors-allow-methods": "GET, PUT",
  }),
  ingress("small", "small.example", ["/"], { "proxy-body-size": "1k" }),
  ingress("sticky", "sticky.example", ["/"], { affinity: "cookie", "session-cookie-name": "route" }),
  ingress("pinned", "pinned.example", ["/"], { "+sticky": "true" }),
  ingress("grpc", "grpc.example", ["/"], { "backend-protocol": "GRPCS", "proxy-read-timeout": "600" }),
];

function filesFor(
  ingresses: readonly Ingress[],
  app: Port,
  certificates: readonly CertificateFile[] = [],
  thumbprint = "t".repeat(43),
  trust: TrustSettings = { "ingress.trusted-proxies": [], "ingress.trusted-proxy-protocol": "x-forwarded" },
): ProxyFiles {
  const plan = planIngresses(ingresses, () => web);
  const slots = new Map(plan.targets.map(({ name }) => [name, assignSlots([], [{ ip: LOCAL, port: app }])]));
  const own = { pem: certificate, hosts: [] };
  const { http: httpPort, https: httpsPort } = ports;
  return proxyFiles(
    plan,
    slots,
    [own, ...certificates],
    {
      address: LOCAL,
      httpPort,
      httpsPort,
      dir,
      capacity,
      thumbprint,
      trust,
      ca: clusterCa,
    },
    userListsOf(plan.targets, (_, secret) => ({ auth: Buffer.from(SECRETS[secret] ?? "") })),
  );
}

const isServing = ({ structure }: ProxyFiles): Promise<void> =>
  vi.waitFor(async () => expect(await haproxy.structure()).toBe(structure), { timeout: 20_000 });

beforeAll(async () => {
  ports = {
    http: await listen("http"),
    https: await listen("https"),
    app: await listen("app"),
    other: await listen("other"),
  };
  const { cert, key } = await createCa("test");
  certificate = cert + key;
  const files = filesFor(INGRESSES, ports.app);
  await configFiles.replace(files, (path) => haproxy.check(path));
  const options = ["-W", "-S", join(dir, "master.sock"), "-f", join(dir, "current/haproxy.cfg")];
  // Release the ports as late as possible, so that concurrent tests do not take them.
  for (const server of servers.splice(0, 2)) server.close();
  process = spawn("haproxy", options, { stdio: "ignore" });
  await isServing(files);
});

afterAll(() => {
  process?.kill("SIGTERM");
  for (const server of servers) server.close();
  rmSync(dir, { recursive: true, force: true });
});

interface Answer {
  readonly status: number;
  readonly body: string;
  readonly headers: Readonly<Record<string, unknown>>;
}

function send(host: string, path: string, { secure = false, headers = {}, method = "GET" } = {}): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const options = {
      host: LOCAL,
      method,
      path,
      headers: { host, connection: "close", ...headers },
      agent: false as const,
      maxHeaderSize: MAX_HEADER_SIZE,
    };
    const sent = secure
      ? secureRequest({ ...options, port: ports.https, servername: host, rejectUnauthorized: false })
      : request({ ...options, port: ports.http });
    sent.on("response", (response) => {
      let body = "";
      response.setEncoding("utf8").on("data", (text: string) => (body += text));
      response.on("end", () => resolve({ status: response.statusCode ?? 0, body, headers: response.headers }));
    });
    sent.on("error", reject).end();
  });
}

it.each([
  ["a.example", "/shop", 200, "/shop"],
  ["A.Example:8080", "/shop/cart?x=1", 200, "/shop/cart?x=1"],
  ["a.example.", "/shop", 200, "/shop"],
  ["a.example.:80", "/shop", 200, "/shop"],
  ["regex.test", "/auth/x?y", 200, "/auth/x?y"],
  ["regex.test", "/API/x", 200, "/API/x"],
  ["regex.test", "/other/x", 404, undefined],
  ["regex.test", "/users/12/posts", 200, "/users/12/posts"],
  ["regex.test", "/users/12/posts/1", 404, undefined],
  ["regex.test", "/a/b.css", 200, "/a/b.css"],
  ["regex.test", "/api/administration/x", 403, undefined],
  ["regex.test", "/API/administration/x", 404, undefined],
  ["regex.test", "/auth/x/../v2/%6beys", 400, undefined],
  ["regex.test", "/auth//v2/%6beys", 403, undefined],
  ["regex.test", "/auth/v2%2Fkeys", 400, undefined],
  ["regex.test", "/svcx/y?z", 200, "/v1/x/y?z"],
  ["regex.test", "/svc../secret", 400, undefined],
  ["regex.test", "/swap/a/b", 200, "/b/of/a.json"],
  ["regex.test", "/bare/a", 200, "/a"],
  ["regex.test", "/bare", 200, "/"],
  ["admin.example", "/private/aa", 503, undefined],
  ["outside.test", "/", 503, undefined],
  ["b.example/,sso.test", "/", 400, undefined],
  ["closed.example:80,b.example", "/", 400, undefined],
  ["closed:80.example", "/", 400, undefined],
  ["%63losed.example", "/", 400, undefined],
  ["b.example:80@closed.example", "/", 400, undefined],
  ["[2001:db8::1]:80", "/", 404, undefined],
  ["b.example", "/a/%2Fb//c?off=10%", 200, "/a/%2Fb//c?off=10%"],
  ["manual.test", "/api/b%20c?x=1", 200, "/b%20c?x=1"],
  ["manual.test", "/API/b", 200, "/b"],
  ["manual.test", "/api/admin", 403, undefined],
  ["manual.test", "/API/admin", 404, undefined],
  ["manual.test", "/API/keys", 404, undefined],
  ["a.example", "/shopping", 404, undefined],
  ["a.example", "/shop/old/item", 200, "/new/item"],
  ["a.example", "/shop/old", 200, "/new/"],
  ["a.example", "/exact", 200, "/fixed"],
  ["a.example", "/exact/more", 404, undefined],
  ["a.example", "/x/..//%73hop/./cart", 200, "/x/..//%73hop/./cart"],
  ["a.example", "/shop/%2e%2e/x", 404, undefined],
  ["a.example", "/shop/old/../old//item%20", 200, "/new/item%20"],
  ["admin.example", "/admin/page", 403, undefined],
  ["admin.example", "/x//../admin/page", 400, undefined],
  ["admin.example", "/admin%2Fpage", 400, undefined],
  ["admin.example", "/.%2fadmin", 400, undefined],
  ["admin.example", "/admin%5Cpage", 400, undefined],
  ["admin.example", "/admin\\page", 400, undefined],
  ["admin.example", "/admin;x/page", 400, undefined],
  ["admin.example", "/x/..;/admin", 400, undefined],
  ["admin.example", "/x/%2e%2e%2Fadmin", 400, undefined],
  ["admin.example", "/admin/../page", 400, undefined],
  ["admin.example", "/@scope%2Fname;v=1//a..b", 200, "/@scope%2Fname;v=1//a..b"],
  ["partial.example", "/api", 200, "/"],
  ["partial.example", "/api/a?b", 200, "/a?b"],
  ["partial.example", "/apiv2", 200, "/v2"],
  ["partial.example", "/app", 200, "/v1/app/"],
  ["partial.example", "/app/admin", 200, "/v1/app/admin"],
  ["partial.example", "/appadmin", 200, "/v1/appadmin"],
  ["partial.example", "/app../secret", 200, "/v1/app../secret"],
  ["partial.example", "/ap", 404, undefined],
  ["plain.example", "/", 503, undefined],
  ["missing.example", "/", 503, undefined],
  ["tls.users.test", "/", 308, undefined],
  ["b.example", "/any", 200, "/any"],
  ["b.c.example", "/any", 404, undefined],
  ["closed.example", "/", 403, undefined],
  ["denied.example", "/", 403, undefined],
  ["root.example", "/style.css", 200, "/style.css"],
  ["root.example", "/old/x", 200, "/"],
])("%s%s: %i", async (host, path, status, received) => {
  const answer = await send(host, path);
  expect(answer.status).toBe(status);
  if (received !== undefined) expect(answer.body).toBe(`app ${received} http ${LOCAL}`);
});

it.each([
  ["root.example", "/", 302, { location: "/app" }],
  ["gone.example", "/x?y", 301, { location: "https://b.example/a%20b/x?y" }],
  ["code.test", "/", 308, { location: "https://b.test" }],
  ["sso.test", "/", 401, { "www-authenticate": "Bearer" }],
  ["signin.test", "/a?b&c", 302, { location: "https://signin.test/start?rd=http://signin.test%2Fa%3Fb%26c" }],
  ["away.example", "/x", 302, { location: "https://b.example/?a=b#c" }],
  ["vhost.example", "/", 200, { received: "inner:81 /p" }],
  ["users.example", "/", 401, { "www-authenticate": 'Basic realm="A b"' }],
  ["open.example", "/", 200, { "access-control-allow-origin": "*" }],
])("%s%s: %i with %j", async (host, path, status, headers) => {
  expect(await send(host, path)).toMatchObject({ status, headers });
});

it.each([
  ["https://a.test", true],
  ["https://x.b.test", true],
  ["https://a.test.evil", false],
  ["https://a-test", false],
])("responds to a preflight request from %s: allowed %s", async (origin, isAllowed) => {
  const { headers, status } = await send("cors.example", "/", { method: "OPTIONS", headers: { origin } });
  expect([status, headers["access-control-allow-origin"], headers["access-control-allow-methods"]]).toEqual(
    isAllowed ? [204, origin, "GET, PUT"] : [204, undefined, undefined],
  );
});

const issuerOf = (host: string): Promise<string> =>
  new Promise((resolve, reject) => {
    const socket = connect({ port: ports.https, host: LOCAL, servername: host, rejectUnauthorized: false }, () => {
      resolve(String(socket.getPeerCertificate().issuer.CN));
      socket.destroy();
    });
    socket.on("error", reject);
  });

async function logIn(host: string, user: string, password: string): Promise<number> {
  const authorization = `Basic ${btoa(`${user}:${password}`)}`;
  return (await send(host, "/", { headers: { authorization } })).status;
}

it.each(Object.keys(HASHES))("verifies a password with a %s hash", async (user) => {
  const statuses: number[] = [];
  for (const password of ["wrong", "", PASSWORD, PASSWORD, `${PASSWORD}x`, "wrong"]) {
    statuses.push(await logIn("users.example", user, password));
  }
  expect(statuses).toEqual([401, 401, 200, 200, 401, 401]);
  expect([await logIn("others.example", user, PASSWORD), await logIn("users.example", "other", PASSWORD)]).toEqual([
    401, 401,
  ]);
});

it.each(["slow.example", "both.example"])(
  "limits the password checks for %s, but not its verified clients or other namespaces",
  async (host) => {
    expect(await logIn(host, "slow", PASSWORD)).toBe(200);
    const guesses = Array.from({ length: 30 }, (_, guess) => logIn(host, "fast", String(guess)));
    expect(new Set(await Promise.all(guesses))).toEqual(new Set([401, 429]));
    expect([await logIn(host, "slow", PASSWORD), await logIn("others.example", "other", PASSWORD)]).toEqual([200, 200]);
  },
);

it("sets and removes headers literally, also in a response that fills the buffer", async () => {
  const { body, headers } = await send("headers.example", "/large", { headers: { "x-removed": "1" } });
  expect([body.length, headers["content-security-policy"], headers["received"]]).toEqual([100_000, POLICY, undefined]);
  const received = JSON.parse(String(headers["request"])) as Record<string, string>;
  expect([received["x-added"], received["x-removed"]]).toEqual(["it's 100%", undefined]);
});

const receivedOf = ({ headers }: Answer): Record<string, string> => JSON.parse(String(headers["request"]));

it("accepts 32 kB of headers in both directions, and paths of 8 kB", async () => {
  const cookie = "x".repeat(32_000);
  expect(receivedOf(await send("b.example", "/", { headers: { cookie } }))["cookie"]).toBe(cookie);
  expect((await send("b.example", "/login")).headers["set-cookie"]).toEqual(COOKIES);
  expect((await send("b.example", "/", { headers: { cookie: cookie + cookie } })).status).toBe(400);
  expect((await send("b.example", `/${"x".repeat(8192)}`)).status).toBe(414);
});

it("accepts hundreds of headers in both directions", async () => {
  const answer = await send("b.example", "/many", { headers: MANY });
  expect(answer.headers).toMatchObject(MANY);
  expect(receivedOf(answer)).toMatchObject(MANY);
});

it.each([
  ["/", [], 404],
  ["http://b.example/", ["b.example"], 200],
  ["/", ["closed.example", "b.example"], 400],
  ["http://closed.example/", [], 400],
  ["http://closed.example/", ["b.example"], 400],
  ["http://closed.example@b.example/", ["b.example"], 400],
  ["admin/page", ["admin.example"], 400],
  ["*/../admin", ["admin.example"], 400],
  ["/admin#/../page", ["admin.example"], 400],
])("responds to the target %s with the hosts %j with %i", async (target, hosts, status) => {
  const head = [`GET ${target} HTTP/1.0`, ...hosts.map((host) => `Host: ${host}`)];
  expect(await exchange(LOCAL, `${head.join("\r\n")}\r\n\r\n`)).toContain(` ${status} `);
});

it("passes on only the host that it has routed by over HTTP/2", async () => {
  const session = connectHttp2(`https://${LOCAL}:${ports.https}`, {
    servername: "b.example",
    rejectUnauthorized: false,
  });
  onTestFinished(() => session.destroy());
  const responseTo = async (headers: Record<string, string>): Promise<unknown> =>
    (await once(session.request(headers), "response"))[0];
  expect(await responseTo({ ":authority": "b.example", host: "closed.example" })).toMatchObject({
    received: "b.example undefined",
  });
  expect(await responseTo({ ":authority": "closed.example:80,b.example" })).toMatchObject({ ":status": 400 });
});

it.each([
  ["b.example", ["X_Forwarded_For", "X-Forwarded_Host", "x.real.ip", "X_Scheme", "Forwarded", "Transfer_Encoding"]],
  ["headers.example", ["X_Added", "X_Removed"]],
  ["vhost.example", ["X_Forwarded_Prefix"]],
  ["sso.test", ["X.User", "X.Groups"]],
])("removes other spellings of the headers that it controls for %s", async (host, names) => {
  const headers = { ...Object.fromEntries(names.map((name) => [name, "forged"])), api_key: "kept", verdict: "200" };
  const received = receivedOf(await send(host, "/", { headers }));
  expect(Object.keys(received).filter((name) => received[name] === "forged")).toEqual([]);
  expect(received["api_key"]).toBe("kept");
});

const FORWARDED = { "x-forwarded-for": "192.0.2.7", "x-forwarded-proto": "https", "x-forwarded-host": "outer.test" };

it("replaces the headers about the client, and removes the header Proxy", async () => {
  const received = receivedOf(await send("b.example", "/", { headers: { ...FORWARDED, proxy: "http://evil" } }));
  expect(received).not.toHaveProperty("proxy");
  expect(received).toMatchObject({
    "x-forwarded-for": LOCAL,
    "x-forwarded-host": "b.example",
    "x-forwarded-port": "80",
    "x-forwarded-proto": "http",
    "x-request-id": expect.stringMatching(/^[\da-f]{32}$/),
  });
});

async function statusesOf(host: string, count: number, headers = {}): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) statuses.push((await send(host, "/", { headers })).status);
  return statuses;
}

it("limits the rate of a client for each Ingress, after a burst", async () => {
  const burst = [200, 200, 200, 200, 200, 200, 503, 503];
  expect([await statusesOf("rpm.test", 8), await statusesOf("rpm2.test", 8)]).toEqual([burst, burst]);
  expect(await statusesOf("exempt.test", 8)).not.toContain(503);
  for (const host of ["rates.test", "rps.test"]) expect(await statusesOf(host, 30)).toContain(503);
  await vi.waitFor(async () => expect(await statusesOf("rps.test", 1)).toEqual([200]), { timeout: 5000 });
});

it("serves another namespace while the pods of one do not respond", async () => {
  const pending = Array.from({ length: CAPACITY / 2 }, () => send("b.example", "/held"));
  await vi.waitFor(() => expect(held).toHaveLength(pending.length), { timeout: 10_000 });
  // The exchange ends only if the proxy closes the connection.
  expect(await exchange(LOCAL, "GET / HTTP/1.1\r\nHost: open.example\r\n\r\n")).toContain("for this namespace");
  expect(await statusesOf("next.test", 1)).toEqual([200]);
  for (const response of held.splice(0)) response.end();
  await Promise.all(pending);
  expect(await statusesOf("open.example", 1)).toEqual([200]);
});

/** Opens connections that send `text` and then stay idle. Returns a function that counts the open ones. */
async function openIdle(localAddress: string, count: number, text = ""): Promise<() => number> {
  const sockets = Array.from({ length: count }, () =>
    createConnection({ host: LOCAL, port: ports.http, localAddress }),
  );
  for (const socket of sockets)
    socket
      .on("error", () => undefined)
      .resume()
      .write(text);
  const closed = sockets.map((socket) => new Promise((resolve) => socket.once("close", resolve)));
  // The next test needs an empty proxy, so wait until it has closed its side.
  onTestFinished(async () => {
    for (const socket of sockets) socket.end();
    await Promise.all(closed);
  });
  await Promise.allSettled(sockets.map((socket) => once(socket, "connect")));
  return () => sockets.filter((socket) => !socket.destroyed).length;
}

const PLAIN_REQUEST = "GET / HTTP/1.0\r\nHost: open.example\r\n\r\n";

it.each([
  ["no request", ""],
  ["half a request", "GET / HTTP/1.1\r\nHo"],
])("serves another address while one fills the proxy with connections that send %s", async (_, text) => {
  const early = await openIdle("127.0.0.3", 0.8 * CAPACITY, text);
  expect(await exchange("127.0.0.3", PLAIN_REQUEST)).toContain(" 200 ");
  const late = await openIdle("127.0.0.3", CAPACITY, text);
  await vi.waitFor(() => expect(late()).toBeLessThanOrEqual(0.05 * CAPACITY), { timeout: 10_000 });
  expect(await exchange("127.0.0.4", PLAIN_REQUEST)).toContain(" 200 ");
  expect(early()).toBe(0.8 * CAPACITY);
});

it("keeps the rate limits of a namespace when another loses its entries", async () => {
  for (const host of ["rpm.test", "next.test"]) expect(await statusesOf(host, 8)).toContain(503);
  await haproxy.run(["clear table limits.n"]);
  expect([await statusesOf("rpm.test", 1), await statusesOf("next.test", 1)]).toEqual([[200], [503]]);
});

it("limits the concurrent requests of a client", async () => {
  const first = send("single.test", "/held");
  await vi.waitFor(() => expect(held).toHaveLength(1), { timeout: 5000 });
  expect(await statusesOf("single.test", 1)).toEqual([503]);
  held.pop()!.end();
  await first;
  await vi.waitFor(async () => expect(await statusesOf("single.test", 1)).toEqual([200]), { timeout: 5000 });
});

it.each([
  ["204", 200],
  ["403", 403],
  ["302", 500],
  ["503", 500],
  ["reset", 500],
  ["endless", 500],
])("responds to the verdict %s of an authentication service with %i", async (verdict, status) => {
  expect(await statusesOf("sso.test", 1, { verdict })).toEqual([status]);
});

it("passes on the listed headers of an authentication service, which a client cannot forge", async () => {
  const forged = { "x-user": "root", x_user: "root", "x-groups": "root", "x-original-url": "/public" };
  const answer = await send("sso.test", "/a?b", { method: "DELETE", headers: { verdict: "200", ...forged } });
  const received = receivedOf(answer);
  expect(received["x-user"]).toBe("GET web.n.svc.cluster.local DELETE http://sso.test/a?b");
  expect([received["x_user"], received["x-groups"], received["x-private"]]).toEqual([undefined, undefined, undefined]);
  expect(answer.headers["set-cookie"]).toEqual(["a=1", "b=2"]);
  const head = "POST /form HTTP/1.0\r\nHost: sso.test\r\nVerdict: 200\r\nContent-Length: 4\r\n\r\n";
  expect(await exchange(LOCAL, `${head}body`)).toContain("app /form");
  expect(await statusesOf("sso.test", 1, { verdict: "200", cookie: "x".repeat(30_000) })).toEqual([200]);
});

it("compresses responses if the Ingress enables it", async () => {
  const encodingOf = async (host: string): Promise<unknown> =>
    (await send(host, "/large", { headers: { "accept-encoding": "gzip" } })).headers["content-encoding"];
  expect([await encodingOf("headers.example"), await encodingOf("b.example")]).toEqual(["gzip", undefined]);
});

it("sends unknown hosts to a default backend, but not the hosts of other Ingresses", async () => {
  const one = ingress("z", "z.test", ["/z"]);
  const spec = { ...one.spec, defaultBackend: { service: { name: "web", port: { number: 80 } } } };
  await haproxy.change(filesFor([...INGRESSES, { ...one, spec }], ports.app));
  expect([(await send("unknown.test", "/x")).status, (await send("a.example", "/x")).status]).toEqual([200, 404]);
});

it("redirects hosts with TLS, and serves them over TLS", async () => {
  const redirect = await send("tls.example:8080", "/x?y=z");
  expect([redirect.status, redirect.headers["location"]]).toEqual([308, "https://tls.example/x?y=z"]);
  expect((await send("tls.example", "/x", { secure: true })).body).toBe(`app /x https ${LOCAL}`);
});

it("responds to ACME challenges of hosts with an automatic certificate", async () => {
  const path = "/.well-known/acme-challenge/a_B-1";
  expect(await send("tls.example", path)).toMatchObject({ status: 200, body: `a_B-1.${"t".repeat(43)}` });
  expect((await send("tls.example", `${path}/x`)).status).toBe(308);
  expect((await send("b.example", path)).body).toContain(`app ${path}`);
});

it("limits bodies and sets a cookie for the endpoint", async () => {
  expect((await send("small.example", "/", { headers: { "content-length": "2000" } })).status).toBe(413);
  expect(String((await send("sticky.example", "/")).headers["set-cookie"])).toMatch(/^route=\w+; path=\/; HttpOnly/);
  const [cookie = ""] = String((await send("pinned.example", "/")).headers["set-cookie"]).split(";");
  expect(cookie).toMatch(/^tri-\w+=\w+$/);
  expect((await send("pinned.example", "/", { headers: { cookie } })).headers["set-cookie"]).toBeUndefined();
});

it("changes hosts, paths and certificates without a reload", async () => {
  const change = async (ingresses: readonly Ingress[], ...names: string[]): Promise<void> => {
    const certificates = names.map(async (name) => {
      const { cert, key } = await createCa(name);
      return { pem: cert + key, hosts: ["b.example" as HostPattern, "new.test" as HostPattern] };
    });
    const files = filesFor(ingresses, ports.app, await Promise.all(certificates));
    expect(files.structure).toBe(await haproxy.structure());
    await haproxy.change(files);
    await haproxy.change(files);
  };
  const path = "/a;b,'!d";
  const many = Array.from({ length: 300 }, (_, index) => `/${"long".repeat(20)}${index}`);
  await change([...INGRESSES, ingress("new", "new.test", [path, ...many])], "first");
  expect([(await send("new.test", path)).status, (await send("new.test", many[299]!)).status]).toEqual([200, 200]);
  expect([await issuerOf("new.test"), await issuerOf("tls.example")]).toEqual(["first", "test"]);
  await change([...INGRESSES, ingress("new", "new.test", [String.raw`/v\d+\.x;`])]);
  expect([(await send("new.test", "/v1.x;")).status, (await send("new.test", "/v1ax;")).status]).toEqual([200, 404]);
  await change(INGRESSES, "second");
  expect([(await send("new.test", path)).status, await issuerOf("new.test")]).toEqual([404, "second"]);
  await change(INGRESSES);
  expect([(await send("b.example", "/any")).status, await issuerOf("new.test")]).toEqual([200, "test"]);
});

it("changes endpoints without a reload, and backends with one", async () => {
  const present = await haproxy.servers();
  const slots = [...present].map(
    ([name, old]) => [name, assignSlots(old, [{ ip: LOCAL, port: ports.other }])] as const,
  );
  await haproxy.run(serverCommands(present, new Map(slots)));
  expect((await send("a.example", "/shop")).body).toMatch(/^other /);
  expect(await statusesOf("sso.test", 1, { verdict: "200" })).toEqual([200]);
  await haproxy.run(["set server n::web:80/s2 state maint"]);
  expect(await statusesOf("sso.test", 1, { verdict: "200" }), "no endpoint for auth-url").toEqual([500]);
  const files = filesFor([...INGRESSES, ingress("new", "new.test", ["/"], { "proxy-read-timeout": "9" })], ports.other);
  await configFiles.replace(files, (path) => haproxy.check(path));
  await haproxy.load(files, true, systemClock);
  expect((await send("new.test", "/")).body).toMatch(/^other /);
});

it("changes maps of a cluster without an ACME account or a redirect to HTTPS", async () => {
  const ingresses = ["first", "later"].map((name) => ingress(name, `${name}.test`, ["/"], { "ssl-redirect": "false" }));
  const files = filesFor(ingresses.slice(0, 1), ports.app, [], "");
  await configFiles.replace(files, (path) => haproxy.check(path));
  await haproxy.load(files, true, systemClock);
  await haproxy.change(filesFor(ingresses, ports.app, [], ""));
  expect((await send("later.test", "/")).status).toBe(200);
});

async function trust(ranges: string[], protocol: "x-forwarded" | "proxy"): Promise<void> {
  const settings = { "ingress.trusted-proxies": ranges, "ingress.trusted-proxy-protocol": protocol };
  const files = filesFor(INGRESSES, ports.app, [], "", settings);
  await configFiles.replace(files, (path) => haproxy.check(path));
  await haproxy.load(files, true, systemClock);
}

/** Sends text from a source address. Returns all that the proxy responds. */
async function exchange(localAddress: string, text: string): Promise<string> {
  const socket = createConnection({ host: LOCAL, port: ports.http, localAddress });
  socket.write(text);
  return (await socket.toArray().catch(() => [])).join("");
}

it("takes client and scheme from the headers of a trusted proxy", async () => {
  await trust([LOCAL, "10.0.0.0/8", "2001:db8::/32"], "x-forwarded");
  const clientOf = async (chain: string): Promise<unknown> =>
    receivedOf(await send("b.example", "/", { headers: { "x-forwarded-for": chain } }))["x-real-ip"];
  expect(await clientOf("192.0.2.1, 198.51.100.1, 2001:db8::1, 10.0.0.1")).toBe("198.51.100.1");
  expect(await clientOf("192.0.2.1, 10.0.0.1, unknown")).toBe(LOCAL);
  expect(receivedOf(await send("forced.test", "/", { headers: FORWARDED }))).toMatchObject({
    ...FORWARDED,
    "x-forwarded-port": "443",
  });
  expect([await statusesOf("forced.test", 1), await statusesOf("closed.example", 1, FORWARDED)]).toEqual([
    [308],
    [200],
  ]);
  expect([(await statusesOf("rpm.test", 7, FORWARDED)).at(-1), await statusesOf("rpm.test", 1)]).toEqual([503, [200]]);
  const forged = "GET / HTTP/1.0\r\nHost: closed.example\r\nX-Forwarded-For: 192.0.2.7\r\n\r\n";
  expect(await exchange("127.0.0.2", forged)).toContain(" 403 ");
});

it("counts the requests of an IPv6 /64 together, and those of each IPv4 address apart", async () => {
  await trust([LOCAL], "x-forwarded");
  const lastStatus = async (prefix: string): Promise<unknown> => {
    let statuses: unknown[] = [];
    for (let host = 1; host <= 7; host++)
      statuses = await statusesOf("rpm.test", 1, { "x-forwarded-for": prefix + host });
    return statuses[0];
  };
  expect(await lastStatus("2001:db8:0:1::")).toBe(503);
  expect(await statusesOf("rpm.test", 1, { "x-forwarded-for": "2001:db8:0:2::1" })).toEqual([200]);
  for (const prefix of ["203.0.113.", "::ffff:203.0.113.1"]) expect(await lastStatus(prefix)).toBe(200);
});

it("does not limit the connections of a trusted proxy", async () => {
  await trust(["127.0.0.2"], "x-forwarded");
  const open = await openIdle("127.0.0.2", 0.9 * CAPACITY);
  expect([await exchange("127.0.0.2", PLAIN_REQUEST), open()]).toEqual([
    expect.stringContaining(" 200 "),
    0.9 * CAPACITY,
  ]);
});

it("takes client and scheme from the PROXY protocol of a trusted proxy", async () => {
  await trust(["127.0.0.2"], "proxy");
  const text = "PROXY TCP4 192.0.2.7 192.0.2.1 1234 443\r\nGET / HTTP/1.0\r\nHost: forced.test\r\n\r\n";
  expect(await exchange("127.0.0.2", text)).toContain("app / https 192.0.2.7");
  expect(await exchange(LOCAL, text)).toContain(" 400 ");
  expect(await statusesOf("closed.example", 1, FORWARDED)).toEqual([403]);
});

it("keeps the current files if haproxy rejects new ones", async () => {
  const { current } = configFiles;
  const broken: ProxyFiles = {
    version: "broken",
    structure: "broken",
    files: new Map([["haproxy.cfg", "nonsense\n"]]),
  };
  await expect(configFiles.replace(broken, (path) => haproxy.check(path))).rejects.toThrow("haproxy");
  expect(configFiles.current).toBe(current);
});

it("serves the default certificate for no host that has its own, whatever names it contains", async () => {
  const own = await createCa("own");
  const other = await createCa("tls.example");
  certificate = other.cert + other.key;
  const files = filesFor(INGRESSES, ports.app, [{ pem: own.cert + own.key, hosts: ["*.example" as HostPattern] }]);
  await configFiles.replace(files, (path) => haproxy.check(path));
  await haproxy.load(files, true, systemClock);
  expect([await issuerOf("tls.example"), await issuerOf("other.test")]).toEqual(["own", "tls.example"]);
});

it.each([
  ["an apiserver", true, "kubernetes", 200],
  ["a node of the cluster", true, "node1", 503],
  ["a server of another CA", false, "kubernetes", 503],
])("forwards the requests of the web interface only to an apiserver: %s", async (_, isOwn, name, status) => {
  const own = await createCa("cluster");
  const other = await createCa("cluster");
  const pair = await issue({ ca: isOwn ? own : other, cn: name, sans: [name, LOCAL], server: true });
  const server = createSecureServer(pair, (_, response) => response.end()).listen(0, LOCAL);
  onTestFinished(() => void server.close());
  await once(server, "listening");
  clusterCa = own.cert;
  const ingresses = [webIngress("tri.test", webIngress("former.test", undefined))];
  const files = filesFor(ingresses, (server.address() as AddressInfo).port as Port);
  await configFiles.replace(files, (path) => haproxy.check(path));
  await haproxy.load(files, true, systemClock);
  expect((await send("tri.test", "/api", { secure: true })).status).toBe(status);
  expect((await send("former.test", "/api", { secure: true })).status).toBe(404);
});

it("keeps the web interface open to others while a user holds many watches", async () => {
  const ca = await createCa("cluster");
  const pair = await issue({ ca, cn: "kubernetes", sans: ["kubernetes"], server: true });
  const server = createSecureServer(pair, ({ url }, response) =>
    response.writeHead(200)[url === "/api" ? "end" : "write"]("{}"),
  );
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, LOCAL), "listening");
  clusterCa = ca.cert;
  capacity = 10_000;
  const files = filesFor([webIngress("tri.test", undefined)], (server.address() as AddressInfo).port as Port);
  await configFiles.replace(files, (path) => haproxy.check(path));
  await haproxy.load(files, true, systemClock);
  for (const localAddress of ["127.0.0.2", "127.0.0.3", "127.0.0.4"]) {
    const options = {
      host: LOCAL,
      port: ports.https,
      localAddress,
      ALPNProtocols: ["h2"],
      rejectUnauthorized: false,
    };
    const session = connectHttp2("https://tri.test", { createConnection: () => connect(options) });
    onTestFinished(() => session.destroy());
    for (let i = 0; i < 86; i++) await once(session.request({ ":path": "/api/v1/pods?watch=1" }), "response");
  }
  expect((await send("tri.test", "/api", { secure: true })).status).toBe(200);
});

it("needs few rules for many paths, ranges and origins", () => {
  const list = (length: number, item: (index: number) => string): string[] =>
    Array.from({ length }, (_, index) => item(index));
  const ranges = list(250, (index) => `10.0.0.${index}`).join();
  const large = ingress(
    "large",
    "large.test",
    list(100, (index) => `/p${index}(/|$)(.*)`),
    {
      "rewrite-target": "/$2",
      "whitelist-source-range": ranges,
      "denylist-source-range": ranges,
      "enable-cors": "true",
      "cors-allow-origin": list(150, (index) => `http://a${index}`).join(),
    },
  );
  expect(filesFor([large], ports.app).files.get("haproxy.cfg")!.split("\n").length).toBeLessThan(5_000);
});
