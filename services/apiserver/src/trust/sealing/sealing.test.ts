/**
 * Goal: stored Secrets are unreadable without the keys, tampering is detected, and keys rotate without downtime.
 * Method: run two servers with separate key files over an in-memory store, flip each ciphertext bit in turn, and
 * interrupt a rotation at each step.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "@trireme/base";
import { type KubeObject, SECRETS, type Resource } from "@trireme/api";
import { createSealingKey, parseSealingRing, renderSealingRing, sealingKeyId, writePrivateFile } from "@trireme/pki";
import { type StoreClient, createMemoryStore } from "@trireme/store-client";
import { silentLogger } from "@trireme/telemetry";
import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, startPipeline } from "../../../testing/fixture.ts";
import { SEALING_OVERHEAD, sealValue, sealingKeyOf, wrapDataKey } from "./envelope.ts";
import type { RingChange, SealingPeers } from "./peers.ts";
import { parseChange, renderChange } from "./peers.ts";
import { readRingFile } from "./ring-file.ts";
import { decideRotation } from "./rotation.ts";
import { Rotator } from "./rotator.ts";
import { Sealer } from "./sealer.ts";
import { sealedStore } from "./sealed-store.ts";
import { SealingKeys } from "./sealing-keys.ts";

const key = (created = "2026-01-01T00:00:00Z") => createSealingKey(created);
const open = (text: string): Uint8Array => Buffer.concat([Buffer.from([1, 0]), Buffer.from(text)]);
const PATH = "/registry/core/secrets/default/s";
const secrets = { resource: SECRETS as Resource, namespace: "default" };
const secretNamed = (name: string, value: string): KubeObject =>
  ({ apiVersion: "v1", kind: "Secret", metadata: { name }, stringData: { value } }) as KubeObject;

describe("an encrypted value", () => {
  it("is decrypted only under its own store key", async () => {
    const sealer = new Sealer({ keys: [key()] });
    const id = sealer.keys.keys[0]!.id;
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), fc.string(), fc.string(), (body, path, other) => {
        const value = Buffer.concat([Buffer.from([1, 0]), body]);
        const sealed = sealer.seal(path, value, id)!;
        expect(sealed.length).toBe(value.length + SEALING_OVERHEAD);
        expect(sealingKeyOf(sealed)).toBe(id);
        expect(sealer.unseal(path, sealed)).toEqual({ value });
        if (other !== path) expect(() => sealer.unseal(other, sealed)).toThrow("failed to decrypt");
      }),
    );
  });

  it("detects flipped bits and truncation", () => {
    const sealer = new Sealer({ keys: [key()] });
    const sealed = sealer.seal(PATH, open("hello"), sealer.keys.keys[0]!.id)!;
    for (let bit = 16; bit < sealed.length * 8; bit++) {
      const bent = Uint8Array.from(sealed);
      bent[bit >> 3]! ^= 1 << (bit & 7);
      // A flipped bit in the key ID yields an unknown key. Any other flipped bit makes decryption fail.
      if (bit < 80) expect(sealer.unseal(PATH, bent)).toEqual({ missing: sealingKeyOf(bent) });
      else expect(() => sealer.unseal(PATH, bent), `bit ${bit}`).toThrow("failed to decrypt");
    }
    for (let length = 10; length < sealed.length; length++) {
      expect(() => sealer.unseal(PATH, sealed.subarray(0, length)), `length ${length}`).toThrow("failed to decrypt");
    }
  });

  it("is never equal to another one, and shares a data key up to the limit", () => {
    const sealer = new Sealer({ keys: [key()] });
    const id = sealer.keys.keys[0]!.id;
    const sealed = Array.from({ length: 50 }, () => Buffer.from(sealer.seal(PATH, open("same"), id)!));
    expect(new Set(sealed.map((one) => one.toString("hex"))).size).toBe(50);
    expect(new Set(sealed.map((one) => one.subarray(10, 70).toString("hex"))).size).toBe(1);
    (sealer as unknown as { current: { left: number } }).current.left = 0;
    const next = Buffer.from(sealer.seal(PATH, open("same"), id)!);
    expect(next.subarray(10, 70)).not.toEqual(sealed[0]!.subarray(10, 70));
    expect(sealer.unseal(PATH, next)).toEqual({ value: open("same") });
  });

  it("cannot be decrypted with the data key of another ring", () => {
    const one = key();
    const two = key();
    // A data key that is wrapped with key two but labeled with the ID of key one.
    const dataKey = wrapDataKey(one.id, two.secret, Buffer.alloc(32, 7), Buffer.alloc(12, 1));
    const sealed = sealValue(PATH, open("x"), dataKey, Buffer.alloc(12, 2));
    expect(() => new Sealer({ keys: [one, two] }).unseal(PATH, sealed)).toThrow("was not wrapped by key");
  });
});

describe("a key ring", () => {
  it("is parsed and rendered", () => {
    const ring = { keys: [key("a"), key("b")] };
    expect(parseSealingRing(renderSealingRing(ring), "f")).toEqual(ring);
    expect(parseChange(JSON.parse(renderChange({ add: ring, drop: ["x"] })))).toEqual({ add: ring, drop: ["x"] });
  });

  it.each([
    ["", "is not JSON"],
    ["[]", "version undefined"],
    ["null", "no object"],
    ['{"version":2,"keys":[]}', "version 2"],
    ['{"version":1,"keys":[]}', "no keys"],
    ['{"version":1,"keys":[{"id":"x","created":"t","key":"AAAA"}]}', "not the base64 of 32 bytes"],
    [`{"version":1,"keys":[{"id":"x","created":"t","key":"${Buffer.alloc(32).toString("base64")}"}]}`, "was modified"],
  ])("that is invalid is rejected: %s", (text, reason) => {
    expect(() => parseSealingRing(text, "/pki/sealing.json")).toThrow(reason);
    expect(() => parseSealingRing(text, "/pki/sealing.json")).toThrow("/pki/sealing.json");
  });

  it("has ids that depend on the keys", () => {
    const one = key();
    expect(one.id).toBe(sealingKeyId(one.secret));
    expect(one.id).not.toBe(key().id);
  });
});

describe("a rotation plan", () => {
  const named = (id: string) => ({ id, created: id });

  it.each([
    ["starts with a single key everywhere", "a", [["a"], ["a"]], { type: "begin", drop: ["a"] }],
    [
      "continues with a key that some servers have",
      "a",
      [["a", "b"], ["a"]],
      { type: "finish", key: "b", drop: ["a"] },
    ],
    ["finishes if only old keys are left", "b", [["a", "b"], ["b"]], { type: "finish", key: "b", drop: ["a"] }],
    ["adds a missing write key", "a", [["a"], ["a"], []], { type: "finish", key: "a", drop: [] }],
    [
      "uses the newest of several new keys",
      "a",
      [
        ["a", "b"],
        ["a", "c"],
      ],
      { type: "finish", key: "c", drop: ["a", "b"] },
    ],
  ])("%s", (_, writeKey, rings, plan) => {
    expect(decideRotation({ writeKey, rings: rings.map((ring) => ring.map(named)) })).toEqual(plan);
  });

  it("never removes the key that it activates, and converges", async () => {
    const ring = fc.uniqueArray(fc.constantFrom("a", "b", "c", "d"), { minLength: 1 });
    await fc.assert(
      fc.property(fc.array(ring, { minLength: 1, maxLength: 4 }), fc.nat(), (ids, pick) => {
        const writeKey = ids[0]![pick % ids[0]!.length]!;
        const plan = decideRotation({ writeKey, rings: ids.map((one) => one.map(named)) });
        if (plan.type === "begin") return;
        expect(plan.drop).not.toContain(plan.key);
        const after = ids.map((one) => [...new Set([...one, plan.key])].filter((id) => !plan.drop.includes(id)));
        const next = decideRotation({ writeKey: plan.key, rings: after.map((one) => one.map(named)) });
        expect(next.type).toBe("begin");
      }),
    );
  });
});

/** Servers that share a store and can fetch each other's keys. */
class World {
  readonly dir = mkdtempSync(join(tmpdir(), "sealing-"));
  readonly store = createMemoryStore();
  readonly servers: { keys: SealingKeys; sealed: StoreClient; rotator: Rotator; file: string; away: boolean }[] = [];

