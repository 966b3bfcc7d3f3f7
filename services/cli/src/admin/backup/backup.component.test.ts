/**
 * Goal: a backup is decrypted unchanged with its own key, also by age and tar, or rejected with the reason; typing
 * errors in a recovery key are detected; backups of 0.4.0 and earlier are refused. Method: property tests with
 * random contents and chunk sizes, and every kind of damage to a real file.
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { bech32 } from "@scure/base";
import { TriremeError, sleep } from "@trireme/base";
import { createCa } from "@trireme/pki";
import * as fc from "fast-check";
import { pack } from "tar-stream";
import { afterAll, describe, expect, it, vi } from "vitest";
import { type ArchiveFile, type Manifest, PART_BYTES, backupFiles, packFiles, unpackFiles } from "./archive.ts";
import { CHUNK_BYTES, decrypt, encrypt } from "./cipher.ts";
import { type BackupSource, createBackup } from "./create.ts";
import { replaceRecoveryKey, syncRecoveryKey } from "./recovery-files.ts";
import { createRecoveryKey, parsePublic, parseSecret, serverFilesOf } from "./recovery-key.ts";
import { type Unpacked, unpackBackup } from "./unpack.ts";

const made = createRecoveryKey();
const secret = parseSecret(made.identity);
const pub = parsePublic(atob(serverFilesOf(made)["recovery.pub"]!), "recovery.pub");
/** The header with its two stanzas, and the nonce. */
const HEAD = 226;
const SEALED = CHUNK_BYTES + 16;

const OLD_CA = readFileSync(join(import.meta.dirname, "../../../testdata/release-0.4.0-ca.crt"), "utf8");

const about = { cluster: "c", createdAt: "2026-12-01T00:00:00Z", facts: { a: 1 } };
const manifest: Manifest = { format: 1, ...about, revision: 7 };
const dir = mkdtempSync(join(tmpdir(), "trireme-backup-"));
afterAll(() => rmSync(dir, { recursive: true }));

function pieces(bytes: Uint8Array, cuts: readonly number[] = []): Readable {
  const at = [0, ...cuts.map((cut) => cut % (bytes.length + 1)).toSorted((a, b) => a - b), bytes.length];
  return Readable.from(at.slice(1).map((end, i) => bytes.subarray(at[i], end)));
}

const sealed = (plain: Uint8Array, cuts?: number[]): Promise<Buffer> => buffer(encrypt(pieces(plain, cuts), pub));

const opened = (file: Uint8Array, cuts?: number[]): Promise<Buffer> =>
  buffer(decrypt(pieces(file, cuts), file.length, secret));

function unpacked(file: Uint8Array, by = secret): Promise<Unpacked> {
  writeFileSync(join(dir, "input"), file);
  return unpackBackup({ file: join(dir, "input"), secret: by }, join(dir, "staging"));
}

const archived = (files: readonly ArchiveFile[]): Promise<Buffer> =>
  buffer(encrypt(packFiles(Readable.from(files)), pub));

const entry = (name: string, content = "x"): ArchiveFile => ({ name, content: Buffer.from(content) });
const first = entry("manifest.json", JSON.stringify(manifest));

const proof = entry("shared/recovery.proof", secret.proof);
const { cert: ca } = await createCa("ca");

const plain = randomBytes(3 * CHUNK_BYTES + 100);
const file = await archived([first, proof, { name: "store/000000", content: plain }]);

