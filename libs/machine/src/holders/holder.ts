import { randomUUID } from "node:crypto";
import { rm } from "node:fs/promises";
import type { OutgoingHttpHeaders } from "node:http";
import { hasCode } from "@trireme/base";
import { errorFromResponse } from "@trireme/client";
import { type OffSiteAccess, isPeerPath } from "@trireme/contracts";
import { checkApiserver } from "@trireme/pki";
import { HolderEndpoint, LISTING_MS, type Target } from "./endpoint.ts";
import { type RelayOptions, withRelay } from "./relay.ts";
import { LISTING_TYPE, RETRY_HEADER, UNTIL_HEADER, WRITER_HEADER } from "./rest-protocol.ts";
import type { Repository, Snapshot } from "../restic.ts";
import type { KeyFile, SessionKeys } from "./session-keys.ts";
import type { RestoreBase } from "../unchanged-files.ts";

/** The tolerated difference between the clocks of two nodes. */
const SKEW_MS = 5 * 60_000;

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

export interface HeldOptions extends RelayOptions {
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
  private readonly endpoint: HolderEndpoint;

  /** `target` has the address of the node's agent, and the options for mutual TLS. Tests shorten `quietMs`. */
  constructor(node: string, target: Target, quietMs?: number) {
    this.node = node;
    this.endpoint = new HolderEndpoint(target, quietMs);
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
    headers: OutgoingHttpHeaders,
    work: (repository: Repository) => Promise<T>,
  ): Promise<T> {
    const { password, sessionKeys } = options;
    const stored = sessionKeys && (await this.storedKeyOf(options));
    const readMasterKey = () =>
      withRelay(this.endpoint, options, { key: stored }, (repository) => repository.masterKey());
    const key = stored && (await sessionKeys.get(this.node, stored, password, readMasterKey));
    return withRelay(this.endpoint, options, { headers, key }, work);
  }

  /** Returns the repository's key, or undefined unless the holder lists and sends exactly one. */
  private async storedKeyOf({ path, signal }: HeldOptions): Promise<KeyFile | undefined> {
    const read = async (name: string): Promise<Buffer | undefined> => {
      const request = { method: "GET", headers: { accept: LISTING_TYPE }, signal };
      const { body, headers, status } = await this.endpoint.exchange(`${path}/keys/${name}`, request);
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
    const { body, status } = await this.endpoint.exchange(path, { method, headers });
    if (status !== 200) throw errorFromResponse(status, body);
    return JSON.parse(body.toString()) as T;
  }
}
