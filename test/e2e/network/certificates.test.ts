/**
 * Goal: each host name gets its certificate, and the keys beside `x-trireme.host` act.
 * Method: a cluster of its own, Pebble, and Knot behind a stale cache. The steps run in order.
 */
import type { ChildProcess } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type Pebble, startPebble } from "@trireme/fixtures";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { type Any, type ClusterStatus, kubectl, ownCluster, useKubeconfig } from "../cluster.ts";
import { eventually, must, within } from "../process.ts";
import { AUTHORITY, PORT, addAddress, startNameServers } from "./knot.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 480_000 });

const HOOK = `#!/bin/sh
[ "$ACTION" = add ] && verb=add || verb=del
knsupdate <<END
server ${AUTHORITY}
zone example.test.
$verb $RECORD_NAME. 60 TXT "$RECORD_VALUE"
send
END
`;

const home = mkdtempSync(join(tmpdir(), "trireme-certificates-"));
const roots = join(home, "roots.pem");
const tri = ownCluster("acme", { cwd: home });
let cluster: ClusterStatus;
let pebble: Pebble | undefined;
let nameServers: ChildProcess[] = [];

const point = (host: string) => addAddress(cluster.servers[0]!, host, cluster.nodes[0]!.address);
const shows = (line: RegExp) =>
  eventually("status shows it", async () => expect(await tri("status", "", tmpdir()).catch(String)).toMatch(line));
const secretsOf = (project: string) => kubectl("get", "secrets", "-n", project, "-o", "name");

function deploy(name: string, keys: object, replicas = 1): Promise<string> {
  const web = { image: "trireme.local/hello:1", deploy: { replicas }, "x-trireme": { port: 8080, ...keys } };
  writeFileSync(join(home, "compose.yaml"), JSON.stringify({ name, services: { web } }));
  return tri("apply");
}

/** Returns a node's response with its headers. Throws unless the certificate is trusted. */
function visit(url: string, options: readonly string[] = [], node = 0): Promise<string> {
  const route = ["--noproxy", "*", "--connect-to", `::${cluster.nodes[node]!.address}:`];
  return must("curl", ["-sSi", "-m", "10", "--cacert", roots, ...route, ...options, `https://${url}`]);
}

const responds = (url: string, status: number, options: readonly string[] = []) =>
  within(120_000, `${url} responds`, async () => expect(await visit(url, options)).toContain(`HTTP/2 ${status}`));

async function failedOrders(host: string): Promise<number> {
  const events: Any[] = JSON.parse(await kubectl("get", "events", "-n", "shop", "-o", "json")).items;
  const failures = events.filter(
    ({ reason, related }) => reason === "CertificateFailed" && related?.name === `${host}-tls`,
  );
  return failures.reduce((sum, { count = 1 }) => sum + count, 0);
}

/** Stores a self-signed certificate as the secret ORIGIN, and returns its file. */
async function storeCertificate(host: string): Promise<string> {
  const request = `req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=origin -addext subjectAltName=DNS:${host}`;
  await must("openssl", request.split(" "), { cwd: home });
  await tri("secret set ORIGIN -p moved", ["cert", "key"].map((file) => readFileSync(join(home, file))).join(""));
  return join(home, "cert");
}

beforeAll(async () => {
  await tri("up --servers 1 --nodes 2");
  cluster = JSON.parse(await tri("status -o json"));
  useKubeconfig(cluster.kubeconfig);
  const server = cluster.servers[0]!;
  nameServers = await startNameServers(server, home);
  const [{ prefsrc }] = JSON.parse(await must("ip", ["-json", "route", "get", server.address]));
  pebble = await startPebble(prefsrc, { nameServer: `${server.address}:${PORT}`, validitySeconds: 90 * 86_400 });
  writeFileSync(roots, await pebble.root());
  const data = { "ingress.acme-directory": pebble.directory, "ingress.acme-ca": pebble.ca };
  await kubectl("patch", "configmap", "trireme-settings", "-n", "kube-system", "-p", JSON.stringify({ data }));
});

afterAll(async () => {
  for (const child of nameServers) child.kill("SIGKILL");
  await pebble?.stop();
  await tri("down --purge");
  rmSync(home, { recursive: true });
});

it("one dead name stops no other", async () => {
  await point("shop.example.test");
  await point("www.example.test");
  const host = ["shop.example.test", "dead.example.test", "late.example.test"];
  await deploy("shop", { host, redirect_from: "www.example.test", balancing: "sticky" }, 3);
  await responds("shop.example.test", 200);
  await shows(/dead.example.test +Pending +.* has no public address[^]*shop.example.test +Valid +until/);
});

