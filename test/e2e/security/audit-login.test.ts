/**
 * Goal: the audit log shows who did what and contains no Secret, and only valid tokens of a configured issuer log in.
 * Method: an OIDC issuer runs in the network namespace of a server. The files of the manual configure the cluster.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { type KeyObject, generateKeyPairSync, randomBytes, sign } from "node:crypto";
import { once } from "node:events";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { createCa, issue } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";
import { type Any, apiRequest } from "../api-request.ts";
import {
  CLUSTER,
  type ClusterStatus,
  ROOT,
  adminCredentials,
  ensureCluster,
  freshNamespace,
  kubectl,
  leaveNamespace,
  livePods,
  triOk,
} from "../cluster.ts";
import { eventually, expectThat } from "../process.ts";

const NAMESPACE = "audit97";
const CONFIGMAPS = `/api/v1/namespaces/${NAMESPACE}/configmaps`;
const RUN = randomBytes(4).toString("hex");
const EMAIL = `alice-${RUN}@example.org`;
const ALICE = `oidc:${EMAIL}`;
const PASSWORD = randomBytes(12).toString("hex");

const newKey = () => generateKeyPairSync("rsa", { modulusLength: 2048 });
const KEY = newKey();

const ISSUER_SCRIPT = `
const { url, tls, keys } = JSON.parse(process.env.ISSUER);
const { hostname, port } = new URL(url);
require("node:https")
  .createServer(tls, (q, a) => a.end(JSON.stringify(q.url === "/keys" ? { keys } : { issuer: url, jwks_uri: url + "/keys" })))
  .listen(port, hostname, () => console.log("listening"));
process.stdin.on("end", () => process.exit()).resume();`;

let cluster: ClusterStatus;
let issuer: ChildProcess | undefined;
let url: string;

function tokenOf(change: object = {}, key: KeyObject = KEY.privateKey, alg = "RS256"): string {
  const claims = { iss: url, aud: "trireme", email: EMAIL, groups: ["developers"], exp: Date.now() / 1000 + 900 };
  const parts = [
    { alg, kid: "1" },
    { ...claims, ...change },
  ];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${alg === "none" ? "" : sign("sha256", Buffer.from(signed), key).toString("base64url")}`;
}

async function statusAs(token: string, path: string, body?: object, server = cluster.servers[0]!): Promise<number> {
  const { ca } = await adminCredentials();
  const request = { method: body ? "POST" : "GET", path, body, headers: { authorization: `Bearer ${token}` } };
  return (await apiRequest(server.endpoints.https, { ca }, { ...request, timeoutMs: 60_000 })).status;
}

function yamlOf(page: string, kind: string): Any {
  const blocks = [...readFileSync(join(ROOT, "docs/reference", page), "utf8").matchAll(/```yaml\n(.*?)```/gs)];
  return blocks.map(([, text]) => parse(text!)).find((document) => document.kind === kind);
}

function configure(data: Record<string, string | null>): Promise<string> {
  return kubectl("-n", "kube-system", "patch", "configmap", "trireme-settings", "-p", JSON.stringify({ data }));
}

async function audit(...args: string[]): Promise<Any[]> {
  const lines = (await triOk("audit", "-o", "json", ...args)).split("\n").filter((line) => line !== "");
  return lines.map((line) => JSON.parse(line));
}

beforeAll(async () => {
  cluster = await ensureCluster();
  await freshNamespace(NAMESPACE);
  const { address, netns } = cluster.servers[0]!;
  url = `https://${address}:18443`;
  const ca = await createCa("test issuer");
  const tls = await issue({ ca, cn: "issuer", sans: [address], server: true });
  const keys = [{ ...KEY.publicKey.export({ format: "jwk" }), kid: "1" }];
  issuer = spawn("nsenter", [`--net=/run/netns/${netns}`, process.execPath, "-e", ISSUER_SCRIPT], {
    env: { ...process.env, ISSUER: JSON.stringify({ url, tls, keys }) },
    stdio: ["pipe", "pipe", "inherit"],
  });
  await once(issuer.stdout!, "data");
  const config = yamlOf("users.md", "AuthenticationConfiguration");
  Object.assign(config.jwt[0].issuer, { url, certificateAuthority: ca.cert });
  await configure({ "authentication.config": stringify(config) });
  await kubectl(
    "-n",
    NAMESPACE,
    "create",
    "rolebinding",
    "developers",
    "--clusterrole=edit",
    "--group=oidc:developers",
  );
  for (const server of cluster.servers) {
    await eventually(`${server.name} accepts the token`, async () => {
      const status = await statusAs(tokenOf(), CONFIGMAPS, undefined, server);
      expectThat(status === 200, `status ${status}`);
    });
  }
});

afterAll(async () => {
  issuer?.kill();
  await configure({ "authentication.config": null, "audit.policy": null });
  await leaveNamespace(NAMESPACE);
});

describe("login by OIDC", () => {
  it.each([
    ["another audience", () => tokenOf({ aud: "other" })],
    ["another issuer", () => tokenOf({ iss: "https://other.example.org" })],
    ["the signature of another key", () => tokenOf({}, newKey().privateKey)],
    ["no signature", () => tokenOf({}, KEY.privateKey, "none")],
    ["an expiry in the past", () => tokenOf({ exp: Date.now() / 1000 - 5 })],
    ["no expiry", () => tokenOf({ exp: undefined })],
  ])("refuses a token with %s", async (_, token) => {
    expect(await statusAs(token(), CONFIGMAPS)).toBe(401);
  });

  it("grants nothing for the claim system:masters", async () => {
    expect(await statusAs(tokenOf({ groups: ["system:masters"] }), "/api/v1/nodes")).toBe(403);
  });
});

describe("the audit log", () => {
  it("has a write at each server, with its user", async () => {
    for (const server of cluster.servers) {
      expect(await statusAs(tokenOf(), CONFIGMAPS, { metadata: { name: server.name } }, server)).toBe(201);
    }
    const events = await audit("configmaps", "--user", ALICE, "--verb", "create", "-n", NAMESPACE);
    expect(events.map(({ objectRef, annotations }) => [objectRef.name, annotations["trireme.dev/server"]])).toEqual(
      cluster.servers.map(({ name }) => [name, name]),
    );
  });

  it("has an exec with its command", async () => {
    const [pod] = await livePods("app=hello");
    await kubectl("exec", pod.metadata.name, "--", "busybox", "echo", RUN);
    const { username } = JSON.parse(await kubectl("auth", "whoami", "-o", "json")).status.userInfo;
    const events = (await audit("pods/exec", pod.metadata.name)).filter(({ requestURI }) => requestURI.includes(RUN));
    expect(events[0]).toMatchObject({ stage: "ResponseStarted", user: { username }, responseStatus: { code: 101 } });
    expect(await triOk("audit", "pods/exec", "--since", "10m")).toContain(`/exec: busybox echo ${RUN}`);
  });

  it("has refused requests, and is closed to other users", async () => {
    expect(await statusAs(tokenOf(), `/api/v1/nodes/${RUN}`)).toBe(403);
    expect(await statusAs("forged", `/api/v1/nodes/${RUN}`)).toBe(401);
    expect((await audit("nodes", RUN, "--refused")).map(({ user }) => user.username)).toEqual([
      ALICE,
      "system:anonymous",
    ]);
    expect(await statusAs(tokenOf(), "/trireme/v1/audit")).toBe(403);
  });

  it("has none of the cluster's own leases", async () => {
    expect(await audit("leases", "--verb", "update", "-n", "kube-node-lease", "--since", "30s")).toEqual([]);
  });

  it("has the read of a Secret, but neither its content nor the token, also with a policy that logs bodies", async () => {
    await configure({ "audit.policy": stringify(yamlOf("audit.md", "Policy")) });
    const token = tokenOf();
    const secrets = `/api/v1/namespaces/${NAMESPACE}/secrets`;
    await statusAs(token, CONFIGMAPS);
    expect(await statusAs(token, CONFIGMAPS, { metadata: { name: RUN }, data: { key: "value" } })).toBe(201);
    expect(await statusAs(token, secrets, { metadata: { name: RUN }, stringData: { key: PASSWORD } })).toBe(201);
    expect(await statusAs(token, `${secrets}/${RUN}`)).toBe(200);
    expect(await audit("--user", ALICE, "--limit", "3")).toMatchObject([
      { verb: "create", level: "Request", requestObject: { data: { key: "value" } } },
      { verb: "create", level: "Metadata", objectRef: { resource: "secrets", name: RUN } },
      { verb: "get", level: "Metadata", objectRef: { resource: "secrets", name: RUN } },
    ]);
    const dir = `/var/lib/trireme/${CLUSTER}/hosts/${cluster.servers[0]!.name}/audit`;
    const written = readdirSync(dir)
      .map((file) => readFileSync(join(dir, file), "utf8"))
      .join("");
    expect([ALICE, PASSWORD, btoa(PASSWORD), token].filter((text) => written.includes(text))).toEqual([ALICE]);
  });
});