describe("encryption", () => {
  const sizes = fc.oneof(
    fc.nat(300),
    fc.constantFrom(CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES, 2 * CHUNK_BYTES + 5),
  );

  it("decrypts to the original, for any split of both", async () => {
    await fc.assert(
      fc.property(sizes, fc.array(fc.nat()), fc.array(fc.nat()), async (size, cuts, others) => {
        const content = randomBytes(size);
        expect((await opened(await sealed(content, cuts), others)).equals(content)).toBe(true);
      }),
      { numRuns: 40 },
    );
  });

  it("produces different files for the same content", async () => {
    expect((await sealed(Buffer.from("same"))).equals(await sealed(Buffer.from("same")))).toBe(false);
    expect((await sealed(Buffer.from("plainly seen"))).includes("plainly seen")).toBe(false);
  });

  it("uses a new ephemeral key for each file", async () => {
    const shareOf = (bytes: Buffer) => /^-> X25519 (\S{43})$/m.exec(bytes.toString("latin1"))![1];
    expect(shareOf(await sealed(Buffer.from("same")))).not.toBe(shareOf(await sealed(Buffer.from("same"))));
  });

  it("refuses a public key with which everyone could decrypt", async () => {
    const encrypted = buffer(encrypt(pieces(plain), { ...pub, raw: Buffer.alloc(32) }));
    await expect(encrypted).rejects.toMatchObject({ code: expect.stringMatching(/^ERR_OSSL_/) });
  });

  const chunk = (i: number): Buffer => file.subarray(HEAD + i * SEALED, HEAD + (i + 1) * SEALED);
  const head = file.subarray(0, HEAD);

  it("detects truncation at any byte", async () => {
    expect(await sealed(Buffer.alloc(0))).toHaveLength(HEAD + 16);
    const payloads = [-100, 0, 1, 16, SEALED, 2 * SEALED, 3 * SEALED];
    for (const length of [...payloads.map((bytes) => HEAD + bytes), file.length - 1]) {
      await expect(unpacked(file.subarray(0, length)), `length ${length}`).rejects.toThrow("truncated");
    }
    await fc.assert(
      fc.property(fc.integer({ min: HEAD, max: file.length - 1 }), async (length) => {
        await expect(unpacked(file.subarray(0, length))).rejects.toThrow("truncated");
      }),
      { numRuns: 30 },
    );
  });

  it.each([
    ["swapped", [0, 2, 1, 3]],
    ["missing", [0, 2, 3]],
    ["repeated", [0, 1, 1, 2, 3]],
    ["behind the end", [0, 1, 2, 3, 0]],
  ])("detects chunks that are %s", async (_, order) => {
    await expect(unpacked(Buffer.concat([head, ...order.map(chunk)]))).rejects.toThrow("the backup is damaged");
  });

  it("detects chunks of another backup and changed bytes", async () => {
    const other = await sealed(plain);
    await expect(unpacked(Buffer.concat([head, chunk(0), other.subarray(HEAD + SEALED)]))).rejects.toThrow(
      `damaged: authentication failed after ${CHUNK_BYTES} bytes`,
    );
    await fc.assert(
      fc.property(fc.oneof(fc.nat(HEAD), fc.nat(file.length - 1)), fc.nat(254), async (at, by) => {
        const bent = Buffer.from(file);
        bent[at]! ^= by + 1;
        await expect(unpacked(bent)).rejects.toThrow(/damaged|not a backup/);
      }),
      { numRuns: 60 },
    );
  });

  it("detects damage after the end of the archive", async () => {
    const padded = await sealed(Buffer.concat([await opened(file), Buffer.alloc(4 * CHUNK_BYTES)]));
    expect((await unpacked(padded)).manifest).toEqual(manifest);
    await expect(unpacked(padded.subarray(0, -1))).rejects.toThrow("truncated");
  });

  it("reports a wrong key and other files", async () => {
    const other = createRecoveryKey();
    await expect(unpacked(file, other)).rejects.toThrow(
      `encrypted for recovery key ${pub.id}, but the provided key is ${other.public.id}`,
    );
    const texts = ["", "TRI", "apiVersion: v1\nkind: Secret\n"].map((text) => Buffer.from(text));
    for (const none of [...texts, await sealed(plain)]) await expect(unpacked(none)).rejects.toThrow("not a backup");
  });

  it("stops reading an endless header", async () => {
    const endless = Readable.from(
      (function* () {
        for (;;) yield Buffer.alloc(CHUNK_BYTES, "a");
      })(),
    );
    await expect(buffer(decrypt(endless, Infinity, secret))).rejects.toThrow("its header is invalid");
  });
});

