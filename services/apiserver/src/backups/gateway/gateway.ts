import { hash } from "node:crypto";
import { mkdir, rm, writeFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { basename, dirname, join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { Semaphore, TriremeError, hasCode } from "@trireme/base";
import { REPOSITORIES_PATH } from "@trireme/contracts";
import {
  LISTING_TYPE,
  REPOSITORY_FILE,
  REPOSITORY_LISTING,
  RETRY_HEADER,
  Repository,
  UNTIL_HEADER,
  WRITER_HEADER,
  storedPathOf,
  uploadOf,
} from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { Bucket } from "./bucket.ts";
import { Directory } from "./directory.ts";
import type { Storage, StoredFile } from "./storage.ts";

/** Only the gateway itself writes `config` and keys. */
const WRITABLE = /^(?:data|index|locks|snapshots)\/[0-9a-f]{64}$/;
/** restic's own age of a stale lock. Here it counts from the arrival, because a node chooses the time in a lock. */
const STALE_LOCK_MS = 30 * 60_000;
/** Names the index files that a prune has written. They replace those of all earlier snapshots. */
const PRUNED = "pruned";

/** The access of one caller to one repository. */
export interface Grant {
  /** The directory or bucket, and the content of the backup Secret. */
  readonly root: string;
  readonly credentials: Readonly<Record<string, string>>;
  /** `volumes/NAMESPACE/CLAIM`. */
  readonly path: string;
  /** The caller's password, which opens no other repository. */
  readonly password: string;
  readonly access: "read" | "append" | "prune";
}

interface Writer {
  readonly id: string;
  /** Of a prune: the index files that existed at its start, and those that it has written. */
  readonly indexes: Set<string> | undefined;
  /** The last snapshot of this writer, which it may withdraw if restic could not read all files. */
  snapshot?: string;
}

type Scope = Grant & { readonly storage: Storage };

/** Serves the repositories of volumes in the backup directory or bucket, with the protocol of `Holder`. */
export class Gateway {
  private readonly dir: string;
  private readonly log: Logger;
  /** By access and path, so that a node cannot replace a prune. */
  private readonly writers = new Map<string, Writer>();
  private readonly restic = new Semaphore(1);
  private current: { readonly settings: string; readonly storage: Storage } | undefined;

  /** `dir` is for temporary files. */
  constructor(dir: string, log: Logger) {
    this.dir = dir;
    this.log = log;
  }

  /** Returns the JSON of the response, unless it has sent a file. */
  async serve(grant: Grant, request: IncomingMessage, response: ServerResponse): Promise<object | void> {
    try {
      return await this.route({ ...grant, storage: this.storageOf(grant) }, request, response);
    } catch (thrown) {
      if (hasCode(thrown, "BadGateway") && !response.headersSent) response.setHeader(RETRY_HEADER, 1);
      throw thrown;
    }
  }

  private async route(scope: Scope, request: IncomingMessage, response: ServerResponse): Promise<object | void> {
    const { access, path, storage } = scope;
    const { headers, method, url = "" } = request;
    const prefix = `${REPOSITORIES_PATH}${path}/`;
    if (!url.startsWith(prefix)) throw new TriremeError("Forbidden", "the token is for another repository");
    const file = url.slice(prefix.length);
    const key = `${access} ${path}`;
    const id = String(headers[WRITER_HEADER]);
    const writer = this.writers.get(key)?.id === id ? this.writers.get(key) : undefined;
    const isRead = method === "GET" || method === "HEAD";
    if (isRead && REPOSITORY_FILE.test(file)) return send(scope, file, request, response);
    if (isRead && file === "arrivals") {
      await storage.check();
      return Object.fromEntries((await filesIn(scope, "snapshots")).map((one) => [one.name, one.arrivedAt]));
    }
    if (isRead && REPOSITORY_LISTING.test(file)) {
      const type = file.slice(0, -1);
      const files = await (type === "keys" ? this.keysOf(scope) : filesIn(scope, type));
      // A prune verifies the blobs that have two copies. A node may ignore its lock, and add a false copy afterwards.
      if (type === "index" && writer?.indexes && files.some(({ name }) => !writer.indexes!.has(name)))
        throw new TriremeError("Conflict", "a node has written to the repository during the prune");
      const until = type === "index" ? headers[UNTIL_HEADER] : undefined;
      response.setHeader("content-type", LISTING_TYPE);
      return until === undefined ? files : indexesAt(scope, files, Number(until));
    }
    if (access === "read") throw new TriremeError("Forbidden", "the calling node may only read this repository");
    if (method === "POST" && file === "writer") return void this.writers.set(key, await this.begin(scope, id));
    if (writer === undefined) throw new TriremeError("Conflict", "the repository has another writer");
    if (method === "DELETE" && file === "writer") return void this.writers.delete(key);
    if (method === "POST" && WRITABLE.test(file)) return append(scope, file, writer, request);
    if (method === "DELETE" && WRITABLE.test(file)) return remove(scope, file, writer);
    throw rewritten();
  }

  private storageOf({ credentials, root }: Grant): Storage {
    const settings = JSON.stringify([root, credentials]);
    if (this.current?.settings !== settings) {
      const storage = root.startsWith("/") ? new Directory(root) : new Bucket(root, credentials, this.log);
      this.current = { settings, storage };
    }
    return this.current.storage;
  }

  /** Removes stale locks, and creates the repository if it does not exist. */
  private async begin(scope: Scope, id: string): Promise<Writer> {
    const { access, path, storage } = scope;
    await storage.check();
    for (const { arrivedAt, name } of await filesIn(scope, "locks"))
      if (arrivedAt < Date.now() - STALE_LOCK_MS) await storage.remove(`${path}/locks/${name}`);
    const indexes = (await filesIn(scope, "index")).map(({ name }) => name);
    if (indexes.length === 0)
      await this.withRestic(scope, async (repository) => (await repository.exists()) || repository.create());
    return { id, indexes: access === "prune" ? new Set(indexes) : undefined };
  }

  /**
   * Returns the key of the caller's password, which the first call adds. The other keys stay hidden: they would let a
   * node test guesses of the owner's password.
   */
  private async keysOf(scope: Scope): Promise<StoredFile[]> {
    const user = `trireme-node-${hash("sha256", scope.password).slice(0, 16)}`;
    const found = await keysOfUser(scope, user);
    if (found.length > 0) return found;
    await this.withRestic(scope, async (repository) => {
      // restic tries only 20 keys, so those of concurrent requests could hide the owner's.
      if ((await keysOfUser(scope, user)).length > 0) return;
      const source = join(this.dir, "password");
      await writeFile(source, scope.password);
      await repository.run(["key", "add", `--user=${user}`, `--new-password-file=${source}`], { mount: { source } });
    });
    return keysOfUser(scope, user);
  }

  /** Runs restic with the owner's password, directly on the directory or bucket. */
  private withRestic({ path, root, ...grant }: Grant, work: (repository: Repository) => Promise<unknown>) {
    const credentials = new Map(Object.entries(grant.credentials).map(([key, value]) => [key, Buffer.from(value)]));
    return this.restic.run(async () => {
      await mkdir(this.dir, { recursive: true, mode: 0o700 });
      const repository = new Repository({ root, path, credentials, cacheDir: this.dir });
      await work(repository).finally(() => rm(this.dir, { recursive: true }));
    });
  }
}

/** Returns the files of a type, without temporary ones. */
async function filesIn({ path, storage }: Scope, type: string): Promise<StoredFile[]> {
  return (await storage.list(`${path}/${type}`)).filter(({ name }) => /^[0-9a-f]{64}$/.test(name));
}

async function keysOfUser(scope: Scope, user: string): Promise<StoredFile[]> {
  for (const key of await filesIn(scope, "keys")) {
    const content = await scope.storage.read(`${scope.path}/keys/${key.name}`);
    if (content === undefined) throw new TriremeError("BadGateway", "a key of the repository cannot be read");
    if ((await text(content.body)).includes(`"${user}"`)) return [key];
  }
  return [];
}

/** Leaves out the index files that nodes have appended after a time. */
async function indexesAt(scope: Scope, files: readonly StoredFile[], until: number): Promise<StoredFile[]> {
  const pruned = new Set((await filesIn(scope, PRUNED)).map(({ name }) => name));
  return files.filter(({ arrivedAt, name }) => arrivedAt <= until || pruned.has(name));
}

async function exists(scope: Scope, file: string): Promise<boolean> {
  return (await filesIn(scope, dirname(storedPathOf(file)))).some(({ name }) => name === basename(file));
}

async function send(scope: Scope, file: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { range } = request.headers;
  const content = await scope.storage.read(`${scope.path}/${storedPathOf(file)}`, range);
  if (content === undefined) throw new TriremeError("NotFound", "no such file");
  await pipeline(content.body, response.writeHead(range ? 206 : 200, { "content-length": content.bytes }));
}

async function append(scope: Scope, file: string, writer: Writer, request: IncomingMessage): Promise<void> {
  const { path, storage } = scope;
  const { body, bytes } = uploadOf(file, request);
  // The same content again would change the time of its arrival.
  if (!file.startsWith("locks/") && (await exists(scope, file))) throw rewritten();
  if (writer.indexes !== undefined && file.startsWith("index/")) {
    writer.indexes.add(basename(file));
    await storage.write(`${path}/${PRUNED}/${basename(file)}`, 1, Readable.from([Buffer.from("\n")]));
  }
  await storage.write(`${path}/${storedPathOf(file)}`, bytes, body);
  if (file.startsWith("snapshots/")) writer.snapshot = file;
}

async function remove(scope: Scope, file: string, writer: Writer): Promise<void> {
  const { access, path, storage } = scope;
  if (access === "prune" || file.startsWith("locks/") || file === writer.snapshot) {
    await storage.remove(`${path}/${storedPathOf(file)}`);
    if (file.startsWith("index/")) await storage.remove(`${path}/${PRUNED}/${basename(file)}`);
    return;
  }
  // restic removes a file whose upload has failed, before it tries again.
  if (await exists(scope, file)) throw rewritten();
}

function rewritten(): TriremeError {
  return new TriremeError("Forbidden", "backups cannot be rewritten or deleted");
}
