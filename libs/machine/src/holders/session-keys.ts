/**
 * Keys that open a restic repository without delay. At each start, restic spends half a second of CPU time on the
 * stored key, and a move starts restic four times for each volume while visitors wait. A session key holds the same
 * master key under the same password, but takes no time to derive. It exists only in the memory of this process, and
 * only the local restic sees it.
 *
 * The formats are those of https://restic.readthedocs.io/en/stable/100_references.html#keys-encryption-and-mac.
 */
import crypto, { createCipheriv, hash, randomBytes, scryptSync } from "node:crypto";
import { BoundedMap } from "@trireme/base";

/** The lowest cost that restic accepts. */
const KDF = { N: 2, r: 1, p: 1 };
/** Bounds the cache to about 4 MiB. */
const MAX_KEYS = 4096;

/** Node's type declarations lack this function so far. */
const { createMac } = crypto as unknown as {
  createMac: (algorithm: "poly1305", key: Buffer) => { update(data: Buffer): { final(): Buffer } };
};

/** A file in the folder `keys` of a repository. Its name is the SHA-256 of its content. */
export interface KeyFile {
  readonly name: string;
  readonly content: Buffer;
}

/** Remembers the session key for each stored key that restic has opened. */
export class SessionKeys {
  private readonly keys = new BoundedMap<string, KeyFile>(MAX_KEYS);

  /**
   * Returns the session key that stands for a stored key, or undefined if `open` finds no master key. It is remembered
   * by the stored key's content, so that it hides neither damage to that key nor a repository that was created again.
   * `holder` keeps a hostile node from choosing the master key for a repository on another node.
   */
  async get(
    holder: string,
    stored: KeyFile,
    password: string,
    open: () => Promise<string | undefined>,
  ): Promise<KeyFile | undefined> {
    const id = hash("sha256", JSON.stringify([holder, stored.name, hash("sha256", stored.content), password]));
    let key = this.keys.get(id);
    if (key === undefined) {
      const masterKey = await open();
      if (masterKey === undefined) return undefined;
      key = keyFileOf(masterKey, password);
    }
    this.keys.set(id, key);
    return key;
  }
}

function keyFileOf(masterKey: string, password: string): KeyFile {
  const salt = randomBytes(64);
  const data = seal(masterKey, scryptSync(password.trim(), salt, 64, KDF));
  const fields = { kdf: "scrypt", ...KDF, salt: salt.toString("base64"), data: data.toString("base64") };
  const content = Buffer.from(JSON.stringify(fields));
  return { name: hash("sha256", content), content };
}

/** Encrypts with AES-256 in counter mode, and authenticates with Poly1305-AES. Returns nonce, ciphertext and tag. */
function seal(plaintext: string, key: Buffer): Buffer {
  const encryptionKey = key.subarray(0, 32);
  const padKey = key.subarray(32, 48);
  const hashKey = key.subarray(48);
  const nonce = randomBytes(16);
  const ciphertext = createCipheriv("aes-256-ctr", encryptionKey, nonce).update(plaintext);
  const pad = createCipheriv("aes-128-ecb", padKey, null).update(nonce);
  const mac = createMac("poly1305", Buffer.concat([hashKey, pad]));
  return Buffer.concat([nonce, ciphertext, mac.update(ciphertext).final()]);
}
