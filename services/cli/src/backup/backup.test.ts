/**
 * Goal: a backup is decrypted unchanged with its own key, or rejected with the reason; typing errors in a recovery key
 * are detected. Method: property tests with random contents and chunk sizes, and every kind of damage to a real file.
 */
import { randomBytes } from "node:crypto";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  type ArchiveHandlers,
  type Manifest,
  ArchiveReader,
  dataRecord,
  endRecord,
  fileRecord,
  manifestRecord,
} from "./archive.ts";
import { BackupDecryptor, BackupEncryptor, CHUNK_BYTES } from "./cipher.ts";
import { createRecoveryKey, formatSecret, parsePublic, parseSecret } from "./recovery-key.ts";

const made = createRecoveryKey();
const secret = parseSecret(made.typed);
const pub = parsePublic(made.file, "recovery.pub");
const HEAD = 50;
const SEALED = CHUNK_BYTES + 16;

function sealed(plain: Uint8Array, cuts: readonly number[] = []): Buffer {
  const sealer = new BackupEncryptor(pub);
  const out = [sealer.head];
  for (const piece of pieces(plain, cuts)) out.push(sealer.push(piece));
  return Buffer.concat([...out, sealer.finish()]);
}

function opened(file: Uint8Array, cuts: readonly number[] = [], by = secret): Buffer {
  const opener = new BackupDecryptor(by);
  const out: Buffer[] = [];
  for (const piece of pieces(file, cuts)) out.push(opener.push(piece));
  return Buffer.concat([...out, opener.finish()]);
}

function pieces(bytes: Uint8Array, cuts: readonly number[]): Uint8Array[] {
  const at = [0, ...cuts.map((cut) => cut % (bytes.length + 1)).toSorted((a, b) => a - b), bytes.length];
  return at.slice(1).map((end, i) => bytes.subarray(at[i], end));
}

describe("encryption", () => {
  const sizes = fc.oneof(
    fc.nat(300),
    fc.constantFrom(CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES, 2 * CHUNK_BYTES + 5),
  );

  it("decrypts to the original, for any split of both", () => {
    fc.assert(
      fc.property(sizes, fc.array(fc.nat()), fc.array(fc.nat()), (size, cuts, others) => {
        // A backup is never empty: it has an end record.
        const plain = randomBytes(size + 1);
        expect(opened(sealed(plain, cuts), others).equals(plain)).toBe(true);
      }),
      { numRuns: 40 },
    );
  });

  it("produces different files for the same content", () => {
    expect(sealed(Buffer.from("same")).equals(sealed(Buffer.from("same")))).toBe(false);
    expect(sealed(Buffer.from("plainly seen")).includes("plainly seen")).toBe(false);
  });

  const plain = randomBytes(3 * CHUNK_BYTES + 100);
  const file = sealed(plain);
  const chunk = (i: number): Buffer => file.subarray(HEAD + i * SEALED, Math.min(file.length, HEAD + (i + 1) * SEALED));
  const head = file.subarray(0, HEAD);

  it("detects truncation at any byte", () => {
    for (const length of [
      HEAD,
      HEAD + 1,
      HEAD + 16,
      HEAD + SEALED,
      HEAD + 2 * SEALED,
      HEAD + 3 * SEALED,
      file.length - 1,
    ]) {
      expect(() => opened(file.subarray(0, length)), `length ${length}`).toThrow("truncated");
    }
    fc.assert(
      fc.property(fc.integer({ min: HEAD, max: file.length - 1 }), (length) => {
        expect(() => opened(file.subarray(0, length))).toThrow(/truncated|damaged/);
      }),
      { numRuns: 30 },
    );
  });

  it.each([
    ["swapped", [0, 2, 1, 3]],
    ["missing", [0, 2, 3]],
    ["repeated", [0, 1, 1, 2, 3]],
    ["behind the end", [0, 1, 2, 3, 0]],
  ])("detects chunks that are %s", (_, order) => {
    expect(() => opened(Buffer.concat([head, ...order.map(chunk)]))).toThrow(/damaged|truncated/);
  });

  it("detects chunks of another backup and changed bytes", () => {
    const other = sealed(plain);
    expect(() => opened(Buffer.concat([head, chunk(0), other.subarray(HEAD + SEALED)]))).toThrow("damaged");
    fc.assert(
      fc.property(fc.integer({ min: 0, max: file.length - 1 }), fc.integer({ min: 1, max: 255 }), (at, by) => {
        const bent = Buffer.from(file);
        bent[at]! ^= by;
        expect(() => opened(bent)).toThrow(/damaged|truncated|not a backup|format|recovery key/);
      }),
      { numRuns: 60 },
    );
  });

  it("reports a wrong key, another format, and other files", () => {
    const other = createRecoveryKey();
    expect(() => opened(file, [], parseSecret(other.typed))).toThrow(
      `encrypted for recovery key ${made.id}, but the provided key is ${other.id}`,
    );
    const later = Buffer.from(file);
    later.writeUInt16BE(7, 8);
    expect(() => opened(later)).toThrow("format 7, but this release reads format 1");
    for (const none of [Buffer.alloc(0), Buffer.from("TRI"), Buffer.from("apiVersion: v1\nkind: Secret\n")]) {
      expect(() => opened(none)).toThrow("not a backup");
    }
  });
});

