// Goal: a stranger never arrives from a private address, and only a node's own programs have its identities. Method:
// the lab of the policy test with a further machine beside each node. Each server responds with its client's address.
import type { NetworkPolicy } from "@trireme/api";
import { convertPorts } from "@trireme/compose";
import { USERS } from "@trireme/machine";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  PREFIX,
  apply,
  connect,
  expectReached,
  find,
  ip,
  messagesOf,
  published,
  start,
  startLab,
  stopLab,
} from "./policy-lab.ts";

/** The pod behind the Service. It runs on the first node. */
const POD = find("xa").address;
const VIRTUAL_IP = "192.0.2.100";
const SERVICE = { ...published(POD, 80, VIRTUAL_IP), virtualIp: VIRTUAL_IP };
const CLUSTER_IP = "tcp:10.96.0.9:80";
const nodePort = (node: number, protocol = "tcp"): string => `${protocol}:192.0.2.${node}:30080`;
const inside = (netns: string, command: string): string => ip("netns", "exec", PREFIX + netns, ...command.split(" "));

beforeAll(async () => {
  await startLab();
  for (const number of [1, 2]) {
    const node = `n${number}`;
    const stranger = `stranger${number}`;
    ip("netns", "add", PREFIX + stranger);
    inside(node, `ip link add eth1 up type veth peer name eth0 netns ${PREFIX}${stranger}`);
    inside(node, "ip addr add 203.0.113.1/24 dev eth1");
    inside(stranger, "ip link set eth0 up");
    inside(stranger, "ip addr add 203.0.113.7/24 dev eth0");
    inside(stranger, "ip route add default via 203.0.113.1");
    inside(node, "ip route add default via 203.0.113.7");
    inside(node, "sysctl -qw net.ipv4.conf.all.rp_filter=1");
    await start(stranger, stranger);
    await start(`relay${number}`, node, `${USERS.relay}`, "90");
  }
  await start("udp-relay2", "n2", `${USERS["udp-relay"]}`, "91");
});
afterAll(stopLab);

/** Dials all `client target` pairs at once. Exactly those of `open` must get a response. */
async function expectOpen(open: readonly string[], closed: readonly string[]): Promise<void> {
  const byClient = Map.groupBy([...open, ...closed], (pair) => pair.split(" ")[0]!);
  const results = [...byClient].map(([client, pairs]) =>
    connect(
      [client],
      pairs.map((pair) => pair.split(" ")[1]!),
    ),
  );
  await expectReached(() => results.flatMap((reached) => reached()), open);
}

it.each([
  ["stranger1", nodePort(1), "203.0.113.7"],
  ["stranger1", `tcp:${VIRTUAL_IP}:80`, "203.0.113.7"],
  ["stranger2", nodePort(2), "192.88.99.2"],
  ["stranger2", nodePort(2, "udp"), "192.88.99.2"],
  ["stranger2", `tcp:${VIRTUAL_IP}:80`, "192.88.99.2"],
  ["stranger2", `tcp:${POD}:80`, "192.88.99.2"],
  // The relay connects to its node's address for IPv6 clients, and to the cluster IP for those on loopback.
  ["relay1", nodePort(1), "192.88.99.1"],
  ["relay2", nodePort(2), "192.88.99.2"],
  ["relay2", CLUSTER_IP, "10.244.2.254"],
  ["udp-relay2", "udp:10.96.0.9:80", "10.244.2.254"],
  ["n2", CLUSTER_IP, "10.244.2.0"],
  ["n2", nodePort(2), "10.244.2.0"],
  ["ya", nodePort(1), find("ya").address],
  ["yc", nodePort(2), find("yc").address],
])("%s connects to %s, and arrives from %s", async (client, target, source) => {
  await apply([], SERVICE);
  await expectOpen([`${client} ${target}`], []);
  expect(messagesOf(client)[0]!.source).toBe(source);
});

it("serves cluster IPs only to the node and its pods", async () => {
  await apply([], SERVICE);
  await expectOpen([`n2 ${CLUSTER_IP}`, `yc ${CLUSTER_IP}`], [`stranger1 ${CLUSTER_IP}`, `stranger2 ${CLUSTER_IP}`]);
});

describe("a NetworkPolicy", () => {
  const OTHERS = [`stranger2 ${nodePort(2)}`, `stranger2 tcp:${POD}:80`, `relay2 ${nodePort(2)}`, `yc ${nodePort(2)}`];
  const inX = (policy: Pick<NetworkPolicy, "spec"> & Partial<NetworkPolicy>): NetworkPolicy => ({
    metadata: { ...policy.metadata, name: "p", namespace: "x" },
    spec: { ...policy.spec, podSelector: {} },
  });

  it("of a port on 127.0.0.1 admits only the relay, and only to that port", async () => {
    const objects = convertPorts("db", ["127.0.0.1:5432:80"], { target: "trireme" });
    const policy = inX(objects.find(({ kind }) => kind === "NetworkPolicy") as NetworkPolicy);
    await apply([policy], SERVICE);
    await expectOpen([`relay1 ${CLUSTER_IP}`, `relay2 ${CLUSTER_IP}`], [...OTHERS, `n2 ${CLUSTER_IP}`]);
    await apply([policy], published(POD, 81));
    await expectOpen([`xc ${CLUSTER_IP}`], [`relay2 ${CLUSTER_IP}`]);
  });

  it("for the host network admits no client that a node has forwarded", async () => {
    const peer = { namespaceSelector: {}, podSelector: { matchLabels: { "app.kubernetes.io/name": "host-network" } } };
    await apply([inX({ spec: { ingress: [{ from: [peer] }] } })], SERVICE);
    await expectOpen([`n2 ${CLUSTER_IP}`, `n2 tcp:${POD}:81`], [...OTHERS, `yc ${nodePort(1)}`]);
  });

  it.each([
    ["192.0.2.0/24", "n2"],
    ["10.244.0.0/16", "yc"],
    ["192.88.99.0/24", "stranger2"],
  ])("with the block %s admits only %s", async (block, admitted) => {
    await apply([`x/* < ${block}`], SERVICE);
    await expectReached(connect(["n2", "yc", "stranger2"], [nodePort(2)]), [`${admitted} ${nodePort(2)}`]);
  });
});

it("drops the packets of a stranger with a source in the pod network", async () => {
  await apply([], SERVICE);
  inside("n2", "sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth1.rp_filter=0");
  // The stranger uses the relay's address for port 81.
  inside("stranger2", "nft add table forge; add chain forge c { type nat hook postrouting priority 0; }");
  inside("stranger2", "nft add rule forge c udp dport 81 snat to 10.244.2.254");
  inside("xa", "nft add table count; add chain count c { type filter hook input priority 0; }");
  inside("xa", "nft add rule count c udp dport 81 counter");
  await expectReached(connect(["stranger2"], [`udp:${POD}:81`, `udp:${POD}:80`]), [`stranger2 udp:${POD}:80`]);
  expect(inside("xa", "nft list table count")).toContain("counter packets 0");
});
