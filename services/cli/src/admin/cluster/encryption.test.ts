import { expect, it } from "vitest";
import { encryptionWarnings } from "../../shared/addresses/encryption.ts";
import { decideEncryption } from "./encryption.ts";
import type { Member } from "./machines.ts";

const at = (...addresses: string[]): Member[] =>
  addresses.map((address) => ({ name: address, role: "server", address }));
const NEW = { stored: undefined, machines: at("192.0.2.1", "192.0.2.2"), members: [] };
const PRIVATE = at("10.0.0.1", "172.31.255.1", "192.168.0.1", "100.127.0.1", "127.0.0.1", "169.254.0.1");

it.each<[string, Partial<Parameters<typeof decideEncryption>[0]>, string | undefined]>([
  ["public addresses", {}, "wireguard"],
  ["private addresses", { machines: PRIVATE }, undefined],
  ["one public address among private ones", { machines: [...PRIVATE, ...at("172.32.0.1")] }, "wireguard"],
  ["the option on private addresses", { machines: PRIVATE, encryption: "wireguard" }, "wireguard"],
  ["the option on public addresses", { encryption: "none" }, "none"],
  ["an earlier choice", { stored: "none" }, "none"],
  ["a single machine that gets a second", { members: at("192.0.2.1") }, "wireguard"],
  ["a member that was not inspected", { members: at("192.0.2.3") }, undefined],
  ["the option for one of several", { members: at("192.0.2.3"), stored: "wireguard", encryption: "none" }, "wireguard"],
  ["an encrypted cluster that grows", { members: at("192.0.2.3"), stored: "wireguard" }, "wireguard"],
])("decides the encryption for %s", (_, facts, expected) => {
  expect(decideEncryption({ ...NEW, ...facts })).toBe(expected);
});

it.each([
  [undefined, ["192.0.2.1", "10.0.0.2"], 1],
  ["none", ["192.0.2.1", "192.0.2.2"], 1],
  ["wireguard", ["192.0.2.1", "192.0.2.2"], 0],
  ["none", ["10.0.0.1", "10.0.0.2"], 0],
  ["none", ["192.0.2.1", "192.0.2.1"], 0],
])("the setting %s on %j causes %i warnings", (setting, addresses, count) => {
  expect(encryptionWarnings(setting, addresses)).toHaveLength(count);
});
