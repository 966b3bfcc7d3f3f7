import { X509Certificate } from "node:crypto";
import { readFile, readdir } from "node:fs/promises";
import { basename, join } from "node:path";
import type { ActorStatus } from "@trireme/actor";
import { type Clock, TriremeError, VERSION, errorFrom } from "@trireme/base";
import { CLUSTER_PATH, type ClusterStatus, type ServerStatus } from "@trireme/contracts";
import type { TlsFiles } from "@trireme/pki";
import type { StoreClient, StoreStatus } from "@trireme/store-client";
import type { Logger, Page } from "@trireme/telemetry";
import type { Authorizer } from "../auth/authorizer.ts";
import { cachedHosts } from "../auth/node/host-records.ts";
import type { ApiserverConfig } from "../config.ts";
import { sendJson } from "../http/exchange.ts";
import { type Authorize, type Route, get } from "../http/routes.ts";
import { forbiddenPath } from "../request/policy.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { authorizeServer } from "../trust/server-access.ts";
import type { ServerPeers } from "../trust/server-peers.ts";
import { sharedRead } from "./shared-read.ts";

const LOCAL_PATH = `${CLUSTER_PATH}/local`;

/** How long a response waits for a part of this server, and for another server, which waits for its parts. */
const PART_WAIT_MS = 500;
const PEER_WAIT_MS = 900;

/** A call continues after the wait, so that a slow handshake still yields a connection for the next one. */
const PEER_CALL = { timeoutMs: 3000, maxBytes: 1024 * 1024, keepAlive: true };

/** How long results are reused. These bound the load, however many pages are open. */
const STATUS_REUSE_MS = 100;
const ACTORS_REUSE_MS = 1000;
const CERTIFICATES_REUSE_MS = 60_000;

/** Idle timeout of the connection to this server's member of the store. */
const MEMBER_IDLE_MS = 30_000;

/** Controllers may have an actor per object. Those with restarts or messages are reported first. */
const MAX_ACTORS = 500;

const MAX_STORE_USERS = 3;

type Member = Pick<StoreClient, "status" | "close">;

/** The part of its status that a server reports itself. */
type Report = Omit<ServerStatus, "name" | "address" | "isLearner">;

export interface ClusterStatusParts {
  readonly config: Pick<ApiserverConfig, "name" | "address" | "restPort" | "pkiDir">;
  readonly cache: WatchCache;
  readonly authorizer: Authorizer;
  readonly peers: Pick<ServerPeers, "call">;
  readonly connectOwnMember: () => Member;
  /** Whether the local NATS server responds. */
  readonly isNatsUp?: (() => Promise<boolean>) | undefined;
  /** The servers of the last run. After a start without a quorum, the cache has none. */
  readonly knownServers?: (() => readonly { readonly name: string; readonly address: string }[]) | undefined;
  readonly actors: Page;
  readonly tls: TlsFiles;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Collects the status of all servers. It never waits for a quorum, and does nothing between requests. */
export class ClusterStatusReader {
  private readonly parts: ClusterStatusParts;
  private readonly own: () => Promise<Report>;
  private peers = new Map<string, () => Promise<ServerStatus>>();
  private member: Member | undefined;
  private cancelIdle: (() => void) | undefined;
  private isClosed = false;

  constructor(parts: ClusterStatusParts) {
    this.parts = parts;
    const { clock, config, tls } = parts;
    const raft = probe(clock, STATUS_REUSE_MS, PART_WAIT_MS, () => this.readRaft());
    const actors = probe(clock, ACTORS_REUSE_MS, PART_WAIT_MS, () => readActors(parts.actors));
    const certificates = probe(clock, CERTIFICATES_REUSE_MS, PART_WAIT_MS, () => readCertificates(config.pkiDir));
    const nats = probe(clock, ACTORS_REUSE_MS, PART_WAIT_MS, async () => (await parts.isNatsUp?.()) ?? true);
    this.own = sharedRead(clock, STATUS_REUSE_MS, async () => {
      const [ofStore, ofActors, ofCertificates, ofNats] = await Promise.all([raft(), actors(), certificates(), nats()]);
      return {
        problem: ofStore.problem && `store: ${ofStore.problem}`,
        isSlow: ofStore.isLate,
        version: VERSION,
        fingerprint: new X509Certificate(tls.cert).fingerprint256,
        raft: ofStore.value,
        isNatsDown: ofNats.value !== true,
        certificates: ofCertificates.value,
        actors: ofActors.value,
      };
    });
  }

  routes(): Route[] {
    // Unlike other routes, this one does not bring the cache up to date before a denial.
    const authorize: Authorize = ({ caller: { user } }) => {
      if (!this.parts.authorizer.authorizePath(user, "get", CLUSTER_PATH).allowed)
        throw forbiddenPath(user, "get", CLUSTER_PATH);
    };
    const all = get(CLUSTER_PATH, authorize, async ({ response }) => sendJson(response, 200, await this.read()));
    const local = get(LOCAL_PATH, authorizeServer, async ({ response }) => sendJson(response, 200, await this.own()));
    return [{ ...all, allowsStale: true }, local];
  }

