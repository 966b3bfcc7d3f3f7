import { Violation, must } from "../guarantees/violation.ts";
import type { Cluster } from "./cluster.ts";
import { History, type HistoryResult, checkHistory } from "./history.ts";
import { LeaseHolders } from "./lease-holders.ts";
import type { LogLine, Member } from "./member.ts";
import { until } from "./waiting.ts";
import { Watcher, readChanges } from "./watchers.ts";
import { Workload } from "./workload.ts";

/** Number of acknowledged writes to wait for before injecting a fault. */
const WARM_WRITES = 40;

/** Longer than the store's request timeout, so that the client receives the store's error. */
const WRITE_TIMEOUT_MS = 8000;

/** Maximum clock rate when no clock is skewed. The 1% margin allows for rounding. */
const SAME_CLOCKS = 1.01;

/** Matches log messages that indicate a violation. */
const NEVER = /assert|unhandled|uncaught|TypeError|members have different data|members differ|corrupt/i;

export interface Result extends HistoryResult {
  readonly proofs: readonly string[];
  readonly notes: readonly string[];
  readonly recoveredMs: number;
  readonly longestGapMs: number;
  readonly watched: number;
}

/** Runs clients, watchers and lease holders during a scenario, then checks the guarantees. */
export class Trial {
  readonly cluster: Cluster;
  readonly workload: Workload;
  readonly leases: LeaseHolders;
  readonly watchers: Watcher[];
  readonly prefix: string;
  private readonly history = new History();
  private readonly proofs: string[] = [];
  private readonly notes: string[] = [];
  private readonly violations: string[] = [];
  private readonly startRevision: number;
  /** Number of lines in each member's log when the trial started. */
  private readonly logStart: Map<Member, number>;
  private historyRevision: number;
  private healedAt: number | undefined;
  private recoveredMs = 0;

  private constructor(cluster: Cluster, prefix: string, revision: number, clockRate: number) {
    this.cluster = cluster;
    this.prefix = prefix;
    this.startRevision = revision + 1;
    this.historyRevision = revision;
    this.logStart = new Map(cluster.members.map((member) => [member, member.log().length]));
    const members = (): readonly Member[] => cluster.members;
    this.workload = new Workload(`${prefix}k`, members);
    this.leases = new LeaseHolders(`${prefix}l`, members, clockRate);
    const from = this.startRevision;
    this.watchers = [
      ...cluster.members.map(
        (member) => new Watcher({ name: `the watcher at ${member.name}`, prefix, from, members: () => [member] }),
      ),
      new Watcher({ name: "the watcher of all members", prefix, from, members }),
    ];
  }

  /** Starts the load and waits for the first writes. */
  static async start(cluster: Cluster, prefix: string, clockRate = SAME_CLOCKS): Promise<Trial> {
    const leader = await cluster.leader();
    const { header } = await until("the revision", () => leader.connection.range("nothing"));
    const trial = new Trial(cluster, prefix, Number(header?.revision), clockRate);
    await trial.writes(WARM_WRITES);
    return trial;
  }

  /** Waits for `count` more acknowledged writes. */
  async writes(count: number, timeoutMs?: number): Promise<void> {
    const target = this.workload.acknowledged + count;
    await until(`${count} more writes`, () => this.workload.acknowledged >= target, timeoutMs);
  }

  /** Records evidence that the fault took effect. Throws if `condition` is false. */
  proved(condition: unknown, what: string): void {
    must(condition, `the fault did not happen: ${what}`);
    this.proofs.push(what);
  }

  note(what: string): void {
    this.notes.push(what);
  }

  /** Records a violation unless `condition` holds. */
  expect(condition: unknown, violation: string): void {
    if (condition === false || condition === undefined) this.violations.push(violation);
  }

  /** Marks the end of the fault. */
  healed(): void {
    this.healedAt = performance.now();
  }

  /** Returns the lines that a member has logged during this trial. */
  logOf(member: Member): readonly LogLine[] {
    return member.log().slice(this.logStart.get(member) ?? 0);
  }

  /** Waits for a log message with a timestamp of at least `after` (milliseconds since the epoch). */
  logged(member: Member, message: string, options: { after?: number; timeoutMs?: number } = {}): Promise<LogLine> {
    const { after = 0, timeoutMs } = options;
    return until(
      `"${message}" in the log of ${member.name}`,
      () => this.logOf(member).find(({ msg, at }) => msg.startsWith(message) && at >= after),
      timeoutMs,
    );
  }

