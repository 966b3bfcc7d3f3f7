export interface Codec {
  gzip(text: string): Promise<Uint8Array>;
  /** Inflates the concatenation of `parts`. Rejects if the result exceeds `maxBytes`. */
  gunzip(parts: readonly Uint8Array[], maxBytes: number): Promise<string>;
  /** Returns hexadecimal digits. */
  sha256(text: string): Promise<string>;
}

/** The encoding of versions with the standard APIs of browsers, which Node has too. */
export const WEB_CODEC: Codec = {
  async gzip(text) {
    const gzipped = new Blob([text]).stream().pipeThrough(new CompressionStream("gzip"));
    return new Uint8Array(await new Response(gzipped).arrayBuffer());
  },
  gunzip(parts, maxBytes) {
    let bytes = 0;
    const limit = new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, output) {
        bytes += chunk.length;
        if (bytes > maxBytes) throw new RangeError("the revision is too large");
        output.enqueue(chunk);
      },
    });
    const content = new Blob(parts.map((part) => new Uint8Array(part))).stream();
    return new Response(content.pipeThrough(new DecompressionStream("gzip")).pipeThrough(limit)).text();
  },
  async sha256(text) {
    const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text)));
    return Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
  },
};
