import { randomUUID } from "node:crypto";
import { existsSync, linkSync, rmSync } from "node:fs";
import { glob, mkdir, readdir, rm, stat, utimes, writeFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { type Clock, TriremeError } from "@trireme/base";
import { type BackupOwner, REPOSITORIES_PATH, isPeerPath, mayRestoreFrom, peerPathOf } from "@trireme/contracts";
import {
  type HeldRepository,
  REPOSITORY_FILE as FILE,
  REPOSITORY_LISTING as LISTING,
  Rclone,
  UNTIL_HEADER,
  WRITER_HEADER,
  respondWith,
  storedPathOf,
  uploadOf,
} from "@trireme/machine";
import { syncDirectory } from "@trireme/system";
import type { Logger, PathHandler } from "@trireme/telemetry";

const UPLOADS = ".uploads";
/** Room above the eviction threshold that nodes leave to pods, and to the server that prunes. */
const RESERVED_BYTES = 256 * 1024 * 1024;
/** The silence after which a writer can be replaced. A running restic renews its lock every five minutes. */
const LEASE_MS = { ofServer: 30_000, ofNode: 6 * 60_000 };

export interface HeldRepositoriesOptions {
  readonly root: string;
  /** Authenticates a request. For a node, returns the owners of its volumes. */
  readonly callerOf: (request: IncomingMessage) => "server" | readonly BackupOwner[];
  /** Whether the disk stays above its eviction thresholds with this many more bytes. */
  readonly hasRoom: (bytes: number) => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Writer {
  readonly id: string;
  readonly isServer: boolean;
  seenAt: number;
  /** The last snapshot of this lease, which it may withdraw if restic could not read all files. */
  snapshot?: string;
}

/** Serves the encrypted repositories that this node holds for other nodes. Nodes can append; only servers can delete. */
export class HeldRepositories implements PathHandler {
  readonly prefix = REPOSITORIES_PATH;
  private readonly options: HeldRepositoriesOptions;
  private readonly rclone: Rclone;
  private readonly writers = new Map<string, Writer>();
  private pendingBytes = 0;

  constructor(options: HeldRepositoriesOptions) {
    this.options = options;
    this.rclone = new Rclone(["--append-only", options.root], options.log);
  }

  start(): void {
    rmSync(join(this.options.root, UPLOADS), { recursive: true, force: true });
  }

  stop(): void {
    this.rclone.stop();
  }

  handle(url: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    return respondWith(response, () => (url === "" ? this.list(request) : this.route(url, request, response)));
  }

  private async route(url: string, request: IncomingMessage, response: ServerResponse): Promise<object | void> {
    const caller = this.options.callerOf(request);
    const isServer = caller === "server";
    const path = url.split("/", 3).join("/");
    const file = url.slice(path.length + 1);
    const isRead = request.method === "GET" || request.method === "HEAD";
    const allows = (owner: BackupOwner): boolean => (isRead ? mayRestoreFrom(owner, path) : path === peerPathOf(owner));
    if (!isPeerPath(path) || !(isServer || caller.some(allows))) throw unrelated();
    const dir = join(this.options.root, path);
    const id = String(request.headers[WRITER_HEADER]);
    if (this.writers.get(path)?.id === id) this.writer(path, id);
    const action = `${request.method} ${FILE.test(file) ? "<file>" : encodeURI(file)}`;
    if (action === "GET arrivals" || action === "POST writer") Rclone.checkInstalled();
    const until = request.headers[UNTIL_HEADER];
    if (action === "GET index/" && until !== undefined) {
      // Version 1 of the protocol, in which a listing is an array of names.
      return Object.entries(await arrivalsIn(join(dir, file))).flatMap(([name, at]) =>
        at <= Number(until) ? name : [],
      );
    }
    if (isRead && (FILE.test(file) || LISTING.test(file))) return this.forward(url, request, response);
    if (action === "GET arrivals") return arrivalsIn(join(dir, "snapshots"));
    if (action === "POST writer") return this.lease(path, id, isServer);
    if (isServer && action === "POST used") return this.markUsed(dir);
    if (isServer && action === "DELETE ") return rm(dir, { recursive: true, force: true });
    const writer = this.writer(path, id);
    // The request of `restic init` for the directories, which uploads create.
    if (action === "POST ") return;
    if (action === "DELETE writer") return void this.writers.delete(path);
    if (action === "POST <file>") return this.append(path, file, writer, request);
    if (action !== "DELETE <file>") throw new TriremeError("Forbidden", "not a request of restic");
    // Synchronous, so that the lease cannot pass to another writer meanwhile.
    if (isServer || file === writer.snapshot) return rmSync(join(dir, storedPathOf(file)), { force: true });
    return this.forward(url, request, response);
  }

  /** Forwards a request without its body. */
  private async forward(url: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { accept, range } = request.headers;
    const { body, headers, status } = await this.rclone.request(request.method!, url, { accept, range });
    await pipeline(body, response.writeHead(status, headers));
  }

  private async list(request: IncomingMessage): Promise<HeldRepository[]> {
    const { callerOf, root } = this.options;
    const caller = callerOf(request);
    const claim = new URL(request.url ?? "", "https://node").searchParams.get("claim");
    if (
      caller !== "server" &&
      !caller.some((owner) => [owner.claim, owner.granted, owner.sibling].includes(claim ?? ""))
    )
      throw unrelated();
    const paths: string[] = [];
    for await (const path of glob(`${claim || "*/*"}/*`, { cwd: root })) paths.push(path);
    return Promise.all(paths.map(async (path) => ({ path, usedAt: (await stat(join(root, path))).mtimeMs })));
  }

  /** Admits a new writer. The previous one can change nothing from now on, so all locks are stale. */
  private async lease(path: string, id: string, isServer: boolean): Promise<void> {
    const { clock, root } = this.options;
    const previous = this.writers.get(path);
    // A node replaces a node at once: its agent has restarted, or the volume has moved.
    const leaseMs = previous?.isServer ? LEASE_MS.ofServer : isServer ? LEASE_MS.ofNode : 0;
    if (previous !== undefined && clock.monotonic() - previous.seenAt < leaseMs) {
      throw new TriremeError("Conflict", `the repository is in use by a ${previous.isServer ? "server" : "node"}`);
    }
    this.writers.set(path, { id, isServer, seenAt: clock.monotonic() });
    const dir = join(root, path);
    // The key of an interrupted `restic init` would fail each later one.
    if (!existsSync(join(dir, "config"))) rmSync(join(dir, "keys"), { recursive: true, force: true });
    await rm(join(dir, "locks"), { recursive: true, force: true });
  }

  /** Renews a lease, or throws if it has ended. */
  private writer(path: string, id: string): Writer {
    const writer = this.writers.get(path);
    if (writer?.id !== id) throw new TriremeError("Conflict", "the repository has another writer");
    writer.seenAt = this.options.clock.monotonic();
    return writer;
  }

  private markUsed(dir: string): Promise<void> {
    const now = new Date(this.options.clock.now());
    return utimes(dir, now, now);
  }

  /**
   * Adds a file, whole and durably. rclone writes in place and does not sync: a crash would leave a truncated file that
   * no node may replace, and a power cut would lose a backup that was reported as saved.
   */
  private async append(path: string, file: string, writer: Writer, request: IncomingMessage): Promise<void> {
    const { hasRoom, root } = this.options;
    const { body, bytes } = uploadOf(file, request);
    const upload = join(root, UPLOADS, randomUUID());
    const target = join(root, path, storedPathOf(file));
    this.pendingBytes += bytes;
    try {
      // A prune needs a lock and a new index before it can free anything.
      const isExempt = writer.isServer && !file.startsWith("data/");
      if (!isExempt && !(await hasRoom(this.pendingBytes + (writer.isServer ? 0 : RESERVED_BYTES)))) {
        throw new TriremeError(
          "ServiceUnavailable",
          "its disk has no room for backups: free some, or lower --keep-days",
        );
      }
      await makeDirectory(dirname(upload));
      // Unlike a pipeline, this closes the file before it fails, so that the removal below is final.
      await writeFile(upload, body, { mode: 0o600, flush: true });
      // The index that a prune writes replaces those of all earlier snapshots.
      if (writer.isServer && file.startsWith("index/")) await utimes(upload, 0, 0);
      await makeDirectory(dirname(target));
      this.writer(path, writer.id);
      // restic tries only 20 keys, so further ones could hide the real one.
      if (existsSync(file.startsWith("keys/") ? join(root, path, "config") : target)) {
        throw new TriremeError("Forbidden", "backups cannot be rewritten");
      }
      linkSync(upload, target);
      if (file.startsWith("snapshots/")) writer.snapshot = file;
      await syncDirectory(dirname(target));
    } finally {
      this.pendingBytes -= bytes;
      await rm(upload, { force: true });
    }
  }
}

async function arrivalsIn(dir: string): Promise<Record<string, number>> {
  const arrivals: Record<string, number> = {};
  for (const name of existsSync(dir) ? await readdir(dir) : []) {
    // A server may be pruning.
    const found = await stat(join(dir, name)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOENT") throw error;
    });
    if (found !== undefined) arrivals[name] = Math.floor(found.mtimeMs);
  }
  return arrivals;
}

async function makeDirectory(dir: string): Promise<void> {
  const first = await mkdir(dir, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let made = dir; made.startsWith(first); made = dirname(made)) await syncDirectory(dirname(made));
}

function unrelated(): TriremeError {
  return new TriremeError("Forbidden", "the calling node does not have the volume of this repository");
}