describe("recovery key", () => {
  it("accepts spaces, lower case and similar letters", () => {
    expect(made.typed).toMatch(/^TRIREC(-[0-9A-HJKMNP-TV-Z]{4}){14}$/);
    expect(secret.public.id).toBe(made.id);
    expect(pub.id).toBe(made.id);
    const loose = ` ${made.typed.toLowerCase().replaceAll("-", " ").replaceAll("0", "o").replaceAll("1", "l")}\n`;
    expect(parseSecret(loose).public.id).toBe(made.id);
  });

  it("has one text for each secret", () => {
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), (raw) => {
        const typed = formatSecret(raw);
        const der = parseSecret(typed).key.export({ type: "pkcs8", format: "der" });
        expect(der.subarray(-32).equals(Buffer.from(raw))).toBe(true);
      }),
    );
  });

  it("detects typing errors", () => {
    const digits = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
    let unnoticed = 0;
    for (let at = 7; at < made.typed.length; at++) {
      if (made.typed[at] === "-") continue;
      for (const digit of digits) {
        if (digit === made.typed[at]) continue;
        try {
          parseSecret(made.typed.slice(0, at) + digit + made.typed.slice(at + 1));
          unnoticed += 1;
        } catch (thrown) {
          expect((thrown as Error).message).toContain("checksum is wrong");
        }
      }
    }
    // Each of the 1736 single-digit typos has a one-in-a-million chance of going undetected.
    expect(unnoticed).toBeLessThanOrEqual(1);
    expect(() => parseSecret(made.typed.slice(0, -1))).toThrow("55 characters");
    expect(() => parseSecret("hello")).toThrow("does not begin with TRIREC");
    expect(() => parseSecret(`${made.typed.slice(0, -1)}U`)).toThrow('invalid character "U"');
    expect(() => parsePublic("ssh-ed25519 AAAA", "/x/recovery.pub")).toThrow("/x/recovery.pub");
  });
});

describe("archive", () => {
  const manifest: Manifest = { format: 1, cluster: "c", createdAt: "now", revision: 7, facts: { a: 1 } };
  function read(bytes: Uint8Array, cuts: readonly number[] = []): Record<string, string> {
    const files: Record<string, string> = {};
    let name = "";
    const handlers: ArchiveHandlers = {
      onManifest: (found) => (files["manifest"] = JSON.stringify(found)),
      onFile: (file) => {
        name = file;
        files[name] = "";
      },
      onData: (data) => (files[name] += data.toString("latin1")),
    };
    const reader = new ArchiveReader(handlers);
    for (const piece of pieces(bytes, cuts)) reader.push(piece);
    reader.finish();
    return files;
  }

  it("returns the original records, for any split of the input", () => {
    const name = fc.stringMatching(/^shared\/[a-z0-9][a-z0-9.-]{0,10}$/);
    fc.assert(
      fc.property(fc.dictionary(name, fc.array(fc.uint8Array())), fc.array(fc.nat()), (files, cuts) => {
        const records = Object.entries(files).flatMap(([file, data]) => [fileRecord(file), ...data.map(dataRecord)]);
        const result = read(Buffer.concat([manifestRecord(manifest), ...records, endRecord()]), cuts);
        const expected = Object.entries(files).map(([file, data]) => [file, Buffer.concat(data).toString("latin1")]);
        expect(result).toEqual({ manifest: JSON.stringify(manifest), ...Object.fromEntries(expected) });
      }),
    );
  });

  it.each(["../x", "/etc/passwd", "shared/../x", "shared/a/b", ".hidden", ""])(
    "rejects a file name that is a path: %s",
    (name) => {
      expect(() => fileRecord(name)).toThrow("invalid file name");
      const forged = Buffer.concat([Buffer.from([2, 0, 0, 0, name.length]), Buffer.from(name)]);
      expect(() => read(Buffer.concat([manifestRecord(manifest), forged]))).toThrow("another release");
    },
  );

  it("rejects missing and reordered records", () => {
    const whole = [manifestRecord(manifest), fileRecord("a"), dataRecord(Buffer.from("x")), endRecord()];
    for (const order of [[], [0], [0, 1], [1, 2, 3], [0, 2, 3], [0, 1, 2], [0, 0, 3], [0, 3, 1, 3], [0, 3, 3], [3]]) {
      expect(() => read(Buffer.concat(order.map((i) => whole[i]!))), order.join()).toThrow("another release");
    }
    expect(() => read(manifestRecord({ ...manifest, format: 2 as 1 }))).toThrow("format 2");
  });
});
