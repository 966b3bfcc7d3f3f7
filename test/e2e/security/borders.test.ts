/**
 * Goal: a user or node cannot use API objects to run commands on other machines, redirect other users' traffic, or
 * break their proxy rules. Pods cannot reach cluster-internal ports. Method: misuse a node certificate and user-created
 * objects, and open connections from a pod and from a node.
 */
import { spawn } from "node:child_process";
import { afterAll, beforeAll, expect, it } from "vitest";
import { apiRequest, serverIdentity } from "../api-request.ts";
import {
  type Any,
  CLUSTER,
  type ClusterStatus,
  adminCredentials,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  inHost,
  isReady,
  leaveNamespace,
  livePods,
} from "../cluster.ts";
import { expectThat, must, eventually } from "../process.ts";

const NS = "borders68";
const OTHER = "borders68-other";

let now: ClusterStatus;
let admin: Awaited<ReturnType<typeof adminCredentials>>;

beforeAll(async () => {
  now = await ensureCluster();
  admin = await adminCredentials();
  await Promise.all([NS, OTHER].map(freshNamespace));
});
afterAll(async () => {
  await Promise.all([NS, OTHER].map(leaveNamespace));
});

/** Creates an object. Returns the API's error, or an empty string on success. */
async function create(kind: string, name: string, body: object, namespace = NS): Promise<string> {
  const root = kind === "endpointslices" ? "/apis/discovery.k8s.io/v1" : "/api/v1";
  const path = `${root}/namespaces/${namespace}/${kind}`;
  const labels = { "kubernetes.io/service-name": name, app: name };
  const response = await apiRequest(admin.server, admin, {
    method: "POST",
    path,
    body: { metadata: { name, labels }, ...body },
  });
  return response.status === 201 ? "" : `${response.status} ${(response.body as Any).message}`;
}

const service = (name: string, spec: object, namespace = NS): Promise<string> =>
  create("services", name, { spec: { ports: [{ port: 80, targetPort: 8080 }], ...spec } }, namespace);

const CONNECT = `
const { connect } = require("node:net");
const tries = process.argv.slice(1).map((to) => new Promise((resolve) => {
  const at = to.lastIndexOf(":");
  const socket = connect({ host: to.slice(0, at), port: Number(to.slice(at + 1)) });
  const done = (how) => { socket.destroy(); resolve([to, how]); };
  socket.on("connect", () => done("open")).on("error", (error) => done(error.code)).setTimeout(10_000, () => done("silent"));
}));
Promise.all(tries).then((all) => console.log(JSON.stringify(Object.fromEntries(all))));`;

/** Dials each target from the process's network namespace and returns the outcomes. */
async function connections(pid: number, to: readonly string[]): Promise<Record<string, string>> {
  const command = ["--net", "--target", String(pid), process.execPath, "-e", CONNECT, ...to];
  return JSON.parse(await must("nsenter", command)) as Record<string, string>;
}

it("rejects node addresses that could inject commands on other nodes", async () => {
  const { name } = now.nodes[0]!;
  const identity = serverIdentity(CLUSTER, name, "node");
  const address = "192.0.2.66\nroute add 198.51.100.0/24 dev lo";
  const response = await apiRequest(admin.server, identity, {
    method: "PATCH",
    path: `/api/v1/nodes/${name}/status`,
    headers: { "content-type": "application/merge-patch+json" },
    body: { status: { addresses: [{ type: "InternalIP", address }] } },
  });
  expect([response.status, (response.body as Any).message]).toEqual([
    422,
    expect.stringContaining("status.addresses[0].address: Invalid value"),
  ]);
});

