import { type Node, parseIpv4Cidr } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { type Link, decidePaths, parseLinks } from "./paths.ts";
import { addsRoute, parseRoutes, routeCommands, wantedRoutes } from "./routes.ts";

const node = (name: string, podCIDR: string | undefined, address: string): Node => ({
  metadata: { name },
  spec: podCIDR === undefined ? {} : { podCIDR },
  status: { addresses: [{ type: "InternalIP", address }] },
});

const links = parseLinks(
  JSON.stringify([
    { ifname: "lo", mtu: 65_536, flags: ["UP"], addr_info: [{ local: "127.0.0.1", prefixlen: 8 }] },
    { ifname: "eth0", mtu: 1500, flags: ["UP"], addr_info: [{ local: "10.0.0.1", prefixlen: 24 }] },
    { ifname: "eth1", mtu: 9000, flags: ["UP"], addr_info: [{ local: "10.1.0.1", prefixlen: 24 }] },
    { ifname: "vpn", mtu: 1400, flags: ["NOARP", "UP"], addr_info: [{ local: "10.2.0.1", prefixlen: 24 }] },
    { ifname: "cni0", mtu: 1500, flags: ["UP"], addr_info: [{ local: "10.244.1.1", prefixlen: 24 }] },
  ]),
);
const n1 = node("n1", "10.244.1.0/24", "10.0.0.1");
const paths = (nodes: readonly Node[], isEncrypted = false): ReturnType<typeof decidePaths> =>
  decidePaths(nodes, { self: "n1", address: "10.0.0.1", links, isEncrypted });
const routesOf = (nodes: readonly Node[]): ReturnType<typeof wantedRoutes> => wantedRoutes(paths(nodes));

describe("routes", () => {
  it("exist for each other node with a pod CIDR", () => {
    const nodes = [n1, node("n2", "10.244.2.0/24", "10.0.0.2"), node("n3", undefined, "10.0.0.3")];
    expect(routesOf(nodes)).toEqual([{ cidr: "10.244.2.0/24", via: "10.0.0.2" }]);
  });

  it("do not exist for invalid or overlapping CIDRs and addresses, which any node can report", () => {
    const command = "10.0.0.2\nroute add default via 10.0.0.9";
    const nodes = [
      n1,
      node("n2", "10.244.2.0/24", command),
      node("n3", `10.244.3.0/24 via 10.0.0.9\nroute flush all\n`, "10.0.0.3"),
      node("n4", "10.244.0.0/16", "10.0.0.4"),
      node("n5", "10.244.5.0/24", "127.0.0.1"),
      node("n6", "10.244.6.0/24", "10.0.0.6"),
      node("n7", "10.244.6.0/24", "10.0.0.7"),
    ];
    expect(routesOf(nodes)).toEqual([{ cidr: "10.244.6.0/24", via: "10.0.0.6" }]);
    expect(routesOf(nodes.toReversed())).toEqual(routesOf(nodes));
  });

  it("are only changed if they differ", () => {
    const shown = [
      { dst: "default", gateway: "10.0.0.254", dev: "eth0" },
      { dst: "10.244.2.0/24", gateway: "10.0.0.2", dev: "eth0" },
      { dst: "10.244.9.0/24", gateway: "10.0.0.9", dev: "eth0" },
      { dst: "10.244.3.0/24", gateway: "10.0.0.7", dev: "eth0" },
      { dst: "10.244.4.0/24", gateway: "192.0.2.4", dev: "trireme-vxlan", flags: ["onlink"] },
      { dst: "10.244.5.0/24", gateway: "192.0.2.5", dev: "eth0" },
    ];
    const nodes = [
      n1,
      node("n2", "10.244.2.0/24", "10.0.0.2"),
      node("n3", "10.244.3.0/24", "10.0.0.3"),
      node("n4", "10.244.4.0/24", "192.0.2.4"),
      node("n5", "10.244.5.0/24", "192.0.2.5"),
    ];
    expect(routeCommands(routesOf(nodes), parseRoutes(JSON.stringify(shown)))).toEqual([
      "route del 10.244.9.0/24 proto 84",
      "route replace 10.244.3.0/24 via 10.0.0.3 proto 84",
      "route replace 10.244.5.0/24 via 192.0.2.5 dev trireme-vxlan onlink proto 84",
    ]);
  });
});

