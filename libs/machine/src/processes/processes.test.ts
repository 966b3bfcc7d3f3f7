import { describe, expect, it } from "vitest";
import { type HostFile, admittedFile, firstServerFile } from "../host-file.ts";
import type { Machine } from "../machine.ts";
import { containerdConfig } from "./containerd-config.ts";
import { childrenOf, endpointsFor } from "./processes.ts";

const host = (role: "server" | "node", name: string, last: number): Machine => ({
  name,
  role,
  address: `172.30.7.${last}`,
  dir: `/var/lib/trireme/local/hosts/${name}`,
  cgroup: `/trireme/local/${name}`,
});
const servers = [host("server", "server1", 11), host("server", "server2", 12), host("server", "server3", 13)];
const [server1, server2] = servers as [Machine, Machine];
const node1 = host("node", "node1", 21);
const node2 = host("node", "node2", 22);

/** The host file of a machine that has joined. */
function fileOf(machine: Machine): HostFile {
  return { ...admittedFile(machine, { ...firstServerFile(server1, "local"), servers }), phase: "joined" };
}

describe("processes", () => {
  const programs = { node: "/node", bundles: "/b" };

  it("starts nats, store and control on a server, containerd, agent and dns on a node", () => {
    const names = (machine: Machine): string[] =>
      childrenOf(fileOf(machine), machine, programs).map((child) => child.name);
    expect(names(server2)).toEqual(["nats", "store", "control", "monitor"]);
    expect(names(node1)).toEqual(["containerd", "agent", "dns", "ingress", "relay", "udp-relay", "monitor"]);
  });

  it("preloads jemalloc into the store, control and the agent, and only if the machine has it", () => {
    const machine: Machine = { ...server1, withNode: true };
    const preloading = (hasJemalloc: boolean): string[] =>
      childrenOf(fileOf(machine), machine, { ...programs, hasJemalloc })
        .filter(({ env }) => env?.["LD_PRELOAD"] !== undefined)
        .map(({ name }) => name);
    expect(preloading(true)).toEqual(["store", "control", "agent"]);
    expect(preloading(false)).toEqual([]);
  });

  it("never lets a store found a cluster, and lets it replace its member once it has had one", () => {
    const founder = firstServerFile(server1, "local");
    for (const [file, replaces] of [
      [founder, true],
      [{ ...founder, phase: "admitted" }, true],
      [fileOf(server1), true],
      [admittedFile(server1, founder), false],
    ] as const) {
      const [, store] = childrenOf(file, server1, programs);
      expect(store!.command).toContain("--initial-cluster-state=existing");
      expect(store!.command.includes(`--host-dir=${server1.dir}`)).toBe(replaces);
    }
  });

  it("lists a server's own address first and spreads nodes over servers", () => {
    expect(endpointsFor(servers, server2, 1)).toBe("172.30.7.12:1,172.30.7.13:1,172.30.7.11:1");
    expect(endpointsFor(servers, node1, 1)).toMatch(/^172\.30\.7\.11:1,/);
    expect(endpointsFor(servers, node2, 1)).toMatch(/^172\.30\.7\.12:1,/);
  });

  it.each([
    [1, 6, "version = 2", 'bin_dir = "/cni"'],
    [2, 0, "version = 3", 'bin_dir = "/cni"'],
    [2, 2, "version = 3", 'bin_dirs = ["/cni"]'],
  ])("configures containerd %d.%d", (major, minor, ...expected) => {
    const lines = containerdConfig(node1, { version: [major, minor], cniFolder: "/cni" }).split(/\n */);
    expect(lines).toEqual(expect.arrayContaining([...expected, "imports = []", "disable = true"]));
  });

  it.each([1, 2])("gives each node's containerd %d.x its own paths", (major) => {
    const runtime = { version: [major, 7], cniFolder: "/cni" } as const;
    const paths = (machine: Machine): string[] =>
      [...containerdConfig(machine, runtime).matchAll(/"(\/var\/[^"]+)"/g)].map((match) => match[1] ?? "");
    expect(paths(node1).length).toBeGreaterThan(6);
    expect(paths(node1).filter((path) => paths(node2).includes(path))).toEqual([]);
  });
});
