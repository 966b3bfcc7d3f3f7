// Goal: containerd connects to registries, but not to the addresses that only its node reaches. Method: the real rules
// in a network namespace, and a shell that the node's own command starts in place of containerd. A second namespace
// stands for pods, the cloud and the internet.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { clusterSettings } from "@trireme/contracts";
import { containerdCommand, prepareContainerd, removeCgroup } from "@trireme/machine";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, expect, it } from "vitest";
import { writeRegistryConfig } from "../pods/images/registry-config.ts";

const NODE = "192.0.2.11";
const PUBLIC = "192.0.2.66";
const POD = "10.244.0.5";
const CLUSTER_IP = "10.96.0.7";
const PORTS = [53, 80, 443, 3128, 5000, 5001, 8080];
const INWARD = [
  ...[POD, CLUSTER_IP, "127.0.0.1", "0.0.0.0", "::1", "::ffff:127.0.0.1"].flatMap((ip) => [`${ip}/80`, `${ip}/5000`]),
  "169.254.169.254/80",
  "100.100.100.200/80",
  "fd00:ec2::254/80",
  `${POD}/53`,
  `${NODE}/8080`,
  `${NODE}/30080`,
  "2001:db8::11/8080",
];
const OUTWARD = [`${PUBLIC}/5000`, "2001:db8::66/5000", `${NODE}/443`, "127.0.0.53/53", "127.0.0.1/3128"];

const dir = mkdtempSync(`${tmpdir()}/pull-filter-`);
const machine = { name: "n", role: "node", address: NODE, dir, cgroup: `/trireme-pulls-${process.pid}` } as const;

function start(command: readonly string[]) {
  const env = { ...process.env, HTTPS_PROXY: "localhost:3128" };
  const child = spawn(command[0]!, command.slice(1), { env, stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const send = async (line: string): Promise<string> => {
    child.stdin.write(`${line}\n`);
    return (await lines.next()).value as string;
  };
  const call = async (...words: unknown[]): Promise<unknown> => JSON.parse(await send(JSON.stringify(words)));
  const enter = ["nsenter", `--net=/proc/${child.pid}/ns/net`];
  const run = (script: string) => execFileSync("nsenter", [enter[1]!, "sh", "-ec", script]);
  return { child, send, call, enter, run };
}

const program = [process.execPath, `${import.meta.dirname}/../../testing/pulling-node.ts`, dir, machine.cgroup];
const node = start(["unshare", "--net", ...program]);
const world = start(["unshare", "--net", ...program]);
let containerd: ReturnType<typeof start>;

/** Returns the targets that accept a connection of containerd, or of the program that it starts through `prefix`. */
async function reached(targets: readonly string[], prefix = ""): Promise<string[]> {
  const attempts = targets.map((one) => `timeout 3 ${prefix} bash -c ': </dev/tcp/${one}' 2>&- && echo ${one} &`);
  const open = (await containerd.send(`echo $(${attempts.join(" ")} wait)`)).split(" ");
  return targets.filter((target) => open.includes(target));
}

beforeAll(async () => {
  await Promise.all([node, world].map((host) => host.call("listen", PORTS)));
  node.run(`ip link set lo up; ip link add eth0 up type veth peer name eth0 netns ${world.child.pid}
    ip address add ${NODE}/24 dev eth0; ip address add 2001:db8::11/64 dev eth0 nodad
    ip route add default via ${PUBLIC}; ip route add default via 2001:db8::66
    nft 'table ip nat { chain services { type nat hook output priority -101;
      ip daddr ${CLUSTER_IP} dnat to ${POD}
      ip daddr ${NODE} tcp dport { 443, 30080 } dnat to ${POD}:8080
    }; }'`);
  world.run(`ip link set eth0 up
    for one in ${PUBLIC}/24 ${POD} 169.254.169.254 100.100.100.200; do ip address add $one dev eth0; done
    for one in 2001:db8::66/64 fd00:ec2::254; do ip address add $one dev eth0 nodad; done`);
  prepareContainerd(machine);
}, 60_000);

afterAll(async () => {
  for (const { child } of [node, world, containerd]) child.stdin.end();
  await once(containerd.child, "exit");
  removeCgroup(machine.cgroup);
  rmSync(dir, { recursive: true });
});

it("warns while containerd is outside its cgroup", async () => {
  const warnings = await node.call("pull");
  containerd = start([...node.enter, "unshare", "--mount", ...containerdCommand(machine).slice(0, -3), "bash"]);
  expect(warnings).toEqual([expect.stringMatching(/^PullsNotFiltered: .*containerd does not run in/)]);
});

it("refuses pods, Services, the node and the cloud, and admits the internet, sites, DNS and the proxy", async () => {
  const all = [...INWARD, ...OUTWARD];
  await expect.poll(() => reached(all), { timeout: 20_000 }).toEqual(all);
  expect(await node.call("pull")).toEqual([]);
  expect(await reached(all)).toEqual(OUTWARD);
}, 40_000);

it("does not restrict shims, and so the pods with hostNetwork", async () => {
  const shim = `env TRIREME_SHIM=env ${dir}/containerd/bin/containerd-shim-runc-v2`;
  expect(await reached(["127.0.0.1/5000"], shim)).toEqual(["127.0.0.1/5000"]);
});

it("admits the registries and mirrors of the setting and of the owner's files, as long as they are there", async () => {
  const folder = `${dir}/containerd/certs.d`;
  const configure = async (text: string): Promise<void> => {
    writeRegistryConfig(folder, clusterSettings({ "images.registries": text })["images.registries"], silentLogger);
    expect(await node.call("pull")).toEqual([]);
  };
  mkdirSync(`${folder}/127.0.0.7`, { recursive: true });
  writeFileSync(`${folder}/127.0.0.7/hosts.toml`, '[host."http://[::1]:5001"]\n');
  const targets = ["::1/5001", "127.0.0.1/5000", `${CLUSTER_IP}/80`, "127.0.0.1/5001", `${POD}/80`];
  await configure(`http://localhost:5000 http://${CLUSTER_IP}`);
  expect(await reached(targets)).toEqual(targets.slice(0, 3));
  await configure("");
  expect(await reached(targets)).toEqual(["::1/5001"]);
}, 30_000);

it("admits port-forwards to the node's loopback again after the last pull", async () => {
  await node.call("end");
  await expect.poll(() => reached(["127.0.0.1/8080"]), { timeout: 20_000 }).toEqual(["127.0.0.1/8080"]);
}, 30_000);
