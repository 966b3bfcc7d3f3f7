import { type ClientDuplexStream, type ServiceError, credentials } from "@grpc/grpc-js";
import { TriremeError, hasCode, ignoring } from "@trireme/base";
import {
  ContentClient,
  WriteAction,
  type WriteContentRequest,
  type WriteContentResponse,
} from "@trireme/proto/containerd/services/content/v1/content";
import { ImagesClient } from "@trireme/proto/containerd/services/images/v1/images";
import { LeasesClient } from "@trireme/proto/containerd/services/leases/v1/leases";
import type { Descriptor } from "@trireme/proto/containerd/types/descriptor";
import { READ_TIMEOUT_MS, createCall, fromServiceError, metadataOf, methodsOf, readStream } from "./call.ts";

/** Lease duration. Once it expires, containerd deletes any content left by an abandoned transfer. */
const LEASE_MS = 24 * 60 * 60 * 1000;

const EMPTY = Buffer.alloc(0);

/**
 * Client for containerd's content and image stores. Used to import images without a registry, since CRI can only pull.
 * Methods reject with a TriremeError.
 */
export class ContentStore {
  private readonly content: ContentClient;
  private readonly images: ImagesClient;
  private readonly leases: LeasesClient;
  private readonly call = createCall();

  constructor(socket: string) {
    const address = `unix://${socket}`;
    this.content = new ContentClient(address, credentials.createInsecure());
    this.images = new ImagesClient(address, credentials.createInsecure());
    this.leases = new LeasesClient(address, credentials.createInsecure());
  }

  close(): void {
    for (const client of [this.content, this.images, this.leases]) client.close();
  }

  /** Returns the size and labels of a blob; undefined if it does not exist. */
  async info(
    digest: string,
  ): Promise<{ readonly size: number; readonly labels: Readonly<Record<string, string>> } | undefined> {
    const found = await ignoreNotFound(this.call("info", READ_TIMEOUT_MS, methodsOf(this.content)("info"), { digest }));
    return found?.info && { size: Number(found.info.size), labels: found.info.labels };
  }

  /** Adds labels to a blob. */
  async label(digest: string, labels: Readonly<Record<string, string>>): Promise<void> {
    const updateMask = Object.keys(labels).map((name) => `labels.${name}`);
    await this.call("update", READ_TIMEOUT_MS, methodsOf(this.content)("update"), {
      info: { digest, size: 0n, labels },
      updateMask,
    });
  }

  /** Reads a blob from an offset. */
  async *read(digest: string, offset = 0): AsyncGenerator<Buffer> {
    const stream = this.content.read({ digest, offset: BigInt(offset), size: 0n }, metadataOf());
    for await (const { data } of readStream(stream)) yield data;
  }

  /** Returns the records of all blobs. */
  async list(): Promise<{ readonly digest: string; readonly labels: Readonly<Record<string, string>> }[]> {
    const blobs = [];
    for await (const { info } of readStream(this.content.list({ filters: [] }, metadataOf()))) blobs.push(...info);
    return blobs;
  }

  /** Removes a blob. Idempotent. */
  async remove(digest: string): Promise<void> {
    await ignoreNotFound(this.call("delete", READ_TIMEOUT_MS, methodsOf(this.content)("delete"), { digest }));
  }

  /**
   * Starts or resumes writing a blob, or returns undefined if it already exists. Either way, the blob is added to
   * `lease`. Throws ServiceUnavailable while another writer of the same `scope` has the blob open.
   */
  async openWriter(digest: string, lease: string, scope = "push"): Promise<BlobWriter | undefined> {
    const ref = `${scope}-${digest}`;
    const discard = async (): Promise<void> => {
      await this.call("abort", READ_TIMEOUT_MS, methodsOf(this.content)("abort"), { ref });
    };
    const writer = new BlobWriter({ stream: this.content.write(metadataOf(lease)), ref, digest, discard });
    return ignoring(
      "AlreadyExists",
      writer.open().then(() => writer),
    );
  }

  /** Creates a lease that expires after one day. Idempotent. */
  async createLease(id: string): Promise<void> {
    const labels = { "containerd.io/gc.expire": new Date(Date.now() + LEASE_MS).toISOString() };
    await ignoring(
      "AlreadyExists",
      this.call("create", READ_TIMEOUT_MS, methodsOf(this.leases)("create"), { id, labels }),
    );
  }

  /** Idempotent. */
  async deleteLease(id: string): Promise<void> {
    await ignoreNotFound(this.call("delete", READ_TIMEOUT_MS, methodsOf(this.leases)("delete"), { id, sync: false }));
  }