  async read(): Promise<ClusterStatus> {
    const { cache, config, knownServers } = this.parts;
    const cached = cachedHosts(cache).filter(({ role }) => role === "server");
    const others = (cached.length > 0 ? cached : (knownServers?.() ?? [])).filter(
      ({ address, name }) => name !== config.name && address !== config.address,
    );
    this.peers = new Map(
      others.map(({ name, address }) => {
        const key = `${name} ${address}`;
        return [key, this.peers.get(key) ?? this.peerReader(name, address)];
      }),
    );
    const own = this.own().then((report): ServerStatus => {
      return { ...report, name: config.name, address: config.address, isLearner: report.raft?.role === "learner" };
    });
    const servers = await Promise.all([own, ...Array.from(this.peers.values(), (read) => read())]);
    const largest = cache.usage.largest(MAX_STORE_USERS);
    return { server: config.name, servers: servers.toSorted((a, b) => a.name.localeCompare(b.name)), largest };
  }

  close(): void {
    this.isClosed = true;
    this.disconnect();
  }

  private peerReader(name: string, address: string): () => Promise<ServerStatus> {
    const { clock, config, peers } = this.parts;
    const read = probe(clock, STATUS_REUSE_MS, PEER_WAIT_MS, async () => {
      return JSON.parse(
        await peers.call(`${address}:${config.restPort}`, "GET", LOCAL_PATH, undefined, PEER_CALL),
      ) as Report;
    });
    // Kept while the server does not respond.
    let isLearner = false;
    return async () => {
      const { value, problem } = await read();
      if (value?.raft !== undefined) isLearner = value.raft.role === "learner";
      return { problem, ...value, name, address, isLearner };
    };
  }

  private async readRaft(): Promise<Report["raft"]> {
    if (this.isClosed) throw new TriremeError("ServiceUnavailable", "the server is shutting down");
    this.cancelIdle?.();
    this.cancelIdle = this.parts.clock.after(MEMBER_IDLE_MS, () => this.disconnect());
    const status = await (this.member ??= this.parts.connectOwnMember()).status();
    const { raftTerm: term, raftIndex: commitIndex, raftAppliedIndex: appliedIndex, revision, dbSize } = status;
    const {
      memberId,
      dbSizeInUse: liveBytes,
      dbSizeQuota: quotaBytes,
      alarms,
      uptimeSeconds,
      diskHangs,
      diskFull,
    } = status;
    return {
      role: roleOf(status),
      term,
      commitIndex,
      appliedIndex,
      revision,
      sizeBytes: dbSize,
      memberId,
      liveBytes,
      quotaBytes,
      alarms,
      uptimeSeconds,
      diskHangs,
      diskFull,
    };
  }

  private disconnect(): void {
    this.cancelIdle?.();
    this.member?.close().catch((err: unknown) => this.parts.log.debug("failed to close store connection", { err }));
    this.member = undefined;
  }
}

interface Outcome<T> {
  readonly value?: T;
  readonly problem?: string;
  readonly isLate?: boolean;
}

/**
 * Like {@link sharedRead}, but reports a problem once a call has failed or has taken `waitMs`. Later callers of a call
 * that hangs get the problem at once.
 */
function probe<T>(clock: Clock, reuseMs: number, waitMs: number, read: () => Promise<T>): () => Promise<Outcome<T>> {
  let outcome: Promise<Outcome<T>>;
  const start = sharedRead(clock, reuseMs, async () => {
    const first = Promise.withResolvers<Outcome<T>>();
    outcome = first.promise;
    const cancel = clock.after(waitMs, () =>
      first.resolve({ problem: `no response within ${waitMs} ms`, isLate: true }),
    );
    const result = await read().then(
      (value) => ({ value }),
      (thrown: unknown) => ({ problem: errorFrom(thrown).message }),
    );
    cancel();
    first.resolve(result);
    outcome = Promise.resolve(result);
  });
  return () => {
    void start();
    return outcome;
  };
}

function roleOf({ isLearner, leader, memberId }: StoreStatus): NonNullable<Report["raft"]>["role"] {
  if (isLearner) return "learner";
  return leader === "0" ? "candidate" : leader === memberId ? "leader" : "follower";
}

async function readActors(page: Page): Promise<ActorStatus[]> {
  const { actors } = JSON.parse(await page()) as { actors: ActorStatus[] };
  if (actors.length <= MAX_ACTORS) return actors;
  return actors.toSorted((a, b) => b.restarts - a.restarts || b.mailboxDepth - a.mailboxDepth).slice(0, MAX_ACTORS);
}

async function readCertificates(dir: string): Promise<Report["certificates"]> {
  const files = (await readdir(dir)).filter((file) => file.endsWith(".crt")).toSorted();
  const read = async (file: string) => {
    const { validToDate } = new X509Certificate(await readFile(join(dir, file)));
    return { name: basename(file, ".crt"), notAfter: validToDate.getTime() };
  };
  return Promise.all(files.map(read));
}
