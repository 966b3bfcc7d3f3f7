import type { Readable } from "node:stream";

export interface StoredFile {
  readonly name: string;
  readonly size: number;
  /** When it was stored, in milliseconds since the epoch. A node cannot choose it. */
  readonly arrivedAt: number;
}

export interface Content {
  readonly bytes: number;
  readonly body: Readable;
}

/** The backup directory or bucket. Paths are relative to it. Errors with the code BadGateway are transient. */
export interface Storage {
  /** Throws with the reason RepositoryUnusable if this server lacks the mount or a program. */
  check(): Promise<void>;
  /** Returns the files below a directory, at any depth. A directory that does not exist has none. */
  list(dir: string): Promise<StoredFile[]>;
  /** Returns undefined if the file does not exist. `range` is the HTTP header. */
  read(path: string, range?: string): Promise<Content | undefined>;
  /** Stores a file whole and durably, or not at all. */
  write(path: string, bytes: number, body: AsyncIterable<Uint8Array>): Promise<void>;
  remove(path: string): Promise<void>;
}
