// Goal: a machine admits only members to Trireme's ports, forwards nothing for a neighbour, and leaves the owner's
// traffic alone. Method: the real rules in a network namespace, between a public network and a host that stands for a
// pod, a Docker container or a private network, depending on the name and kind of its interface.
import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { CLUSTER_PORTS } from "@trireme/api";
import { clusterSettings } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { DEFAULT_RANGES } from "../machine.ts";
import { machineList, writeServerList } from "./allow-list.ts";
import { NOT_A_MEMBER } from "./perimeter.ts";
import { MAX_TRANSACTIONS } from "./ruleset-monitor.ts";

const MACHINE = "192.0.2.11";
const MEMBER = "192.0.2.12";
const NEIGHBOUR = "192.0.2.66";
const POD = "10.244.0.5";
const FORGED_POD = "10.244.1.5";
const CONTAINER = "172.17.0.5";
const PRIVATE = "10.0.0.5";
const OWNER_PORTS = ["tcp/9999", "udp/9999"];
const PORTS = [...CLUSTER_PORTS.map(({ port, protocol }) => `${protocol}/${port}`), ...OWNER_PORTS];
const PUBLIC = ["tcp/6443", "tcp/6444", "tcp/22", ...OWNER_PORTS];

function startHost() {
  const program = `${import.meta.dirname}/../../testing/network-host.ts`;
  const child = spawn("unshare", ["--net", process.execPath, program], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const call = async (...command: string[]): Promise<string[]> => {
    child.stdin.write(`${JSON.stringify(command)}\n`);
    return JSON.parse((await lines.next()).value as string) as string[];
  };
  const run = (script: string) => execFileSync("nsenter", [`--net=/proc/${child.pid}/ns/net`, "sh", "-ec", script]);
  return { child, call, run };
}

const dir = mkdtempSync(`${tmpdir()}/perimeter-`);
const machine = startHost();
const outside = startHost();
const inside = startHost();

/** Waits until exactly the targets in `open` respond to `source`. */
function expectOpen(source: string, open: readonly string[], closed: readonly string[]): Promise<void> {
  const host = [POD, CONTAINER, PRIVATE].includes(source) ? inside : outside;
  const targets = [...open, ...closed];
  const responding = async (): Promise<string[]> => {
    const outcomes = await host.call("probe", source, ...targets);
    return targets.filter((_, index) => outcomes[index] === "open");
  };
  return expect.poll(responding).toEqual(open);
}

function expectPorts(source: string, open: readonly string[]): Promise<void> {
  const at = (port: string): string => `${MACHINE} ${port}`;
  return expectOpen(source, open.map(at), PORTS.filter((port) => !open.includes(port)).map(at));
}

function writeHostFile(phase: string): void {
  const file = { role: "server", withNode: true, address: MACHINE, servers: [], phase, ...DEFAULT_RANGES };
  writeFileSync(`${dir}/host.json`, JSON.stringify(file));
}

function setMembers(machines: string[], settings: Record<string, string> = {}, servers: string[] = []): void {
  writeServerList(dir, machineList(machines, clusterSettings(settings)), servers);
}

/** Connects the inner host with `address`, through a bridge of that name or directly. */
function attach(address: string, bridge?: string): void {
  const gateway = address.replace(/\d+$/, "1");
  machine.run(`ip link del group 1 2>/dev/null || true
    ip link add inner group 1 up type veth peer name eth0 netns ${inside.child.pid}
    ${bridge === undefined ? "" : `ip link add ${bridge} group 1 up type bridge; ip link set inner master ${bridge}`}
    ip address add ${gateway}/24 dev ${bridge ?? "inner"}`);
  inside.run(`ip link set eth0 up; ip address add ${address}/24 dev eth0; ip route add default via ${gateway}`);
}

beforeAll(async () => {
  await Promise.all([machine, outside, inside].map((host) => host.call("listen", ...PORTS)));
  // The uplink is a bridge, as on a host of virtual machines, and the machine's address is not its first one.
  machine.run(`ip link set lo up; ip link add br0 up type bridge
    ip link add eth0 up master br0 type veth peer name eth0 netns ${outside.child.pid}
    ip address add 192.0.2.10/24 dev br0; ip address add ${MACHINE}/24 dev br0; ip route add default via ${NEIGHBOUR}
    echo 1 >/proc/sys/net/ipv4/ip_forward
    nft 'table ip nat { chain services { type nat hook prerouting priority dstnat;
      tcp dport 80 dnat to ${MACHINE}:10880
      tcp dport 8080 dnat to ${POD}:9999
      udp dport 8080 dnat to ${POD}:9999
      tcp dport 8070 dnat to ${CONTAINER}:9999
      ip daddr 10.96.0.10 dnat to ${MACHINE}
    }; }'`);
  outside.run(`ip link set eth0 up; echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
    for one in ${MEMBER} ${NEIGHBOUR} ${FORGED_POD}; do ip address add $one/24 dev eth0; done
    ip route add default via ${MACHINE}`);
  writeHostFile("joined");
  setMembers([MEMBER]);
  await machine.call("sync", dir);
});

afterAll(() => {
  for (const { child } of [machine, outside, inside]) child.stdin.end();
  rmSync(dir, { recursive: true });
});

it("admits members to all ports, and others only to the API and the owner's", async () => {
  await expectPorts(NEIGHBOUR, PUBLIC);
  await expectPorts(MEMBER, PORTS);
  await expectOpen(MEMBER, [], ["192.0.2.10 udp/10252"]);
  await expectOpen(NEIGHBOUR, ["192.0.2.10 udp/53"], ["192.0.2.10 udp/10252", "192.0.2.255 udp/10252"]);
});

it("shows a restored server that the node still runs", async () => {
  await expect.poll(() => outside.call("probe", NEIGHBOUR, `${MACHINE} tcp/10250`)).toEqual([NOT_A_MEMBER]);
});

it("connects to members from the machine's address, also for pods", async () => {
  await expect.poll(() => machine.call("probe", "0.0.0.0", `${MEMBER} udp/53`)).toEqual(["open"]);
  attach(POD, "cni0");
  await expectOpen(POD, [`${MEMBER} udp/9999`], []);
  expect((await outside.call("sources")).filter((source) => source !== NEIGHBOUR)).toEqual([MACHINE]);
});

it("sends a tunnel's datagrams from the machine's address, also in a flow that began at another one", async () => {
  const send = (): Promise<string[]> => machine.call("probe", "0.0.0.0:51871", `${NEIGHBOUR} udp/4789`);
  outside.run("nft 'table ip peer { chain input { type filter hook input priority 0; ip saddr 192.0.2.10 drop; }; }'");
  expect(await send()).toEqual(["silent"]);
  setMembers([MEMBER, NEIGHBOUR]);
  await expect.poll(send).toEqual(["open"]);
  outside.run("nft delete table ip peer");
  setMembers([MEMBER]);
  await expectPorts(NEIGHBOUR, PUBLIC);
});

it("forwards published ports, and nothing to pods, cluster IPs or host ports on loopback", async () => {
  attach(POD, "cni0");
  const closed = [
    `${POD} tcp/9999`,
    "10.244.0.1 tcp/9999",
    "10.96.0.9 tcp/8080",
    "10.96.0.10 udp/53",
    "127.0.0.1 tcp/8080",
  ];
  await expectOpen(NEIGHBOUR, [`${MACHINE} tcp/80`, `${MACHINE} tcp/8080`], closed);
  await expectOpen(MEMBER, [], closed);
  await expectOpen(POD, [`${MACHINE} udp/53`], []);
});

it("drops packets from the outside that have the address of a pod", async () => {
  await expectOpen(FORGED_POD, [], [`${POD} udp/9999`, `${MACHINE} udp/53`, `${MACHINE} tcp/8080`]);
  expect([...(await inside.call("sources")), ...(await machine.call("sources"))]).not.toContain(FORGED_POD);
});

it("drops a pod's replies to the tunnel of another machine", async () => {
  await expectOpen(`${MEMBER}:4790`, [`${MACHINE} udp/8080`], []);
  await expectOpen(`${MEMBER}:4789`, [], [`${MACHINE} udp/8080`]);
});

it("gives no pod a flow that would receive the tunnel packets of another machine", async () => {
  // The port that a random choice reaches once in 64,512 flows.
  const masquerade = (port: number) =>
    machine.run(`nft 'table ip luck; delete table ip luck; table ip luck { chain c {
      type nat hook postrouting priority srcnat - 2; udp dport 9999 snat to ${MACHINE}:${port}; }; }'`);
  const send = (): Promise<string[]> => inside.call("probe", `${POD}:40000`, `${MEMBER} udp/9999`);
  masquerade(4789);
  expect(await send()).toEqual(["silent"]);
  masquerade(4790);
  await expect.poll(send).toEqual(["open"]);
  machine.run("nft delete table ip luck");
});

it("forwards for the owner's containers, except to the ports of members", async () => {
  attach(CONTAINER, "docker0");
  await expectOpen(CONTAINER, [`${NEIGHBOUR} tcp/53`, "172.17.0.1 tcp/53"], [`${MEMBER} udp/4789`]);
  await expectOpen(NEIGHBOUR, [`${MACHINE} tcp/8070`], [`${CONTAINER} tcp/9999`]);
});

it("forwards from and to a private network only if a setting names it", async () => {
  attach(PRIVATE);
  await expectOpen(PRIVATE, ["10.0.0.1 tcp/9999"], [`${NEIGHBOUR} tcp/9999`]);
  await expectOpen(NEIGHBOUR, [], [`${PRIVATE} tcp/9999`]);
  setMembers([MEMBER], { "network.routed-networks": "10.0.0.0/24" });
  await expectOpen(PRIVATE, [`${NEIGHBOUR} tcp/9999`], []);
  await expectOpen(NEIGHBOUR, [`${PRIVATE} tcp/9999`], []);
});

it("drops packets for its private address that arrive from the public network, also with a member's source", async () => {
  for (const source of [NEIGHBOUR, MEMBER]) await expectOpen(source, [`${MACHINE} tcp/80`], ["10.0.0.1 tcp/80"]);
});

it("admits any leader to the store while it joins", async () => {
  writeHostFile("admitted");
  await expectPorts(NEIGHBOUR, [...PUBLIC, "tcp/2380"]);
  writeHostFile("joined");
});

it("admits the clients of a setting to the metrics ports only", async () => {
  setMembers([MEMBER], { "network.metrics-clients": `${NEIGHBOUR},192.0.2.64/28` });
  const metrics = [2381, 2382, 6445, 7777, 8443, 9153, 10_250, 10_257, 10_259].map((port) => `tcp/${port}`);
  await expectPorts(NEIGHBOUR, [...PUBLIC, ...metrics]);
});

it("closes to a removed node, and keeps the store open to a removed server, which may still vote", async () => {
  setMembers([]);
  await expectPorts(MEMBER, PUBLIC);
  setMembers([MEMBER], {}, [MEMBER]);
  setMembers([]);
  await expectPorts(MEMBER, [...PUBLIC, "tcp/2379", "tcp/2380"]);
});

it("admits the valid sources of the owner's file, and stays closed if a file is damaged", async () => {
  writeFileSync(`${dir}/machines.json`, "{");
  writeFileSync(`${dir}/trusted-sources`, `# ${MEMBER}\n}; flush ruleset\n${MEMBER}/2\n${NEIGHBOUR}\n`);
  await expectPorts(NEIGHBOUR, PORTS);
  await expectPorts(MEMBER, PUBLIC);
  rmSync(`${dir}/trusted-sources`);
  mkdirSync(`${dir}/trusted-sources`);
  await expectPorts(NEIGHBOUR, PUBLIC);
});

it("replaces the monitor of the rules before it has grown", async () => {
  const { pid } = machine.child;
  const children = (): string => readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim();
  await expect.poll(children).toMatch(/^\d+$/);
  const [monitor] = children().split(" ");
  machine.run(`(echo add table ip other; seq -f 'add chain ip other c%g' ${MAX_TRANSACTIONS}) | nft -i >/dev/null`);
  await expect.poll(children).toMatch(new RegExp(`^(?!${monitor}$)\\d+$`));
});

it.each(["flush ruleset", "flush chain ip trireme-perimeter input"])("closes again after nft %s", async (command) => {
  machine.run(`nft ${command}`);
  await expectPorts(NEIGHBOUR, PUBLIC);
});