it("serves a valid Service next to invalid ones, which get events", async () => {
  const { address: server } = now.servers[0]!;
  const { address: node } = now.nodes[0]!;
  // On port 80, these Services would keep the tests beside this one from releasing a host name.
  const ports = [{ port: 6868 }];
  expect(await service("ipv6", { externalIPs: ["2001:db8::68"], ports })).toBe("");
  expect(await service("twice", { externalIPs: ["192.0.2.68", "192.0.2.68"], ports })).toBe("");
  const rejected: [object, string][] = [
    [{ externalIPs: ["127.0.0.1"] }, "may not be in the loopback range"],
    [{ externalIPs: ["10.96.0.1"] }, "may not be in the range of Services"],
    [{ externalIPs: ["10.96.0.10"], ports: [{ port: 53, protocol: "UDP" }] }, "may not be in the range of Services"],
    [{ externalIPs: [server], ports: [{ port: 6443 }] }, "reserved for the cluster itself"],
    [{ externalIPs: [node], ports: [{ port: 53, protocol: "UDP" }] }, "reserved for the cluster itself"],
  ];
  for (const [spec, why] of rejected) expect(await service("rejected", spec)).toContain(why);
  expect(await service("attacker", { externalIPs: ["192.0.2.68"], ports }, OTHER)).toContain(
    'spec.externalIPs[0]: Invalid value: "192.0.2.68": TCP port 6868 of this address is already allocated to a Service',
  );
  const container = { name: "c", image: "trireme.local/hello:1", ports: [{ containerPort: 8080, hostPort: 53 }] };
  expect(await create("pods", "attacker", { spec: { containers: [container] } })).toContain(
    "reserved for the cluster itself",
  );

  const [pod] = await livePods("app=hello");
  expect(await service("good", {})).toBe("");
  const endpoints = [{ addresses: [pod.status.podIP] }];
  const slice = { addressType: "IPv4", endpoints, ports: [{ port: 8080 }] };
  expect(await create("endpointslices", "good", slice)).toBe("");
  const { clusterIP } = (await getJson("service", "good", "-n", NS)).spec;
  await eventually("the valid Service responds", async () => {
    const { stdout } = await inHost(now.nodes[0]!.netns, "curl", ["-s", "-m", "5", `http://${clusterIP}/`]);
    expectThat(stdout !== "", "no response");
  });
  await eventually("an event", async () => {
    const { items } = await getJson("events", "-n", NS);
    const found = items.find((event: Any) => event.involvedObject.name === "ipv6");
    expectThat(found?.type === "Warning" && found.message.includes("2001:db8::68"), JSON.stringify(found));
  });
});

it("blocks the ports of store, peers, NATS and agents for pods, even through a Service, and leaves others open", async () => {
  const pod = (await livePods("app=hello")).find(isReady);
  const { pid } = await containerTask(pod);
  const { address: server } = now.servers[0]!;
  const endpoints = [{ addresses: [server] }];
  expect(await service("store", { ports: [{ port: 2379 }] })).toBe("");
  expect(await create("endpointslices", "store", { addressType: "IPv4", endpoints, ports: [{ port: 2379 }] })).toBe("");
  const { clusterIP } = (await getJson("service", "store", "-n", NS)).spec;
  // The bridge's address is also an address of the node.
  const gateway = pod.status.podIP.replace(/\d+$/, "1");
  const on = (address: string, ports: readonly number[]): string[] => ports.map((port) => `${address}:${port}`);
  const closed = [
    ...on(server, [2379, 2380, 4222, 6222]),
    ...now.nodes.flatMap(({ address }) => on(address, [10_251])),
    ...on(gateway, [10_251]),
    ...on(clusterIP, [2379]),
  ];
  const open = [
    ...on(server, [6443, 6444, 6445, 10_257, 10_259]),
    ...now.nodes.flatMap(({ address }) => on(address, [53, 9153, 10_250])),
    ...on("10.96.0.1", [443]),
  ];
  await eventually("the rules", async () => {
    const found = await connections(pid, [...closed, ...open]);
    const wanted = [...closed.map((to) => [to, "ECONNREFUSED"]), ...open.map((to) => [to, "open"])];
    expect(found).toEqual(Object.fromEntries(wanted));
  });
  // Servers and nodes still reach each other.
  const { agent } = now.nodes[0]!.pids;
  expect(Object.values(await connections(agent, on(server, [4222, 6443])))).toEqual(["open", "open"]);
});

const LISTEN = `
const received = [];
const socket = require("node:dgram").createSocket("udp4").bind(6868, process.argv[1]);
const end = () => { console.log(JSON.stringify([...new Set(received)])); process.exit(); };
socket.on("message", (text) => { received.push(String(text)); if (String(text) === "own") setTimeout(end, 300); });
setTimeout(end, 30_000);`;

/** Script that repeatedly sends UDP packets from each source address until it is killed. */
const SEND = `
const [to, ...from] = process.argv.slice(1);
for (const address of from) {
  const socket = require("node:dgram").createSocket("udp4").bind(0, address);
  const text = address.startsWith("198.51.100.") ? "forged" : "own";
  setInterval(() => socket.send(text, 6868, to), text === "own" ? 500 : 50);
}
setTimeout(() => process.exit(), 30_000);`;

it("drops packets of a pod whose source address is outside its node's range", async () => {
  const pod = (await livePods("app=hello")).find(isReady);
  const { pid } = await containerTask(pod);
  const { address, netns } = now.servers[0]!;
  const inPod = (...command: string[]): Promise<string> =>
    must("nsenter", ["--net", "--target", String(pid), ...command]);
  await inPod("ip", "addr", "add", "198.51.100.68/32", "dev", "eth0");
  const send = [process.execPath, "-e", SEND, address, "198.51.100.68", pod.status.podIP];
  const sender = spawn("nsenter", ["--net", "--target", String(pid), ...send], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  try {
    const received = await inHost(netns, process.execPath, ["-e", LISTEN, address]);
    expect(JSON.parse(received.stdout)).toEqual(["own"]);
  } finally {
    sender.kill();
    await inPod("ip", "addr", "del", "198.51.100.68/32", "dev", "eth0");
  }
});
