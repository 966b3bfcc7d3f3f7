// Goal: exactly the connections that NetworkPolicies allow are possible. Method: nine pods in three namespaces on two
// nodes, each in a network namespace with real connections, and the agent's rules for each node.
import { INGRESS_PORTS, MONITOR_PORT, type NetworkPolicy } from "@trireme/api";
import { HTTP_PORT } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { BROADCAST, type Sender, arp, ethernet, sendFrames, udp } from "./frames.ts";
import {
  PODS,
  PREFIX,
  TARGETS,
  addPod,
  addressesOf,
  apply,
  connect,
  expectReached,
  find,
  ip,
  messagesOf,
  objectOf,
  published,
  start,
  startLab,
  stopLab,
  update,
} from "./policy-lab.ts";
import { allows } from "./policy-notation.ts";

beforeAll(startLab);
afterAll(stopLab);

const PEERS = [
  "any",
  "none",
  "/a",
  "/c",
  "y/*",
  "y/a",
  "*/b",
  "*/*",
  "/a,y/b",
  "z/c,y/*",
  "10.244.1.0/24",
  "10.244.0.0/16!10.244.1.0/28!10.244.2.20/31",
  "0.0.0.0/0!10.244.2.0/24",
  "10.244.1.21/32,z/c",
];
const PORTS = ["", " tcp:80", " tcp:http", " udp,tcp:81", " tcp:80-81"];
/** Single-policy cases: each peer for both ingress and egress, with varying pods and ports. */
const SINGLE = PEERS.flatMap((peers, index) =>
  ["<", ">"].flatMap((direction, other) =>
    [0, 1].map((more) => [
      `x/${["*", "a", "c"][(index + more) % 3]} ${direction} ${peers}${PORTS[(index + other + 2 * more) % 5]}`,
    ]),
  ),
);
const COMBINED = [
  [],
  ["x/* < none", "x/a < y/a"],
  ["x/* < none", "x/* > none", "y/* < none", "y/* > none"],
  ["x/a > y/* tcp:80", "y/* < x/a tcp:80-81"],
  ["x/a > y/b", "y/b < z/*"],
  ["x/* < /a tcp:80", "x/* < /b udp", "x/c < any tcp:81"],
  ["x/* > none", "x/* > z/* tcp:http", "z/* < none", "z/b < x/* tcp:http"],
  ["x/a < y/a", "y/a < z/a", "z/a < x/a", "x/a > z/a", "y/a > x/a", "z/a > y/a"],
];

describe("NetworkPolicies", () => {
  it.each([...SINGLE, ...COMBINED].map((policies) => ({ policies })))(
    "$policies",
    async ({ policies }) => {
      await apply(policies);
      const expected = PODS.flatMap((client) =>
        PODS.flatMap((server) =>
          TARGETS.filter((target) => allows(policies, client, server, target)).map(
            (target) => `${client.id} ${target.replace(":", `:${server.address}:`)}`,
          ),
        ),
      );
      await expectReached(
        connect(
          PODS.map(({ id }) => id),
          addressesOf(PODS),
        ),
        expected,
      );
    },
    60_000,
  );

  it("do not block the node itself, and match connections to a Service by the pod behind it", async () => {
    // Mimic the Service proxy's NAT rules.
    const rules = [
      "add table ip nat",
      "add chain ip nat prerouting { type nat hook prerouting priority -101; }",
      "add rule ip nat prerouting ip daddr 10.96.0.1 tcp dport 8080 dnat to 10.244.1.20:80",
      "add rule ip nat prerouting ip daddr 10.96.0.2 tcp dport 8080 dnat to 10.244.2.22:80",
    ];
    const nft = ["netns", "exec", `${PREFIX}n1`, "nft"];
    ip(...nft, rules.join("; "));
    await apply(["x/* > y/a tcp:80", "y/* < x/a tcp:80"]);
    const services = ["tcp:10.96.0.1:8080", "tcp:10.96.0.2:8080"];
    const reached = connect(["xa", "xb"], services);
    await expectReached(reached, ["xa tcp:10.96.0.1:8080"]);
    const probes = addressesOf([find("xa"), find("ya"), find("yb")]);
    await expectReached(
      connect(["n1"], probes),
      probes.map((target) => `n1 ${target}`),
    );
    ip(...nft, "delete table ip nat");
  });

  it("end established connections that are no longer allowed, and only those", async () => {
    await apply([]);
    const targets = ["tcp:10.244.1.20:80", "tcp:10.244.2.22:80"];
    const clients = ["xa", "xb"];
    const all = clients.flatMap((id) => targets.map((target) => `${id} ${target}`));
    await expectReached(connect(clients, targets), all);
    await apply(["y/* < x/b"]);
    const ended = (id: string): number => messagesOf(id).filter((one) => one.ended !== undefined).length;
    await expect.poll(() => ended("xa"), { timeout: 20_000 }).toBe(2);
    expect(ended("xb")).toBe(0);
  });

  it("apply to the first packet of a new pod", async () => {
    await apply(["z/* > none"]);
    const pod = { id: "new", name: "new", namespace: "z", address: "10.244.1.99", node: 1, http: 80 };
    addPod(pod);
    const capture = "add table ip seen; add chain ip seen c { type filter hook postrouting priority 300; }";
    const netns = ["netns", "exec", `${PREFIX}n1`, "nft"];
    ip(...netns, `${capture}; add rule ip seen c ip saddr ${pod.address} counter`);
    // The agent takes the pod IP from the sandbox, before it is reported to the API.
    await update(1, { start: objectOf(pod) });
    await start(pod.id, pod.id);
    await expectReached(connect([pod.id], addressesOf([find("xa"), find("xc")])), []);
    expect(ip(...netns, "list table ip seen")).toContain("counter packets 0");
  });
});

