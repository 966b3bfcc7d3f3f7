/**
 * Goal: the token key is replaced while servers stop and start, and every server can verify all tokens at any time.
 * Method: three servers, and rotations interrupted at each step.
 */
import { mkdtempSync, readdirSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createSigningKey, writePrivateFile } from "@trireme/pki";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { signToken, verifiedClaims } from "../../auth/tokens/jwt.ts";
import { type TokenKeyPeers, TokenKeyRotator } from "./key-rotator.ts";
import { SigningKeyFiles } from "../../auth/tokens/signing-keys.ts";

const NAMES = ["s1", "s2", "s3"] as const;
type Name = (typeof NAMES)[number];

let dir: string;
let servers: Map<string, SigningKeyFiles>;
let now = Date.parse("2026-11-22T10:00:00Z");

const folder = (name: string): string => join(dir, name);
const start = (name: string): void => void servers.set(name, new SigningKeyFiles(folder(name), () => now));
beforeEach(async () => {
  dir = mkdtempSync(join(tmpdir(), "token-keys-"));
  servers = new Map();
  const first = await createSigningKey();
  for (const name of NAMES) {
    writePrivateFile(join(folder(name), "sa.key"), first);
    start(name);
  }
});
afterEach(() => rmSync(dir, { recursive: true }));

/** Returns a rotator that runs on the first server. `fails` selects the calls that fail. */
function rotatorOf(fails: (what: string) => boolean = () => false): TokenKeyRotator {
  const at = (address: string, what: string): SigningKeyFiles => {
    if (fails(`${what} ${address}`)) throw new Error(`${address} does not respond`);
    return servers.get(address)!;
  };
  const peers: TokenKeyPeers = {
    others: async () => NAMES.slice(1),
    ring: async (address) => at(address, "ring").ring(),
    change: async (address, change) => {
      const keys = at(address, "add" in change ? "add" : "promote");
      if ("add" in change) keys.add(change.add);
      else keys.promote(change.promote);
      return keys.ring();
    },
  };
  return new TokenKeyRotator(servers.get("s1")!, peers, silentLogger);
}

/** Reports whether every server can verify the tokens signed by every server. */
function allKnowAll(): boolean {
  const tokens = [...servers.values()].map((keys) => signToken(keys.signing, { iss: "x" }));
  return [...servers.values()].every((keys) =>
    tokens.every((token) => verifiedClaims(keys.verifying, token) !== undefined),
  );
}
const signing = (): string[] => [...servers.values()].map((keys) => keys.signing.id);

describe("a rotation of the token key", () => {
  it("ends with one signing key, and the old one still verifies, also after a restart", async () => {
    const [old] = signing();
    const token = signToken(servers.get("s3")!.signing, { iss: "x" });
    const report = await rotatorOf().rotate();
    expect(report).toEqual({ key: expect.any(String), resumed: false, counting: [old], behind: [] });
    NAMES.forEach(start);
    expect(signing()).toEqual([report.key, report.key, report.key]);
    for (const keys of servers.values()) {
      expect([...keys.verifying.keys()].toSorted()).toEqual([old!, report.key].toSorted());
      expect(verifiedClaims(keys.verifying, token)).toBeDefined();
      expect(keys.ring().pending).toEqual([]);
    }
    // Only the public part of the old key is kept.
    expect(readdirSync(folder("s2")).filter((file) => file.endsWith(".key"))).toEqual(["sa.key"]);
    const again = await rotatorOf().rotate();
    expect([again.resumed, again.counting.length]).toEqual([false, 2]);
  });

  it.each(["ring s2", "ring s3", "add s2", "add s3"])("changes nothing if %s fails", async (call) => {
    const before = signing();
    await expect(rotatorOf((what) => what === call).rotate()).rejects.toThrow(
      "all servers must have the new key first",
    );
    expect(signing()).toEqual(before);
    expect(allKnowAll()).toBe(true);
    const report = await rotatorOf().rotate();
    expect(report.resumed).toBe(call.startsWith("add"));
    expect(new Set(signing())).toEqual(new Set([report.key]));
  });

  it.each<Name>(["s2", "s3"])("continues after a failure of %s", async (name) => {
    const half = await rotatorOf((what) => what === `promote ${name}`).rotate();
    expect(half.behind).toEqual([name]);
    expect(allKnowAll()).toBe(true);
    start(name);
    const report = await rotatorOf().rotate();
    expect(report).toMatchObject({ key: half.key, resumed: true, behind: [] });
    expect(new Set(signing())).toEqual(new Set([half.key]));
  });

  it("verifies with a retired key for one year", async () => {
    const [old] = signing();
    await rotatorOf().rotate();
    for (const file of readdirSync(folder("s1"))) utimesSync(join(folder("s1"), file), now / 1000, now / 1000);
    now += 364 * 24 * 3600 * 1000;
    start("s1");
    expect(servers.get("s1")!.verifying.has(old!)).toBe(true);
    now += 2 * 24 * 3600 * 1000;
    start("s1");
    expect(servers.get("s1")!.verifying.has(old!)).toBe(false);
  });

  it("rejects invalid keys", () => {
    expect(() => servers.get("s1")!.add("nonsense")).toThrow("is not a valid token signing key");
    expect(() => servers.get("s1")!.promote("unheard")).toThrow("does not have the token key");
  });
});
