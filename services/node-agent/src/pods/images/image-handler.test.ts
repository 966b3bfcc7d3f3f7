import { Readable } from "node:stream";
import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import type { BlobPart } from "./blob-uploads.ts";
import { ImageHandler } from "./image-handler.ts";

const MIB = 1024 * 1024;
const DIGEST = `sha256:${"a".repeat(64)}`;

/** Returns the request of an apiserver, and a response that records its body. */
function exchange(url: string, body: Buffer) {
  const socket = {
    authorized: true,
    getPeerX509Certificate: () => ({ fingerprint256: "of the test of ImageHandler" }),
    getPeerCertificate: () => ({ subject: { O: "system:apiservers" } }),
  };
  const request = Object.assign(Readable.from([body]), { method: "POST", url, socket });
  const sent: string[] = [];
  const response = { setHeader() {}, writeHead: () => ({ end: (text: string) => sent.push(text) }) };
  return { request: request as never, response: response as never, sent };
}

it("stops a streamed upload once the disk has no room", async () => {
  let stored = 0;
  const checkRoom = async (bytes: number): Promise<void> => {
    if (stored + bytes > 2 * MIB) throw new TriremeError("Forbidden", "no room");
  };
  const append = async ({ data }: BlobPart): Promise<number> => (stored += data.length);
  const handler = new ImageHandler({ room: { checkRoom }, uploads: { append } } as never);
  const { request, response, sent } = exchange(`/?lease=${DIGEST}&offset=0&size=${4 * MIB}`, Buffer.alloc(4 * MIB));
  await handler.handle(`blobs/${DIGEST}`, request, response);
  expect(stored).toBe(2 * MIB);
  expect(sent.join()).toContain("no room");
});

it("bounds the digests whose sizes a namespace requests", async () => {
  const digests = Array.from({ length: 1001 }, () => DIGEST);
  const { request, response, sent } = exchange("/?namespace=shop", Buffer.from(JSON.stringify(digests)));
  await new ImageHandler({ projects: { sizes: () => ({}) } } as never).handleProject("sizes", request, response);
  expect(sent.join()).toContain("at most 1000 digests");
});
