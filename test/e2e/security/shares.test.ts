/**
 * Goal: while one tenant exhausts what namespaces share (docs/reference/internals/fairness.md), another one deploys, serves and finds its
 * audit entries. Method: two users with the role `edit`, whose pods are on one node. The attacks add up.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { Agent, request } from "node:https";
import type { Socket } from "node:net";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { PrivateRegistry, StalledRegistry } from "../../integration/registry.ts";
import { apiRequest } from "../api-request.ts";
import {
  type ClusterStatus,
  adminCredentials,
  ensureCluster,
  freshNamespace,
  inHost,
  kubectl,
  leaveNamespace,
  livePods,
  triOk,
} from "../cluster.ts";
import { eventually, must } from "../process.ts";
import { apis, core } from "./edit-role.ts";

const GREEDY = "shares-greedy";
const MODEST = "shares-modest";
const PORTS = { [GREEDY]: 8561, [MODEST]: 8562 };
const HELLO = "trireme.local/hello:1";
const STARTED = new Date().toISOString();
const TIMEOUT = { timeout: 90_000 };

const tokens = new Map<string, string>();
const sockets = new Set<Socket>();
const agent = new Agent({ keepAlive: true });
let node: ClusterStatus["nodes"][number];
let server: string;
let ca: Buffer;
let registry: PrivateRegistry;
let image: string;
let stalled: StalledRegistry;

const bearer = (tenant: string) => ({ authorization: `Bearer ${tokens.get(tenant)}` });

async function create(tenant: string, path: string, body: object): Promise<void> {
  const options = { method: "POST", path, body, headers: bearer(tenant), timeoutMs: 60_000 };
  const response = await apiRequest(server, { ca }, options);
  expect(response.status, response.body.message).toBe(201);
}

/** Returns the status of a request. An upgraded connection stays open. */
function statusOf(tenant: string, path: string, headers: Record<string, string> = {}): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(`https://${server}${path}`, { agent, ca, headers: { ...bearer(tenant), ...headers } })
      .on("response", (response) => response.resume().on("end", () => resolve(response.statusCode)))
      .on("upgrade", (response, socket) => {
        sockets.add(socket.on("error", () => undefined).resume());
        resolve(response.statusCode);
      })
      .on("error", reject)
      .end();
  });
}

function deploy(tenant: string, name: string, from: string, replicas = 1, host = node.name): Promise<void> {
  const labels = { app: name };
  const spec = {
    containers: [{ name, image: from, imagePullPolicy: from === HELLO ? "Never" : "Always" }],
    imagePullSecrets: [{ name: "login" }],
    nodeSelector: { "kubernetes.io/hostname": host },
    terminationGracePeriodSeconds: 1,
  };
  return create(tenant, apis("apps/v1", tenant, "deployments"), {
    metadata: { name },
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  });
}

async function podPath(tenant: string, app: string): Promise<string> {
  await kubectl("-n", tenant, "rollout", "status", `deployment/${app}`);
  return core(tenant, `pods/${(await livePods(`app=${app}`, tenant))[0].metadata.name}`);
}

const curl = (address: string) => inHost(node.netns, "curl", ["-sfm5", `http://${address}/`]);

/** Deploys a pulled image as the modest tenant, and requests its pod and its published port. */
async function expectService(name: string): Promise<void> {
  await deploy(MODEST, name, image);
  const pod = await podPath(MODEST, name);
  await expect.poll(() => statusOf(MODEST, `${pod}:8080/proxy/`), TIMEOUT).toBe(200);
  for (const host of [node.address, "[::1]"]) expect(await curl(`${host}:${PORTS[MODEST]}`)).toMatchObject({ code: 0 });
  const entries = () => triOk("audit", "deployments", "-n", MODEST, "--verb=create", "--since", STARTED, "-o", "json");
  for (const one of [name, "web"]) await expect.poll(entries, TIMEOUT).toContain(`"name":"${one}"`);
}

function setRegistries(value: string | null): Promise<string> {
  const patch = JSON.stringify({ data: { "images.registries": value } });
  return kubectl("-n", "kube-system", "patch", "configmap", "trireme-settings", "--type=merge", "-p", patch);
}

