import {
  WatchClient,
  WatchCreateRequest_FilterType as Filter,
  type WatchResponse,
} from "@trireme/proto/etcdserverpb/rpc";
import { must } from "../guarantees/violation.ts";
import { WatchChecker } from "../guarantees/watch-events.ts";
import { clientOf, sleep } from "./calls.ts";
import type { Coverage } from "./coverage.ts";
import type { Machine } from "./machine.ts";
import { eventText } from "./model.ts";
import type { Oracle } from "./oracle.ts";
import type { World } from "./world/world.ts";

/** The range and the filter of a watch. */
interface WatchSpec {
  readonly key: string;
  readonly rangeEnd: string;
  readonly filters: Filter[];
  matches(event: string): boolean;
}

const SPECS: readonly WatchSpec[] = [
  { key: "\0", rangeEnd: "\0", filters: [], matches: () => true },
  { key: "\0", rangeEnd: "\0", filters: [Filter.NOPUT], matches: (event) => event.startsWith("-") },
  { key: "b", rangeEnd: "d", filters: [], matches: (event) => event[1] === "b" || event[1] === "c" },
];

type Stream = ReturnType<WatchClient["watch"]>;

/** A watcher that repeatedly resumes on a random member and checks W1 to W6. */
export class Watcher {
  private readonly world: World;
  private readonly oracle: Oracle;
  private readonly coverage: Coverage;
  private readonly spec: WatchSpec;
  private readonly machines: () => readonly Machine[];
  private readonly checker: WatchChecker;
  /** Generation of the current stream. Responses from earlier streams are ignored. */
  private round = 0;
  stopped = false;
  /** Set after recovery. The watcher then connects only to voters and no longer pauses between watches. */
  catchUp = false;

  constructor(options: {
    readonly world: World;
    readonly oracle: Oracle;
    readonly coverage: Coverage;
    readonly number: number;
    readonly machines: () => readonly Machine[];
  }) {
    this.world = options.world;
    this.oracle = options.oracle;
    this.coverage = options.coverage;
    this.spec = SPECS[options.number % SPECS.length]!;
    this.machines = options.machines;
    this.checker = new WatchChecker("a watcher", 1, (revision) =>
      (this.oracle.events[revision] ?? []).filter((event) => this.spec.matches(event)),
    );
  }

  /** The revision up to which all events have been received. */
  get revision(): number {
    return this.checker.revision;
  }

  async run(): Promise<void> {
    const { workload } = this.world.random;
    while (!this.stopped) {
      // Sometimes disconnect for seconds, so that the revision may be compacted in the meantime.
      if (!this.catchUp && workload.next() < 0.15) await sleep(1000 + workload.next() * 5000);
      const up = this.machines().filter((machine) => (this.catchUp ? machine.isVoter : machine.host.up));
      const machine = up[workload.int(0, up.length - 1)];
      if (machine === undefined) await sleep(100);
      else await this.watch(machine, 500 + workload.next() * 5000);
    }
  }

  /** Watches one member for at most `ms` milliseconds. */
  private async watch(machine: Machine, ms: number): Promise<void> {
    const round = ++this.round;
    if (this.revision > 1) this.coverage.add("watches resumed");
    const stream = clientOf(WatchClient, machine).watch();
    const ended = new Promise<void>((resolve) => {
      stream.on("data", (response: WatchResponse) => {
        if (round === this.round && !this.receive(response)) resolve();
      });
      stream.on("error", () => resolve());
      stream.on("end", () => resolve());
    });
    this.create(stream);
    await Promise.race([ended, sleep(ms)]);
    this.round += 1;
    stream.cancel();
    await sleep(20);
  }

  private create(stream: Stream): void {
    const { key, rangeEnd, filters } = this.spec;
    const value = {
      key: Buffer.from(key),
      rangeEnd: Buffer.from(rangeEnd),
      startRevision: BigInt(this.revision + 1),
      progressNotify: true,
      filters,
      prevKv: true,
      watchId: 0n,
      fragment: false,
    };
    stream.write({ requestUnion: { $case: "createRequest", value } });
    // Request progress both before the first event can arrive and later.
    if (this.world.random.workload.next() < 0.5)
      stream.write({ requestUnion: { $case: "progressRequest", value: {} } });
    this.world.schedule(300 + this.world.random.workload.next() * 500, () => {
      stream.write({ requestUnion: { $case: "progressRequest", value: {} } });
    });
  }

  /** Checks a response. Returns false when the watch has ended. */
  private receive(response: WatchResponse): boolean {
    if (response.created) return !response.canceled;
    if (response.canceled) {
      this.checker.compacted(Number(response.compactRevision));
      this.coverage.add("watches compacted");
      return false;
    }
    if (response.events.length > 0) {
      this.receiveEvents(response);
      return true;
    }
    this.coverage.add("progress notifications");
    this.checker.progress(Number(response.header!.revision));
    return true;
  }

  private receiveEvents(response: WatchResponse): void {
    const events = response.events.map(({ kv, prevKv }) => {
      const { key, version, modRevision, value } = kv!;
      if (prevKv !== undefined)
        this.checkPrevious(key.toString(), Number(modRevision), prevKv.value.toString("latin1"));
      return eventText({ key: key.toString(), version: Number(version), modRevision: Number(modRevision), value });
    });
    this.checker.received(events, Number(response.events.at(-1)!.kv!.modRevision));
    this.coverage.add("events delivered", events.length);
  }

  private checkPrevious(key: string, revision: number, value: string): void {
    const before = this.oracle.model.states[revision - 1]?.get(key)?.value;
    must(before === value, `W4: previous value of ${key} at revision ${revision} is ${value}, expected ${before}`);
  }
}
