/**
 * Goal: pods, nodes and Services reach each other as Kubernetes' conformance tests require.
 * Method: two pods on two nodes respond with their name over HTTP, UDP and another TCP port. Programs in
 * pod and node network namespaces send requests.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  type ClusterStatus,
  applyText,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
} from "../cluster.ts";
import { must, eventually } from "../process.ts";

const NS = "conformance-network";
const NAMES = ["a", "b"];
/** Outside the NodePort range. */
const HOST_PORT = 18_089;

const SERVE = `
const name = process.argv[1];
require("node:dgram").createSocket("udp4").on("message", function (_, from) { this.send(name, from.port, from.address); }).bind(8080);
require("node:net").createServer((socket) => socket.end(name)).listen(8081, () => console.log("listens"));`;

/** Script that requests each URL in turn and prints the responses. */
const REQUEST = `
const protocols = {
  "http:": async (url) => (await (await fetch(url, { signal: AbortSignal.timeout(2_000), headers: { connection: "close" } })).text()).trim(),
  "tcp:": (url) => new Promise((resolve, reject) => {
    require("node:net").connect(url.port, url.hostname).on("data", (text) => resolve(String(text))).on("error", reject).setTimeout(2_000, reject);
  }),
  "udp:": (url) => new Promise((resolve, reject) => {
    const socket = require("node:dgram").createSocket("udp4").on("message", (text) => { socket.close(); resolve(String(text)); });
    socket.send("?", url.port, url.hostname);
    setTimeout(reject, 2_000, new Error("timeout")).unref();
  }),
};
(async () => {
  const responses = [];
  for (const text of process.argv.slice(1)) {
    const url = new URL(text);
    responses.push(await protocols[url.protocol](url).catch((error) => "failed: " + (error?.cause?.code ?? error?.message)));
  }
  console.log(JSON.stringify(responses));
  process.exit();
})();`;

let now: ClusterStatus;
/** Network namespace paths of the two pods and two nodes. */
let clients: string[] = [];
let addresses: string[] = [];
const servers: ChildProcess[] = [];

/** Sends requests from a network namespace and returns the responses. */
async function request(from: string, ...urls: string[]): Promise<string[]> {
  return JSON.parse(await must("nsenter", [`--net=${from}`, process.execPath, "-e", REQUEST, ...urls])) as string[];
}

const pod = (name: string, node: string, container: object = {}, spec: object = {}): Any => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name, namespace: NS, labels: { app: "echo", name } },
  spec: {
    nodeName: node,
    terminationGracePeriodSeconds: 0,
    containers: [{ name: "c", image: "trireme.local/hello:1", ...container }],
    ...spec,
  },
});

const PORTS = [
  { name: "http", port: 80, targetPort: 8080 },
  { name: "udp", port: 80, targetPort: 8080, protocol: "UDP" },
  { name: "other", port: 81, targetPort: 8081 },
];

const apply = (...objects: Any[]): Promise<string> =>
  applyText(objects.map((one) => JSON.stringify(one)).join("\n---\n"));

const service = (name: string, spec: object): Any => ({
  apiVersion: "v1",
  kind: "Service",
  metadata: { name, namespace: NS },
  spec: { selector: { app: "echo" }, ports: PORTS, ...spec },
});

async function change(name: string, spec: object): Promise<Any> {
  await kubectl("patch", "service", name, "-n", NS, "--type=merge", "-p", JSON.stringify({ spec }));
  return (await getJson("service", name, "-n", NS)).spec;
}

/** Returns the cluster IP and NodePort URLs for each port of a Service. */
function urlsOf({ clusterIP, ports }: Any): string[] {
  const protocols = ["http", "udp", "tcp"];
  return ports.flatMap(({ port, nodePort }: Any, i: number) => [
    `${protocols[i]}://${clusterIP}:${port}`,
    ...(nodePort === undefined ? [] : [`${protocols[i]}://${now.nodes[0]!.address}:${nodePort}`]),
  ]);
}

const fromAll = (...urls: string[]): Promise<string[][]> => Promise.all(clients.map((from) => request(from, ...urls)));

