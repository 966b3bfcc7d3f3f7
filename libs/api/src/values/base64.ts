/** Chunk size for `fromCharCode` calls, since V8 limits the number of function arguments. */
const SLICE = 8192;

/** Encodes standard base64 with padding, like Go's encoding/json. */
export function toBase64(bytes: Uint8Array): string {
  const parts: string[] = [];
  for (let at = 0; at < bytes.length; at += SLICE) {
    parts.push(String.fromCharCode(...bytes.subarray(at, at + SLICE)));
  }
  return btoa(parts.join(""));
}

/** Decodes standard base64. The text must be valid. */
export function fromBase64(text: string): Uint8Array {
  const binary = atob(text);
  return Uint8Array.from({ length: binary.length }, (_, index) => binary.charCodeAt(index));
}
