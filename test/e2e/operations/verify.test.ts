/**
 * Goal: `tri cluster verify` passes on a sound cluster, names each fault of a provider, and leaves nothing behind.
 * Method: three local hosts with both roles, and a bare host as the administrator's computer. The faults are rules at
 * the ports of their switch.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { localCtrFlags } from "@trireme/machine";
import { afterAll, beforeAll, expect, it } from "vitest";
import { cutRules } from "../../../services/cli/src/admin/verify/cut.ts";
import { readCluster } from "../../../services/cli/src/lab/local/state.ts";
import { type Any, CLUSTER, type ClusterStatus, ROOT, inHost, ownCluster } from "../cluster.ts";
import { fetchText } from "../http.ts";
import { eventually, must, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-check`;
const PASSWORD = "password-of-the-repository";
const RUN_MS = 600_000;
const dir = mkdtempSync("/tmp/trireme-verify-");
const tri = ownCluster("check", { env: { RESTIC_PASSWORD: PASSWORD } });
const children: ChildProcess[] = [];
let image = "";

const host = (name: string) => readCluster(NAME).hosts.find((one) => one.name === name)!;
const nft = (netns: string, input: string): Promise<string> =>
  must("nsenter", [`--net=/run/netns/${netns}`, "nft", "-f", "-"], { input });
const get = async (args: string): Promise<Any[]> => JSON.parse(await tri(`get ${args} -o json`)).items;
const namespaces = async (): Promise<string[]> => (await get("namespaces")).map(({ metadata }) => metadata.name);
const report = (): string => readFileSync(`${dir}/report.txt`, "utf8");

/** Starts the command on this machine, or as an outsider with a kubeconfig. */
function verify(where: "local" | "laptop", ...args: string[]) {
  const selection = where === "local" ? ["--cluster", NAME] : ["--kubeconfig", `${dir}/kubeconfig`];
  const enter = where === "local" ? [] : ["nsenter", `--net=/run/netns/${host("laptop").netns}`];
  const words = [join(ROOT, "tri"), "cluster", "verify", ...selection, "--report", `${dir}/report.txt`, ...args];
  const child = spawn("env", [...enter, ...words], { stdio: ["ignore", "pipe", "pipe"] });
  children.push(child);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data: Buffer) => (output += data.toString()));
  const ended = once(child, "close").then(([code]) => {
    process.stdout.write(`$ tri cluster verify ${args.join(" ")}\n${output}\n`);
    return { code: code as number | null, output };
  });
  const prints = (pattern: RegExp) => within(RUN_MS, `output ${pattern}`, () => expect(output).toMatch(pattern));
  return { child, ended, prints };
}

/** Starts a registry on this machine, and returns the name of an image in it. */
async function startRegistry(): Promise<string> {
  const address = `${readCluster(NAME).fabric.rootAddress}:5000`;
  const config = {
    version: 0.1,
    storage: { filesystem: { rootdirectory: `${dir}/registry` } },
    http: { addr: address },
  };
  writeFileSync(`${dir}/registry.json`, JSON.stringify(config));
  children.push(spawn("docker-registry", ["serve", `${dir}/registry.json`], { stdio: "ignore" }));
  await eventually("the registry responds", () => fetchText(`http://${address}/v2/`));
  const { nodes } = JSON.parse(await tri("status -o json")) as ClusterStatus;
  const ctr = (...args: string[]) => must("ctr", ["-a", nodes[0]!.criSocket, "-n", "k8s.io", "images", ...args]);
  await ctr("push", ...localCtrFlags(), "--plain-http", `${address}/hello:1`, "trireme.local/hello:2");
  await tri(`cluster set images.registries=http://${address}`);
  return `${address}/hello:1`;
}

beforeAll(async () => {
  const db = { image: "trireme.local/hello:1", restart: "always", volumes: ["data:/data"] };
  writeFileSync(`${dir}/compose.yaml`, JSON.stringify({ services: { db }, volumes: { data: {} } }));
  await tri(`up --small --servers 3 -p shop -f ${dir}/compose.yaml`);
  await tri("local add laptop");
  const kubeconfig = readFileSync(`${readCluster(NAME).dir}/admin.kubeconfig`, "utf8");
  writeFileSync(`${dir}/kubeconfig`, kubeconfig.replace(/127\.0\.0\.1:\d+/, `${host("server1").address}:6443`));
  image = await startRegistry();
}, RUN_MS);

afterAll(async () => {
  for (const child of children) child.kill("SIGKILL");
  await tri("down --purge");
  rmSync(dir, { recursive: true, force: true });
}, RUN_MS);

