import { errorFrom, sleep } from "@trireme/base";
import { type Command, type MvccStore, type Outcome, keyFrames } from "@trireme/mvcc";
import type { Logger } from "@trireme/telemetry";
import type { PeerRequest, SendPeerRequest } from "../peers/requests.ts";
import { hex } from "../peers/cluster.ts";
import { hashFrames } from "../snapshot/state-hash.ts";

/** Number of hashes to retain, one per compaction. A member that lags slightly is compared at an earlier compaction. */
const KEPT_HASHES = 10;

/** Number of startup check attempts, and the delay between them; the other members may be starting too. */
const START_ROUNDS = 10;
const START_RETRY_MS = 1000;

/** Delays between the attempts to complete a comparison that has no majority yet. */
const UNDECIDED_RETRIES_MS = [100, 200, 400, 800, 1600, 3200];

/** Timeout for fetching a hash from a peer. */
const REQUEST_TIMEOUT_MS = 5000;

/** The member ID used in an alarm when the corrupt member cannot be identified, as in etcd. */
export const UNKNOWN_MEMBER = 0n;

/**
 * Returns the members whose hash differs from that of the majority of voters, or {@link UNKNOWN_MEMBER} without such a
 * majority. Empty when all hashes are equal.
 */
export function findCorruptMembers(hashes: ReadonlyMap<bigint, number>, voters: number): bigint[] {
  const byHash = new Map<number, bigint[]>();
  for (const [id, hash] of hashes) byHash.set(hash, [...(byHash.get(hash) ?? []), id]);
  if (byHash.size <= 1) return [];
  for (const [hash, ids] of byHash) {
    if (ids.length * 2 <= voters) continue;
    return [...hashes].filter(([, other]) => other !== hash).map(([id]) => id);
  }
  return [UNKNOWN_MEMBER];
}

export interface CorruptionOptions {
  readonly store: MvccStore;
  readonly self: bigint;
  readonly periodMs: number;
  readonly log: Logger;
  readonly request: SendPeerRequest;
  readonly isLeader: () => boolean;
  readonly voters: () => readonly bigint[];
  readonly raiseAlarm: (member: bigint) => Promise<unknown>;
  /** Resolves when this member has caught up with the leader. */
  readonly ready: () => Promise<void>;
  /** Called when this member's data differs from the majority's. The member must stop and be replaced. */
  readonly onSelfCorrupt: () => void;
}

/**
 * Compares the data of all members. Each member computes a hash of the keys at every compaction. The leader
 * periodically requests these hashes and raises a CORRUPT alarm for members that differ.
 */
export class CorruptionCheck {
  private readonly options: CorruptionOptions;
  private readonly hashes = new Map<number, number>();
  private readonly checked = new Set<number>();
  private timer: NodeJS.Timeout | undefined;
  private running = false;

  constructor(options: CorruptionOptions) {
    this.options = options;
  }

  start(): void {
    if (this.options.periodMs === 0) return;
    this.timer = setInterval(() => void this.check(), this.options.periodMs);
    void this.checkAtStart();
  }

  stop(): void {
    clearInterval(this.timer);
    this.timer = undefined;
  }

  /** Hashes the keys after an applied compaction, before older history is trimmed. */
  applied(command: Command | undefined, outcome: Outcome): void {
    if (command?.type === "alarm") this.checkAlarm();
    if (command?.type !== "compact" || outcome.error !== undefined) return;
    const { store, log } = this.options;
    const { revision } = command;
    hashFrames(keyFrames(store, revision, revision)).then(
      (hash) => {
        this.hashes.set(revision, hash);
        for (const old of [...this.hashes.keys()].slice(0, -KEPT_HASHES)) {
          this.hashes.delete(old);
          this.checked.delete(old);
        }
      },
      (error: unknown) => log.warn("failed to hash keys", { revision, err: errorFrom(error) }),
    );
  }

  /** Reports a CORRUPT alarm for this member. The alarm stops the cluster until the member is replaced. */
  private checkAlarm(): void {
    const { store, self, onSelfCorrupt } = this.options;
    if (store.alarms.list().some(({ member, type }) => member === self && type === "corrupt")) onSelfCorrupt();
  }

  /** Returns the hash computed at the given compact revision, or undefined if none is stored. */
  hashAt(revision: number): number | undefined {
    return this.hashes.get(revision);
  }

