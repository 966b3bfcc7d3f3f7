import { type Clock, backoffDelay, errorFrom } from "@trireme/base";
import { HISTORY_PATH } from "@trireme/history";
import type { Logger } from "@trireme/telemetry";
import type { ServerPeers } from "../trust/server-peers.ts";
import type { Archive, Eviction } from "./archive.ts";
import { type Coverage, type Gap, lacksRevisions, withCopied } from "./coverage.ts";
import type { HistoryRecord } from "./records.ts";
import { SEGMENT_CHARACTERS } from "./segments.ts";

/** GET with `after`, `until` and `segment` returns a {@link RecordPage} to other servers. */
export const RECORDS_PATH = `${HISTORY_PATH}/records`;

const RETRY_BACKOFF = { baseMs: 1000, maxMs: 5 * 60_000 };

/** A page ends with a whole segment, whose last record may have two objects of the maximum size, escaped twice. */
const PEER_LIMITS = { timeoutMs: 30_000, maxBytes: 64 * 1024 * 1024 };

interface RecordPage {
  /** The records of each segment. */
  readonly batches: readonly (readonly HistoryRecord[])[];
  /** The `segment` of the next page. */
  readonly next?: number | undefined;
  readonly coverage: Coverage;
  readonly evictions: readonly Eviction[];
}

/** Returns records with revisions in `(after, until]`, from the segments whose sequence number is at least `first`. */
export async function recordPage(archive: Archive, after: number, until: number, first: number): Promise<RecordPage> {
  const { segments, coverage, evictions } = archive;
  const wanted = segments
    .all()
    .filter(({ sequence, extent }) => sequence >= first && extent.maxRevision > after && extent.minRevision <= until);
  const batches: HistoryRecord[][] = [];
  let characters = 0;
  for (const segment of wanted.toSorted((a, b) => a.sequence - b.sequence)) {
    if (characters >= SEGMENT_CHARACTERS) return { batches, next: segment.sequence, coverage, evictions };
    batches.push(await segments.records(segment, after, until));
    characters += segment.extent.characters;
  }
  return { batches, coverage, evictions };
}

/** Copies the records in this server's gaps from the other servers. Retries until each of them has responded. */
export class Backfill {
  /** Whether another server may have records that this one lacks. */
  isPending = false;
  private readonly archive: Archive;
  private readonly peers: Pick<ServerPeers, "others" | "call">;
  private readonly clock: Clock;
  private readonly log: Logger;
  private running: Promise<void> | undefined;
  private cancelRetry: (() => void) | undefined;
  private isRequested = false;
  private isStopped = false;
  private retries = 0;

  constructor(archive: Archive, peers: Pick<ServerPeers, "others" | "call">, clock: Clock, log: Logger) {
    this.archive = archive;
    this.peers = peers;
    this.clock = clock;
    this.log = log;
  }

  /** Starts a copy, unless one is running or waiting for its retry. */
  request(): void {
    this.isPending = true;
    this.isRequested = true;
    if (this.cancelRetry === undefined && !this.isStopped) this.running ??= this.run();
  }

  /** Resolves when the current attempt has ended. */
  async settled(): Promise<void> {
    await this.running;
  }

  stop(): void {
    this.isStopped = true;
    this.cancelRetry?.();
  }

  private async run(): Promise<void> {
    this.isRequested = false;
    const isComplete = await this.copyFromAll().catch((err: unknown) => this.failed(err));
    this.running = undefined;
    this.isPending = this.isRequested || (!isComplete && lacksRevisions(this.archive.coverage));
    if (!this.isPending) this.retries = 0;
    if (!this.isPending || this.isStopped) return;
    this.cancelRetry = this.clock.after(backoffDelay(RETRY_BACKOFF, this.retries++), () => {
      this.cancelRetry = undefined;
      this.request();
    });
  }

  private async copyFromAll(): Promise<boolean> {
    let isComplete = true;
    for (const address of await this.peers.others()) {
      if (!(await this.copyFrom(address).catch((err: unknown) => this.failed(err)))) isComplete = false;
    }
    return isComplete;
  }

  /** Returns false if the peer has not reached the end of a gap yet. */
  private async copyFrom(address: string): Promise<boolean> {
    let isComplete = true;
    for (const gap of this.archive.coverage.gaps.toReversed()) {
      const coverage = await this.copy(address, gap);
      if (coverage === undefined) return false;
      this.archive.coverage = withCopied(this.archive.coverage, gap, coverage);
      if (coverage.revision < gap.until) isComplete = false;
    }
    return isComplete;
  }

  /** Returns the peer's coverage at the first page: records that it has added since may be on none of the pages. */
  private async copy(address: string, { after, until, from }: Gap): Promise<Coverage | undefined> {
    let coverage: Coverage | undefined;
    for (let segment: number | undefined = 0; segment !== undefined;) {
      const path: string = `${RECORDS_PATH}?after=${after}&until=${until}&segment=${segment}`;
      const page = JSON.parse(await this.peers.call(address, "GET", path, undefined, PEER_LIMITS)) as RecordPage;
      if (this.isStopped) return undefined;
      for (const records of page.batches) await this.archive.append(records);
      for (const eviction of page.evictions) if (eviction.time >= from) this.archive.addEviction(eviction);
      coverage ??= page.coverage;
      segment = page.next;
    }
    return coverage;
  }

  private failed(err: unknown): false {
    this.log.info("failed to copy history from another server", { reason: errorFrom(err).message });
    return false;
  }
}
