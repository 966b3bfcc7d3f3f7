import { createInterface } from "node:readline";
import { type Clock, backoffDelay } from "@trireme/base";
import { startProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

/** Restart backoff. It resets once the monitor has run for the longest delay. */
const RESTART_BACKOFF = { baseMs: 100, maxMs: 30_000 };
/** `nft monitor` grows with each transaction, by 6 MB in a thousand releases, so it is replaced after this many. */
export const MAX_TRANSACTIONS = 1_000;
const EVENT = /^(add|delete) (table|chain|rule) (\S+ \S+)(?: (\S+))?/;

/** The effect of one nftables transaction. Tables are named `FAMILY NAME`, chains `FAMILY TABLE NAME`. */
export interface RulesetChange {
  /** Tables in which chains or rules changed. Changes of set elements are ignored. */
  readonly tables: ReadonlySet<string>;
  /** Tables that were deleted and not created again. */
  readonly deleted: ReadonlySet<string>;
  /** Chains that remain, and lost rules without getting new ones. */
  readonly shrunk: ReadonlySet<string>;
}

/** Collects the lines of `nft monitor` that belong to one transaction. Pure. */
export class Transaction implements RulesetChange {
  readonly tables = new Set<string>();
  readonly deleted = new Set<string>();
  readonly shrunk = new Set<string>();

  add(line: string): void {
    const [, verb, kind, table, chain] = EVENT.exec(line) ?? [];
    if (table === undefined) return;
    this.tables.add(table);
    if (kind === "table") this.deleted[verb === "add" ? "delete" : "add"](table);
    else this.shrunk[kind === "rule" && verb === "delete" ? "add" : "delete"](`${table} ${chain}`);
  }
}

/**
 * Whether another process has damaged one of Trireme's tables. Trireme itself changes one table per transaction and
 * refills each chain that it flushes. Several tables change when a saved ruleset is loaded, whose copy of the table is
 * stale. The monitor's pid does not identify the writer, because it is not translated to the pid namespace. Pure.
 */
export function isDamaged({ deleted, shrunk, tables }: RulesetChange, table: string): boolean {
  if (!tables.has(table)) return false;
  return tables.size > 1 || deleted.has(table) || [...shrunk].some((chain) => chain.startsWith(`${table} `));
}

/** Called after each transaction, and with undefined if events were lost. */
export type RulesetListener = (change: RulesetChange | undefined) => void;

/** Watches the nftables ruleset of this network namespace with `nft monitor`. */
export class RulesetMonitor {
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly listeners: RulesetListener[] = [];
  private restarts = 0;
  private stopped = false;
  private end: () => void = () => undefined;

  constructor(clock: Clock, log: Logger) {
    this.clock = clock;
    this.log = log;
  }

  onChange(listener: RulesetListener): void {
    this.listeners.push(listener);
  }

  start(): void {
    const { clock, log } = this;
    const startedAt = clock.monotonic();
    const child = startProgram(["nft", "monitor"], { endsWithParent: true, stdio: ["ignore", "pipe", "ignore"] });
    let transaction = new Transaction();
    let transactions = 0;
    let err: unknown;
    createInterface({ input: child.stdout }).on("line", (line) => {
      if (!line.startsWith("#")) return transaction.add(line);
      // The only other comment reports an overflow of the kernel's queue.
      this.notify(line.startsWith("# new generation") ? transaction : undefined);
      transaction = new Transaction();
      if (++transactions === MAX_TRANSACTIONS) child.kill();
    });
    child.once("error", (error) => (err = error));
    child.once("close", (code, signal) => {
      if (this.stopped) return;
      if (clock.monotonic() - startedAt > RESTART_BACKOFF.maxMs) this.restarts = 0;
      if (!child.killed) log.warn("ruleset monitor exited, restarting", { err, code, signal });
      this.end = clock.after(backoffDelay(RESTART_BACKOFF, this.restarts++), () => {
        this.start();
        this.notify(undefined);
      });
    });
    this.end = () => void child.kill();
  }

  stop(): void {
    this.stopped = true;
    this.end();
  }

  private notify(change: RulesetChange | undefined): void {
    for (const listener of this.listeners) listener(change);
  }
}
