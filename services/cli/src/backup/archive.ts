import { TriremeError } from "@trireme/base";

/*
 * Format of the decrypted content: (type u8 | length u32, big endian | body)*. A manifest, then files, each as its name
 * and its content in one or more records, then an end record. Integrity is ensured by the encryption.
 */
const TYPE = { manifest: 1, file: 2, data: 3, end: 4 } as const;

/** Maximum record size. Larger files are split across records. */
const MAX_RECORD_BYTES = 1024 * 1024;

/** Valid file names: one or two plain path segments, which prevents path traversal on restore. */
const NAME = /^([a-z]+\/)?[a-z0-9][a-z0-9.-]*$/;

const FORMAT = 1;

/** Describes a backup. */
export interface Manifest {
  readonly format: 1;
  readonly cluster: string;
  /** Creation time in RFC 3339 format. */
  readonly createdAt: string;
  /** The store's revision. Every write acknowledged before the backup is included. */
  readonly revision: number;
  /** The cluster's shape, address ranges and servers. */
  readonly facts: Readonly<Record<string, unknown>>;
}

/** Encodes the manifest record, which starts the archive. */
export function manifestRecord(manifest: Manifest): Buffer {
  return record(TYPE.manifest, Buffer.from(JSON.stringify(manifest)));
}

/** Encodes the record that starts a file and holds its name. */
export function fileRecord(name: string): Buffer {
  if (!NAME.test(name)) throw new TriremeError("BadRequest", `invalid file name in a backup: "${name}"`);
  return record(TYPE.file, Buffer.from(name));
}

/** Encodes a record holding the next chunk of the current file. */
export function dataRecord(bytes: Uint8Array): Buffer {
  return record(TYPE.data, bytes);
}

/** Encodes the end-of-archive record. */
export function endRecord(): Buffer {
  return record(TYPE.end, new Uint8Array());
}

/** Callbacks for the records of an archive, invoked in archive order. */
export interface ArchiveHandlers {
  onManifest(manifest: Manifest): void;
  onFile(name: string): void;
  onData(bytes: Buffer): void;
}

/** Parses the decrypted content incrementally. */
export class ArchiveReader {
  private readonly handlers: ArchiveHandlers;
  private buffered: Buffer = Buffer.alloc(0);
  private stage: "manifest" | "files" | "content" | "end" = "manifest";

  constructor(handlers: ArchiveHandlers) {
    this.handlers = handlers;
  }

  push(bytes: Uint8Array): void {
    this.buffered = this.buffered.length === 0 ? Buffer.from(bytes) : Buffer.concat([this.buffered, bytes]);
    while (this.buffered.length >= 5) {
      const length = this.buffered.readUInt32BE(1);
      if (length > MAX_RECORD_BYTES) throw invalid(`record of ${length} bytes`);
      if (this.buffered.length < 5 + length) return;
      this.take(this.buffered[0]!, this.buffered.subarray(5, 5 + length));
      this.buffered = this.buffered.subarray(5 + length);
    }
  }

  finish(): void {
    if (this.stage !== "end" || this.buffered.length > 0) throw invalid("missing end record");
  }

  private take(type: number, body: Buffer): void {
    switch (type) {
      case TYPE.manifest:
        if (this.stage !== "manifest") throw invalid("more than one manifest");
        this.stage = "files";
        this.handlers.onManifest(parseManifest(body));
        return;
      case TYPE.file: {
        const name = body.toString();
        if ((this.stage !== "files" && this.stage !== "content") || !NAME.test(name))
          throw invalid(`unexpected file "${name}"`);
        this.stage = "content";
        this.handlers.onFile(name);
        return;
      }
      case TYPE.data:
        if (this.stage !== "content") throw invalid("content without a file");
        this.handlers.onData(body);
        return;
      case TYPE.end:
        if (this.stage === "manifest" || this.stage === "end") throw invalid("unexpected end record");
        this.stage = "end";
        return;
      default:
        throw invalid(`unknown record type ${type}`);
    }
  }
}

function parseManifest(body: Buffer): Manifest {
  const manifest = JSON.parse(body.toString()) as Manifest;
  if (manifest.format !== FORMAT)
    throw invalid(`archive format ${String(manifest.format)} is not supported, expected ${FORMAT}`);
  return manifest;
}

function record(type: number, body: Uint8Array): Buffer {
  if (body.length > MAX_RECORD_BYTES)
    throw new TriremeError("RequestEntityTooLarge", `a record of ${body.length} bytes`);
  const all = Buffer.allocUnsafe(5 + body.length);
  all[0] = type;
  all.writeUInt32BE(body.length, 1);
  all.set(body, 5);
  return all;
}

function invalid(problem: string): TriremeError {
  return new TriremeError(
    "Invalid",
    `the backup was written by another release: ${problem}; restore it with the release that made it`,
  );
}
