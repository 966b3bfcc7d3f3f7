/**
 * Goal: a project behind Traefik works without Traefik, and its restrictions hold. Method: apply it, send requests to a
 * node, change the password, and apply a restriction that cannot be enforced.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, get as getHttp } from "node:http";
import { get as getHttps } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ensureCluster, freshNamespace, getJson, kubectl, leaveNamespace, tri } from "../cluster.ts";
import { eventually } from "../process.ts";

const PROJECT = "proxied";
const HOST = "proxied.localhost";
const dir = mkdtempSync(join(tmpdir(), "proxied-"));
/** The hashes of the passwords "first" and "second". */
const FIRST = "$apr1$trireme$vSczzuBVyb5j7zJ6NGzhW1";
const SECOND = "$apr1$trireme$ktFerOp7ThyUheVQBfr6P0";

const compose = (restriction: string): string => `
services:
  traefik:
    image: traefik:v3
    command:
      - --providers.docker.exposedByDefault=false
      - --entrypoints.web.address=:80
      - --entrypoints.web.http.redirections.entrypoint.to=websecure
      - --entrypoints.websecure.address=:443
    networks: { default: { aliases: [inside.test] } }
    ports: ["80:80", "443:443"]
    volumes: [/var/run/docker.sock:/var/run/docker.sock:ro, certificates:/certificates]
    labels:
      - traefik.enable=true
      - traefik.http.middlewares.auth.${restriction.replaceAll("$", "$$$$")}
  web:
    image: trireme.local/hello:1
    depends_on: [traefik]
    labels:
      - traefik.enable=true
      - traefik.http.routers.web.rule=Host(\`${HOST}\`) || Host(\`www.${HOST}\`)
      - traefik.http.routers.web.priority=1
      - traefik.http.routers.web.middlewares=www,secure
      - traefik.http.middlewares.www.redirectregex.regex=^https://www\\.(.+)
      - traefik.http.middlewares.www.redirectregex.replacement=https://$$1
      - traefik.http.middlewares.secure.headers.stsSeconds=600
  admin:
    image: trireme.local/hello:2
    labels:
      - traefik.enable=true
      - traefik.http.routers.admin.rule=Host(\`${HOST}\`) && PathPrefix(\`/admin\`)
      - traefik.http.routers.admin.middlewares=auth@docker,strip
      - traefik.http.middlewares.strip.stripprefix.prefixes=/admin
      - traefik.http.services.admin.loadbalancer.server.port=8080
volumes: { certificates: }
`;

function apply(restriction: string) {
  writeFileSync(join(dir, "compose.yaml"), compose(restriction));
  return tri(["apply", "-p", PROJECT, "-f", join(dir, "compose.yaml")], { timeoutMs: 180_000 });
}

let node = "";

function send(url: string, auth?: string): Promise<Pick<IncomingMessage, "headers" | "statusCode"> & { body: string }> {
  const { host, pathname: path, protocol } = new URL(url);
  const options = {
    host: node,
    path,
    auth,
    headers: { host },
    agent: false,
    rejectUnauthorized: false,
    signal: AbortSignal.timeout(10_000),
  };
  return new Promise((resolve, reject) => {
    (protocol === "https:" ? getHttps : getHttp)(options, (response) => {
      const { headers, statusCode } = response;
      response.toArray().then((parts) => resolve({ headers, statusCode, body: parts.join("") }), reject);
    }).on("error", reject);
  });
}

const adminStatus = async (auth?: string) => (await send(`https://${HOST}/admin/healthz`, auth)).statusCode;

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(PROJECT);
}, 300_000);

afterAll(async () => {
  rmSync(dir, { recursive: true });
  await leaveNamespace(PROJECT);
});

it("leaves Traefik out, and serves its routes with their middlewares", async () => {
  const { code, stderr, stdout } = await apply(`basicauth.users=ada:${FIRST}`);
  expect(code, stderr).toBe(0);
  expect(stderr).toContain("left out: it needs the Docker socket");
  expect(stdout.match(/^https:\/\/proxied\.localhost\S*/gm)).toEqual([expect.stringMatching(/localhost(?::\d+)?\/$/)]);
  const { items } = await getJson("deployments,statefulsets,persistentvolumeclaims", "-n", PROJECT);
  expect(items.map(({ metadata }: { metadata: { name: string } }) => metadata.name)).toEqual(["admin", "web"]);

  await eventually("all routes are served", async () => {
    node = (await getJson("ingresses", "web", "-n", PROJECT)).status.loadBalancer.ingress[0].ip;
    expect(await send(`https://${HOST}/cgi-bin/env`)).toMatchObject({
      body: expect.stringContaining("VERSION=1"),
      headers: { "strict-transport-security": "max-age=600" },
    });
    expect((await send(`https://${HOST}/admin/cgi-bin/env`, "ada:first")).body).toContain("VERSION=2");
    expect((await send(`https://www.${HOST}/a`)).headers.location).toBe(`https://${HOST}/a`);
  });
  expect([await adminStatus(), await adminStatus("ada:second")]).toEqual([401, 401]);
  expect((await send(`http://${HOST}/admin`)).headers.location).toBe(`https://${HOST}/admin`);
}, 240_000);

it("lets containers reach the routes by the names of Traefik, which commands explain", async () => {
  for (const name of ["traefik", "inside.test"]) {
    const script = String.raw`(printf 'GET / HTTP/1.0\r\nHost: ${HOST}\r\n\r\n'; sleep 2) | busybox nc ${name} 80`;
    await eventually(`${name} is served`, async () => {
      expect(await kubectl("exec", "-n", PROJECT, "deploy/web", "--", "sh", "-c", script)).toContain(
        `https://${HOST}/`,
      );
    });
  }
  expect((await tri(["restart", "-n", PROJECT, "traefik"])).stderr).toContain("traefik is left out");
}, 240_000);

it("replaces a password that has been verified", async () => {
  const { code, stderr } = await apply(`basicauth.users=ada:${SECOND}`);
  expect(code, stderr).toBe(0);
  await eventually("only the new password works", async () => {
    expect([await adminStatus("ada:first"), await adminStatus("ada:second")]).toEqual([401, 200]);
  });
}, 240_000);

it("stops at a restriction that it cannot enforce", async () => {
  const { code, stderr } = await apply("forwardauth.address=http://sso");
  expect([code === 0, stderr]).toEqual([false, expect.stringContaining("router admin would be open to everyone")]);
  expect([await adminStatus(), await adminStatus("ada:second")]).toEqual([401, 200]);
});

it("stops a release that removes the password", async () => {
  const { code, stderr } = await apply("compress=true");
  expect([code === 0, stderr]).toEqual([false, expect.stringContaining(`${HOST}/admin would lose its password`)]);
  expect(await adminStatus()).toBe(401);
});