  /** Returns the leaders elected since `after`, by term, according to the logs. Checks S1: one leader per term. */
  leaders(after = 0): Map<number, string> {
    const byTerm = new Map<number, string>();
    for (const member of this.cluster.members) {
      for (const line of this.logOf(member)) {
        if (line.msg !== "leader elected") continue;
        const term = Number(line["term"]);
        const leader = String(line["leader"]);
        const known = byTerm.get(term);
        must(known === undefined || known === leader, `S1: ${known} and ${leader} lead in term ${term}`);
        byTerm.set(term, leader);
      }
    }
    if (after === 0) return byTerm;
    const recent = new Set(
      this.cluster.members.flatMap((member) =>
        this.logOf(member).flatMap((line) =>
          line.msg === "leader elected" && line.at >= after ? [Number(line["term"])] : [],
        ),
      ),
    );
    return new Map([...byTerm].filter(([term]) => recent.has(term)));
  }

  /** Records the history so far from `members`, so that the store can be compacted. Returns the last revision. */
  async recordHistory(members = this.cluster.members): Promise<number> {
    const leader = await this.cluster.leader();
    const { header } = await until("the revision", () => leader.connection.range("nothing"));
    const revision = Number(header?.revision);
    const [first, ...others] = await Promise.all(
      members.map((member) =>
        until(`the history of ${member.name}`, () =>
          readChanges(member, this.prefix, this.historyRevision + 1, revision),
        ),
      ),
    );
    for (const other of others) {
      must(JSON.stringify(other) === JSON.stringify(first), `S5: members have different histories up to ${revision}`);
    }
    this.history.add(first ?? []);
    this.historyRevision = revision;
    return revision;
  }

  /** Compacts the store up to a recorded revision. */
  async compact(revision: number): Promise<void> {
    must(revision <= this.historyRevision, "the history must be recorded before it is compacted");
    await (await this.cluster.leader()).connection.compact(revision);
  }

  /** L1: every member accepts a write. */
  private async recover(): Promise<void> {
    for (const member of this.cluster.members) {
      try {
        await until(`${member.name} to accept a write`, async () => {
          const key = this.workload.key(`recovered-${member.name}`);
          const outcome = await this.workload.put(member, key, { timeoutMs: WRITE_TIMEOUT_MS });
          return outcome.kind === "ok";
        });
      } catch (error) {
        throw new Violation(`${(error as Error).message}; ${await this.cluster.describe()}`);
      }
    }
    if (this.healedAt !== undefined) this.recoveredMs = performance.now() - this.healedAt;
  }

  /** Stops the load and checks all guarantees. */
  async finish(): Promise<Result> {
    await this.recover();
    await this.workload.stop();
    await this.leases.stop();
    const revision = await this.recordHistory();
    const lastChange = this.history.changes.at(-1)?.revision ?? 0;
    await until("all watchers to catch up", () => this.watchers.every((watcher) => watcher.revision >= lastChange));
    await this.stop();
    const hashes = await Promise.all(
      this.cluster.members.map(async (member) => (await member.connection.hash(revision)).hash),
    );
    this.expect(new Set(hashes).size === 1, `S5: hashes differ at revision ${revision}: ${hashes.join(" ")}`);
    this.leaders();
    this.checkTerms();
    this.checkLogs();
    const { changes } = this.history;
    for (const watcher of this.watchers) this.violations.push(...watcher.check(changes, revision));
    this.violations.push(...this.leases.check(this.watchers.flatMap((watcher) => watcher.deletions())));
    const result = checkHistory(this.workload.ops, this.history);
    const watched = this.watchers.reduce((sum, { resumed }) => sum + resumed, 0);
    return {
      ...result,
      violations: [...this.violations, ...result.violations],
      proofs: this.proofs,
      notes: this.notes,
      recoveredMs: this.recoveredMs,
      longestGapMs: this.workload.longestGapMs,
      watched,
    };
  }

  /** Stops the load. Idempotent. */
  async stop(): Promise<void> {
    await Promise.all([this.workload.stop(), this.leases.stop(), ...this.watchers.map((watcher) => watcher.stop())]);
  }

  /** S6: checks that no member restarts with a term lower than the last one in which it voted. */
  private checkTerms(): void {
    for (const member of this.cluster.members) {
      let term = 0;
      for (const line of this.logOf(member)) {
        const logged = Number(line["term"] ?? 0);
        // A member that rejoined without its data has a new id.
        if (line.msg === "joining") term = 0;
        if (line.msg === "log recovered") {
          this.expect(logged >= term, `S6: ${member.name} restarted in term ${logged} after term ${term}`);
        }
        // A leader has voted in its term. Followers may not have persisted the term yet.
        if (line.msg === "leader elected" && line["role"] === "leader") term = Math.max(term, logged);
      }
    }
  }

  private checkLogs(): void {
    for (const member of this.cluster.members) {
      const bad = this.logOf(member).find(
        ({ text, level }) => (level === "error" || level === "none") && NEVER.test(text),
      );
      this.expect(bad === undefined, `${member.name} logged: ${bad?.text.slice(0, 400)}`);
    }
  }
}
