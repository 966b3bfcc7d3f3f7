const SAMPLES = 4;
const SAMPLE_BYTES = 1024;
const HASH_BITS = 10;

/** The last sequence of four bytes with each hash. */
const seen = new Int32Array(2 ** HASH_BITS);

/**
 * Estimates in about 10 µs whether compression pays: a sixteenth of the sampled bytes must repeat earlier ones. Base64
 * of compressed data, as in the releases of helm, costs a compressor 15 to 35 ms per MB and shrinks by only a quarter.
 */
export function isCompressible(bytes: Uint8Array): boolean {
  if (bytes.length < SAMPLES * SAMPLE_BYTES) return true;
  let repeated = 0;
  for (let sample = 0; sample < SAMPLES; sample++) {
    seen.fill(0);
    const from = Math.floor((bytes.length * (sample + 0.5)) / SAMPLES - SAMPLE_BYTES / 2);
    for (let at = from, last = 0; at < from + SAMPLE_BYTES; at++) {
      last = (last << 8) | bytes[at]!;
      const hash = Math.imul(last, 0x9e3779b1) >>> (32 - HASH_BITS);
      if (seen[hash] === last) repeated += 1;
      seen[hash] = last;
    }
  }
  return repeated > (SAMPLES * SAMPLE_BYTES) / 16;
}
