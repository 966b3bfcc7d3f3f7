import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseIpv4, parseIpv4Cidr, parseWireguardKey } from "@trireme/api";
import { describe, expect, it } from "vitest";
import type { Link, Peer, TunnelPlan } from "./paths.ts";
import { deviceCommands } from "./tunnels.ts";
import { macOf, vxlanCommands } from "./vxlan.ts";
import { parsePeers, wireguardArguments, wireguardKey } from "./wireguard.ts";

const ip = (text: string) => parseIpv4(text)!;
const address = ip("10.0.0.1");
const tunnel: TunnelPlan = { device: "trireme-vxlan", peers: [], mtu: 1450, source: ip("10.244.1.0") };
const present: Link = {
  name: "trireme-vxlan",
  mac: "02:54:0a:00:00:01",
  mtu: 1450,
  isUp: true,
  addresses: [ip("10.244.1.0")],
};

describe("the device of a tunnel", () => {
  it.each<[string, TunnelPlan, Link | undefined, string[]]>([
    [
      "is created",
      tunnel,
      undefined,
      [
        "link add trireme-vxlan address 02:54:0a:00:00:01 type vxlan id 84 local 10.0.0.1 srcport 61000 61064 dstport 4789 nolearning",
        "address add 10.244.1.0/32 dev trireme-vxlan",
        "link set trireme-vxlan mtu 1450 up",
      ],
    ],
    ["is adopted", tunnel, present, []],
    ["gets a changed MTU", tunnel, { ...present, mtu: 1500 }, ["link set trireme-vxlan mtu 1450 up"]],
    ["is set up again", tunnel, { ...present, isUp: false }, ["link set trireme-vxlan mtu 1450 up"]],
    [
      "gets the address of a changed pod CIDR",
      tunnel,
      { ...present, addresses: [ip("10.244.9.0")] },
      ["address del 10.244.9.0/32 dev trireme-vxlan", "address add 10.244.1.0/32 dev trireme-vxlan"],
    ],
    [
      "is replaced if the node's address has changed",
      tunnel,
      { ...present, mac: macOf(ip("10.0.0.9")) },
      [
        "link del trireme-vxlan",
        "link add trireme-vxlan address 02:54:0a:00:00:01 type vxlan id 84 local 10.0.0.1 srcport 61000 61064 dstport 4789 nolearning",
        "address add 10.244.1.0/32 dev trireme-vxlan",
        "link set trireme-vxlan mtu 1450 up",
      ],
    ],
    [
      "is created for WireGuard",
      { ...tunnel, device: "trireme-wg" },
      undefined,
      [
        "link add trireme-wg type wireguard",
        "address add 10.244.1.0/32 dev trireme-wg",
        "link set trireme-wg mtu 1450 up",
      ],
    ],
  ])("%s", (_, plan, link, commands) => expect(deviceCommands(plan, address, link)).toEqual(commands));
});

it("VXLAN has one static entry for each other node", () => {
  const entries = { neighbours: new Set([ip("192.0.2.9"), ip("192.0.2.2")]), forwarding: new Set([ip("192.0.2.3")]) };
  expect(vxlanCommands([ip("192.0.2.2"), ip("192.0.2.3")], entries)).toEqual({
    ip: ["neigh del 192.0.2.9 dev trireme-vxlan", "neigh replace 192.0.2.3 lladdr 02:54:c0:00:02:03 dev trireme-vxlan"],
    bridge: ["fdb replace 02:54:c0:00:02:02 dev trireme-vxlan dst 192.0.2.2"],
  });
});

describe("WireGuard", () => {
  const keys = ["a", "b", "c"].map((letter) => parseWireguardKey(`${letter.repeat(42)}A=`)!);
  const peer = (number: number, key = keys[number]!): Peer => ({
    address: ip(`192.0.2.${number}`),
    cidr: parseIpv4Cidr(`10.244.${number}.0/24`)!,
    key,
  });
  const dump = [
    "private\tpublic\t51871\toff",
    `${keys[0]}\t(none)\t192.0.2.0:51871\t10.244.0.0/24\t0\t0\t0\toff`,
    `${keys[1]}\t(none)\t192.0.2.1:51871\t10.244.1.0/24\t0\t0\t0\toff`,
  ].join("\n");

  it("gets only changed peers, and none without a key", () => {
    const { key: _, ...keyless } = peer(3, keys[0]);
    const changes = wireguardArguments([peer(1), peer(2), keyless], parsePeers(dump), "/key");
    const added = ["peer", keys[2], "endpoint", "192.0.2.2:51871", "allowed-ips", "10.244.2.0/24"];
    expect(changes).toEqual(["set", "trireme-wg", "peer", keys[0], "remove", ...added]);
    expect(wireguardArguments([peer(0), peer(1)], parsePeers(dump), "/key")).toEqual([]);
  });

  it("sends the range of a peer behind a broken link to the third node, until the link is repaired", () => {
    const detoured = [peer(0), { ...peer(1), via: peer(0).address }];
    const allowed = (wanted: Peer[], text: string): string[] =>
      wireguardArguments(wanted, parsePeers(text), "/key").filter((_, i, all) => all[i - 1] === "allowed-ips");
    expect(allowed(detoured, dump)).toEqual(["10.244.0.0/24,10.244.1.0/24", ""]);
    const after = dump.replace("10.244.1.0/24", "(none)").replace("10.244.0.0/24", "10.244.1.0/24,10.244.0.0/24");
    expect(allowed(detoured, after)).toEqual([]);
    expect(allowed([peer(0), peer(1)], after)).toEqual(["10.244.0.0/24", "10.244.1.0/24"]);
  });

  it("gives no other range to a peer that reports the address of another", () => {
    const thief = { ...peer(2), address: peer(0).address };
    const wanted = [peer(0), { ...peer(1), via: peer(0).address }, thief];
    const args = wireguardArguments(wanted, { port: 51871, peers: [] }, "/key");
    const allowed = args.filter((_, i) => args[i - 1] === "allowed-ips");
    expect(allowed).toEqual(["10.244.0.0/24", "10.244.1.0/24", "10.244.2.0/24"]);
  });

  it("gets its port and key first", () => {
    const fresh = parsePeers("(none)\t(none)\t0\toff\n");
    const device = ["set", "trireme-wg", "listen-port", "51871", "private-key", "/key"];
    expect(wireguardArguments([], fresh, "/key")).toEqual(device);
  });

  it("has one key for the life of the node, which only root can read", () => {
    const dir = mkdtempSync(join(tmpdir(), "trireme-wireguard-"));
    const file = join(dir, "new/key");
    const key = wireguardKey(file);
    expect(parseWireguardKey(key)).toBe(key);
    expect(wireguardKey(file)).toBe(key);
    expect(readFileSync(file, "utf8")).not.toContain(key);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    rmSync(dir, { recursive: true });
  });

  it.each(["", "\0".repeat(45)])("replaces a key that a power failure has destroyed: %j", (content) => {
    const dir = mkdtempSync(join(tmpdir(), "trireme-wireguard-"));
    const file = join(dir, "key");
    writeFileSync(file, content);
    expect(wireguardKey(file)).toBe(wireguardKey(file));
    rmSync(dir, { recursive: true });
  });
});