it("reports what it has not checked, and reconnects the machine after Ctrl-C", { timeout: RUN_MS }, async () => {
  const { child, ended } = verify("local", "--yes", "--machine", "server3");
  const tables = async (): Promise<string> => (await inHost(host("server3").netns, "nft", ["list", "tables"])).stdout;
  await within(RUN_MS, "the cut", async () => child.exitCode ?? expect(await tables()).toContain("trireme-verify"));
  child.kill("SIGINT");
  const { code, output } = await ended;
  expect(output).toMatch(/^skip +internal ports +the cluster admits this computer/m);
  expect(output).toMatch(/^skip +pull +offline, so docker.io was not contacted/m);
  expect(output).toMatch(/^skip +backup and restore +backups are not enabled/m);
  expect(report()).toMatch(/^skip +all other checks +the command was interrupted/m);
  expect(output).not.toMatch(/^fail/m);
  expect(code).toBe(1);
  expect(await tables()).not.toContain("trireme-verify");
  expect(await namespaces()).not.toContain("trireme-verify");
});

it("ends a cut without any process", async () => {
  const { netns } = host("laptop");
  const { address } = host("server1");
  const connects = async (): Promise<boolean> =>
    (await inHost(netns, "curl", ["-ksm", "3", `https://${address}:6443/livez`])).code === 0;
  await nft(netns, cutRules([address], 22, 10));
  expect(await connects()).toBe(false);
  await eventually("the cut has expired", async () => expect(await connects()).toBe(true));
}, 120_000);

it("passes all checks after a crashed run, and spares a user's project", { timeout: 2 * RUN_MS }, async () => {
  mkdirSync(`${dir}/backups`);
  await tri("backup enable");
  await tri(`backup enable ${dir}/backups`);
  const crashed = verify("laptop", "--no-outage");
  await crashed.prints(/^\w+ +project /m);
  crashed.child.kill("SIGKILL");
  expect((await crashed.ended).output).toMatch(/^ok +internal ports .* closed on server1 .* server2 .* server3/m);
  expect(await namespaces()).toContain("trireme-verify");

  const shop = async () => (await get("pods -n shop")).map(({ metadata, status }) => [metadata.uid, status.conditions]);
  const before = await shop();
  const { code, output } = await verify("local", "--yes", "--image", image).ended;
  const passed = ["paths", "MTU", "Service", "ports 80 and 443", "network of each node", "pull", "backup", "restore"];
  for (const check of [...passed, "without server.", "return of server.", "clean-up"])
    expect(output).toMatch(new RegExp(`^ok +${check}  `, "m"));
  expect(output.match(/^skip +\w+ \w+/gm)).toEqual([expect.stringContaining("internal ports")]);
  expect(code).toBe(7);
  expect(await shop()).toEqual(before);
  expect(await namespaces()).not.toContain("trireme-verify");
});

it("names each fault of a provider, and writes a report without secrets", { timeout: RUN_MS }, async () => {
  const [one, two, three, laptop] = ["server1", "server2", "server3", "laptop"].map((name) => host(name).address);
  const { fabric } = readCluster(NAME);
  const port = (name: string, rules: string): string =>
    `chain ${name} { type filter hook ingress device ${name} priority 0; ${rules}; }`;
  // The provider adapts TCP to its small MTU, or the machines could not have joined.
  await nft(
    fabric.netns,
    `table netdev provider {
      ${port("server1", `ip daddr ${two} udp dport 4789 drop`)}
      ${port("server2", `ip daddr ${fabric.rootAddress} tcp dport 5000 drop`)}
      ${port("server3", "ip protocol udp ip length > 1400 drop")}
      ${port("laptop", `ip daddr ${three} tcp dport { 443, 6443 } drop`)}
    }`,
  );
  appendFileSync(`${host("server2").dir}/trusted-sources`, `${laptop}\n`);
  renameSync(`${dir}/backups`, `${dir}/unmounted`);
  writeFileSync(`${dir}/backups`, "");

  const { code, output } = await verify("laptop", "--yes", "--image", image).ended;
  const expected = [
    /^fail +paths +no packet passes between the pods of server1 and server2\n.*allow UDP port 4789/m,
    /^fail +MTU +packets of more than 1350 bytes are lost between the pods of server1 and server3, server2 and server3.*\n.*carries 1400/m,
    new RegExp(`^fail +ports 80 and 443 +closed to this computer: ${three}:443\n.*provider's firewall`, "m"),
    /^fail +API port +port 6443 of server3 \S+ is closed.*\n.*allow TCP port 6443/m,
    /^fail +internal ports +server2 \S+ accepts connections from this computer at 2379/m,
    /^fail +pull +server2 cannot pull .*\n.*provider's firewall/m,
    /^fail +backup .*\n.*reach and write .*backups/m,
    /^skip +loss of a machine +refused, because a check has failed/m,
    /^ok +clean-up/m,
  ];
  for (const text of [output, report()]) for (const pattern of expected) expect(text).toMatch(pattern);
  expect(code).toBe(1);
  expect(report()).toContain(one);
  const secrets = (await get("secrets -A")).flatMap(({ data = {} }) => Object.values<string>(data));
  expect(secrets).toContain(btoa(PASSWORD));
  const keys = readFileSync(`${dir}/kubeconfig`, "utf8").match(/[\w+/=]{100,}/g)!;
  const long = [...secrets, ...keys].filter(({ length }) => length > 16);
  for (const secret of long) for (const form of [secret, atob(secret)]) expect(report()).not.toContain(form);
});