describe("recovery key", () => {
  it("accepts spaces, lower case, similar letters and comments", () => {
    expect(made.identity).toMatch(/^AGE-SECRET-KEY-1[0-9A-Z]{58}$/);
    expect(secret.public).toEqual(made.public);
    expect(pub).toEqual(made.public);
    const digits = made.identity.slice(16).toLowerCase().replaceAll("0", "o").replaceAll("l", "1");
    expect(parseSecret(`# created: today\n age secret key 1 ${digits}\n`).public).toEqual(pub);
  });

  it("has one text for each secret", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), (raw) => {
        const typed = bech32.encodeFromBytes("age-secret-key-", raw).toUpperCase();
        const { key, identity } = parseSecret(typed);
        expect(key.export({ type: "pkcs8", format: "der" }).subarray(-32).equals(raw)).toBe(true);
        expect(identity).toBe(typed);
      }),
    );
  });

  it("detects typing errors", () => {
    const typed = made.identity;
    for (let at = 16; at < typed.length; at++) {
      for (const digit of "023456789ACDEFGHJKLMNPQRSTUVWXYZ".replace(typed[at]!, "")) {
        expect(() => parseSecret(typed.slice(0, at) + digit + typed.slice(at + 1))).toThrow("checksum is wrong");
      }
    }
    expect(() => parseSecret(typed.slice(0, -1))).toThrow("57 characters");
    expect(() => parseSecret(typed.slice(0, -1) + "B")).toThrow('invalid character "B"');
  });

  it("rejects other texts", () => {
    expect(() => parseSecret("hello")).toThrow("does not begin with AGE-SECRET-KEY-1");
    expect(() => parsePublic("ssh-ed25519 AAAA", "/x/recovery.pub")).toThrow("/x/recovery.pub");
  });
});

describe("archive", () => {
  it("returns the original files, for any split of the input", async () => {
    const name = fc.stringMatching(/^shared\/[a-z0-9][a-z0-9.-]{0,10}$/);
    const files = fc.array(fc.record({ name, content: fc.uint8Array().map((bytes) => Buffer.from(bytes)) }));
    await fc.assert(
      fc.property(files, fc.array(fc.nat()), async (original, cuts) => {
        const tar = await buffer(packFiles(Readable.from(original)));
        expect(await Readable.from(unpackFiles(pieces(tar, cuts))).toArray()).toEqual(original);
      }),
    );
  });

  it.each(["../x", "/etc/passwd", "shared/../x", "shared/a/b", ".hidden", "other"])(
    "rejects an unknown file name or a path: %s",
    async (name) => {
      await expect(unpacked(await archived([first, entry(name)]))).rejects.toThrow("another release");
    },
  );

  it.each(["symlink", "link", "directory"] as const)("rejects a %s with a valid name", async (type) => {
    const archive = pack();
    archive.entry({ name: first.name }, first.content);
    archive.entry({ name: "shared/a", type, linkname: "/etc/passwd" });
    archive.entry({ name: "store/000000" }, "x");
    archive.finalize();
    const tar = await buffer(archive as unknown as Readable);
    await expect(unpacked(await sealed(tar))).rejects.toThrow(`unexpected ${type}`);
  });

  it("rejects missing, reordered and oversized files, and another format", async () => {
    const whole = [first, proof, entry("store/000000"), entry("store/000001")];
    for (const order of [[], [0], [0, 1], [1, 2, 3], [0, 3], [0, 3, 2], [0, 0, 2], [0, 1, 2, 2], [2, 0]]) {
      const rejected = unpacked(await archived(order.map((i) => whole[i]!)));
      await expect(rejected, order.join()).rejects.toThrow(/another release|not a backup/);
    }
    for (const [files, problem] of [
      [[entry("manifest.json", '{"format":2}')], "format 2"],
      [[first, entry("shared/a", "x".repeat(2 ** 20 + 1))], "keys are too large"],
      [[first, entry("store/000000", "x".repeat(PART_BYTES + 1))], "another release"],
    ] as const) {
      await expect(unpacked(await archived(files))).rejects.toThrow(problem);
    }
  });

  it("reads only a few parts ahead of a slow writer", async () => {
    let produced = 0;
    const snapshot = Readable.from(
      (function* () {
        for (; produced < 16 * PART_BYTES; produced += CHUNK_BYTES) yield Buffer.alloc(CHUNK_BYTES);
      })(),
    );
    const output = encrypt(packFiles(backupFiles(manifest, {}, snapshot)), pub);
    for (let i = 0; i < 5; i++) await output.next();
    await sleep(200);
    expect(produced).toBeLessThan(5 * PART_BYTES);
    await output.return(undefined);
  });
});

