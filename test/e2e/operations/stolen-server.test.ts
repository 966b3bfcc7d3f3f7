/**
 * Goal: the certificates of a removed server open nothing, and after `tri cluster certs rotate --all` neither does
 * anything that can be made from its disk. Method: a copy of its folder tries each port of the other machines.
 */
import { cpSync, readFileSync, rmSync } from "node:fs";
import { get as httpsGet } from "node:https";
import { connect } from "node:tls";
import { credentials } from "@grpc/grpc-js";
import { type NatsCredentials, createNatsBus } from "@trireme/bus";
import { contextSettings, loadKubeconfig } from "@trireme/client";
import { createServerIdentities, readHostFile } from "@trireme/machine";
import { GRPC_TO_ADDRESS, leavesIn, readKeyPair } from "@trireme/pki";
import { MaintenanceClient } from "@trireme/proto/etcdserverpb/rpc";
import { NodeServiceClient } from "@trireme/proto/trireme/node/v1/node";
import { PeerServiceClient } from "@trireme/proto/trireme/raft/v1/raft";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Any, CLUSTER, type ClusterStatus, ROOT, kubectlPath } from "../cluster.ts";
import { Machines } from "../machines.ts";
import { must, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-rob`;
const DIR = `/var/lib/trireme/${NAME}`;
const OWNER = `${DIR}/hosts/server1`;
const STOLEN = `${DIR}/stolen`;
const FORGED = `${DIR}/forged`;
const TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token";
const machines = new Machines(NAME);
const read = (path: string): string => readFileSync(path, "utf8");
let server = "";
let node = "";
let clusterId = 0n;
let peerId = 0n;

async function kubectl(...args: string[]): Promise<string> {
  return must(await kubectlPath(), [`--kubeconfig=${DIR}/admin.kubeconfig`, `--cache-dir=${DIR}/kube-cache`, ...args]);
}

const onOwner = (...args: string[]) =>
  must(`${ROOT}/tri`, [...args, "--data-dir", OWNER], { cwd: ROOT, timeoutMs: 400_000 });

/** Runs the rotation of docs/reference/recovery.md. */
function rotate(...flags: string[]): Promise<string> {
  const section = read(`${ROOT}/docs/reference/recovery.md`).split("\n## A stolen server\n")[1]!;
  const command = /^tri (cluster certs rotate .*?) *(?:#|$)/m.exec(section)![1]!.split(" ");
  return must(`${ROOT}/tri`, [...command, ...flags, "--yes", "--cluster", NAME], { cwd: ROOT, timeoutMs: 600_000 });
}

/** Requests a page. The thief trusts any server. Returns 0 if the connection is closed. */
function statusOf(url: string, identity: object): Promise<number> {
  return new Promise((resolve) => {
    const options = { ...identity, rejectUnauthorized: false, agent: false };
    httpsGet(url, options, (response) => resolve(response.resume().statusCode!)).on("error", () => resolve(0));
  });
}

const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token.trim()}` } });

/** Returns the doors that the certificates and credentials in the folder of a server open. */
async function openDoors(dir: string): Promise<string[]> {
  const pair = (name: string) => readKeyPair(`${dir}/pki`, name);
  const page = async (url: string, name: string) => (await statusOf(`https://${url}`, pair(name))) === 200;
  const trusted = (ca: string) => read(`${OWNER}/pki/${ca}.crt`);
  const grpc = (ca: string, name: string) =>
    credentials.createSsl(Buffer.from(trusted(ca)), Buffer.from(pair(name).key), Buffer.from(pair(name).cert), {
      // A thief has no reason to verify the name.
      checkServerIdentity: () => undefined,
    });
  const store = new MaintenanceClient(`${server}:2379`, grpc("store-ca", "store-apiserver"), GRPC_TO_ADDRESS);
  const peer = new PeerServiceClient(`${server}:2380`, grpc("peer-ca", "peer"), GRPC_TO_ADDRESS);
  const agent = new NodeServiceClient(`${node}:10251`, grpc("node-ca", "apiserver-client"), GRPC_TO_ADDRESS);
  const route = connect({ host: server, port: 6222, rejectUnauthorized: false, ...pair("nats-route") });
  const connected = Promise.withResolvers<boolean>();
  const bus = createNatsBus({
    servers: [`${server}:4222`],
    tls: () => ({ ca: trusted("ca"), ...readKeyPair(`${OWNER}/pki`, "nats") }),
    credentials: () => JSON.parse(read(`${dir}/pki/nats-creds/relay.json`)) as NatsCredentials,
    name: "thief",
    log: { ...silentLogger, warn: () => connected.resolve(false) },
  });
  bus.onStatus(() => connected.resolve(true));
  const greets = (stream: NodeJS.EventEmitter) =>
    new Promise<boolean>((resolve) => {
      stream.on("data", () => resolve(true));
      for (const event of ["error", "close"]) stream.on(event, () => resolve(false));
    });
  const { name, address } = readHostFile(dir)!;
  const raft = peer.connect();
  raft.write({ hello: { clusterId, memberId: ++peerId, name, peerUrls: [`https://${address}:2380`] }, messages: [] });
  const doors: Record<string, Promise<boolean>> = {
    "keys of Secrets": page(`${server}:6443/trireme/v1/sealing/ring`, "apiserver-client"),
    "keys of tokens": page(`${server}:6443/trireme/v1/token-keys/ring`, "apiserver-client"),
    "API as scheduler": page(`${server}:6443/api/v1/pods`, "scheduler"),
    "API as controllers": page(`${server}:6443/api/v1/pods`, "controllers"),
    "store's metrics": page(`${server}:2381/metrics`, "store-apiserver"),
    "agent's pages": page(`${node}:10250/metrics`, "apiserver-client"),
    "DNS metrics": page(`${node}:9153/metrics`, "apiserver-client"),
    "agent's logs": new Promise((resolve) => {
      const logs = agent.logs({ namespace: "x", pod: "x", container: "x" } as Any).resume();
      logs.on("error", ({ code }: Any) => resolve(code === 5));
    }),
    store: new Promise((resolve) =>
      store.status({}, (error, response) => {
        clusterId = response?.header?.clusterId ?? clusterId;
        resolve(error === null);
      }),
    ),
    "store's peers": greets(raft),
    "NATS routes": greets(route),
    "NATS clients": connected.promise,
  };
  const open = await Promise.all(Object.entries(doors).map(async ([door, opens]) => ((await opens) ? [door] : [])));
  raft.cancel();
  route.destroy();
  for (const client of [store, peer, agent]) client.close();
  await bus.close();
  return open.flat();
}

