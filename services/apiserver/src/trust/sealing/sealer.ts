import { type KeyObject, randomBytes } from "node:crypto";
import { BoundedMap } from "@trireme/base";
import type { SealingRing } from "@trireme/pki";
import {
  type DataKey,
  damaged,
  openValue,
  sealValue,
  sealingKeyOf,
  unwrapDataKey,
  wrapDataKey,
  wrappedKeyOf,
} from "./envelope.ts";

/** Maximum number of values encrypted with one data key: 1/256 of the NIST SP 800-38D limit for random nonces. */
export const SEALS_PER_DATA_KEY = 2 ** 24;

/** Maximum number of cached data keys. Each server start adds a data key; a rotation retires the old ones. */
const MAX_OPEN_KEYS = 1024;

/** The decrypted value, or the id of the missing key. */
export type Opened = { readonly value: Uint8Array } | { readonly missing: string };

/** Encrypts and decrypts values using a key ring. */
export class Sealer {
  private ring: SealingRing;
  private current: (DataKey & { left: number }) | undefined;
  private readonly open = new BoundedMap<string, KeyObject>(MAX_OPEN_KEYS);
  private readonly random: (bytes: number) => Uint8Array;

  constructor(ring: SealingRing, random: (bytes: number) => Uint8Array = randomBytes) {
    this.ring = ring;
    this.random = random;
  }

  get keys(): SealingRing {
    return this.ring;
  }

  use(ring: SealingRing): void {
    this.ring = ring;
  }

  has(keyId: string): boolean {
    return this.ring.keys.some((key) => key.id === keyId);
  }

  /** Encrypts a value with a data key wrapped by `keyId`. Returns undefined if that key is not in the ring. */
  seal(path: string, value: Uint8Array, keyId: string): Uint8Array | undefined {
    const wrapping = this.ring.keys.find((key) => key.id === keyId);
    if (wrapping === undefined) return undefined;
    if (this.current === undefined || this.current.keyId !== keyId || this.current.left === 0) {
      const dataKey = wrapDataKey(keyId, wrapping.secret, this.random(32), this.random(12));
      this.current = { ...dataKey, left: SEALS_PER_DATA_KEY };
    }
    this.current.left -= 1;
    return sealValue(path, value, this.current, this.random(12));
  }

  /** Decrypts a value, or returns it unchanged if it is plaintext. Throws InternalError if it is corrupt. */
  unseal(path: string, value: Uint8Array): Opened {
    const keyId = sealingKeyOf(value);
    if (keyId === undefined) return { value };
    const wrapping = this.ring.keys.find((key) => key.id === keyId);
    if (wrapping === undefined) return { missing: keyId };
    const wrapped = wrappedKeyOf(value);
    const name = `${keyId}${wrapped.toString("latin1")}`;
    let key = this.open.get(name);
    if (key === undefined) {
      try {
        key = unwrapDataKey(keyId, wrapping.secret, wrapped);
      } catch (thrown) {
        throw damaged(path, `its data key was not wrapped by key ${keyId}`, thrown);
      }
      this.open.set(name, key);
    }
    return { value: openValue(path, value, key) };
  }
}
