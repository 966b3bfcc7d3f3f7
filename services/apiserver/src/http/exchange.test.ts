import { Writable } from "node:stream";
import { expect, it } from "vitest";
import { type Response, sendPieces } from "./exchange.ts";

/** A response that accepts gzip, and whose client disconnects during the write with this number. */
function responseUntil(last: number): Response {
  let writes = 0;
  const stream = new Writable({
    write: (_bytes, _encoding, done) => void setTimeout(() => (++writes === last ? stream.destroy() : done()), 100),
  });
  return Object.assign(stream, { req: { headers: { "accept-encoding": "gzip" } }, setHeader() {} }) as never;
}

// An unhandled error event fails the run.
it("rejects, and emits no error, if the client disconnects after the whole body was compressed", async () => {
  const body = Buffer.alloc(140_000);
  await expect(sendPieces(responseUntil(1), [body])).rejects.toMatchObject({ code: "Cancelled" });
});

it("rejects if rendering a compressed response fails", async () => {
  const pieces = function* (): Generator<Buffer> {
    yield Buffer.alloc(300_000);
    throw new Error("failed to render");
  };
  await expect(sendPieces(responseUntil(0), pieces())).rejects.toThrow("failed to render");
});
