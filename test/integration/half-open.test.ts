// Goal: connections with the pods of a lost or rebooted node are reset, even if idle, and working ones are not. Method:
// network namespaces for a node, its pod, an external client, and another node that also has the address of its pod.
import { execFileSync, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it } from "vitest";

const HARNESS = fileURLToPath(new URL("half-open-harness.ts", import.meta.url));
const PEER = { address: "10.0.0.2", podCidr: "10.244.2.0/24" };
const POD = "10.244.1.2";
const REMOTE_POD = "10.244.2.2";
const SERVICE = "10.96.0.9";
const PUBLISHED = "192.0.2.1";

function start() {
  const child = spawn("unshare", ["--net", process.execPath, HARNESS], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    child,
    async call(...command: unknown[]): Promise<unknown> {
      child.stdin.write(`${JSON.stringify(command)}\n`);
      return JSON.parse((await lines.next()).value as string);
    },
    run: (script: string) => execFileSync("nsenter", [`--net=/proc/${child.pid}/ns/net`, "sh", "-ec", script]),
  };
}

const node = start();
const pod = start();
const client = start();
const peer = start();
const rebooted = start();
const states = () => Promise.all([node, pod, client].map((one) => one.call("state")));

beforeAll(async () => {
  // A response shows that the namespace exists.
  await Promise.all([node, pod, client, peer, rebooted].map((one) => one.call("listen")));
  for (const [net, other] of Object.entries({ "10.244.1": pod, "192.0.2": client, "10.0.0": peer })) {
    node.run(
      `ip link add ${net} up type veth peer name eth0 netns ${other.child.pid}; ip a add ${net}.1/24 dev ${net}`,
    );
    other.run(`ip link set lo up; ip link set eth0 up; ip a add ${net}.2/24 dev eth0; ip r add default via ${net}.1`);
  }
  // With br_netfilter, the kernel does not translate the resets that it sends to a bridge.
  node.run(`ip a flush dev 10.244.1; ip link add cni0 up type bridge; ip link set 10.244.1 master cni0
    ip a add 10.244.1.1/24 dev cni0; echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables`);
  peer.run(`ip a add ${REMOTE_POD} dev lo`);
  node.run(`ip link set lo up; ip r add default via ${PEER.address}; echo 1 >/proc/sys/net/ipv4/ip_forward
    nft 'table ip t {
      chain a { type nat hook prerouting priority -101; ip daddr { ${SERVICE}, ${PUBLISHED} } dnat to ${REMOTE_POD}; }
      chain b { type nat hook output priority -101; ip daddr ${SERVICE} dnat to ${REMOTE_POD}; }
      chain c { type nat hook postrouting priority 100; ip saddr 192.0.2.0/24 masquerade fully-random; }
    }'`);
  for (const host of [SERVICE, REMOTE_POD]) for (const from of [node, pod]) await from.call("connect", host);
  await client.call("connect", PUBLISHED);
  // Not the cluster's connection.
  await node.call("connect", PEER.address);
  peer.run(`ip r change default via 10.0.0.1 src ${REMOTE_POD}`);
  await peer.call("connect", POD);
});

afterAll(() => {
  for (const { child } of [node, pod, client, peer, rebooted]) child.stdin.end();
});

it("leaves the connections of a peer that still has them, though it is frozen", async () => {
  peer.child.kill("SIGSTOP");
  const probes = [await node.call("probe", PEER.address, 80), await node.call("probe", PEER.address, 9)];
  const swept = await node.call("sweep", { ...PEER, isLost: false });
  peer.child.kill("SIGCONT");
  expect([probes, swept]).toEqual([["open", "refused"], 6]);
  expect(await states()).toEqual([3, 3, 1].map((open) => ({ open, resets: 0 })));
});

it("resets idle and retransmitting connections with the pods of a lost node, and no others", async () => {
  peer.run(`nft 'table ip cut { chain a { type filter hook prerouting priority -400; policy drop; }; }'`);
  await pod.call("send");
  expect(await node.call("probe", PEER.address, 80)).toBe("silent");
  await node.call("sweep", { ...PEER, isLost: true });
  await expect.poll(states).toEqual([
    { open: 1, resets: 2 },
    { open: 0, resets: 3 },
    { open: 0, resets: 1 },
  ]);
});

it("resets the other end of such a connection once its node has returned", async () => {
  peer.run("nft delete table ip cut");
  await peer.call("send");
  await expect.poll(() => peer.call("state"), { timeout: 10_000 }).toMatchObject({ resets: 1 });
});

it("resets the connections through a Service to its former primary, which is frozen, and no others", async () => {
  for (const host of [SERVICE, REMOTE_POD]) await pod.call("connect", host);
  await client.call("connect", PUBLISHED);
  const addresses = [{ ip: SERVICE }, { ip: PUBLISHED, port: 80 }];
  peer.child.kill("SIGSTOP");
  const kept = await node.call("move", { addresses, backends: [REMOTE_POD] });
  await node.call("move", { addresses, backends: ["10.244.3.2"] });
  peer.child.kill("SIGCONT");
  expect(kept).toBe(0);
  await expect.poll(states).toEqual([
    { open: 1, resets: 2 },
    { open: 1, resets: 4 },
    { open: 0, resets: 2 },
  ]);
});

it("resets the connections to an address that a rebooted node no longer has", async () => {
  await pod.call("connect", SERVICE);
  peer.run(`ip link set eth0 netns ${rebooted.child.pid}`);
  rebooted.run(`ip link set eth0 up; ip a add ${PEER.address}/24 dev eth0; ip r add default via 10.0.0.1
    ip link add cni0 up type bridge; ip a add 10.244.2.1/24 dev cni0; echo 1 >/proc/sys/net/ipv4/ip_forward`);
  await rebooted.call("boot", PEER.podCidr);
  await node.call("sweep", { ...PEER, isLost: false });
  await expect.poll(() => pod.call("state")).toEqual({ open: 0, resets: 6 });
});