  add(ring: string): World["servers"][number] {
    const own = String(this.servers.length);
    const file = join(this.dir, `${own}.json`);
    writePrivateFile(file, ring);
    const others = () => this.servers.filter((_, i) => String(i) !== own);
    const reach = (address: string) => {
      const server = this.servers[Number(address)]!;
      if (server.away) throw Object.assign(new Error(`server ${address} does not respond`));
      return server;
    };
    const peers = {
      others: async () => others().map((one) => String(this.servers.indexOf(one))),
      ring: async (address: string) => parseSealingRing(readFileSync(reach(address).file, "utf8"), address),
      change: async (address: string, change: RingChange) => {
        const { keys } = reach(address);
        if (change.add !== undefined) keys.add(change.add.keys);
        if (change.drop !== undefined) await keys.drop(change.drop);
        return keys.sealer.keys;
      },
      keys: async () => others().flatMap((one) => (one.away ? [] : readRingFile(one.file).keys)),
    } as unknown as SealingPeers;
    const keys = new SealingKeys(file, this.store, silentLogger, () => peers.keys());
    const sealed = sealedStore(this.store, keys);
    const parts = { keys, peers, store: this.store, sealed, own, clock: systemClock, log: silentLogger };
    const server = { keys, sealed, rotator: new Rotator(parts), file, away: false };
    this.servers.push(server);
    return server;
  }

