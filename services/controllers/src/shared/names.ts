import { type Prng, fnv1a } from "@trireme/base";

/** Kubernetes' alphabet for generated names. Vowels are omitted to avoid forming words. */
export const SAFE_ALPHABET = "bcdfghjklmnpqrstvwxz2456789";

/** Length of a generated name's suffix. */
export const SUFFIX_LENGTH = 5;

/** Returns a random suffix for a generated name. */
export function randomSuffix(prng: Prng): string {
  let suffix = "";
  for (let i = 0; i < SUFFIX_LENGTH; i++) suffix += SAFE_ALPHABET[prng.int(0, SAFE_ALPHABET.length - 1)];
  return suffix;
}

/** Returns a suffix that depends only on `text`. */
export function stableSuffix(text: string): string {
  let hash = fnv1a(text);
  let suffix = "";
  for (let i = 0; i < SUFFIX_LENGTH; i++) {
    suffix += SAFE_ALPHABET[hash % SAFE_ALPHABET.length];
    hash = Math.floor(hash / SAFE_ALPHABET.length);
  }
  return suffix;
}