  /** Hashes the key history between two revisions. Returns undefined if either revision is unavailable. */
  async hashBetween(revision: number, compactRevision: number): Promise<number | undefined> {
    const { store } = this.options;
    if (revision > store.revision || compactRevision < store.compactRevision) return undefined;
    return hashFrames(keyFrames(store, revision, compactRevision));
  }

  /**
   * Compares this member's hash with those of the other voters. Returns true when a majority differs from this member, and
   * undefined when too few members have responded.
   */
  async differsFromMajority(): Promise<boolean | undefined> {
    const { store, self, voters } = this.options;
    const { revision, compactRevision } = store;
    const own = await this.hashBetween(revision, compactRevision);
    if (own === undefined) return undefined;
    const request = {
      $case: "keysHash",
      value: { revision: BigInt(revision), compactRevision: BigInt(compactRevision) },
    } as const;
    const ids = voters();
    const hashes = await this.collect(ids, own, request);
    if (hashes.size * 2 <= ids.length) return undefined;
    return findCorruptMembers(hashes, ids.length).includes(self);
  }

  /** Runs the initial corruption check, retrying until a majority responds or the attempts are exhausted. */
  private async checkAtStart(): Promise<void> {
    const { log, ready, onSelfCorrupt } = this.options;
    for (let round = 0; round < START_ROUNDS && this.timer !== undefined; round++) {
      try {
        await ready();
        const differs = await this.differsFromMajority();
        if (differs === true) onSelfCorrupt();
        if (differs !== undefined) return;
      } catch (error) {
        log.debug("failed to compare data with other members, will retry", { err: errorFrom(error) });
      }
      await sleep(START_RETRY_MS);
    }
  }

  /** Compares hashes at the newest compaction that has not been verified on all members, on the leader. */
  async check(): Promise<void> {
    const { isLeader, log } = this.options;
    // The alarm may have arrived in a snapshot.
    this.checkAlarm();
    if (this.running || !isLeader()) return;
    this.running = true;
    try {
      for (const [revision, hash] of [...this.hashes].toReversed()) {
        if (this.checked.has(revision)) return;
        const complete = await this.compare(revision, hash);
        if (complete) this.checked.add(revision);
        if (complete) return;
      }
    } catch (error) {
      log.warn("failed to compare members", { err: errorFrom(error) });
    } finally {
      this.running = false;
    }
  }

  /** Compares the members' hashes at one compact revision. Returns whether all members responded. */
  private async compare(revision: number, own: number): Promise<boolean> {
    const { voters, log, raiseAlarm } = this.options;
    const ids = voters();
    const request = { $case: "compactionHash", value: { revision: BigInt(revision) } } as const;
    let hashes = await this.collect(ids, own, request);
    // The deciding member may still be hashing, and an alarm for an unknown member must be disarmed by hand.
    for (const delayMs of UNDECIDED_RETRIES_MS) {
      if (hashes.size === ids.length || !findCorruptMembers(hashes, ids.length).includes(UNKNOWN_MEMBER)) break;
      await sleep(delayMs);
      hashes = new Map([...hashes, ...(await this.collect(ids, own, request))]);
    }
    for (const member of findCorruptMembers(hashes, ids.length)) {
      const all = [...hashes].map(([id, hash]) => `${hex(id)}=${hash}`).join(" ");
      log.error("members have different data", { revision, member: hex(member), hashes: all });
      await raiseAlarm(member);
    }
    return hashes.size === ids.length;
  }

  /** Returns the local hash and the hash of each peer that responds, by member ID. */
  private async collect(ids: readonly bigint[], own: number, request: PeerRequest): Promise<Map<bigint, number>> {
    const { self } = this.options;
    const hashes = new Map([[self, own]]);
    await Promise.all(
      ids.map(async (id) => {
        const hash = id === self ? own : await this.requestHash(id, request);
        if (hash !== undefined) hashes.set(id, hash);
      }),
    );
    return hashes;
  }

  private async requestHash(id: bigint, request: PeerRequest): Promise<number | undefined> {
    try {
      const response = await this.options.request(id, request, REQUEST_TIMEOUT_MS);
      return response.$case === "compactionHash" && response.value.known ? response.value.hash : undefined;
    } catch (error) {
      this.options.log.debug("failed to get hash of member", { member: hex(id), err: errorFrom(error) });
      return undefined;
    }
  }
}
