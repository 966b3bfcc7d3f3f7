import { type Clock, TriremeError } from "@trireme/base";
import type { BlobWriter, ContentStore } from "@trireme/cri";

/** Idle timeout after which an upload's writer is closed. The upload can still be resumed. */
const IDLE_MS = 30_000;

/** Maximum number of concurrent uploads. Each holds an open file and a stream to the runtime. */
const MAX_UPLOADS = 32;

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
