import type { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { type Clock, TriremeError } from "@trireme/base";
import type { BlobWriter, ContentStore } from "@trireme/cri";

/** Idle timeout after which an upload's writer is closed. The upload can still be resumed. */
const IDLE_MS = 30_000;

/** Maximum number of concurrent uploads. Each holds an open file and a stream to the runtime. */
const MAX_UPLOADS = 32;

/** The memory of an upload. Each part costs a check of the free space and a round trip to the runtime. */
const PART_BYTES = 1024 * 1024;

/**
 * Passes a stream to `append` in parts, and returns the offset that `append` has returned last. It stops at a part that
 * is not accepted. `data` is valid only during the call. An empty stream has one empty part.
 */
export async function appendStream(
  body: Readable,
  start: number,
  append: (offset: number, data: Buffer) => Promise<number>,
): Promise<number> {
  const part = Buffer.allocUnsafe(PART_BYTES);
  let offset = start;
  let filled = 0;
  try {
    for await (let chunk of body.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      while (filled + chunk.length > PART_BYTES) {
        chunk = chunk.subarray(chunk.copy(part, filled));
        const next = await append(offset, part);
        if (next !== offset + PART_BYTES) return next;
        offset = next;
        filled = 0;
      }
      filled += chunk.copy(part, filled);
    }
    return await append(offset, part.subarray(0, filled));
  } finally {
    // Closing a connection with unread data resets it, and the sender would lose the response.
    await finished(body.resume());
  }
}

export interface BlobPart {
  readonly digest: string;
  readonly lease: string;
  readonly offset: number;
  /** Size of the whole blob. */
  readonly size: number;
  readonly data: Buffer;
}

interface OpenUpload {
  readonly writer: BlobWriter;
  readonly cancel: () => void;
}

/**
 * Receives chunked blob uploads. Writers stay open between chunks, because containerd rereads the data written so far
 * whenever a write is resumed.
 */
export class BlobUploads {
  private readonly store: ContentStore;
  private readonly clock: Clock;
  private readonly scope: string | undefined;
  private readonly idle = new Map<string, OpenUpload>();
  private active = 0;

  /** Uploads of the same blob in different scopes are independent. */
  constructor(store: ContentStore, clock: Clock, scope?: string) {
    this.scope = scope;
    this.store = store;
    this.clock = clock;
  }

  /**
   * Returns the number of bytes received so far, or undefined if the blob is complete. Either way, the lease protects
   * the data from garbage collection.
   */
  async received(digest: string, lease: string): Promise<number | undefined> {
    const writer = this.take(digest) ?? (await this.store.openWriter(digest, lease, this.scope));
    await writer?.close();
    return writer?.offset;
  }

  /**
   * Appends a part, and stores the blob after the last one. Returns the number of bytes received so far. A part at an
   * unexpected offset is ignored, and the sender resumes at the returned offset.
   */
  async append({ digest, lease, offset, size, data }: BlobPart): Promise<number> {
    if (this.active + this.idle.size >= MAX_UPLOADS && !this.idle.has(digest)) {
      throw new TriremeError(
        "TooManyRequests",
        `too many concurrent blob uploads (limit ${MAX_UPLOADS}), please try again later`,
      );
    }
    this.active += 1;
    try {
      const writer = this.take(digest) ?? (await this.store.openWriter(digest, lease, this.scope));
      if (writer === undefined) return size;
      if (writer.offset === offset && data.length > 0) await writer.write(data);
      if (writer.offset >= size) await writer.commit();
      else this.keep(digest, writer);
      return writer.offset;
    } finally {
      this.active -= 1;
    }
  }

  stop(): void {
    for (const [digest, { cancel, writer }] of this.idle) {
      cancel();
      this.idle.delete(digest);
      void writer.close();
    }
  }

  private take(digest: string): BlobWriter | undefined {
    const known = this.idle.get(digest);
    known?.cancel();
    this.idle.delete(digest);
    return known?.writer;
  }

  private keep(digest: string, writer: BlobWriter): void {
    const cancel = this.clock.after(IDLE_MS, () => void this.take(digest)?.close());
    this.idle.set(digest, { writer, cancel });
  }
}
