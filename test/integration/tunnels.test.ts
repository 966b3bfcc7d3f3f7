// Goal: pods of different nodes reach each other, and no other machine can inject or read pod traffic. Method: run the
// agent's route sync in two network namespaces, joined by a switch that drops foreign source addresses, as clouds do.
// Pods are simulated by addresses on a bridge. WireGuard runs in user space, since not all kernels support it.
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Node, WIREGUARD_KEY } from "@trireme/api";
import { afterAll, beforeAll, expect, it } from "vitest";

const HARNESS = fileURLToPath(new URL("routes-harness.ts", import.meta.url));
const DIR = mkdtempSync(join(tmpdir(), "trireme-tunnels-"));
const ROUTER = `trireme-router-${process.pid}`;
const GATEWAY = "192.0.2.254";
const NODES = [1, 2];
/** Generous, since only a failing test waits this long. */
const WAIT_MS = 90_000;
const netnsOf = (node: number): string => `trireme-node${node}-${process.pid}`;
const addressOf = (node: number): string => `192.0.2.${node}`;
const podOf = (node: number): string => `10.244.${node}.7`;

const ip = (...args: string[]): string => execFileSync("ip", args, { encoding: "utf8" });
const inside = (node: number, ...args: string[]): string => ip("-n", netnsOf(node), ...args);
const keys = new Map<number, string>();
const children: ChildProcess[] = [];

/** Gives each agent its own WireGuard socket directory, as on separate machines. */
const START = `
mkdir -p /run/wireguard && mount -t tmpfs none /run/wireguard
[ "$1" = wireguard ] && wireguard-go -f trireme-wg >/dev/null 2>&1 &
shift; exec "$@"`;

async function startAgent(node: number, device: "vxlan" | "wireguard"): Promise<void> {
  const agent = [process.execPath, HARNESS, `n${node}`, addressOf(node), join(DIR, String(node))];
  const args = ["netns", "exec", netnsOf(node), "sh", "-c", START, "sh", device, ...agent];
  const child = spawn("ip", args, { stdio: ["pipe", "pipe", "inherit"] });
  children.push(child);
  const [key] = (await once(createInterface({ input: child.stdout }), "line")) as [string];
  keys.set(node, key);
}

async function stopAgents(): Promise<void> {
  for (const child of children.splice(0)) {
    const ended = once(child, "exit");
    child.stdin!.end();
    await ended;
  }
}

function update(isEncrypted: boolean, members = NODES): void {
  const nodes = members.map((node): Node => ({
    metadata: { name: `n${node}`, annotations: { [WIREGUARD_KEY]: keys.get(node)! } },
    spec: { podCIDR: `10.244.${node}.0/24` },
    status: { addresses: [{ type: "InternalIP", address: addressOf(node) }] },
  }));
  for (const child of children) child.stdin!.write(`${JSON.stringify({ nodes, isEncrypted })}\n`);
}

/** Pings a pod on the other node with a payload of `size` bytes. */
function ping(from: number, source: string, size = 1300): boolean {
  const options = ["-c", "1", "-W", "1", "-s", String(size), ...(source === "" ? [] : ["-I", source])];
  const args = ["netns", "exec", netnsOf(from), "busybox", "ping", ...options, podOf(3 - from)];
  return spawnSync("ip", args, { stdio: "ignore" }).status === 0;
}

