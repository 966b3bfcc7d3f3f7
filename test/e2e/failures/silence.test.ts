/**
 * Goal: clients do not wait for a machine that has died without a reset, and lose nothing if it is only unresponsive.
 * Method: idle connections to a pod by each path, while its agent is frozen and then its host is killed.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import {
  type ClusterStatus,
  type NodeStatus,
  applyText,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  nodePortResponds,
  triOk,
} from "../cluster.ts";
import { fetchText } from "../http.ts";

const NS = "silence";
const NODE_PORT = 30187;
/** Requests a page that never ends, and prints each state of its connection. */
const CLIENT = `const [host, port] = process.argv.slice(1);
  const socket = require("net").connect(port, host, () => console.log("open"));
  socket.on("end", () => console.log("closed")).on("error", ({ code }) => console.log(code)).resume().write("GET /cgi-bin/wait HTTP/1.1\\r\\n\\r\\n");`;
const pod = (name: string, node: string): string => `
apiVersion: v1
kind: Pod
metadata: { name: ${name}, namespace: ${NS}, labels: { app: ${name} } }
spec:
  nodeName: ${node}
  terminationGracePeriodSeconds: 1
  tolerations: [{ operator: Exists }]
  containers: [{ name: web, image: trireme.local/hello:1, readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1 } }]
---`;
const SERVICE = `
apiVersion: v1
kind: Service
metadata: { name: web, namespace: ${NS} }
spec: { type: NodePort, selector: { app: web }, ports: [{ port: 80, targetPort: 8080, nodePort: ${NODE_PORT} }] }
`;

let cluster: ClusterStatus;
beforeAll(async () => {
  cluster = await ensureCluster();
});
afterAll(async () => {
  await triOk("up");
  await leaveNamespace(NS);
});

/** Opens a connection by each path to a new pod on a node. Returns their states, which stay current. */
async function connectTo(victim: NodeStatus): Promise<readonly string[]> {
  const other = cluster.nodes[2]!;
  await freshNamespace(NS);
  await applyText(pod("web", victim.name) + pod("client", other.name) + SERVICE);
  await kubectl("wait", "pod", "--all", "-n", NS, "--for=condition=Ready", "--timeout=120s");
  const script = `cd /www/cgi-bin; printf '#!/bin/sh\\nsleep 600\\n' >wait; chmod +x wait`;
  await kubectl("exec", "web", "-n", NS, "--", "sh", "-ec", script);
  await nodePortResponds(NODE_PORT);
  const { podIP } = (await getJson("pod", "web", "-n", NS)).status;
  const { clusterIP } = (await getJson("service", "web", "-n", NS)).spec;
  const inPod = `/proc/${(await containerTask(await getJson("pod", "client", "-n", NS))).pid}/ns/net`;
  const onHost = `/run/netns/${other.netns}`;
  const outside = `/proc/${process.pid}/ns/net`;
  const paths = [
    [inPod, clusterIP, 80],
    [inPod, podIP, 8080],
    [onHost, clusterIP, 80],
    [outside, other.address, NODE_PORT],
    // The balancer takes turns, so one of these connections ends on the dead machine itself.
    ...cluster.nodes.map(() => [outside, "127.0.0.1", NODE_PORT]),
  ];
  const states: string[] = [];
  for (const [index, [net, host, port]] of paths.entries()) {
    const client = spawn("nsenter", [`--net=${net}`, process.execPath, "-e", CLIENT, host, `${port}`]);
    for (const input of [client.stdout, client.stderr])
      createInterface({ input }).on("line", (line) => (states[index] = line));
    onTestFinished(() => void client.kill());
  }
  await expect.poll(() => states).toEqual(paths.map(() => "open"));
  return states;
}

it("resets the connections to a pod when its machine reboots at once", async () => {
  const victim = cluster.nodes[0]!;
  const states = await connectTo(victim);
  await triOk("host", "kill", victim.name);
  // Local hosts share the kernel's boot ID. Without a new one, only a reboot that outlasts the node's grace is noticed.
  const earlierBoot = JSON.stringify({ status: { nodeInfo: { bootID: "earlier" } } });
  await kubectl("patch", "node", victim.name, "--subresource=status", "-p", earlierBoot);
  await triOk("host", "start", victim.name);
  await expect.poll(() => states, { timeout: 60_000 }).toEqual(states.map(() => "ECONNRESET"));
  // The servers had connections to the agent, too.
  await applyText(pod("later", victim.name));
  await kubectl("wait", "pod", "later", "-n", NS, "--for=condition=Ready", "--timeout=120s");
  for (const { endpoints } of cluster.servers)
    await kubectl("exec", "later", "-n", NS, `--server=https://${endpoints.https}`, "--", "true");
});

it("resets them when its machine dies, and not when its agent freezes", async () => {
  const victim = cluster.nodes[1]!;
  const states = await connectTo(victim);
  process.kill(victim.pids.agent, "SIGSTOP");
  await expect.poll(async () => isReady(await getJson("node", victim.name)), { timeout: 60_000 }).toBe(false);
  // The agent's port accepts and never responds, so this outlasts a probe.
  await expect(fetchText(`http://${victim.address}:10250/`, 6000)).rejects.toThrow(/./);
  expect(new Set(states)).toEqual(new Set(["open"]));

  await triOk("host", "kill", victim.name);
  await expect.poll(() => states, { timeout: 60_000 }).toEqual(states.map(() => "ECONNRESET"));
});