describe("a backup file", () => {
  const pkiDir = join(dir, "pki");
  mkdirSync(join(pkiDir, "shared"), { recursive: true });
  writeFileSync(join(pkiDir, "shared/ca.crt"), ca);
  writeFileSync(join(pkiDir, proof.name), proof.content);
  const source = (input: AsyncIterable<Uint8Array>): BackupSource => ({
    pkiDir,
    withSnapshot: (use) => use({ revision: 7, pieces: input }),
  });

  it("is opened by age and tar, and is restored", async () => {
    const snapshot = randomBytes(2 * PART_BYTES + 100);
    const path = join(dir, "standard");
    const report = await createBackup(path, [source(pieces(snapshot, [5]))], pub, about);
    expect(report).toEqual({ revision: 7, bytes: statSync(path).size });
    writeFileSync(join(dir, "key"), `${secret.identity}\n`);
    const script = "age -d -i key standard | tar x; cat store/* >snapshot";
    execFileSync("bash", ["-eo", "pipefail", "-c", script], { cwd: dir });
    expect(JSON.parse(readFileSync(join(dir, "manifest.json"), "utf8"))).toEqual(manifest);
    expect(readFileSync(join(dir, "shared/ca.crt"), "utf8")).toBe(ca);
    expect(statSync(join(dir, "shared/ca.crt")).mode & 0o777).toBe(0o600);
    expect(readFileSync(join(dir, "snapshot")).equals(snapshot)).toBe(true);

    const restored = await unpacked(readFileSync(path));
    expect(restored).toMatchObject({ manifest, shared: { "ca.crt": btoa(ca) } });
    expect(readFileSync(restored.storeFile).equals(snapshot)).toBe(true);
  });

  it("is synced with its folder before it is reported", async () => {
    await using handle = await open(dir);
    using sync = vi.spyOn(Object.getPrototypeOf(handle) as typeof handle, "sync");
    await createBackup(join(dir, "synced"), [source(pieces(plain))], pub, about);
    expect(sync).toHaveBeenCalledTimes(2);
  });

  it("is verified with the recovery key alone, also from a server that received the key from the cluster", async () => {
    const creator = join(dir, "creator");
    const receiver = join(dir, "receiver");
    for (const one of [creator, receiver]) mkdirSync(join(one, "shared"), { recursive: true });
    writeFileSync(join(creator, "shared/ca.key"), "not for the Secret");
    let typed = "";
    await replaceRecoveryKey([creator], async ({ identity }) => {
      typed = identity;
    });
    let stored = { data: {} };
    const secrets = { get: async () => stored, patch: (_: string, patch: { body: never }) => (stored = patch.body) };
    for (const one of [creator, receiver]) {
      const key = await syncRecoveryKey({ resource: () => secrets } as never, [one]);
      const write = (path: string, to = key!) =>
        createBackup(path, [{ ...source(pieces(plain)), pkiDir: one }], to, about);
      await write(`${one}.backup`);
      expect(await unpacked(readFileSync(`${one}.backup`), parseSecret(typed))).toMatchObject({ manifest });
      await expect(write(`${one}.other`, pub)).rejects.toThrow("has no proof");
    }
    expect(Object.keys(stored.data)).toEqual(["recovery.proof", "recovery.pub"]);
  });

  it.each([
    ["no proof", []],
    ["the proof of another key", [entry("shared/recovery.proof", createRecoveryKey().proof)]],
    ["a guessed proof", [entry("shared/recovery.proof", `${pub.id} ${"0".repeat(64)}\n`)]],
  ])("is rejected if it is made with the public key and %s", async (_, files) => {
    const forged = await archived([first, ...files, entry("store/000000")]);
    await expect(unpacked(forged)).rejects.toThrow("may be forged");
  });

  it("is made from the next server if a snapshot breaks off", async () => {
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(PART_BYTES + 1);
      await sleep(1);
      throw new TriremeError("ServiceUnavailable", "connection lost");
    }
    const path = join(dir, "second");
    await expect(createBackup(path, [source(broken())], pub, about)).rejects.toThrow("backed up: connection lost");
    expect(readdirSync(dir).filter((name) => name.startsWith("second"))).toEqual([]);
    await createBackup(path, [source(broken()), source(pieces(plain))], pub, about);
    expect(readFileSync((await unpacked(readFileSync(path))).storeFile).equals(plain)).toBe(true);
  });
});

it("refuses a backup of a cluster that Trireme 0.4.0 or earlier created, and neither unpacks nor changes it", async () => {
  const old = await archived([first, entry("shared/ca.crt", OLD_CA), proof, entry("store/000000")]);
  await expect(unpacked(old)).rejects.toThrow("Trireme 0.4.0 or earlier");
  expect(readFileSync(join(dir, "input"))).toEqual(old);
  expect(statSync(join(dir, "staging/store.snapshot")).size).toBe(0);
});