beforeAll(async () => {
  ip("netns", "add", ROUTER);
  ip("-n", ROUTER, "link", "set", "lo", "up");
  ip("-n", ROUTER, "link", "add", "switch", "up", "type", "bridge");
  ip("-n", ROUTER, "addr", "add", `${GATEWAY}/24`, "dev", "switch");
  execFileSync("ip", ["netns", "exec", ROUTER, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"]);
  for (const node of NODES) {
    ip("netns", "add", netnsOf(node));
    ip("-n", ROUTER, "link", "add", `n${node}`, "type", "veth", "peer", "name", "eth0", "netns", netnsOf(node));
    ip("-n", ROUTER, "link", "set", `n${node}`, "master", "switch", "up");
    const check = `type filter hook ingress device n${node} priority 0; ip saddr != ${addressOf(node)} drop;`;
    ip("netns", "exec", ROUTER, "nft", `table netdev sources { chain n${node} { ${check} }; }`);
    inside(node, "link", "set", "lo", "up");
    inside(node, "addr", "add", `${addressOf(node)}/24`, "dev", "eth0");
    inside(node, "link", "set", "eth0", "up");
    inside(node, "route", "add", "default", "via", GATEWAY);
    inside(node, "link", "add", "cni0", "type", "bridge");
    inside(node, "addr", "add", `${podOf(node)}/24`, "dev", "cni0");
    inside(node, "link", "set", "cni0", "up");
    await startAgent(node, "vxlan");
  }
});
afterAll(async () => {
  await stopAgents();
  for (const netns of [ROUTER, ...NODES.map(netnsOf)]) {
    // The agents leave their encrypted tunnels up, so wireguard-go still runs. Other processes may be exiting.
    spawnSync("busybox", ["kill", ...ip("netns", "pids", netns).split("\n").filter(Boolean)]);
    ip("netns", "del", netns);
  }
  rmSync(DIR, { recursive: true });
});

it("connects pods by VXLAN, and the nodes themselves to pods", async () => {
  expect(ping(1, podOf(1))).toBe(false);
  update(false);
  await expect.poll(() => ping(1, podOf(1)) && ping(2, podOf(2)), { timeout: WAIT_MS }).toBe(true);
  expect(ping(1, "")).toBe(true);
  expect(ping(1, podOf(1), 1412), "1440 bytes").toBe(true);
});

it("accepts VXLAN packets from nodes alone", async () => {
  // An agent would restore the filter that this test deletes.
  await stopAgents();
  const device = ["type", "vxlan", "id", "84", "dstport", "4789", "remote", addressOf(2), "local", GATEWAY];
  ip("-n", ROUTER, "link", "add", "intruder", ...device);
  ip("-n", ROUTER, "addr", "add", "10.244.1.0/32", "dev", "intruder");
  ip("-n", ROUTER, "link", "set", "intruder", "up");
  const received = (): number => {
    const shown = inside(2, "-j", "-s", "link", "show", "trireme-vxlan");
    return (JSON.parse(shown) as [{ stats64: { rx: { packets: number } } }])[0].stats64.rx.packets;
  };
  const send = (): void => {
    const mac = "02:54:c0:00:02:02";
    ip("-n", ROUTER, "neigh", "replace", podOf(2), "lladdr", mac, "dev", "intruder");
    ip("-n", ROUTER, "route", "replace", podOf(2), "dev", "intruder");
    const args = ["netns", "exec", ROUTER, "busybox", "ping", "-c", "1", "-W", "1", podOf(2)];
    expect(spawnSync("ip", args, { stdio: "ignore" }).status).not.toBe(0);
  };
  const before = received();
  send();
  expect(received()).toBe(before);
  // Positive control: without the filter, the packets arrive.
  const table = ["table", "ip", "trireme-tunnel"];
  execFileSync("ip", ["netns", "exec", netnsOf(2), "nft", "delete", ...table]);
  send();
  expect(received()).toBeGreaterThan(before);
  ip("-n", ROUTER, "link", "del", "intruder");
});

it("adopts the tunnel of an earlier agent, and removes it once it is unused", async () => {
  const device = inside(1, "-o", "link", "show", "trireme-vxlan").split(":")[0];
  expect(ping(1, podOf(1))).toBe(true);
  for (const node of NODES) await startAgent(node, "vxlan");
  update(false);
  await sleep(1000);
  expect(ping(1, podOf(1))).toBe(true);
  expect(inside(1, "-o", "link", "show", "trireme-vxlan").split(":")[0]).toBe(device);
  update(false, [1]);
  await expect.poll(() => inside(1, "-o", "link", "show"), { timeout: WAIT_MS }).not.toContain("trireme-vxlan");
  update(false);
  await expect.poll(() => ping(1, podOf(1)), { timeout: WAIT_MS }).toBe(true);
});

it("never sends packets of pods in clear text if encryption is required", async () => {
  ip("netns", "exec", ROUTER, "nft", "delete table netdev sources");
  // In this first phase wireguard-go is not running, so WireGuard is available only if the kernel supports it.
  ip("-n", ROUTER, "route", "replace", "10.244.2.0/24", "via", addressOf(2));
  ip("-n", ROUTER, "route", "replace", "10.244.1.0/24", "via", addressOf(1));
  update(true);
  await expect.poll(() => inside(1, "-o", "link", "show"), { timeout: WAIT_MS }).not.toContain("trireme-vxlan");
  const hasKernelModule = inside(1, "-o", "link", "show").includes("trireme-wg");
  if (hasKernelModule) await expect.poll(() => ping(1, podOf(1))).toBe(true);
  else expect(ping(1, podOf(1))).toBe(false);
  await stopAgents();
  for (const node of NODES) await startAgent(node, "wireguard");
  update(true);
  await expect.poll(() => ping(1, podOf(1)) && ping(2, podOf(2)), { timeout: WAIT_MS }).toBe(true);
  await expect.poll(() => ping(1, "")).toBe(true);
  // A running agent would bring the device back up.
  await stopAgents();
  // With the device down, packets must not fall back to the unencrypted route through the router.
  inside(1, "link", "set", "trireme-wg", "down");
  expect(ping(1, podOf(1))).toBe(false);
});