  async bytesOf(path: string): Promise<Uint8Array> {
    return (await this.store.range({ key: path })).kvs[0]!.value;
  }

  async keysInUse(): Promise<string[]> {
    return [...(await this.servers[0]!.keys.usage()).keys()];
  }
}

describe("an encrypted store", () => {
  let world: World;
  const ring = renderSealingRing({ keys: [key()] });
  const signal = new AbortController().signal;
  beforeEach(() => {
    world = new World();
  });
  afterEach(async () => {
    await world.store.close();
    rmSync(world.dir, { recursive: true });
  });

  it("contains no plaintext, and all reads return plaintext", async () => {
    const one = world.add(ring);
    const two = world.add(ring);
    const first = await startPipeline(one.sealed);
    const second = await startPipeline(two.sealed);
    const session = await first.pipeline.watch(ADMIN, secrets, {});
    for (const name of ["a", "b", "c"]) await first.create(secretNamed(name, "plainly-seen"));
    for (const name of ["a", "b", "c"]) {
      const bytes = Buffer.from(await world.bytesOf(`/registry/core/secrets/default/${name}`));
      expect(bytes.includes("plainly-seen")).toBe(false);
      expect(bytes.includes(Buffer.from("plainly-seen").toString("base64"))).toBe(false);
      const got = await second.pipeline.get(ADMIN, { ...secrets, name });
      expect((got.object as { data?: object }).data).toEqual({ value: Buffer.from("plainly-seen").toString("base64") });
    }
    const page = await second.pipeline.list(ADMIN, secrets, { limit: 1 });
    await first.pipeline.patch(
      ADMIN,
      { ...secrets, name: "b" },
      { type: "merge", body: { stringData: { value: "x" } } },
    );
    const rest = await second.pipeline.list(ADMIN, secrets, { limit: 5, continueToken: page.continueToken });
    expect(JSON.stringify(rest.items[0]!.object)).toContain(Buffer.from("plainly-seen").toString("base64"));
    const items = await session.next();
    expect(items!.length).toBeGreaterThan(0);
    for (const server of [first, second]) server.cache.stop();
  });

  it("reads unencrypted values, and encrypts them when they are written", async () => {
    const old = await startPipeline(world.store);
    await old.create(secretNamed("old", "from before"));
    old.cache.stop();
    const server = await startPipeline(world.add(ring).sealed);
    const target = { ...secrets, name: "old" };
    expect((await server.pipeline.get(ADMIN, target)).object.metadata.name).toBe("old");
    expect(sealingKeyOf(await world.bytesOf(`${PATH.slice(0, -1)}old`))).toBeUndefined();
    await server.pipeline.patch(ADMIN, target, { type: "merge", body: { metadata: { labels: { a: "b" } } } });
    expect(sealingKeyOf(await world.bytesOf(`${PATH.slice(0, -1)}old`))).toBeDefined();
    server.cache.stop();
  });

  it("does not start without a required key, and names the file", async () => {
    const one = world.add(ring);
    await one.keys.begin(signal);
    await one.sealed.put({ key: PATH, value: open("x") });
    one.away = true;
    const foreign = world.add(renderSealingRing({ keys: [key()] }));
    await expect(foreign.keys.begin(signal)).rejects.toThrow(foreign.file);
    await expect(foreign.keys.begin(signal)).rejects.toThrow("Copy the file from a server that has the key");
    await expect(foreign.sealed.range({ key: PATH })).rejects.toThrow("which is missing from");
    // Once the other server is reachable, the missing key is fetched from it.
    one.away = false;
    await foreign.keys.begin(signal);
    expect((await foreign.sealed.range({ key: PATH })).kvs[0]!.value).toEqual(Buffer.from(open("x")));
    expect(readRingFile(foreign.file).keys).toHaveLength(2);
  });

  it("does not start without a key file, or with a readable one", () => {
    expect(() => readRingFile(join(world.dir, "none.json"))).toThrow("none.json");
    const file = join(world.dir, "open.json");
    writeFileSync(file, ring, { mode: 0o644 });
    expect(() => readRingFile(file)).toThrow("is readable by other users (mode 644)");
  });

  it("replaces its key under concurrent writes", async () => {
    const servers = [world.add(ring), world.add(ring), world.add(ring)];
    for (const { keys } of servers) await keys.begin(signal);
    const old = parseSealingRing(ring, "").keys[0]!.id;
    const put = (i: number, text: string) => servers[i % 3]!.sealed.put({ key: `${PATH}${i}`, value: open(text) });
    for (let i = 0; i < 40; i++) await put(i, `before ${i}`);
    await world.store.put({ key: `${PATH}plain`, value: open("never sealed") });
    let done = false;
    let writes = 0;
    const writer = async (): Promise<void> => {
      for (let i = 0; !done; i++, writes++) {
        await put(i % 40, `during ${i}`);
        await servers[(i + 1) % 3]!.sealed.range({ key: `${PATH}${i % 40}` });
      }
    };
    const work = Promise.all([writer(), writer()]);
    const report = await servers[0]!.rotator.rotate();
    done = true;
    await work;
    expect(report).toMatchObject({ resumed: false, dropped: [old], stillHeldBy: [] });
    expect(writes).toBeGreaterThan(3);
    expect(await world.keysInUse()).toEqual([report.key]);
    for (const { file } of servers) expect(readRingFile(file).keys.map((one) => one.id)).toEqual([report.key]);
    for (const { sealed } of servers) {
      const { kvs } = await sealed.range({ key: PATH, rangeEnd: `${PATH}~` });
      expect(kvs).toHaveLength(41);
    }
    const again = await servers[1]!.rotator.rotate();
    expect(again).toMatchObject({ resumed: false, dropped: [report.key], rewritten: 41 });
  });

  it("keeps a value that changes between the read and the write of a rotation", async () => {
    const { keys, rotator, sealed } = world.add(ring);
    await keys.begin(signal);
    await sealed.put({ key: PATH, value: open("old") });
    const { range } = sealed;
    sealed.range = (request) => range(request).finally(() => sealed.put({ key: PATH, value: open("new") }));
    await rotator.rotate();
    expect((await range({ key: PATH })).kvs[0]!.value).toEqual(open("new"));
  });

  it("removes no key that is in use", async () => {
    const { keys, rotator, sealed, file } = world.add(ring);
    await keys.begin(signal);
    await sealed.put({ key: PATH, value: open("1") });
    const value = await world.bytesOf(PATH);
    const { range } = sealed;
    sealed.range = (request) => world.store.put({ key: PATH, value }).then(() => range(request));
    await expect(rotator.rotate()).rejects.toThrow("no key was removed");
    await expect(keys.drop([(await keys.writeKey()).keyId])).rejects.toThrow("cannot be removed");
    expect(readRingFile(file).keys).toHaveLength(2);
  });

  it("compacts the history of the old key", async () => {
    const one = world.add(ring);
    const two = world.add(ring);
    await one.keys.begin(signal);
    const first = await startPipeline(one.sealed);
    for (let i = 0; i < 3; i++) await first.create(secretNamed(`s${i}`, "kept"));
    const before = first.cache.revision;
    await two.rotator.rotate();
    await expect(one.sealed.range({ key: PATH, revision: before })).rejects.toMatchObject({ code: "Expired" });
    const late = await startPipeline(world.add(readFileSync(two.file, "utf8")).sealed);
    expect((await late.pipeline.list(ADMIN, secrets, {})).items).toHaveLength(3);
    for (const server of [first, late]) server.cache.stop();
  });

  it("finishes a rotation that was interrupted at any step", async () => {
    // Inject one failure at each step in turn: distribution, activation, re-encryption, compaction, removal.
    for (const step of ["change", "promote", "rewriteOne", "compactHistory", "drop"] as const) {
      const place = new World();
      const one = place.add(ring);
      const two = place.add(ring);
      await one.keys.begin(signal);
      for (let i = 0; i < 5; i++) await one.sealed.put({ key: `${PATH}${i}`, value: open(`${i}`) });
      const parts = (one.rotator as unknown as { parts: { peers: SealingPeers } }).parts;
      const broken = step === "change" ? parts.peers : one.rotator;
      const real = (broken as unknown as Record<string, unknown>)[step];
      (broken as unknown as Record<string, unknown>)[step] = () => Promise.reject(new Error(`broke at ${step}`));
      await expect(one.rotator.rotate(), step).rejects.toThrow(`broke at ${step}`);
      (broken as unknown as Record<string, unknown>)[step] = real;
      for (const server of [one, two]) {
        await server.sealed.put({ key: `${PATH}9`, value: open("between") });
        expect((await server.sealed.range({ key: PATH, rangeEnd: `${PATH}~` })).kvs).toHaveLength(6);
      }
      const report = await two.rotator.rotate();
      expect(report.resumed, step).toBe(true);
      expect(await place.keysInUse(), step).toEqual([report.key]);
      for (const { file } of [one, two]) expect(readRingFile(file).keys.map((k) => k.id)).toEqual([report.key]);
      await place.store.close();
      rmSync(place.dir, { recursive: true });
    }
  });

  it("does not rotate while a server is unreachable", async () => {
    const one = world.add(ring);
    const two = world.add(ring);
    await one.keys.begin(signal);
    two.away = true;
    await expect(one.rotator.rotate()).rejects.toThrow("so nothing was changed");
    expect(readRingFile(one.file).keys).toHaveLength(1);
  });

  it("updates a server that was down during a rotation", async () => {
    const one = world.add(ring);
    const sleeper = world.add(ring);
    await one.keys.begin(signal);
    await sleeper.sealed.put({ key: PATH, value: open("1") });
    const asleep = readFileSync(sleeper.file);
    const { key: now } = await one.rotator.rotate();
    // The server starts with the old key in memory and on disk.
    writeFileSync(sleeper.file, asleep);
    const woken = world.add(asleep.toString());
    (woken.keys as unknown as { known: object }).known = { keyId: parseSealingRing(ring, "").keys[0]!.id, revision: 1 };
    await woken.sealed.put({ key: PATH, value: open("2") });
    expect(sealingKeyOf(await world.bytesOf(PATH))).toBe(now);
    expect((await woken.sealed.range({ key: PATH })).kvs[0]!.value).toEqual(Buffer.from(open("2")));
  });
});
