/**
 * Keeps the last quarter of the kernel's connection table from the namespace that is filling it.
 *
 * The agent counts the entries itself. nftables' `ct count` omits those in TIME_WAIT, and searches a list of all
 * connections of a key for new ones, which takes milliseconds.
 */
import { readFileSync } from "node:fs";
import type { Ipv4, Pod } from "@trireme/api";
import { type Clock, untilNextPeriod } from "@trireme/base";
import { runTool } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import { renderReplacement } from "./nft-table.ts";

/** The nftables table that drops new connections. It exists only once a namespace has been limited. */
const TABLE = "trireme-conntrack";
/** While less than this part of the table is free, a namespace with a larger part is limited. */
const RESERVE = 1 / 4;
/** A check reads two files in /proc, at the tick of the node's status check. */
const CHECK_MS = 1000;
/** Pause after listing the entries, which takes about a second for 200,000. */
const RECOUNT_MS = 3000;
const LIST_TIMEOUT_MS = 20_000;
/** A limit expires, so that it does not outlast a stopped agent. */
const EXPIRY = "30s";

export interface ConntrackSharesOptions {
  /** Returns the project in whose shares a namespace counts. */
  readonly projectOf?: (namespace: string) => string;
  /** Returns the pod that has, or last had, each address of this node. */
  readonly pods: () => ReadonlyMap<Ipv4, Pod>;
  /** The size of the table. Default: `nf_conntrack_max`. */
  readonly capacity?: number;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Drops the new connections of a namespace's pods while they have too many entries in a nearly full table. */
export class ConntrackShares {
  private readonly options: ConntrackSharesOptions;
  private limited: readonly string[] = [];
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: ConntrackSharesOptions) {
    this.options = options;
  }

  /** Resolves after the first check. */
  async start(): Promise<void> {
    const { clock, log } = this.options;
    const isCalm = await this.check().catch((err: unknown) => log.error("failed to check connection table", { err }));
    const delayMs = isCalm === true ? untilNextPeriod(clock, CHECK_MS) : RECOUNT_MS;
    if (!this.stopped) this.cancel = clock.after(delayMs, () => void this.start());
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  /** Returns whether the table has room. */
  private async check(): Promise<boolean> {
    const { capacity = readSysctl("max"), log, pods, projectOf = (name) => name, warn } = this.options;
    const reserve = capacity * RESERVE;
    // The capacity 0 means no limit.
    const hasRoom = capacity === 0 || capacity - readSysctl("count") >= reserve;
    const ownerOf = ({ metadata }: Pod): string => projectOf(metadata.namespace!);
    const counts = hasRoom ? [] : [...(await countEntries(pods(), ownerOf))].filter(([, count]) => count > reserve);
    const limited = counts.map(([namespace]) => namespace);
    if (limited.length + this.limited.length === 0) return hasRoom;
    const addresses = [...pods()].flatMap(([ip, pod]) => (limited.includes(ownerOf(pod)) ? [ip] : []));
    await runTool("nft", ["-f", "-"], renderLimit(addresses));
    for (const [namespace, entries] of counts.filter(([one]) => !this.limited.includes(one))) {
      log.warn("connection table nearly full, dropping new connections", { namespace, entries, capacity });
      warn(
        "ConnectionsLimited",
        `The connection table is nearly full, so new connections from pods of the namespace ${namespace} are dropped. ` +
          "Reuse or close its connections, or raise the sysctl net.netfilter.nf_conntrack_max",
      );
    }
    this.limited = limited;
    return hasRoom;
  }
}

/** Returns 0 until the kernel has loaded conntrack. */
function readSysctl(name: "max" | "count"): number {
  try {
    return Number(readFileSync(`/proc/sys/net/netfilter/nf_conntrack_${name}`, "utf8"));
  } catch {
    return 0;
  }
}

/** Counts by project the entries of the connections that pods have opened. The list is too long to keep. */
async function countEntries(
  pods: ReadonlyMap<string, Pod>,
  ownerOf: (pod: Pod) => string,
): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  const onLine = (line: string): void => {
    // The first source is that of the original direction.
    const pod = pods.get(/ src=(\S+)/.exec(line)?.[1] ?? "");
    const namespace = pod && ownerOf(pod);
    if (namespace !== undefined) counts.set(namespace, (counts.get(namespace) ?? 0) + 1);
  };
  await runProgram(["conntrack", "-L", "-f", "ipv4"], { onLine, timeout: LIST_TIMEOUT_MS });
  return counts;
}

/** Renders the transaction that drops the packets from these addresses that would add an entry. Pure. */
function renderLimit(addresses: readonly Ipv4[]): string {
  const set = { kind: "set", definition: `type ipv4_addr; timeout ${EXPIRY};`, elements: new Set(addresses) } as const;
  // `ct state new` would also match open UDP flows that get no replies.
  const rules = ["ip saddr @limited ct status & confirmed == 0 counter drop"];
  const chain = { hook: "type filter hook prerouting priority mangle", rules };
  return renderReplacement(TABLE, { sets: new Map([["limited", set]]), chains: new Map([["prerouting", chain]]) });
}