it.each([
  ["10.244.2.0/24 via 10.0.0.2 dev eth0 proto 84 ", true],
  ["10.244.4.0/24 via 192.0.2.4 dev trireme-vxlan proto 84 onlink ", true],
  ["10.244.4.0/24 via 192.0.2.4 dev eth0 proto 84 ", false],
  ["10.244.2.0/24 via 10.0.0.9 dev eth0 proto 84 ", false],
  ["10.244.2.0/24 via 10.0.0.2 dev eth0 ", false],
  ["Deleted 10.244.2.0/24 via 10.0.0.2 dev eth0 proto 84 ", false],
])("the kernel event %j confirms a wanted route: %s", (line, expected) => {
  const nodes = [n1, node("n2", "10.244.2.0/24", "10.0.0.2"), node("n4", "10.244.4.0/24", "192.0.2.4")];
  expect(addsRoute(line, routesOf(nodes))).toBe(expected);
});

describe("the path to another node", () => {
  const near = node("near", "10.244.2.0/24", "10.0.0.2");
  const storage = node("storage", "10.244.3.0/24", "10.1.0.3");
  const far = node("far", "10.244.4.0/24", "192.0.2.4");
  const behindVpn = node("vpn", "10.244.6.0/24", "10.2.0.6");
  const inPodCidr = node("in-pod-cidr", "10.244.5.0/24", "10.244.1.9");

  it.each<[string, Node[], boolean, string[], string | undefined, string[], number]>([
    ["direct in the subnet of an interface", [near, storage], false, ["near", "storage"], undefined, [], 1500],
    ["VXLAN for the others", [near, far, inPodCidr], false, ["near"], "trireme-vxlan", ["far", "in-pod-cidr"], 1450],
    ["VXLAN for nodes behind a VPN, which routes no pods", [behindVpn], false, [], "trireme-vxlan", ["vpn"], 1450],
    ["WireGuard for all if encrypted", [near, far], true, [], "trireme-wg", ["far", "near"], 1440],
    ["WireGuard for a single node, too", [], true, [], "trireme-wg", [], 1440],
  ])("is %s", (_, others, isEncrypted, direct, device, tunneled, mtu) => {
    const found = paths([n1, ...others], isEncrypted);
    const namesOf = (peers: readonly { readonly address: string }[] = []): (string | undefined)[] =>
      peers.map(({ address }) => others.find((one) => one.status?.addresses?.[0]?.address === address)?.metadata.name);
    expect(namesOf(found.direct)).toEqual(direct);
    expect(found.tunnel?.device).toBe(device);
    expect(namesOf(found.tunnel?.peers)).toEqual(tunneled);
    expect(found.podMtu).toBe(mtu);
  });

  it("has an own address that no pod has", () => {
    expect(paths([n1, far]).tunnel).toMatchObject({ source: "10.244.1.0", mtu: 1450 });
  });

  it("does not exist before the node has a pod CIDR", () => {
    expect(paths([node("n1", undefined, "10.0.0.1"), far], true)).toEqual({ direct: [], podMtu: 1440 });
  });

  it("ignores the subnet of a tunnel", () => {
    const tunnel: Link = { ...links[1]!, name: "trireme-vxlan", subnets: [parseIpv4Cidr("192.0.2.0/24")!] };
    const options = { self: "n1", address: "10.0.0.1", links: [...links, tunnel], isEncrypted: false };
    expect(decidePaths([n1, far], options).direct).toEqual([]);
  });
});
