/** Chunk size for `fromCharCode` calls, since V8 limits the number of function arguments. */
const SLICE = 8192;

/** Encodes standard base64 with padding, like Go's encoding/json. */
export function toBase64(bytes: Uint8Array): string {
  const parts: string[] = [];
  for (let at = 0; at < bytes.length; at += SLICE) {
    // A spread would call the iterator for each byte.
    parts.push(Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + SLICE)) as string);
  }
  return btoa(parts.join(""));
}

/** Decodes standard base64. The text must be valid. */
export function fromBase64(text: string): Uint8Array {
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

/** Whether the text is standard base64 with padding, and without white space. */
export function isBase64(text: string): boolean {
  const padding = text.endsWith("==") ? 2 : Number(text.endsWith("="));
  // `atob` is several times as fast as a pattern. It skips white space, and then returns fewer bytes.
  try {
    return text.length % 4 === 0 && atob(text).length === (text.length / 4) * 3 - padding;
  } catch {
    return false;
  }
}