describe("the ingress proxy", () => {
  const peer = { namespaceSelector: {}, podSelector: { matchLabels: { "app.kubernetes.io/name": "ingress" } } };
  const inX = (spec: object): NetworkPolicy => ({
    metadata: { name: "proxy", namespace: "x" },
    spec: { podSelector: {}, ...spec },
  });
  const [xa, ya] = ["xa", "ya"].map((id) => `tcp:${find(id).address}:80`) as [string, string];
  const PROXIES = ["proxy1", "proxy2"];

  it("is admitted by a policy, unlike clients of another node's port", async () => {
    const nodePort = "tcp:192.0.2.2:30080";
    const service = published(find("xa").address, 80);
    await apply([], service);
    await expectReached(connect(["yc"], [nodePort]), [`yc ${nodePort}`]);
    await apply([inX({ ingress: [{ from: [peer] }] })], service);
    const proxies = connect(PROXIES, [xa]);
    const others = connect(["n2", "yc"], [xa, nodePort]);
    await expectReached(
      () => [...proxies(), ...others()],
      PROXIES.map((id) => `${id} ${xa}`),
    );
  });

  it("is admitted by a block with the address of its node", async () => {
    await apply(["x/* < 192.0.2.0/24"]);
    await expectReached(
      connect(PROXIES, [xa]),
      PROXIES.map((id) => `${id} ${xa}`),
    );
  });

  it("is denied like a pod, also on the pod's own node", async () => {
    await apply(["x/* < none"]);
    await expectReached(connect([...PROXIES, "n1"], [xa, ya]), [
      `n1 ${xa}`,
      ...[...PROXIES, "n1"].map((id) => `${id} ${ya}`),
    ]);
  });

  it.each([
    [[], true],
    [[{ port: 80 }], true],
    [[{ port: "http" }], true],
    [[{ port: 443 }], false],
  ])("is selected by an egress rule with the ports %j: %s", async (ports, isOpen) => {
    await apply([inX({ policyTypes: ["Egress"], egress: [{ to: [peer], ports }] })]);
    const proxies = [1, 2].map((node) => `tcp:192.0.2.${node}:${INGRESS_PORTS.http}`);
    await expectReached(
      connect(["xa"], [...proxies, "tcp:192.0.2.1:80", "tcp:192.0.2.2:80"]),
      isOpen ? proxies.map((target) => `xa ${target}`) : [],
    );
  });
});

it("link-local addresses are closed to pods except for DNS, and a setting opens only the metadata service", async () => {
  for (const address of ["169.254.169.254", "169.254.2.2"])
    ip("-n", `${PREFIX}n2`, "addr", "add", address, "dev", "lo");
  ip("-n", `${PREFIX}n1`, "route", "add", "169.254.0.0/16", "via", "192.0.2.2");
  await start("resolver", "n2", "0", "53");
  const metadata = "tcp:169.254.169.254:80";
  const disk = "tcp:169.254.2.2:80";
  const dns = "tcp:169.254.2.2:53";
  const all = [metadata, disk, dns];
  // The node of xc has the addresses itself.
  const always = [`xa ${dns}`, `xc ${dns}`, ...all.map((target) => `n1 ${target}`)];
  await apply([]);
  await expectReached(connect(["xa", "xc", "n1"], all), always);
  await apply([], { allowsMetadata: true });
  await expectReached(connect(["xa", "xc", "n1"], all), [...always, `xa ${metadata}`, `xc ${metadata}`]);
});

