import { createHash } from "node:crypto";
import { readFileSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { writePrivateFile } from "@trireme/pki";
import { type TokenKey, tokenKeyFromPem } from "./jwt.ts";

const SIGNING_KEY = "sa.key";

/** File names of verification keys: `sa.key`, plus retired and pending keys named `sa-<any>.pub` or `sa-<any>.key`. */
const VERIFYING_KEY = /^sa(-[a-z0-9-]+)?\.(key|pub)$/;

/** File name of a pending key, which has been distributed to the servers but is not yet used for signing. */
const PENDING_KEY = /^sa-.+\.key$/;

/** Retired keys remain valid for verification for one year, the maximum pod token lifetime in Kubernetes. */
const RETIRED_FOR_MS = 365 * 24 * 60 * 60 * 1000;

export interface SigningKeys {
  readonly signing: TokenKey;
  readonly verifying: ReadonlyMap<string, TokenKey>;
}

/** A server's token keys. Contains private keys, so it must only be sent to other servers. */
export interface TokenKeyRing {
  /** Id of the signing key. */
  readonly signing: string;
  /** IDs of all keys accepted for verification. */
  readonly verifying: readonly string[];
  /** PEM-encoded private keys that are not yet used for signing, oldest first. */
  readonly pending: readonly string[];
}

/**
 * Token keys stored in a server's shared PKI directory. Every change is persisted before it takes effect, and writes
 * are ordered so that a crash cannot lose a key.
 */
export class SigningKeyFiles implements SigningKeys {
  private readonly dir: string;
  private readonly now: () => number;
  private keys: SigningKeys;

  /** Loads the keys, and throws if a key file is missing or invalid. `now` returns milliseconds since the epoch. */
  constructor(dir: string, now: () => number) {
    this.dir = dir;
    this.now = now;
    this.keys = this.load();
  }

  get signing(): TokenKey {
    return this.keys.signing;
  }

  get verifying(): ReadonlyMap<string, TokenKey> {
    return this.keys.verifying;
  }

  ring(): TokenKeyRing {
    const pending = this.files()
      .filter((file) => PENDING_KEY.test(file))
      .toSorted();
    return {
      signing: this.signing.id,
      verifying: [...this.verifying.keys()],
      pending: pending.map((file) => readFileSync(join(this.dir, file), "utf8")),
    };
  }

  /** Adds a private key as pending: it is accepted for verification but not yet used for signing. Idempotent. */
  add(pem: string): void {
    const key = tokenKeyFromPem(pem, "the request");
    if (key.privateKey === undefined) throw new TriremeError("Invalid", "the signing key must be a private key");
    if (this.verifying.has(key.id)) return;
    // Zero-pad the timestamp so that file names sort chronologically.
    writePrivateFile(join(this.dir, `sa-${String(this.now()).padStart(15, "0")}-${nameOf(key)}.key`), pem);
    this.keys = this.load();
  }

  /** Promotes a pending key to signing key. The previous key remains valid for verification. Idempotent. */
  promote(id: string): void {
    if (this.signing.id === id) return;
    const file = this.files().find((one) => PENDING_KEY.test(one) && this.read(one).id === id);
    if (file === undefined) throw new TriremeError("NotFound", `this server does not have the token key ${id}`);
    const { publicKey } = this.signing;
    const retired = publicKey.export({ type: "spki", format: "pem" }) as string;
    writePrivateFile(join(this.dir, `sa-${nameOf(this.signing)}.pub`), retired);
    writePrivateFile(join(this.dir, SIGNING_KEY), readFileSync(join(this.dir, file)));
    rmSync(join(this.dir, file));
    this.keys = this.load();
  }

  /** Reads the files again, after a rotation of all keys has replaced them. */
  reload(): void {
    this.keys = this.load();
  }

  private load(): SigningKeys {
    const files = this.files();
    if (!files.includes(SIGNING_KEY)) {
      throw new TriremeError("NotFound", `${join(this.dir, SIGNING_KEY)} is missing: copy it from another server`);
    }
    const keys = files.filter((file) => !this.isExpired(file)).map((file) => this.read(file));
    return { signing: this.read(SIGNING_KEY), verifying: new Map(keys.map((key) => [key.id, key])) };
  }

  /** Whether a retired key has expired. Its file's modification time is the time of its retirement. */
  private isExpired(file: string): boolean {
    return file.endsWith(".pub") && statSync(join(this.dir, file)).mtimeMs + RETIRED_FOR_MS < this.now();
  }

  private files(): string[] {
    return readdirSync(this.dir).filter((file) => VERIFYING_KEY.test(file));
  }

  private read(file: string): TokenKey {
    return tokenKeyFromPem(readFileSync(join(this.dir, file), "utf8"), join(this.dir, file));
  }
}

/** Returns an identifier for the key that, unlike its id, is valid in key file names. */
function nameOf(key: TokenKey): string {
  return createHash("sha256").update(key.id).digest("hex").slice(0, 16);
}