// The controller's unit test lets hours pass. Here, the next blind order is 30 minutes away.
it("a certificate arrives within two minutes of a late change of DNS", async () => {
  await eventually("the first order has failed", async () => expect(await failedOrders("late.example.test")).toBe(1));
  await point("late.example.test");
  await responds("late.example.test", 200);
  expect(await failedOrders("late.example.test")).toBe(1);
});

it("a wildcard serves a preview and a copy, without an order or a key in their projects", async () => {
  await tri("cluster set ingress.acme-dns-names=*.shop.example.test");
  await shows(/\*.shop.example.test +Pending +.*the DNS hook .* does not exist/);
  writeFileSync(join(dirname(cluster.kubeconfig), "hosts", cluster.servers[0]!.name, "hooks/dns"), HOOK, {
    mode: 0o750,
  });
  // A change of the settings ends the backoff.
  await tri("cluster set ingress.acme-email=admin@example.test");
  await shows(/\*.shop.example.test +Valid/);
  await point("pr-1.shop.example.test");
  await deploy("pr-1", { host: "pr-1.shop.example.test" });
  await tri("clone shop trial");
  for (const project of ["pr-1", "trial"]) {
    await responds(`${project}.shop.example.test`, 200);
    await shows(new RegExp(`${project}.shop.example.test +Valid .* the cluster's certificate`));
    expect(await secretsOf(project)).not.toMatch(/tls|acme/);
  }
});

it("www redirects with a certificate of its own", async () => {
  await responds("www.example.test", 308);
  expect(await visit("www.example.test/a?b")).toContain("location: https://shop.example.test/a?b");
});

it("all nodes send a client to the same pod, by its cookie", async () => {
  const from = (node: number, cookie = "a=b") => visit("shop.example.test", ["-b", cookie], node);
  const podOf = (response: string): string => /web-[\w-]+/.exec(response)![0];
  const podsAt = (node: number, cookie?: string) =>
    Promise.all(Array.from({ length: 16 }, () => from(node, cookie).then(podOf)));
  for (const node of [0, 1])
    await eventually("clients are spread", async () => expect(new Set(await podsAt(node)).size).toBeGreaterThan(1));
  const first = await from(0);
  const cookie = /set-cookie: ([^;]+)/.exec(first)![1];
  expect(new Set(await podsAt(1, cookie))).toEqual(new Set([podOf(first)]));
  await kubectl("delete", "pod", podOf(first), "-n", "shop");
  await eventually("the client has a new pod", async () => expect(await from(1, cookie)).toMatch(/ 200[^]*set-cookie/));
});

it("a password stops neither the release nor the challenge, and fails closed", async () => {
  const host = "staging.example.test";
  const login = ["-u", "ada:open: sesame"];
  await point(host);
  await tri("secret set LOGIN -p staging", login[1]);
  await deploy("staging", { host, password: "LOGIN" });
  await responds(host, 200, login);
  expect(await visit(host)).toContain("HTTP/2 401");
  expect(await visit(host, ["-u", "ada:open"])).toContain("HTTP/2 401");
  await expect(tri("secret set LOGIN -p staging", "no name")).rejects.toThrow("NAME:PASSWORD");
  await expect(tri("secret remove LOGIN -p staging")).rejects.toThrow("ingress web uses LOGIN");
  await tri("secret remove LOGIN -p staging --force");
  await responds(host, 503, login);
});

it("a stored certificate takes precedence over the wildcard, and one for other names is reported", async () => {
  const file = await storeCertificate("moved.shop.example.test");
  await deploy("moved", { host: ["moved.shop.example.test", "other.example.test"], certificate: "ORIGIN" });
  await expect(tri("secret set ORIGIN -p moved", readFileSync(file, "utf8"))).rejects.toThrow("private key");
  await responds("moved.shop.example.test", 200, ["--cacert", file]);
  await expect(storeCertificate("unrelated.example.test")).rejects.toThrow("certificate for moved.shop.example.test");
  await shows(/other.example.test +Invalid +the secret origin has a certificate for other names/);
  await expect(storeCertificate("other.example.test")).rejects.toThrow("without moved.shop.example.test");
  await deploy("moved", { host: "other.example.test", certificate: "ORIGIN" });
  await responds("other.example.test", 200, ["--cacert", await storeCertificate("other.example.test")]);
});