it("the closed ports of nodes are closed to broadcast and multicast", async () => {
  for (const node of ["n1", "n2"]) await start(`monitor-${node}`, node, "0", `${MONITOR_PORT}`);
  // Otherwise pods would respond on the open port.
  await apply(["x/* < none"]);
  const at = (port: number): string[] =>
    ["255.255.255.255", "224.0.0.1", "10.244.1.255", "10.244.2.255"].map((address) => `udp:${address}:${port}`);
  await expectReached(
    connect(["ya"], [...at(MONITOR_PORT), ...at(80)]),
    at(80).map((target) => `ya ${target}`),
  );
});

describe("a port of the bridge", () => {
  const linkOf = (netns: string, name: string): { ifindex: number; address: string } =>
    JSON.parse(ip("-n", PREFIX + netns, "-json", "link", "show", name))[0];
  const senderOf = (id: string): Sender => ({ mac: linkOf(id, "eth0").address, address: find(id).address });
  const send = (...frames: string[]): void => sendFrames(`${PREFIX}xa`, linkOf("xa", "eth0").ifindex, frames);
  const nft = (netns: string, command: string): string => ip("netns", "exec", PREFIX + netns, "nft", command);

  /** Returns how many of the datagrams reach the IP layer of a namespace. A valid one follows them and is not counted. */
  async function delivered(netns: string, frames: readonly string[], valid: string): Promise<number> {
    const chain = "add chain ip count c { type filter hook prerouting priority -500; }";
    const rules = "add rule ip count c udp dport 9 counter; add rule ip count c udp dport 10 counter";
    nft(netns, `add table ip count; ${chain}; ${rules}`);
    const counts = (): number[] =>
      [...nft(netns, "list table ip count").matchAll(/packets (\d+)/g)].map(([, n]) => Number(n));
    send(...frames, valid.replace(/000900080000$/, "000a00080000"));
    await expect.poll(() => counts()[1], { timeout: 20_000 }).toBeGreaterThan(0);
    const [count] = counts();
    nft(netns, "delete table ip count");
    return count!;
  }

  beforeAll(() => apply([]));

  it.each<[string, (own: Sender, other: Sender, to: Sender) => string]>([
    ["a VLAN tag", (own, _, to) => ethernet(own.mac, to.mac, `81000000${udp(own.address, to.address)}`)],
    ["two VLAN tags", (own, _, to) => ethernet(own.mac, to.mac, `8100000081000000${udp(own.address, to.address)}`)],
    ["802.1ad tags", (own, _, to) => ethernet(own.mac, to.mac, `88a8000088a80000${udp(own.address, to.address)}`)],
    ["another pod's IP", (own, other, to) => ethernet(own.mac, to.mac, udp(other.address, to.address))],
    ["another pod's MAC", (own, other, to) => ethernet(other.mac, to.mac, udp(own.address, to.address))],
  ])("drops a frame with %s", async (_, frameOf) => {
    const own = senderOf("xa");
    const other = senderOf("za");
    const to = senderOf("ya");
    const valid = ethernet(own.mac, to.mac, udp(own.address, to.address));
    expect(await delivered("ya", [frameOf(own, other, to)], valid)).toBe(0);
  });

  it("drops a frame that the node would receive past the bridge", async () => {
    const own = senderOf("xa");
    const to = (mac: string): string => ethernet(own.mac, mac, udp(own.address, "10.244.1.1"));
    expect(await delivered("n1", [to("01:80:c2:00:00:0e")], to(linkOf("n1", "cni0").address))).toBe(0);
  });

  it("drops ARP for the gateway, and ARP with another pod's MAC", async () => {
    const own = senderOf("xa");
    const other = senderOf("za");
    const to = senderOf("ya");
    const known = "02:00:00:00:00:01";
    const claims = [
      { ...own, address: "10.244.1.1" },
      { ...own, mac: other.mac },
    ];
    const neighbours = (...args: string[]): string => ip("-n", `${PREFIX}ya`, "neigh", ...args, "dev", "eth0");
    // Otherwise traffic of the pod would refresh the entries.
    connect([...PODS.map(({ id }) => id), "n1", "proxy1"], []);
    for (const { address } of claims) neighbours("replace", address, "lladdr", known, "nud", "stale");
    const frames = claims.map((claim) => ethernet(own.mac, BROADCAST, arp(claim)));
    await delivered("ya", frames, ethernet(own.mac, to.mac, udp(own.address, to.address)));
    for (const { address, mac } of claims) expect(neighbours("show", address)).not.toContain(mac);
    neighbours("flush");
  });

  it.each([
    [["y/* < x/a udp:10"], 0],
    [["y/* > none"], 6],
  ])("forwards broadcast and multicast only while no pod is isolated for ingress: %j", async (policies, count) => {
    await apply(policies);
    const own = senderOf("xa");
    const to = senderOf("ya");
    const frames = ["255.255.255.255", "10.244.1.255", "224.0.0.1"].flatMap((address) =>
      [BROADCAST, to.mac].map((mac) => ethernet(own.mac, mac, udp(own.address, address))),
    );
    expect(await delivered("ya", frames, ethernet(own.mac, to.mac, udp(own.address, to.address)))).toBe(count);
  });
});

