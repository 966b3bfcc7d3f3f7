/** The parts of restic's REST protocol that the holders of repositories share. `Holder` is their client. */
import { createHash } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import { statusOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";

export const REPOSITORY_FILE = /^(?:config|(?:data|index|keys|locks|snapshots)\/[0-9a-f]{64})$/;
export const REPOSITORY_LISTING = /^(?:data|index|keys|locks|snapshots)\/$/;
/** The version of the protocol in which a listing has the name and the size of each file. */
export const LISTING_TYPE = "application/vnd.x.restic.rest.v2";
/** The header that identifies the one writer of a repository. */
export const WRITER_HEADER = "trireme-writer";
/** The header that hides the index files that nodes have appended after a time. */
export const UNTIL_HEADER = "trireme-until";
/** The header of a failure after which restic repeats its request. */
export const RETRY_HEADER = "retry-after";
/** restic's largest pack has 128 MiB. */
const MAX_FILE_BYTES = 160 * 1024 * 1024;

/** Returns the path at which a repository stores a file of the protocol. */
export function storedPathOf(file: string): string {
  return file.replace(/^data\/(..)/, "data/$1/$1");
}

/**
 * Returns the size and the content of an uploaded file. Unless the name of the file is its SHA-256, `body` throws
 * BadRequest in place of its last chunk, so that no receiver has a whole false file.
 */
export function uploadOf(file: string, request: IncomingMessage): { bytes: number; body: AsyncIterable<Buffer> } {
  const bytes = Number(request.headers["content-length"]);
  if (!(bytes > 0 && bytes <= MAX_FILE_BYTES))
    throw new TriremeError("BadRequest", "the file has no size, or is too large");
  async function* verified(): AsyncIterable<Buffer> {
    const digest = createHash("sha256");
    let last: Buffer | undefined;
    // The connection must outlast a failure of the receiver, to carry the error.
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      digest.update(chunk);
      if (last !== undefined) yield last;
      last = chunk;
    }
    if (last === undefined || (file !== "config" && !file.endsWith(digest.digest("hex"))))
      throw new TriremeError("BadRequest", "the name of the file is not its SHA-256");
    yield last;
  }
  return { bytes, body: verified() };
}

/** Responds with the result of `work` as JSON, unless that has responded itself, or with its error as a Status. */
export async function respondWith(response: ServerResponse, work: () => Promise<object | void>): Promise<void> {
  try {
    const result = await work();
    if (!response.headersSent) response.end(JSON.stringify(result ?? {}));
  } catch (thrown) {
    const status = statusOf(thrown);
    response.req.resume();
    if (response.headersSent) response.destroy();
    else response.writeHead(status.code ?? 500).end(JSON.stringify(status));
  }
}