  /** Deletes the files of removed blobs and snapshots now. containerd offers this only as part of a deletion. */
  async collectGarbage(): Promise<void> {
    const id = "collect-garbage";
    await this.createLease(id);
    await this.call("delete", READ_TIMEOUT_MS, methodsOf(this.leases)("delete"), { id, sync: true });
  }

  /** Returns the named image's manifest descriptor, or undefined if there is no such image. */
  async manifestOf(name: string): Promise<Descriptor | undefined> {
    return (await ignoreNotFound(this.call("get", READ_TIMEOUT_MS, methodsOf(this.images)("get"), { name })))?.image
      ?.target;
  }

  /** Returns the names of the images that have the given label. */
  async namesWith(label: string): Promise<readonly string[]> {
    return (await this.listImages([`labels.${JSON.stringify(label)}`])).map(({ name }) => name);
  }

  /** Returns each name of an image with the digest of its manifest. */
  async listImages(filters: string[] = []): Promise<{ readonly name: string; readonly digest: string }[]> {
    const { images } = await this.call("list", READ_TIMEOUT_MS, methodsOf(this.images)("list"), { filters });
    return images.map(({ name, target }) => ({ name, digest: target?.digest ?? "" }));
  }

  /** Points an image name at a manifest and replaces its labels. The image appears in CRI shortly afterwards. */
  async tag(name: string, target: Descriptor, labels: Record<string, string>): Promise<void> {
    // Omit the runtime's own label, as an import does, so that the runtime also registers the image under its ID.
    const image = { name, labels, target };
    try {
      await this.call("create", READ_TIMEOUT_MS, methodsOf(this.images)("create"), { image });
    } catch (thrown) {
      if (!hasCode(thrown, "AlreadyExists")) throw thrown;
      await this.call("update", READ_TIMEOUT_MS, methodsOf(this.images)("update"), { image });
    }
  }

  /** Removes an image name. The image remains available by ID. Idempotent. */
  async untag(name: string): Promise<void> {
    await ignoreNotFound(this.call("delete", READ_TIMEOUT_MS, methodsOf(this.images)("delete"), { name, sync: false }));
  }
}

interface BlobWriterOptions {
  readonly stream: ClientDuplexStream<WriteContentRequest, WriteContentResponse>;
  /** Identifies the write in containerd. */
  readonly ref: string;
  readonly digest: string;
  /** Deletes the written data. */
  readonly discard: () => Promise<void>;
}

/** Writes one blob. containerd verifies its digest. */
export class BlobWriter {
  private readonly options: BlobWriterOptions;
  private readonly ended: Promise<void>;
  private failure: TriremeError | undefined;
  private settle: ((response: WriteContentResponse | undefined) => void) | undefined;
  private written = 0;

  constructor(options: BlobWriterOptions) {
    const { stream } = options;
    this.options = options;
    stream.on("data", (response: WriteContentResponse) => this.settle?.(response));
    stream.on("error", (error: ServiceError) => {
      this.failure ??= fromServiceError(error);
      this.settle?.(undefined);
    });
    this.ended = new Promise((resolve) => {
      stream.once("status", () => {
        this.settle?.(undefined);
        resolve();
      });
    });
  }

  /** Number of bytes that containerd has received so far. */
  get offset(): number {
    return this.written;
  }

  /** Fetches the offset to resume from. Must be called before writing. */
  async open(): Promise<void> {
    await this.send(WriteAction.STAT, EMPTY);
  }

  async write(data: Buffer): Promise<void> {
    await this.send(WriteAction.WRITE, data);
  }

  /** Verifies and commits the blob. On a digest mismatch, discards the written data and throws. */
  async commit(): Promise<void> {
    try {
      await this.send(WriteAction.COMMIT, EMPTY);
    } catch (thrown) {
      if (hasCode(thrown, "Conflict")) await this.options.discard();
      throw thrown;
    }
    await this.close();
  }

  /** Ends the write. Another writer may resume it. */
  async close(): Promise<void> {
    this.options.stream.end();
    await this.ended;
  }

  private async send(action: WriteAction, data: Buffer): Promise<void> {
    const { written } = this;
    const { digest, ref, stream } = this.options;
    const answered = new Promise<WriteContentResponse | undefined>((resolve) => (this.settle = resolve));
    if (this.failure === undefined) {
      stream.write({
        action,
        ref,
        total: 0n,
        expected: digest,
        offset: BigInt(written),
        data,
        labels: {},
      });
    } else this.settle?.(undefined);
    const response = await answered;
    this.settle = undefined;
    if (response === undefined) {
      throw this.failure ?? new TriremeError("ServiceUnavailable", `containerd closed the write stream for ${digest}`);
    }
    this.written = Number(response.offset);
  }
}

const ignoreNotFound = <T>(response: Promise<T>): Promise<T | undefined> => ignoring("NotFound", response);
