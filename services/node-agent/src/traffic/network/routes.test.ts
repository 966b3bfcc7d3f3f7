import type { Node } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { decidePaths, parseLinks } from "./paths.ts";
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
  ]),
);
const n1 = node("n1", "10.244.1.0/24", "10.0.0.1");
const paths = (nodes: readonly Node[], isEncrypted = false): ReturnType<typeof decidePaths> =>
  decidePaths(nodes, { self: "n1", address: "10.0.0.1", links, isEncrypted });
const routesOf = (nodes: readonly Node[]): ReturnType<typeof wantedRoutes> => wantedRoutes(paths(nodes));

describe("routes", () => {
  it("exist for each other node with a pod CIDR", () => {
    const nodes = [n1, node("n2", "10.244.2.0/24", "10.0.0.2"), node("n3", undefined, "10.0.0.3")];
    expect(routesOf(nodes)).toEqual([{ cidr: "10.244.2.0/24", via: "10.0.0.2", device: "trireme-vxlan" }]);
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
    expect(routesOf(nodes)).toEqual([{ cidr: "10.244.6.0/24", via: "10.0.0.6", device: "trireme-vxlan" }]);
    expect(routesOf(nodes.toReversed())).toEqual(routesOf(nodes));
  });

  it("are only changed if they differ", () => {
    const shown = [
      { dst: "default", gateway: "10.0.0.254", dev: "eth0" },
      { dst: "10.244.2.0/24", gateway: "10.0.0.2", dev: "trireme-vxlan" },
      { dst: "10.244.9.0/24", gateway: "10.0.0.9", dev: "trireme-vxlan" },
      { dst: "10.244.3.0/24", gateway: "10.0.0.7", dev: "trireme-vxlan" },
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
      "route replace 10.244.3.0/24 via 10.0.0.3 dev trireme-vxlan onlink proto 84",
      "route replace 10.244.5.0/24 via 192.0.2.5 dev trireme-vxlan onlink proto 84",
    ]);
  });
});

it.each([
  ["10.244.4.0/24 via 192.0.2.4 dev trireme-vxlan proto 84 onlink ", true],
  ["10.244.4.0/24 via 192.0.2.4 dev eth0 proto 84 onlink ", false],
  ["10.244.2.0/24 via 10.0.0.9 dev trireme-vxlan proto 84 onlink ", false],
  ["10.244.2.0/24 via 10.0.0.2 dev trireme-vxlan onlink ", false],
  ["Deleted 10.244.2.0/24 via 10.0.0.2 dev trireme-vxlan proto 84 onlink ", false],
])("the kernel event %j confirms a wanted route: %s", (line, expected) => {
  const nodes = [n1, node("n2", "10.244.2.0/24", "10.0.0.2"), node("n4", "10.244.4.0/24", "192.0.2.4")];
  expect(addsRoute(line, routesOf(nodes))).toBe(expected);
});

describe("the tunnel", () => {
  const near = node("near", "10.244.2.0/24", "10.0.0.2");
  const far = node("far", "10.244.4.0/24", "192.0.2.4");

  it.each([
    ["trireme-vxlan", false],
    ["trireme-wg", true],
  ])("%s leads to the nodes of all subnets, from an address that no pod has", (device, isEncrypted) => {
    const peers = [{ address: "192.0.2.4" }, { address: "10.0.0.2" }];
    const tunnel = { device, peers, source: "10.244.1.0", mtu: 1440 };
    expect(paths([n1, near, far], isEncrypted)).toMatchObject({ tunnel, podMtu: 1440 });
  });

  it.each([false, true])(
    "does not exist on a single node, whose pods leave room for it (encrypted: %s)",
    (isEncrypted) => {
      expect(paths([n1], isEncrypted)).toEqual({ podMtu: 1440 });
    },
  );

  it("does not exist before the node has a pod CIDR", () => {
    expect(paths([node("n1", undefined, "10.0.0.1"), far], true)).toEqual({ podMtu: 1440 });
  });
});
