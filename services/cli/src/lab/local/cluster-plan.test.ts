import { describe, expect, it } from "vitest";
import { type ClusterShape, hostOf, planCluster } from "./cluster-plan.ts";
import { fabricScript, linkScript, teardownScript } from "./network/fabric-script.ts";
import { enterCommand } from "./processes.ts";

const shape: ClusterShape = { name: "local", index: 7, servers: 3, nodes: 2, httpsPort: 6443, grpcPort: 6444 };
const plan = planCluster(shape, "/var/lib/trireme");

const nothing = { namespaces: new Set<string>(), rootLink: false };

describe("planCluster", () => {
  it("derives a host's address, namespace, directory and cgroup", () => {
    expect(plan.hosts.map((host) => `${host.name} ${host.address} ${host.netns} ${host.dir} ${host.cgroup}`)).toEqual([
      "server1 172.30.7.11 tri-local-server1 /var/lib/trireme/local/hosts/server1 /trireme/local/server1",
      "server2 172.30.7.12 tri-local-server2 /var/lib/trireme/local/hosts/server2 /trireme/local/server2",
      "server3 172.30.7.13 tri-local-server3 /var/lib/trireme/local/hosts/server3 /trireme/local/server3",
      "node1 172.30.7.21 tri-local-node1 /var/lib/trireme/local/hosts/node1 /trireme/local/node1",
      "node2 172.30.7.22 tri-local-node2 /var/lib/trireme/local/hosts/node2 /trireme/local/node2",
    ]);
  });

  it("makes nodes only of the servers that a small cluster was created with", () => {
    const nodesOf = (combined?: number): string[] =>
      planCluster({ ...shape, nodes: 3, small: true, combined }, "/x").nodes.map(({ name }) => name);
    expect(nodesOf()).toEqual(["server1", "node2", "node3"]);
    expect(nodesOf(3)).toEqual(["server1", "server2", "server3"]);
  });

  it("rejects invalid names and sizes", () => {
    for (const [wrong, message] of [
      [{ name: "Upper" }, 'cluster name "Upper" must be 1 to 20 lower-case'],
      [{ name: "a".repeat(21) }, "must be 1 to 20 lower-case"],
      [{ servers: 0 }, "servers must be an integer from 1 to 7, got 0"],
      [{ nodes: 201 }, "nodes must be an integer from 0 to 200, got 201"],
    ] as const) {
      expect(() => planCluster({ ...shape, ...wrong }, "/x")).toThrow(message);
    }
  });

  it("lists the existing hosts in the error for an unknown one", () => {
    expect(() => hostOf(plan, "node9")).toThrow(
      'cluster "local" has no host "node9"; it has server1, server2, server3, node1, node2',
    );
  });

  it("keeps link names and socket paths within the kernel's limits", () => {
    const longest = planCluster({ ...shape, name: "a".repeat(20), index: 254, nodes: 200 }, "/var/lib/trireme");
    expect(longest.fabric.rootLink.length).toBeLessThanOrEqual(15);
    for (const host of longest.hosts) {
      expect(host.name.length).toBeLessThanOrEqual(15);
      expect(`${host.dir}/containerd/containerd.sock.ttrpc`.length).toBeLessThan(108);
    }
  });
});

describe("fabricScript", () => {
  it("only restores the route behind the link if everything exists", () => {
    const namespaces = new Set([plan.fabric.netns, ...plan.hosts.map((host) => host.netns)]);
    expect(fabricScript(plan, { namespaces, rootLink: true })).toBe(
      "ip route replace unreachable 172.30.7.0/24 metric 65535\n",
    );
  });

  it("adds only the missing host", () => {
    const namespaces = new Set([plan.fabric.netns, ...plan.hosts.slice(1).map((host) => host.netns)]);
    const script = fabricScript(plan, { namespaces, rootLink: true });
    expect(script).toContain("ip netns add tri-local-server1");
    expect(script).toContain(
      "link add server1 type veth peer name eth0 address 02:54:52:1e:07:0b netns tri-local-server1",
    );
    expect(script.match(/ip netns add/g)).toHaveLength(1);
  });

  it("keeps the hosts' bridge out of the root namespace", () => {
    const rootLines = fabricScript(plan, nothing)
      .split("\n")
      .filter((line) => /^ip (link|addr|route)/.test(line));
    expect(rootLines).toEqual([
      "ip route replace unreachable 172.30.7.0/24 metric 65535",
      "ip link del tri7 2>/dev/null || true",
      "ip link add tri7 type veth peer name root netns tri-local-fabric",
      "ip addr add 172.30.7.254/24 dev tri7",
      "ip link set tri7 up",
    ]);
  });

  it("removes every namespace that it creates", () => {
    const made = [...fabricScript(plan, nothing).matchAll(/^ip netns add (\S+)$/gm)].map((match) => match[1] ?? "");
    const removed = [...teardownScript(plan).matchAll(/ip netns del (\S+)/g)].map((match) => match[1] ?? "");
    expect(removed.toSorted()).toEqual(made.toSorted());
  });

  it("removes the unreachable route", () => {
    expect(teardownScript(plan)).toContain("ip route del unreachable 172.30.7.0/24 metric 65535");
  });

  it("sets a host's link down at the bridge", () => {
    expect(linkScript(plan, hostOf(plan, "node2"), "down")).toBe("ip -n tri-local-fabric link set node2 down\n");
  });
});

describe("enterCommand", () => {
  it("enters cgroups and a namespace before exec", () => {
    expect(enterCommand(["/c/a", "/c/b"], "ns")).toEqual([
      "sh",
      "-ec",
      'for c in /c/a /c/b; do echo $$ >$c/cgroup.procs; done; exec nsenter --net=/run/netns/ns "$@"',
      "sh",
    ]);
  });
});
