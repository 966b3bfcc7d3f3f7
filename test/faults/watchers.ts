import * as rpc from "@trireme/proto/etcdserverpb/rpc";
import { Event_EventType } from "@trireme/proto/mvccpb/kv";
import { sleep } from "@trireme/base";
import { Violation, must } from "../guarantees/violation.ts";
import { WatchChecker } from "../guarantees/watch-events.ts";
import type { Change } from "./history.ts";
import type { Member } from "./member.ts";

/** Returns the range end that selects all keys with the given prefix. */
export function rangeEndOf(prefix: string): Buffer {
  const end = Buffer.from(prefix);
  end[end.length - 1]! += 1;
  return end;
}

export function watchRequest(prefix: string, from: number, options: { prevKv?: boolean } = {}): rpc.WatchRequest {
  const value = rpc.WatchCreateRequest.fromPartial({
    key: Buffer.from(prefix),
    rangeEnd: rangeEndOf(prefix),
    startRevision: BigInt(from),
    progressNotify: true,
    prevKv: options.prevKv ?? false,
  });
  return { requestUnion: { $case: "createRequest", value } };
}

export function changesOf({ events }: rpc.WatchResponse): Change[] {
  return events.map(({ type, kv }) => ({
    revision: Number(kv?.modRevision),
    key: kv?.key.toString() ?? "",
    value: type === Event_EventType.DELETE ? undefined : kv?.value.toString(),
  }));
}

/** A watch response, as recorded by a watcher. */
type Received =
  | { readonly changes: readonly Change[]; readonly at: number }
  | { readonly progress: number }
  | { readonly compactRevision: number };

/**
 * A watcher that repeatedly resumes from its last revision on a random member. Its events are checked once the history
 * is complete.
 */
export class Watcher {
  readonly received: Received[] = [];
  readonly name: string;
  private readonly prefix: string;
  private readonly from: number;
  private readonly members: () => readonly Member[];
  private last: number;
  private stopped = false;
  private end: () => void = () => undefined;
  private readonly running: Promise<void>;
  resumed = 0;
  /** Number of watches cancelled because their revision was compacted. */
  compacted = 0;

  constructor(options: { name: string; prefix: string; from: number; members: () => readonly Member[] }) {
    this.name = options.name;
    this.prefix = options.prefix;
    this.from = options.from;
    this.last = options.from - 1;
    this.members = options.members;
    this.running = this.run();
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.end();
    await this.running;
  }

  /** The revision up to which all changes have been received. */
  get revision(): number {
    return this.last;
  }

  private async run(): Promise<void> {
    while (!this.stopped) {
      const members = this.members();
      const member = members[Math.floor(Math.random() * members.length)];
      // Switch members after a random time. If there is only one, keep watching until it closes the stream.
      if (member !== undefined) await this.watch(member, members.length > 1 ? 500 + Math.random() * 1500 : undefined);
      if (!this.stopped) await sleep(50);
    }
  }

  private async watch(member: Member, ms: number | undefined): Promise<void> {
    const stream = member.connection.watch.watch();
    let timer: NodeJS.Timeout | undefined;
    let open = true;
    if (this.last >= this.from) this.resumed += 1;
    await new Promise<void>((resolve) => {
      this.end = resolve;
      stream.on("data", (response: rpc.WatchResponse) => {
        if (open && !this.receive(response)) resolve();
      });
      stream.on("error", () => resolve());
      stream.on("end", () => resolve());
      stream.write(watchRequest(this.prefix, this.last + 1));
      if (ms !== undefined) timer = setTimeout(resolve, ms);
    });
    open = false;
    clearTimeout(timer);
    stream.cancel();
  }

  private receive(response: rpc.WatchResponse): boolean {
    if (response.created) return !response.canceled;
    if (response.canceled) {
      this.compacted += 1;
      const compactRevision = Number(response.compactRevision);
      this.last = Math.max(this.last, compactRevision - 1);
      this.received.push({ compactRevision });
      return false;
    }
    const changes = changesOf(response);
    if (changes.length > 0) {
      this.received.push({ changes, at: performance.now() });
      this.last = changes.at(-1)!.revision;
      return true;
    }
    const progress = Number(response.header?.revision);
    this.received.push({ progress });
    this.last = Math.max(this.last, progress);
    return true;
  }

  deletions(): { key: string; at: number }[] {
    return this.received.flatMap((one) =>
      "changes" in one
        ? one.changes.filter(({ value }) => value === undefined).map(({ key }) => ({ key, at: one.at }))
        : [],
    );
  }

  /** Checks W1 to W6 against the changes up to revision `known`. Returns the first violation. */
  check(all: readonly Change[], known = Infinity): string[] {
    const changes = all.filter(({ key }) => key.startsWith(this.prefix));
    const byRevision = Map.groupBy(changes, ({ revision }) => revision);
    const eventsAt = (revision: number): string[] => (byRevision.get(revision) ?? []).map(textOf);
    const checker = new WatchChecker(this.name, this.from - 1, eventsAt);
    try {
      for (const one of this.received) {
        if ("progress" in one) checker.progress(one.progress);
        else if ("compactRevision" in one) checker.compacted(one.compactRevision);
        else {
          // Ignore later events, which come from leases that expired after the history was read.
          const events = one.changes.filter(({ revision }) => revision <= known);
          if (events.length > 0) checker.received(events.map(textOf), events.at(-1)!.revision);
        }
      }
      return [];
    } catch (error) {
      if (error instanceof Violation) return [error.message];
      throw error;
    }
  }
}

function textOf({ key, value, revision }: Change): string {
  return `${key}=${value ?? "(deleted)"}@${revision}`;
}

/** Reads from one member all changes under `prefix` between two revisions. */
export async function readChanges(member: Member, prefix: string, from: number, to: number): Promise<Change[]> {
  if (to < from) return [];
  const stream = member.connection.watch.watch();
  const changes: Change[] = [];
  try {
    await new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`${member.name} did not return its history`)), 10_000);
      stream.on("error", reject);
      stream.on("data", (response: rpc.WatchResponse) => {
        if (response.canceled)
          reject(new Error(`revision ${from} is compacted, now ${Number(response.compactRevision)}`));
        changes.push(...changesOf(response));
        const progress = Number(response.header?.revision);
        const done = !response.created && (changes.at(-1)?.revision ?? 0) >= to;
        if (done || (!response.created && response.events.length === 0 && progress >= to)) {
          clearTimeout(timer);
          resolve();
        }
      });
      stream.write(watchRequest(prefix, from));
      stream.write({ requestUnion: { $case: "progressRequest", value: {} } });
    });
  } finally {
    // Cancelling emits an error.
    stream.on("error", () => undefined);
    stream.cancel();
  }
  const within = changes.filter(({ revision }) => revision <= to);
  must(
    within.every(({ revision }) => revision >= from),
    `W1: ${member.name} sent revisions before ${from}`,
  );
  return within;
}
