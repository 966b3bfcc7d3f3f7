import { hash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import {
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  createServer,
} from "node:http";
import { Agent, type RequestOptions, request } from "node:https";
import type { AddressInfo } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { TriremeError, errorFrom, hasCode, readAtMost, repeat, systemClock } from "@trireme/base";
import { errorFromResponse } from "@trireme/client";
import { type OffSiteAccess, REPOSITORIES_PATH, isPeerPath } from "@trireme/contracts";
import { checkApiserver } from "@trireme/pki";
import { probePort, rejectUpgrade } from "@trireme/system";
import { Repository, type RepositoryOptions, type Snapshot } from "./restic.ts";
import type { KeyFile, SessionKeys } from "./session-keys.ts";
import type { RestoreBase } from "./unchanged-files.ts";

/** The header that identifies the one writer of a repository. */
export const WRITER_HEADER = "trireme-writer";
/** The header that hides the index files that nodes have appended after a time. */
export const UNTIL_HEADER = "trireme-until";
/** The header of a failure after which restic repeats its request. */
export const RETRY_HEADER = "retry-after";

const AGENT_PORT = 10_250;
/** After this time without data, the holder's machine is probed. It has as long again to respond. */
const QUIET_MS = 5000;
/** The time without data after which a request fails although the machine responds. */
const STALL_MS = 120_000;
/** Any node can claim to hold a repository, and keep restic busy for hours with the parameters of a key. */
const LISTING_MS = 300_000;
const CONNECTION_ERRORS = new Set(["ECONNREFUSED", "ECONNRESET", "EHOSTUNREACH", "ENETUNREACH", "EPIPE", "ETIMEDOUT"]);
/** The headers that restic needs. Others, such as Trailer, make `writeHead` throw. */
const RELAYED = ["content-length", "content-range", "content-type"];
/** The version of the protocol in which a listing has the name and the size of each file. */
const LISTING_TYPE = "application/vnd.x.restic.rest.v2";
const MAX_RESPONSE_BYTES = 16 * 1024 * 1024;
/** restic opens five. */
const MAX_CONNECTIONS = 64;
/** The tolerated difference between the clocks of two nodes. */
const SKEW_MS = 5 * 60_000;

type Target = Pick<ConnectionOptions, "host" | "port" | "ca" | "cert" | "key" | "checkServerIdentity"> &
  Pick<RequestOptions, "auth">;

export interface HeldRepository {
  readonly path: string;
  /** When it was last written, or found to be needed. */
  readonly usedAt: number;
}

export interface HeldSnapshot extends Snapshot {
  /** By the clock of the holder. Unlike `at`, the author cannot choose it. */
  readonly arrivedAt: number;
  /** The time in a snapshot that is dated after its arrival. */
  readonly claimedAt?: number;
}

export interface HeldOptions extends Pick<RepositoryOptions, "path" | "cacheDir" | "isConfined" | "signal"> {
  readonly password: string;
  /** Skips the deletion of the snapshots that restic replaces, which the holder would refuse. */
  readonly keepsSnapshots?: boolean;
  /** Shortens each start of restic after the first one. */
  readonly sessionKeys?: SessionKeys | undefined;
}

/** A repository in the backup directory or bucket. */
export interface OffSite {
  readonly holder: Holder;
  readonly held: HeldOptions;
}

/** Returns a client for the gateway of the server `host`, which has issued the access. */
export function gatewayOf(
  host: string,
  { ca, cert, key }: Pick<Target, "ca" | "cert" | "key">,
  { password, path, port, token }: OffSiteAccess,
  options: Omit<HeldOptions, "password" | "path">,
): OffSite {
  const holder = new Holder(host, { host, port, ca, cert, key, auth: token, checkServerIdentity: checkApiserver });
  return { holder, held: { ...options, path, password } };
}

/** A client for the repositories that a node holds for other nodes, or that the gateway of a server serves. */
export class Holder {
  readonly node: string;
  private readonly target: Target;
  private readonly quietMs: number;

  /** `target` has the address of the node's agent, and the options for mutual TLS. Tests shorten `quietMs`. */
  constructor(node: string, target: Target, quietMs = QUIET_MS) {
    this.node = node;
    this.quietMs = quietMs;
    this.target = { port: AGENT_PORT, ...target };
  }

  /** Returns the repositories of a NAMESPACE/CLAIM. Only servers may list all. */
  async repositories(claim = ""): Promise<HeldRepository[]> {
    return (await this.call<HeldRepository[]>("GET", `?claim=${claim}`)).filter(({ path }) => isPeerPath(path));
  }

  /** Returns the snapshots of a repository. One that is dated after its arrival has the time of its arrival. */
  async snapshots(options: HeldOptions, limitMs = LISTING_MS): Promise<HeldSnapshot[]> {
    const arrivals = await this.call<Record<string, number>>("GET", `${options.path}/arrivals`);
    if (Object.keys(arrivals).length === 0) return [];
    // One unreadable snapshot fails the listing, unless the snapshots are named.
    const ids = Object.keys(arrivals)
      .filter((id) => /^[0-9a-f]{64}$/.test(id))
      .toSorted((a, b) => arrivals[a]! - arrivals[b]!);
    const signal = AbortSignal.any([AbortSignal.timeout(limitMs), ...(options.signal ? [options.signal] : [])]);
    const listed = await this.read({ ...options, signal }, (from) => from.list().catch(() => from.list(ids)));
    return listed.flatMap((snapshot) => {
      const arrivedAt = arrivals[snapshot.fullId];
      if (arrivedAt === undefined) return [];
      if (snapshot.at <= arrivedAt + SKEW_MS) return { ...snapshot, arrivedAt };
      return { ...snapshot, at: arrivedAt - (arrivedAt % 1000), arrivedAt, claimedAt: snapshot.at };
    });
  }

  /** A false index fails all restores, so a second attempt reads the repository as it was when the snapshot arrived. */
  async restore(
    options: HeldOptions,
    { arrivedAt, fullId }: HeldSnapshot,
    target: string,
    base?: RestoreBase,
  ): Promise<void> {
    await this.read(options, (from) => from.restore(fullId, target, base)).catch(async (error: unknown) => {
      if (!hasCode(error, "InternalError")) throw error;
      await rm(target, { recursive: true, force: true });
      await this.open(options, { [UNTIL_HEADER]: arrivedAt }, (from) => from.restore(fullId, target));
    });
  }

  async markUsed(path: string): Promise<void> {
    await this.call("POST", `${path}/used`);
  }

  async remove(path: string): Promise<void> {
    await this.call("DELETE", `${path}/`);
  }

  read<T>(options: HeldOptions, work: (repository: Repository) => Promise<T>): Promise<T> {
    return this.open(options, {}, work);
  }

  /** Runs `work` as the repository's only writer. Throws Conflict while it has another one. */
  async write<T>(options: HeldOptions, work: (repository: Repository) => Promise<T>): Promise<T> {
    const headers = { [WRITER_HEADER]: randomUUID() };
    await this.call("POST", `${options.path}/writer`, headers);
    try {
      return await this.open(options, headers, work);
    } finally {
      // A lease that is not released expires.
      await this.call("DELETE", `${options.path}/writer`, headers).catch(() => undefined);
    }
  }

  /** Runs `work` with a session key if there can be one. Otherwise restic opens the stored keys, or reports why not. */
  private async open<T>(
    options: HeldOptions,
    own: OutgoingHttpHeaders,
    work: (repository: Repository) => Promise<T>,
  ): Promise<T> {
    const { password, sessionKeys } = options;
    const stored = sessionKeys && (await this.storedKeyOf(options));
    const readMasterKey = () => this.relay(options, {}, stored, (repository) => repository.masterKey());
    const key = stored && (await sessionKeys.get(this.node, stored, password, readMasterKey));
    return this.relay(options, own, key, work);
  }

  /**
   * Connects restic to the holder through a loopback port with a one-time password. restic reads the files of pods, so
   * it must not have the node's key. A failure ends it, since it would retry for up to 15 minutes, unless the
   * response marks the failure as transient. With `key`, restic sees that as the repository's only key.
   */
  private async relay<T>(
    options: HeldOptions,
    own: OutgoingHttpHeaders,
    key: KeyFile | undefined,
    work: (repository: Repository) => Promise<T>,
  ): Promise<T> {
    const login = `restic:${randomUUID()}`;
    const expected = hash("sha256", `Basic ${btoa(login)}`);
    const failure = new AbortController();
    // Node skips the identity check when it resumes a TLS session.
    const { checkServerIdentity } = this.target;
    const agent = new Agent({ keepAlive: true, maxCachedSessions: 0, checkServerIdentity });
    const server = createServer({ requestTimeout: 0, keepAliveTimeout: 0 }, (incoming, response) => {
      const {
        method,
        url = "",
        headers: { authorization = "", host: _, ...headers },
      } = incoming;
      if (hash("sha256", authorization) !== expected || !url.startsWith(`/${options.path}/`)) {
        return void response.writeHead(401, { connection: "close" }).end();
      }
      if (options.keepsSnapshots && method === "DELETE" && /\/snapshots\/\w+$/.test(url)) return void response.end();
      if (key && method === "GET" && url === `/${options.path}/keys/`) {
        const listing = [{ name: key.name, size: key.content.length }];
        return void response.setHeader("content-type", LISTING_TYPE).end(JSON.stringify(listing));
      }
      if (key && method === "GET" && url === `/${options.path}/keys/${key.name}`) return void response.end(key.content);
      const outgoing = this.send(url.slice(1), { method, agent, headers: { ...headers, ...own } });
      const fail = (error: unknown): void => {
        // restic cancels the downloads that it no longer needs.
        if (!response.destroyed) failure.abort(classified(error));
      };
      response.once("close", () => response.writableFinished || outgoing.destroy());
      incoming
        .pipe(outgoing)
        .on("error", fail)
        .once("response", (answer: IncomingMessage) => {
          const status = answer.statusCode!;
          const relayed = Object.fromEntries(Object.entries(answer.headers).filter(([name]) => RELAYED.includes(name)));
          if (status >= 300 && status !== 404 && answer.headers[RETRY_HEADER] === undefined)
            readAtMost(answer, MAX_RESPONSE_BYTES).then((body) => fail(errorFromResponse(status, body)), fail);
          else answer.on("error", fail).pipe(response.writeHead(Math.max(status, 200), relayed));
        });
    });
    server.maxConnections = MAX_CONNECTIONS;
    await once(server.listen(0, "127.0.0.1"), "listening");
    try {
      const root = `rest:http://${login}@127.0.0.1:${(server.address() as AddressInfo).port}`;
      const credentials = new Map([["RESTIC_PASSWORD", Buffer.from(options.password)]]);
      const signal = AbortSignal.any([failure.signal, ...(options.signal ? [options.signal] : [])]);
      // restic shows no progress while it waits for the holder, so the request must time out first.
      return await work(new Repository({ ...options, root, credentials, signal, stallMs: STALL_MS + 4 * QUIET_MS }));
    } finally {
      server.close().closeAllConnections();
      agent.destroy();
    }
  }

  /** Returns the repository's key, or undefined unless the holder lists and sends exactly one. */
  private async storedKeyOf({ path, signal }: HeldOptions): Promise<KeyFile | undefined> {
    const read = async (name: string): Promise<Buffer | undefined> => {
      const request = { method: "GET", headers: { accept: LISTING_TYPE }, signal };
      const { body, headers, status } = await this.exchange(`${path}/keys/${name}`, request);
      if (status === 200) return body;
      // restic creates a missing repository, and repeats its own request after a transient failure.
      if (status === 404 || headers[RETRY_HEADER] !== undefined) return undefined;
      throw errorFromResponse(status, body);
    };
    const names = (await read(""))?.toString().match(/\b[0-9a-f]{64}\b/g);
    if (names?.length !== 1) return undefined;
    const content = await read(names[0]);
    return content && { name: names[0], content };
  }

  private async call<T>(method: string, path: string, headers: OutgoingHttpHeaders = {}): Promise<T> {
    const { body, status } = await this.exchange(path, { method, headers });
    if (status !== 200) throw errorFromResponse(status, body);
    return JSON.parse(body.toString()) as T;
  }

  /** Sends a request without a body, and reads the whole response. After an abort, throws its reason. */
  private async exchange(
    path: string,
    { signal, ...request }: Pick<RequestOptions, "headers" | "method" | "signal">,
  ): Promise<{ status: number; headers: IncomingHttpHeaders; body: Buffer }> {
    const limit = AbortSignal.any([AbortSignal.timeout(LISTING_MS), ...(signal ? [signal] : [])]);
    const outgoing = this.send(path, { ...request, agent: false, signal: limit });
    return new Promise((resolve, reject) => {
      const fail = (error: unknown): void => reject(signal?.aborted ? signal.reason : classified(error));
      outgoing.on("error", fail).once("response", (response: IncomingMessage) => {
        const { headers, statusCode } = response;
        readAtMost(response, MAX_RESPONSE_BYTES).then((body) => resolve({ status: statusCode!, headers, body }), fail);
      });
      outgoing.end();
    });
  }

  private send(path: string, options: RequestOptions): ClientRequest {
    const outgoing = request({ ...this.target, ...options, path: REPOSITORIES_PATH + path });
    // A machine that has rebooted between two probes responds to a keepalive with a reset.
    outgoing.setSocketKeepAlive(true, QUIET_MS);
    rejectUpgrade(outgoing);
    this.watch(outgoing);
    return outgoing;
  }

  /**
   * Fails a request once the holder's machine is silent, or after a long time without data. A busy holder is awaited.
   */
  private watch(outgoing: ClientRequest): void {
    const { host = "", port = AGENT_PORT } = this.target;
    const bytes = (): number => (outgoing.socket?.bytesRead ?? 0) + (outgoing.socket?.bytesWritten ?? 0);
    const fail = (message: string): void =>
      void outgoing.destroy(new TriremeError("Timeout", message, { reason: "HolderUnavailable" }));
    let before = 0;
    let quiet = 0;
    const check = async (): Promise<void> => {
      quiet = bytes() === before ? quiet + 1 : 0;
      before = bytes();
      if (quiet >= STALL_MS / QUIET_MS) return fail(`it has not responded for ${STALL_MS / 1000} s`);
      const isSilent = quiet > 0 && (await probePort(host, port, QUIET_MS)) === "silent";
      if (isSilent && bytes() === before) fail("its machine does not respond");
    };
    const closed = new AbortController();
    outgoing.once("close", () => closed.abort());
    repeat(systemClock, closed.signal, () => this.quietMs, check);
  }
}

/** Gives a network error, such as that of a restarting agent, the reason HolderUnavailable. */
function classified(cause: unknown): TriremeError {
  const { code = "", message } = cause as NodeJS.ErrnoException;
  if (!CONNECTION_ERRORS.has(code)) return errorFrom(cause);
  return new TriremeError("ServiceUnavailable", `it is unreachable: ${message}`, {
    cause,
    reason: "HolderUnavailable",
  });
}
