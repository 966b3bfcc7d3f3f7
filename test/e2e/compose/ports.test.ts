/**
 * Goal: ports, host access and external networks behave as under Docker, or the apply stops before it changes anything.
 * Method: apply small projects, and connect from this machine, from a node and from pods.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import {
  type NodeStatus,
  ROOT,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  inHost,
  kubectl,
  leaveNamespace,
  livePods,
  tri,
  tryKubectl,
} from "../cluster.ts";
import { fetchText } from "../http.ts";
import { eventually, must } from "../process.ts";

const MAIN = "ports-main";
const PEER = "ports-peer";
const TENANT = "ports-tenant";
const folder = mkdtempSync(join(tmpdir(), "trireme-ports-"));
const IMAGE = "image: trireme.local/hello:1, stop_grace_period: 1s";
/** Responds with the address of its client. */
const CGI = btoa('#!/bin/sh\nprintf "Content-Type: text/plain\\r\\n\\r\\n$REMOTE_ADDR"');
const START = `mkdir -p /tmp/cgi-bin; cd /tmp; echo ${CGI} | base64 -d > cgi-bin/ip; chmod +x cgi-bin/ip`;
const SERVER = `${IMAGE}, entrypoint: [sh, -c, "${START}; exec httpd -f -p 0.0.0.0:8080"]`;
const EXTERNAL = "networks: {default: {name: ports-shared, external: true}}";
let nodes: readonly NodeStatus[];

function fileOf(project: string, text: string): string {
  mkdirSync(join(folder, project), { recursive: true });
  const file = join(folder, project, "compose.yaml");
  writeFileSync(file, text);
  return file;
}

const apply = (project: string, text: string) => tri(["apply", "-f", fileOf(project, text)]);
const exec = (project: string, script: string) => kubectl("-n", project, "exec", "svc/web", "--", "sh", "-c", script);
const clientOf = async (address: string) => (await fetchText(`http://${address}/cgi-bin/ip`)).trim();
const clientFrom = async ({ netns }: NodeStatus, address: string) =>
  (await inHost(netns, "curl", ["-sm3", `http://${address}/cgi-bin/ip`])).stdout.trim();

beforeAll(async () => {
  ({ nodes } = await ensureCluster());
  for (const name of [MAIN, PEER, TENANT]) await freshNamespace(name);
}, 300_000);
afterAll(async () => {
  rmSync(folder, { recursive: true });
  for (const name of [MAIN, PEER, TENANT]) await leaveNamespace(name);
});

it("announces and grants devices, ulimits and sysctls", async () => {
  const host = "devices: [/dev/kmsg:/dev/log0:w], ulimits: {nofile: {soft: 1000, hard: 2000}}";
  const web = `${SERVER}, user: root, ports: ["[::]:8496:8080"], ${host}, sysctls: {net.core.somaxconn: 777}`;
  const done = await apply(MAIN, `services:\n  web: {${web}, container_name: main_web}\n${EXTERNAL}`);
  expect(done).toMatchObject({ code: 0, stderr: expect.stringMatching(/reaches outside.*\n {2}web uses the devices/) });
  // Older versions of runc raise the soft limit of a command that they add to a container.
  const limits = "awk '/open files/ { print $4, $5 }' /proc/1/limits; ulimit -Hn";
  const script = `${limits}; cat /proc/sys/net/core/somaxconn; : > /dev/log0 && test -c /dev/log0 && echo opened`;
  expect((await exec(MAIN, script)).trim().split("\n")).toEqual(["1000 2000", "2000", "777", "opened"]);
});

it("shows a pod the address of its client, and serves at all nodes", async () => {
  const [pod] = await livePods("app.kubernetes.io/name=web", MAIN);
  const own = /src (\S+)/.exec(await must("ip", ["route", "get", pod.status.hostIP]))![1];
  expect(await eventually("a response", () => clientOf(`${pod.status.hostIP}:8496`))).toBe(own);
  const other = nodes.find(({ address }) => address !== pod.status.hostIP)!;
  expect(await eventually("a response", () => clientOf(`${other.address}:8496`))).toMatch(/^192\.88\.99\./);
  await expect.poll(() => clientFrom(other, "127.0.0.1:8496"), { timeout: 30_000 }).toMatch(/^10\..*\.254$/);
  for (const node of nodes)
    await expect.poll(() => clientFrom(node, "[::1]:8496"), { timeout: 30_000 }).toMatch(/^192\.88\.99\./);
});

