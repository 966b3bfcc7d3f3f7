/**
 * Goal: one machine with both roles runs pods that reach the API but not the store, and grows into a cluster of three
 * that keeps its data without that machine. Method: `tri up --small`; the second server is added by `tri up`, the third
 * by `tri server --with-node` on a bare host, as in production.
 */
import { readFileSync } from "node:fs";
import { RENEW_PATH } from "@trireme/pki";
import { afterAll, beforeAll, expect, it } from "vitest";
import { apiRequest } from "../api-request.ts";
import { type Any, CLUSTER, type ClusterStatus, kubectlPath } from "../cluster.ts";
import { Machines } from "../machines.ts";
import { eventually, must } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-small`;
const DIR = `/var/lib/trireme/${NAME}`;
const machines = new Machines(NAME);
let address = "";

async function kubectl(...args: string[]): Promise<string> {
  return must(await kubectlPath(), [`--kubeconfig=${DIR}/admin.kubeconfig`, `--cache-dir=${DIR}/kube-cache`, ...args]);
}

const status = async (): Promise<ClusterStatus> =>
  JSON.parse(await machines.tri("status", "-o", "json")) as ClusterStatus;
const inPod = (script: string): Promise<string> => kubectl("exec", "probe", "--", "sh", "-c", script);
const nodeNames = (): Promise<string> => kubectl("get", "nodes", "-o", "jsonpath={.items[*].metadata.name}");

async function leaseSeconds(): Promise<number[]> {
  const text = await kubectl("get", "leases", "-n", "kube-system", "-o", "jsonpath={..leaseDurationSeconds}");
  return text.split(" ").map(Number);
}

beforeAll(async () => {
  await machines.tri("up", "--small");
  address = (await status()).servers[0]!.address;
  await kubectl("run", "probe", "--image=trireme.local/hello:1");
  await kubectl("wait", "--for=condition=Ready", "--timeout=120s", "pod/probe");
}, 300_000);

afterAll(() => machines.purge());

it("reports one host as server and as node", async () => {
  const { servers, nodes } = await status();
  expect(servers).toMatchObject([{ name: "server1" }]);
  expect(nodes).toMatchObject([{ name: "server1", address, netns: servers[0]!.netns }]);
  expect(Object.values({ ...servers[0]!.pids, ...nodes[0]!.pids })).not.toContain(null);
});

it("lets pods reach the API, but not the store, NATS or the agent", async () => {
  const open = ["kubernetes.default 443", `${address} 6443`];
  const targets = [...open, ...[2379, 2380, 4222, 6222, 10_251].map((port) => `${address} ${port}`)];
  const script = targets.map((target) => `if nc -w 5 ${target} -e true; then echo ${target}; fi`).join("\n");
  await eventually("only the API is open", async () => expect((await inPod(script)).trim().split("\n")).toEqual(open));
});

it("gives the agent the permissions of a node, including renewal", async () => {
  const read = (file: string): Buffer => readFileSync(`${DIR}/hosts/server1/pki/${file}`);
  const node = { ca: read("ca.crt"), cert: read("node.crt"), key: read("node.key") };
  const url = `https://${address}:6443`;
  expect((await apiRequest(url, node, { method: "GET", path: "/api/v1/secrets" })).status).toBe(403);
  const renewal = { method: "POST", path: RENEW_PATH, body: { certificates: {}, bus: {} } };
  expect(await apiRequest(url, node, renewal)).toMatchObject({ status: 200 });
  await expect(machines.tri("node", "remove", "server1")).rejects.toThrow('"server1" is a server');
});

it("keeps the state of containerd in memory, and takes long Leases", async () => {
  expect(await must("stat", ["-fc", "%T", `${DIR}/hosts/server1/containerd/state`])).toContain("tmpfs");
  await eventually("long Leases", async () => expect(Math.min(...(await leaseSeconds()))).toBeGreaterThan(20));
});

it("grows to three servers and three nodes, and then survives the loss of the first machine", async () => {
  await kubectl("create", "secret", "generic", "kept", "--from-literal=value=before");
  await machines.tri("up", "--servers", "2", "--nodes", "2");
  await machines.add("server3");
  const token = (await machines.tri("token", "create", "--role", "server")).trim();
  const command = `./tri server --name server3 --with-node --join https://${address}:6443 --token ${token}`;
  expect((await machines.type({ host: "server3", command })).stdout).toContain("has joined");
  await eventually("three nodes", async () => expect(await nodeNames()).toBe("node2 server1 server3"));
  await eventually("usual Leases", async () => expect(Math.max(...(await leaseSeconds()))).toBeLessThan(20));

  await machines.tri("host", "kill", "server1");
  await eventually("the other servers have the data", async () => {
    const secret = JSON.parse(await kubectl("get", "secret", "kept", "-o", "json")) as Any;
    expect(atob(secret.data.value)).toBe("before");
  });
}, 400_000);
