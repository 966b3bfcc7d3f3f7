import { type ErrorCode, TriremeError, errorFrom, sleep } from "@trireme/base";
import { type ApiClient, type RawOptions, errorFromResponse } from "@trireme/client";
import { type Progress, formatBytes } from "../../shared/progress.ts";
import type { Blob } from "./image-archive.ts";

/** Longer than the timeout of an apiserver, whose error is the more precise one. */
const REQUEST_MS = 70_000;
/** After this time, a blob continues in a new request. The rest of the timeout lets a slow link empty its buffers. */
const STREAM_MS = 15_000;
const CHUNK_BYTES = 256 * 1024;
/** Interval between progress reports. */
const REPORT_MS = 3_000;

/** Attempts without progress. An apiserver or an agent may restart meanwhile. */
export const ATTEMPTS = 10;
const RETRY_MS = 500;
const TRANSIENT: readonly ErrorCode[] = ["Unknown", "BadGateway", "ServiceUnavailable", "Timeout", "TooManyRequests"];

/** Waits for the next attempt, or rethrows the error if there is none. */
export async function pauseOrThrow(thrown: unknown, attempt: number): Promise<void> {
  if (!TRANSIENT.includes(errorFrom(thrown).code) || attempt >= ATTEMPTS) throw thrown;
  await sleep(RETRY_MS);
}

/** Posts bytes, and parses the response. */
export async function postBytes<T>(client: ApiClient, path: string, options: RawOptions): Promise<T> {
  const headers = { "content-type": "application/octet-stream" };
  const response = await client.raw("POST", path, { headers, timeoutMs: REQUEST_MS, ...options });
  if (response.status !== 200) throw errorFromResponse(response.status, response.body);
  return JSON.parse(response.body.toString()) as T;
}

export interface UploadOptions {
  readonly client: ApiClient;
  readonly progress: Progress;
  /** The image's name, for the progress. */
  readonly name: string;
  /** The bytes of each blob that the node has received, by digest. */
  readonly offsets: Readonly<Record<string, number>>;
  readonly pathOf: (blob: Blob, offset: number) => string;
}

/** Streams blobs to a node, and resumes them after failures. Returns the number of bytes that were missing. */
export async function uploadBlobs(blobs: readonly Blob[], options: UploadOptions): Promise<number> {
  const { name, offsets, progress } = options;
  const total = blobs.reduce((sum, { digest, size }) => sum + size - offsets[digest]!, 0);
  let sent = 0;
  let reportedAt = performance.now();
  const report = (bytes: number): void => {
    sent = Math.min(total, sent + bytes);
    if (performance.now() - reportedAt < REPORT_MS) return;
    reportedAt = performance.now();
    progress.tick(`${name}: sent ${formatBytes(sent)} of ${formatBytes(total)}`);
  };
  for (const blob of blobs) await uploadBlob(blob, options, report);
  progress.tick();
  return total;
}

async function uploadBlob(blob: Blob, options: UploadOptions, report: (bytes: number) => void): Promise<void> {
  let offset = options.offsets[blob.digest]!;
  let failures = 0;
  async function* chunks(): AsyncGenerator<Buffer> {
    const deadline = performance.now() + STREAM_MS;
    for (let at = offset; at < blob.size && performance.now() < deadline; at += CHUNK_BYTES) {
      const chunk = await blob.read(at, CHUNK_BYTES);
      yield chunk;
      report(chunk.length);
    }
  }
  const send = async (content: RawOptions): Promise<void> => {
    const received = await postBytes<{ offset: number }>(options.client, options.pathOf(blob, offset), content);
    if (received.offset > offset) failures = 0;
    offset = received.offset;
  };
  while (offset < blob.size) {
    try {
      // The node has kept a part of the failed request, and an empty one returns how much.
      if (failures > 0) await send({ body: "" });
      const start = offset;
      if (start === blob.size) return;
      await send({ chunks });
      if (offset <= start) throw new TriremeError("ServiceUnavailable", `the node has stored none of ${blob.digest}`);
    } catch (thrown) {
      await pauseOrThrow(thrown, ++failures);
    }
  }
}