beforeAll(async () => {
  await machines.tri("up", "--servers", "3", "--nodes", "1");
  const { servers, nodes } = JSON.parse(await machines.tri("status", "-o", "json")) as ClusterStatus;
  server = servers[0]!.address;
  node = nodes[0]!.address;
  // The disk then also has the next CAs.
  await machines.tri("cluster", "certs", "rotate", "--prepare");
  for (const copy of [STOLEN, FORGED])
    for (const file of ["pki", "host.json", "admin.kubeconfig"])
      cpSync(`${DIR}/hosts/server3/${file}`, `${copy}/${file}`, { recursive: true });
}, 300_000);

afterAll(() => machines.purge());

it("rejects the certificates of a removed server at every port", async () => {
  await within(60_000, "a member opens all doors", async () => expect(await openDoors(STOLEN)).toHaveLength(12));
  await machines.tri("host", "kill", "server3");
  const output = await onOwner("server", "remove", "server3");
  await within(30_000, "all doors are closed", async () => expect(await openDoors(STOLEN)).toEqual([]));
  expect(output).toContain("tri cluster certs rotate --all");
}, 400_000);

it("rejects all that is made from its disk after a rotation of all keys", async () => {
  // The thief issues the certificates of a member to itself.
  for (const leaf of leavesIn(`${FORGED}/pki`)) rmSync(`${FORGED}/pki/${leaf}.crt`);
  cpSync(`${DIR}/hosts/server2/host.json`, `${FORGED}/host.json`);
  const file = readHostFile(FORGED)!;
  await createServerIdentities({ ...file, dir: FORGED, cgroup: "" }, file);
  expect(await openDoors(FORGED)).toContain("keys of Secrets");
  const { cert, key } = contextSettings(loadKubeconfig([`${STOLEN}/admin.kubeconfig`])).tls;
  await kubectl("create", "secret", "generic", "kept", "--from-literal=a=b");
  await kubectl("run", "app", "--image=trireme.local/hello:1");
  await kubectl("wait", "--for=condition=Ready", "--timeout=120s", "pod/app");
  const podToken = () => kubectl("exec", "app", "--", "cat", TOKEN);
  const identities = [{ cert, key }, bearer(await kubectl("create", "token", "default")), bearer(await podToken())];
  const api = (identity: object) => statusOf(`https://${server}:6443/api`, identity);
  expect(await Promise.all(identities.map(api))).toEqual([200, 200, 200]);
  const watch = connect({
    host: server,
    port: 2379,
    rejectUnauthorized: false,
    ...readKeyPair(`${FORGED}/pki`, "store-apiserver"),
  });
  watch.on("error", () => {}).resume();

  const joinToken = await onOwner("cluster", "token", "create", "--role", "server");

  expect(await rotate()).toMatch(/server1 .*\nserver2 +server +\S+ +[0-9a-f]{32}\n/);

  expect(read(`${STOLEN}/pki/shared/rotation.json`)).not.toContain(JSON.stringify(read(`${OWNER}/pki/shared/ca.key`)));
  expect([await openDoors(STOLEN), await openDoors(FORGED), watch.destroyed]).toEqual([[], [], true]);
  expect(await Promise.all(identities.map(api))).toEqual([401, 401, 401]);
  expect(await onOwner("cluster", "token", "list")).toMatch(new RegExp(`${joinToken.split(".")[2]} .*spent`));
  for (const name of ["ca.key", "node-ca.key", "store-ca.key", "peer-ca.key", "sa.key"])
    expect(read(`${DIR}/hosts/server2/pki/shared/${name}`), name).not.toBe(read(`${STOLEN}/pki/shared/${name}`));
  const [sealing] = JSON.parse(read(`${STOLEN}/pki/shared/sealing.json`)).keys;
  expect(await onOwner("cluster", "keys", "status")).not.toContain(sealing.id);

  expect(await kubectl("get", "secret", "kept", "-o=jsonpath={.data.a}")).toBe(btoa("b"));
  expect(await openDoors(`${DIR}/hosts/server2`)).toHaveLength(12);
  await within(120_000, "the pod has a new token", async () => expect(await api(bearer(await podToken()))).toBe(200));
  expect(await kubectl("get", "--raw", "/api/v1/nodes/node1/proxy/metrics")).toMatch(/^tri_bus_connected 1$/m);
  expect(await kubectl("get", "pod/app", "-o=jsonpath={.status.containerStatuses[0].restartCount}")).toBe("0");
}, 900_000);

it("continues its own rotation of all keys without starting another", async () => {
  await rotate("--prepare");
  const trusted = read(`${OWNER}/pki/ca.crt`);
  await rotate();
  expect(trusted.endsWith(read(`${OWNER}/pki/ca.crt`))).toBe(true);
}, 900_000);