beforeAll(async () => {
  now = await ensureCluster();
  await freshNamespace(NS);
  const dns = { dnsPolicy: "None", dnsConfig: { nameservers: ["192.0.2.53"], searches: ["example.com"] } };
  await apply(
    pod("a", now.nodes[0]!.name),
    pod("b", now.nodes[1]!.name, {}, dns),
    service("echo", { type: "NodePort" }),
    service("outside", { type: "ExternalName", externalName: "example.com" }),
  );
  await kubectl("wait", "-n", NS, "--for=condition=Ready", "pods", "--all", "--timeout=60s");
  for (const name of NAMES) {
    const now = await getJson("pod", name, "-n", NS);
    const { pid } = await containerTask(now);
    const server = spawn("nsenter", [`--net=/proc/${pid}/ns/net`, process.execPath, "-e", SERVE, name]);
    servers.push(server);
    await once(server.stdout, "data");
    clients.push(`/proc/${pid}/ns/net`);
    addresses.push(now.status.podIP);
  }
  clients = [...clients, ...now.nodes.slice(0, 2).map(({ netns }) => `/run/netns/${netns}`)];
});
afterAll(async () => {
  for (const server of servers) server.kill();
  await leaveNamespace(NS);
});

describe("requests", () => {
  it("of pods and nodes reach pods on all nodes, over HTTP and UDP", async () => {
    const urls = addresses.flatMap((address) => [`http://${address}:8080`, `udp://${address}:8080`]);
    await eventually("both pods listen", async () => {
      expect(await fromAll(...urls)).toEqual(clients.map(() => ["a", "a", "b", "b"]));
    });
    expect(await kubectl("exec", "-n", NS, "b", "--", "cat", "/etc/resolv.conf")).toBe(
      "search example.com\nnameserver 192.0.2.53\n",
    );
  });

  it("reach each port of a Service, two of which differ only in the protocol", async () => {
    const urls = urlsOf((await getJson("service", "echo", "-n", NS)).spec);
    expect(urls).toHaveLength(6);
    await eventually("all ports respond everywhere", async () => {
      for (const responses of await fromAll(...urls)) for (const one of responses) expect(NAMES).toContain(one);
    });
  });

  it("reach one pod with session affinity, and all pods without", async () => {
    for (const sessionAffinity of ["ClientIP", "None", "ClientIP"]) {
      const [inside, outside] = urlsOf(await change("echo", { sessionAffinity }));
      const count = sessionAffinity === "None" ? 2 : 1;
      for (const [from, url] of [
        [clients[0]!, inside!],
        [clients[3]!, outside!],
      ] as const) {
        await eventually(`${sessionAffinity}: ${count} pods respond to ${url}`, async () => {
          expect(new Set(await request(from, ...Array<string>(16).fill(url))).size).toBe(count);
        });
      }
    }
  });

  it("reach a Service after each change of its type", async () => {
    const lookUp = (name: string): Promise<string> =>
      kubectl("exec", "-n", NS, "a", "--", "sh", "-c", `nslookup -type=cname ${name}.${NS}.svc.cluster.local; true`);
    const external = { type: "ExternalName", externalName: "example.com" };
    for (const type of ["ClusterIP", "NodePort"]) {
      const urls = urlsOf(await change("outside", { type, externalName: null }));
      await eventually(`${type} responds`, async () => {
        for (const one of await request(clients[1]!, ...urls)) expect(NAMES).toContain(one);
      });
      await change("outside", external);
      await eventually("the name is an alias", async () => {
        expect(await lookUp("outside")).toMatch(/canonical name = example\.com/);
      });
    }
  });

  it("reach pods with the same host port at different addresses and protocols of one node", async () => {
    const { name, address, netns } = now.nodes[0]!;
    const onPort = (hostIP: string, protocol: string): object => ({
      ports: [{ containerPort: 8080, hostPort: HOST_PORT, hostIP, protocol }],
    });
    await apply(
      pod("local", name, onPort("127.0.0.1", "TCP")),
      pod("tcp", name, onPort(address, "TCP")),
      pod("udp", name, onPort(address, "UDP")),
    );
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/local", "pod/tcp", "pod/udp", "--timeout=60s");
    const urls = ["127.0.0.1", address].map((host) => `http://${host}:${HOST_PORT}`);
    await eventually("both respond", async () => {
      expect(await request(`/run/netns/${netns}`, ...urls)).toEqual(["local", "tcp"]);
    });
    await kubectl("delete", "pod", "local", "tcp", "udp", "-n", NS);
  });

  it("reach new Services quickly", async () => {
    const names = Array.from({ length: 20 }, (_, i) => `new-${i}`);
    const started = performance.now();
    await apply(...names.map((name) => service(name, {})));
    const list = async (kind: string): Promise<Any[]> => (await getJson(kind, "-n", NS)).items;
    const urls = (await list("services"))
      .filter(({ metadata }) => names.includes(metadata.name))
      .map(({ spec }) => `http://${spec.clusterIP}`);
    await eventually("all respond", async () => {
      for (const one of await request(clients[0]!, ...urls)) expect(NAMES).toContain(one);
    });
    console.log(`20 new Services respond after ${Math.round(performance.now() - started)} ms`);
  });
});
