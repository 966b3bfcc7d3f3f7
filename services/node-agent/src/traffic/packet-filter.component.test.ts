// Goal: the owner's firewall alone decides on IPv6 clients. Method: the real rules in a network namespace, beside a
// firewall that denies by default, and a stranger in another namespace.
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { INGRESS_SERVICE, IPV6_PORTS } from "@trireme/contracts";
import { DEFAULT_RANGES } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";

const IPV4 = "192.0.2.11";
const IPV6 = "2001:db8::11";
const HEALTH_PORT = 30_001;
const WAIT = { timeout: 20_000 };

const status = { loadBalancer: { ingress: [{ ip: IPV4 }] } };
const SERVICES = [
  { metadata: INGRESS_SERVICE, spec: { type: "LoadBalancer", ports: [{ port: 80 }] }, status },
  {
    metadata: { namespace: "shop", name: "db", annotations: { [IPV6_PORTS]: "5432" } },
    spec: { type: "LoadBalancer", ports: [{ port: 5432 }], healthCheckNodePort: HEALTH_PORT },
    status,
  },
];

const IPTABLES = {
  // The last rule is one that version 0.5.0 has left behind.
  load: `iptables -P INPUT DROP; ip6tables -P INPUT DROP; ip6tables -A INPUT -p ipv6-icmp -j ACCEPT
    ip6tables -A INPUT -m mark --mark 0x2000000/0x2000000 -m comment --comment trireme-external -j ACCEPT`,
  allow: "ip6tables -I INPUT -p tcp --dport 80 -j ACCEPT",
};
const NFTABLES = {
  load: "nft 'table inet own { chain input { type filter hook input priority 0; policy drop; meta l4proto ipv6-icmp accept; }; }'",
  allow: "nft insert rule inet own input tcp dport 80 accept",
};

const inside = (pid: number | undefined, script: string) => [`--net=/proc/${pid}/ns/net`, "bash", "-ec", script];
const run = (pid: number | undefined, script: string) => String(execFileSync("nsenter", inside(pid, script)));

/** Returns the ports of an address that accept a connection from the network namespace of `pid`. */
async function openPorts(pid: number | undefined, address: string): Promise<number[]> {
  const accepts = (port: number): Promise<boolean> =>
    new Promise((resolve) => {
      const script = `timeout 1 bash -c ': </dev/tcp/${address}/${port}'`;
      execFile("nsenter", inside(pid, script), (error) => resolve(error === null));
    });
  const ports = [80, 5432, HEALTH_PORT];
  const accepted = await Promise.all(ports.map(accepts));
  return ports.filter((_, index) => accepted[index]);
}

it.each([
  ["iptables", IPTABLES],
  ["nftables", NFTABLES],
])(
  "opens no IPv6 port in %s, and leaves those open that the owner allows",
  { timeout: 60_000 },
  async (_, firewall) => {
    const dir = mkdtempSync(`${tmpdir()}/packet-filter-`);
    const file = { role: "node", address: IPV4, servers: [], phase: "joined", ...DEFAULT_RANGES };
    writeFileSync(`${dir}/host.json`, JSON.stringify(file));
    const program = `${import.meta.dirname}/../../testing/filtered-node.ts`;
    const node = spawn("unshare", ["--net", process.execPath, program, dir, IPV4, JSON.stringify(SERVICES)]);
    const stranger = spawn("unshare", ["--net", "sh", "-c", "echo; exec cat"]);
    onTestFinished(async () => {
      for (const { stdin } of [node, stranger]) stdin.end();
      await once(node, "exit");
      rmSync(dir, { recursive: true });
    });
    await Promise.all([node, stranger].map(({ stdout }) => once(stdout, "data")));
    const addresses = (ipv4: string, ipv6: string): string =>
      `ip link set eth0 up; ip address add ${ipv4}/24 dev eth0; ip address add ${ipv6}/64 dev eth0 nodad`;
    run(node.pid, `ip link add eth0 type veth peer name eth0 netns ${stranger.pid}; ${addresses(IPV4, IPV6)}`);
    run(stranger.pid, addresses("192.0.2.66", "2001:db8::66"));
    await expect.poll(() => openPorts(stranger.pid, IPV6), WAIT).toEqual([80, 5432, HEALTH_PORT]);

    run(node.pid, firewall.load);
    node.stdin.write("start\n");
    await expect.poll(() => openPorts(stranger.pid, IPV4), WAIT).toEqual([HEALTH_PORT]);
    expect(await openPorts(stranger.pid, IPV6)).toEqual([]);
    await expect.poll(() => run(node.pid, "ip6tables-save"), WAIT).not.toContain("trireme");
    run(node.pid, firewall.allow);
    await expect.poll(() => openPorts(stranger.pid, IPV6), WAIT).toEqual([80]);
  },
);