beforeAll(async () => {
  const { nodes, servers } = await ensureCluster();
  node = nodes[0]!;
  server = servers[0]!.endpoints.https.replace("https://", "");
  ({ ca } = await adminCredentials());
  registry = await PrivateRegistry.start(node.address, 5446, node.netns);
  image = await registry.push(
    (...args) => must("ctr", ["-a", node.criSocket, "-n", "k8s.io", ...args]),
    HELLO,
    "app:1",
  );
  const [route] = JSON.parse(await must("ip", ["-json", "route", "get", node.address]));
  stalled = await StalledRegistry.start(route.prefsrc);
  await setRegistries(`http://${stalled.address}\n${registry.address}\n${registry.ca}`);
  for (const [tenant, port] of Object.entries(PORTS)) {
    await freshNamespace(tenant);
    await kubectl("-n", tenant, "create", "serviceaccount", "dev");
    await kubectl("-n", tenant, "create", "rolebinding", "dev", "--clusterrole=edit", `--serviceaccount=${tenant}:dev`);
    tokens.set(tenant, (await kubectl("-n", tenant, "create", "token", "dev")).trim());
    await create(tenant, core(tenant, "secrets"), {
      metadata: { name: "login" },
      type: "kubernetes.io/dockerconfigjson",
      stringData: { ".dockerconfigjson": registry.dockerConfig() },
    });
    await deploy(tenant, "web", HELLO);
    const spec = { type: "LoadBalancer", selector: { app: "web" }, ports: [{ port, targetPort: 8080 }] };
    const metadata = { name: "web", annotations: { "trireme.dev/ipv6-ports": String(port) } };
    await create(tenant, core(tenant, "services"), { metadata, spec });
    await eventually("the port is published", async () =>
      expect(await curl(`[::1]:${port}`)).toMatchObject({ code: 0 }),
    );
  }
}, 400_000);
afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  agent.destroy();
  stalled?.stop();
  await registry?.stop();
  await setRegistries(null);
  for (const tenant of [GREEDY, MODEST]) await leaveNamespace(tenant);
});

it("stalled pulls", async () => {
  for (let i = 0; i < 4; i++) await deploy(GREEDY, `stalled${i}`, `${stalled.address}/app:${i}`);
  await expect.poll(() => stalled.pulls, TIMEOUT).toBe(3);
  await expectService("beside-pulls");
});

it("streams into pods", async () => {
  const headers = { connection: "Upgrade", upgrade: "SPDY/3.1", "x-stream-protocol-version": "portforward.k8s.io" };
  const pod = await podPath(GREEDY, "web");
  for (let i = 0; i < 128; i++) expect(await statusOf(GREEDY, `${pod}/portforward`, headers)).toBe(101);
  expect(await statusOf(GREEDY, `${pod}/portforward`, headers)).toBe(429);
  expect(await statusOf(MODEST, `${await podPath(MODEST, "web")}/portforward`, headers)).toBe(101);
});

it("work for the controllers and the scheduler, and its events", async () => {
  await Promise.all(Array.from({ length: 20 }, (_, i) => deploy(GREEDY, `pending${i}`, HELLO, 25, "none")));
  await expectService("beside-pods");
  await expect.poll(() => kubectl("-n", MODEST, "get", "events"), TIMEOUT).toMatch(/Scheduled +pod\/beside-pods/);
});

it("3,500 large refused requests", async () => {
  // JSON escapes each backslash, which doubles the size of the audit event.
  const path = `${core(MODEST, "secrets")}?padding=${"\\".repeat(16_000)}`;
  const flood = async (): Promise<void> => {
    for (let i = 0; i < 875; i++) expect(await statusOf(GREEDY, path)).toBe(403);
  };
  await Promise.all(Array.from({ length: 4 }, flood));
  await expectService("beside-refusals");
}, 300_000);

it("2,100 idle connections to a published port", async () => {
  const script = `for (let i = 0; i < 2100; i++)
      await new Promise((done) => net.connect(${PORTS[GREEDY]}, "::1", done).on("error", done).setTimeout(100, done));
    console.log("connected");
    process.stdin.resume().on("end", () => process.exit());`;
  const args = [`--net=/run/netns/${node.netns}`, process.execPath, "--input-type=module", "-e", script];
  const client = spawn("nsenter", args, { stdio: ["pipe", "pipe", "inherit"] });
  onTestFinished(() => void client.kill());
  await once(client.stdout, "data");
  await expectService("beside-connections");
}, 400_000);