it("serves at a further address of a node, unless a program has bound that address", async () => {
  const node = nodes[0]!;
  const further = node.address.replace(/\d+$/, "222");
  const ip = (verb: string) => must("ip", ["-n", node.netns, "address", verb, `${further}/32`, "dev", "eth0"]);
  await ip("add");
  onTestFinished(async () => void (await ip("delete")));
  expect(await clientOf(`${further}:8496`)).toMatch(/^[\d.]+$/);
  expect(await clientFrom(node, `${further}:8496`), "from the node itself").toMatch(/^[\d.]+$/);

  const script = `require("node:http").createServer((_, response) => response.end("owner")).listen(8496, "${further}")`;
  const program = spawn("nsenter", [`--net=/run/netns/${node.netns}`, process.execPath, "-e", script]);
  onTestFinished(() => void program.kill());
  await expect.poll(() => clientOf(`${further}:8496`), { timeout: 30_000 }).toBe("owner");
  expect(await clientOf(`${node.address}:8496`)).toMatch(/^[\d.]+$/);
});

it("serves a port on 127.0.0.1 to this machine through all nodes", async () => {
  const done = await apply(PEER, `services:\n  web: {${SERVER}, ports: ["127.0.0.1:8495:8080"]}`);
  expect(done).toMatchObject({ code: 0 });
  for (const { address } of nodes) await eventually("a response", () => clientOf(`${address}:8495`));
});

it("resolves the services of another project on an external network", async () => {
  expect(await apply(PEER, `services:\n  web: {${SERVER}}\n${EXTERNAL}`)).toMatchObject({ code: 0 });
  const [pod] = await livePods("app.kubernetes.io/name=web", PEER);
  const seen = await eventually("a response", () => exec(PEER, "timeout 5 wget -qO- main_web:8080/cgi-bin/ip"));
  expect(seen.trim()).toBe(pod.status.podIP);
});

it("stops at a port of this machine, and at host access under Pod Security", async () => {
  const program = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void program.close());
  await once(program, "listening");
  const { port } = program.address() as AddressInfo;
  const taken = await apply(TENANT, `services:\n  web: {${IMAGE}, ports: ["${port}:8080"]}`);
  expect(taken).toMatchObject({ code: expect.toSatisfy(Boolean), stderr: expect.stringContaining("on this machine") });

  await kubectl("label", "namespace", TENANT, "pod-security.kubernetes.io/enforce=baseline");
  const refused = await apply(TENANT, `services:\n  web: {${IMAGE}, devices: [/dev/kmsg], ulimits: {memlock: -1}}`);
  expect(refused.stderr).toMatch(/may not run web: .*hostPath volumes.*raised ulimits/);
  expect((await getJson("services", "-n", TENANT)).items).toEqual([]);
});

it("publishes on the nodes' loopback, and on ports 22, 53 and 8443 while they are free", async () => {
  // The converted objects are those for real machines. With them, the ports need not be free on this one.
  const ports = '["127.0.0.1:8497:8080", "22:8080", "53:8080", "8443:8080", "53:5353/udp"]';
  const file = fileOf(PEER, `services:\n  web: {${SERVER}, ports: ${ports}}`);
  const { items } = JSON.parse(await must(`${ROOT}/tri`, ["compose", "convert", "-o", "json", "-f", file]));
  const published = items.filter(({ metadata }: { metadata: { name: string } }) => metadata.name.startsWith("web-"));
  // The policy of the deployed project does not have these ports.
  await kubectl("-n", PEER, "delete", "networkpolicy", "web");
  await applyText(JSON.stringify({ apiVersion: "v1", kind: "List", items: published }));
  const node = nodes[0]!;
  for (const port of [22, 53, 8443]) await eventually(`port ${port}`, () => clientOf(`${node.address}:${port}`));
  await expect.poll(() => clientFrom(node, "127.0.0.1:8497"), { timeout: 30_000 }).toMatch(/^[\d.]+$/);
  await expect(clientOf(`${node.address}:8497`)).rejects.toThrow("ECONNREFUSED");
  expect(await exec(PEER, "timeout 5 wget -qO- web:8080/cgi-bin/ip"), "the cluster's DNS").toMatch(/^[\d.]+/);

  const script = 'require("node:http").createServer((_, response) => response.end("sshd")).listen(22)';
  const sshd = spawn("nsenter", [`--net=/run/netns/${node.netns}`, process.execPath, "-e", script]);
  onTestFinished(() => void sshd.kill());
  await expect.poll(() => clientOf(`${node.address}:22`), { timeout: 30_000 }).toBe("sshd");
  await kubectl("-n", PEER, "delete", "service", "web-published");
  const again = JSON.stringify({ apiVersion: "v1", kind: "List", items: published });
  const warnings = async () => (await tryKubectl(["apply", "--dry-run=server", "-f", "-"], { input: again })).stderr;
  await expect.poll(warnings, { timeout: 30_000 }).toContain("port 22/TCP is already in use by a program on a node");
});
