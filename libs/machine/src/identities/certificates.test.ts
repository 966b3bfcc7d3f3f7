import { describe, expect, it } from "vitest";
import type { Machine } from "../machine.ts";
import { busIdentitiesOf, certificatesOf } from "./certificates.ts";

const host = (role: "server" | "node", name: string, last: number): Machine => ({
  name,
  role,
  address: `172.30.7.${last}`,
  dir: `/var/lib/trireme/local/hosts/${name}`,
  cgroup: `/trireme/local/${name}`,
});
const CIDR = "10.96.0.0/16";
const hosts = [
  host("server", "server1", 11),
  host("server", "server2", 12),
  host("node", "node1", 21),
  host("node", "node2", 22),
];

describe("identities", () => {
  it("grants system:masters to no host, and gives each node its own name", () => {
    const certificates = hosts.flatMap((one) => certificatesOf(one, "id", CIDR));
    expect(certificates.filter((certificate) => certificate.o === "system:masters")).toEqual([]);
    expect(certificates.filter((it) => it.file === "node").map((it) => it.cn)).toEqual([
      "system:node:node1",
      "system:node:node2",
    ]);
    expect(certificatesOf(hosts[2]!, "id", CIDR).every((certificate) => certificate.ca === "node-ca")).toBe(true);
  });

  it("gives the node of a server the same certificates as any node", () => {
    const server = hosts[0]!;
    const ofNode = certificatesOf({ ...server, role: "node" }, "id", CIDR);
    expect(ofNode).toMatchObject([
      { ca: "node-ca", ou: "id" },
      { ca: "node-ca", ou: "id" },
    ]);
    expect(certificatesOf({ ...server, withNode: true }, "id", CIDR)).toEqual([
      ...certificatesOf(server, "id", CIDR),
      ...ofNode,
    ]);
  });

  it("gives every NATS user a unique name", () => {
    const names = hosts.flatMap(busIdentitiesOf).map((identity) => identity.name);
    expect(new Set(names).size).toBe(names.length);
  });
});
