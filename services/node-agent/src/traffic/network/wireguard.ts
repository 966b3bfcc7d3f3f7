import { createPrivateKey, createPublicKey, randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { type Ipv4, WIREGUARD_PORT, type WireguardKey, parseWireguardKey } from "@trireme/api";
import { writePrivateFile } from "@trireme/pki";
import { WIREGUARD } from "./interfaces.ts";
import type { Peer } from "./paths.ts";

/** ASN.1 header of an X25519 private key (RFC 8410). */
const PKCS8_HEADER = Buffer.from("302e020100300506032b656e04220420", "hex");
const KEY_BYTES = 32;
/** How `wg` prints an empty list of allowed IPs. */
const NO_RANGES = "(none)";

/**
 * Returns the node's public key, first generating a private key in `wg genkey` format if the file has none. A power
 * failure can have left it empty. The private key never leaves the machine.
 */
export function wireguardKey(path: string): WireguardKey {
  let secret = Buffer.from(existsSync(path) ? readFileSync(path, "utf8") : "", "base64");
  if (secret.length !== KEY_BYTES) {
    secret = randomBytes(KEY_BYTES);
    writePrivateFile(path, `${secret.toString("base64")}\n`);
  }
  const key = Buffer.concat([PKCS8_HEADER, secret]);
  const { x = "" } = createPublicKey(createPrivateKey({ key, format: "der", type: "pkcs8" })).export({ format: "jwk" });
  return parseWireguardKey(Buffer.from(x, "base64url").toString("base64"))!;
}

/** A peer in the kernel, from `wg show DEVICE dump`. */
export interface PresentPeer {
  readonly key: string;
  readonly endpoint: string;
  readonly allowedIps: string;
}

/** Parses the output of `wg show DEVICE dump`. Its first line describes the device. */
export function parsePeers(dump: string): { readonly port: number; readonly peers: PresentPeer[] } {
  const [device = "", ...lines] = dump.trim().split("\n");
  const peers = lines.map((line) => {
    const [key = "", , endpoint = "", allowedIps = ""] = line.split("\t");
    return { key, endpoint, allowedIps };
  });
  return { port: Number(device.split("\t")[2]), peers };
}

/**
 * Returns the `wg` arguments that reconcile the device's peers without disrupting sessions with unchanged peers. Empty
 * if nothing changed. The device drops packets to nodes without a key. Pure.
 */
export function wireguardArguments(
  wanted: readonly Peer[],
  present: { readonly port: number; readonly peers: readonly PresentPeer[] },
  keyFile: string,
): string[] {
  const keys = new Set<string>(wanted.flatMap(({ key }) => key ?? []));
  const known = new Map(present.peers.map((peer) => [peer.key, peer]));
  const endpointOf = (address: Ipv4): string => `${address}:${WIREGUARD_PORT}`;
  const byAddress = Map.groupBy(wanted, ({ address }) => address);
  // The device chooses a peer by these ranges, and ignores the gateway of a route.
  const behind = Map.groupBy(wanted, (peer) => {
    // A node can report the address of another, and must not get ranges by that.
    const third = (peer.via && byAddress.get(peer.via)) ?? [];
    return (third.length === 1 ? third[0]! : peer).key;
  });
  const changes = [
    ...present.peers.filter(({ key }) => !keys.has(key)).flatMap(({ key }) => ["peer", key, "remove"]),
    ...wanted.flatMap(({ address, key }) => {
      if (key === undefined) return [];
      const old = known.get(key);
      const cidrs = (behind.get(key) ?? []).map(({ cidr }) => cidr).toSorted();
      const allowed = old?.allowedIps === NO_RANGES ? [] : old?.allowedIps.split(",").toSorted();
      if (allowed?.join() === cidrs.join() && old?.endpoint === endpointOf(address)) return [];
      return ["peer", key, "endpoint", endpointOf(address), "allowed-ips", cidrs.join()];
    }),
  ];
  const device = present.port === WIREGUARD_PORT ? [] : ["listen-port", String(WIREGUARD_PORT), "private-key", keyFile];
  return changes.length + device.length === 0 ? [] : ["set", WIREGUARD, ...device, ...changes];
}