describe("the HTTP port of a Service", () => {
  const SERVICES = ["a", "c"].map((name, index) => ({ name, clusterIP: `10.96.0.${20 + index}` }));
  const targetOf = ({ clusterIP }: { clusterIP: string }): string => `tcp:${clusterIP}:8000`;
  /** By default no endpoint exists, so only the proxy can respond. */
  const objects = (endpoint = "10.244.1.98") => ({
    services: SERVICES.map(({ clusterIP, name }) => ({
      metadata: { name, namespace: "x", uid: name, annotations: { [HTTP_PORT]: "8000" } },
      spec: { clusterIP, selector: { pod: name }, ports: [{ port: 8000, targetPort: "http" }] },
    })),
    slices: SERVICES.map(({ name }) => ({
      metadata: { name, namespace: "x", labels: { "kubernetes.io/service-name": name } },
      endpoints: [{ addresses: [endpoint] }],
      ports: [{ port: 80 }],
    })),
    proxiedPorts: SERVICES.map(({ clusterIP }) => `x/${clusterIP}:8000`),
  });
  const target = targetOf(SERVICES[0]!);

  it.each([...SINGLE.filter((_, index) => index % 3 === 0), ...COMBINED].map((given) => ({ given })))(
    "leads to the proxy only for the clients that $given allows",
    async ({ given }) => {
      const policies = given.some((one) => one.includes("<")) ? [...given, "x/* < kube-system/*"] : given;
      await apply(policies, objects());
      // A copy of the pod lacks the exception for a pod's connections to itself.
      const expected = PODS.flatMap((client) =>
        SERVICES.filter(({ name }) => allows(policies, { ...client }, find(`x${name}`), "tcp:80")).map(
          (service) => `${client.id} ${targetOf(service)}`,
        ),
      );
      await expectReached(
        connect(
          PODS.map(({ id }) => id),
          SERVICES.map(targetOf),
        ),
        expected,
      );
    },
    60_000,
  );

  it("is a plain connection if the pods do not admit the proxy, or the proxy lacks the backend", async () => {
    await apply(["x/a < y/a"], objects(find("xa").address));
    await expectReached(connect(["ya", "za"], [target]), [`ya ${target}`]);
    await apply(["x/a < y/a"], objects());
    await expectReached(connect(["ya"], [target]), []);
    await apply([], { ...objects(find("xa").address), proxiedPorts: [`y/${SERVICES[0]!.clusterIP}:8000`] });
    await expectReached(connect(["ya"], [target]), [`ya ${target}`]);
  });

  it("is the only way to the proxy's listener", async () => {
    await apply([], objects());
    const listeners = [1, 2].map((node) => `tcp:10.244.${node}.1:${INGRESS_PORTS.http}`);
    await expectReached(connect(["ya", "n2"], [target, ...listeners]), [`ya ${target}`]);
  });

  it("loses a connection that a new policy forbids", async () => {
    await apply([], objects());
    await expectReached(connect(["ya", "za"], [target]), [`ya ${target}`, `za ${target}`]);
    await apply(["x/a < kube-system/*,z/a"], objects());
    const hasEnded = (id: string): boolean => messagesOf(id).some(({ ended }) => ended);
    await expect.poll(() => hasEnded("ya"), { timeout: 20_000 }).toBe(true);
    expect(hasEnded("za")).toBe(false);
  });
});
