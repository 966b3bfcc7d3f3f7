import type { FSWatcher } from "node:fs";
import { parseIpv4, parseIpv4Cidr } from "@trireme/api";
import { type Clock, backoffDelay, errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { readHostFile } from "../files.ts";
import type { HostFile } from "../host-file.ts";
import { PORTS, isNode } from "../machine.ts";
import { runTool } from "../tool.ts";
import { filtersOf } from "./chains.ts";
import { FIREWALLD_TABLE, openFirewalld, usesFirewalld } from "./firewalld.ts";
import { isForeignTable, legacyTools, listIptables, openTables, readRuleset } from "./firewalls.ts";
import { type ClusterTraffic, MARK_TABLE, renderMarks } from "./marks.ts";
import { type MachineList, type AllowList, readAllowList, watchAllowList } from "./allow-list.ts";
import { PERIMETER_TABLE, type Perimeter, renderPerimeter } from "./perimeter.ts";
import { type RulesetChange, type RulesetMonitor, isDamaged } from "./ruleset-monitor.ts";
import { readUplinks } from "./uplinks.ts";

/** Debounce delay. Firewalls load their rules in several transactions. */
const SETTLE_MS = 50;
const RETRY_BACKOFF = { baseMs: 250, maxMs: 30_000 };
/** Legacy iptables has no events. While it is unused, a check reads two files in /proc and starts no process. */
const LEGACY_POLL_MS = 2000;
/** Node has no events for interfaces and addresses. An update without a change starts no process. */
const RESYNC_MS = 10_000;

/** What a node knows in addition to the files in its data directory. */
export type NodeTraffic = Pick<ClusterTraffic, "published" | "listeners">;

/** The input with which the two tables and firewalld were last updated. */
interface Applied {
  perimeter?: string;
  marks?: string;
  firewalld?: string;
}

const NO_NODE: NodeTraffic = { published: [], listeners: [] };

export interface FirewallSyncOptions {
  /** The machine's data directory. Nothing is changed unless it has a host file. */
  readonly dir: string;
  readonly monitor: Pick<RulesetMonitor, "onChange">;
  /** Set on a node. Both functions return undefined until its informers have synced. */
  readonly node?: {
    readonly machines: () => MachineList | undefined;
    readonly traffic: () => NodeTraffic | undefined;
  };
  /** Called when an update fails for a second time in a row. */
  readonly onFailed?: (message: string) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Keeps a machine closed to non-members, and its other firewalls open for the cluster's traffic. One process per machine
 * runs it: the agent, or the supervisor of a server that is not a node.
 */
export class FirewallSync {
  private readonly options: FirewallSyncOptions;
  private readonly applied: Applied = {};
  /** The input of the last update, and whether it found a firewall. Undefined once the ruleset has changed. */
  private last: { readonly input: string; readonly hasFirewall: boolean } | undefined;
  private changes = 0;
  private legacyRules = "";
  private failures = 0;
  private isScheduled = false;
  private stopped = false;
  private running = Promise.resolve();
  private watcher: FSWatcher | undefined;
  private cancelUpdate: (() => void) | undefined;
  private cancelPoll: (() => void) | undefined;

  constructor(options: FirewallSyncOptions) {
    this.options = options;
  }

  start(): void {
    const { dir, log, monitor } = this.options;
    if (readHostFile(dir) === undefined) return;
    monitor.onChange((change) => this.onRulesetChange(change));
    this.watcher = watchAllowList(dir, () => this.requestUpdate());
    this.watcher.on("error", (err) => log.warn("failed to watch the list of machines", { err }));
    this.schedule(0);
    void this.pollLegacy();
  }

  /** Stops syncing and leaves the rules in place. */
  stop(): void {
    this.stopped = true;
    this.watcher?.close();
    this.cancelUpdate?.();
    this.cancelPoll?.();
  }

  /** Updates the rules if the cluster's machines or published ports have changed. */
  requestUpdate(): void {
    if (this.watcher !== undefined) this.schedule(SETTLE_MS);
  }

  private onRulesetChange(change: RulesetChange | undefined): void {
    const lostMarks = change === undefined || isDamaged(change, MARK_TABLE);
    if (lostMarks) delete this.applied.marks;
    const lostPerimeter = change === undefined || isDamaged(change, PERIMETER_TABLE);
    if (lostPerimeter) delete this.applied.perimeter;
    if (
      lostMarks ||
      lostPerimeter ||
      [...change.tables].some((table) => isForeignTable(table) || table === FIREWALLD_TABLE)
    ) {
      this.invalidate();
    }
  }

  private invalidate(): void {
    this.last = undefined;
    this.changes += 1;
    this.schedule(SETTLE_MS);
  }

  private async pollLegacy(): Promise<void> {
    const { clock, log } = this.options;
    try {
      // Comments contain the time, and chains their counters.
      const rules = (await Promise.all(legacyTools().map(listIptables))).join("").replace(/^#.*|\[\d+:\d+\]/gm, "");
      if (rules !== this.legacyRules) this.invalidate();
      this.legacyRules = rules;
    } catch (err) {
      log.debug("failed to list legacy iptables rules", { err });
    }
    if (!this.stopped) this.cancelPoll = clock.after(LEGACY_POLL_MS, () => void this.pollLegacy());
  }

  /** Schedules an update after the running one. It replaces a pending retry. */
  private schedule(delayMs: number): void {
    if (this.isScheduled || this.stopped) return;
    this.isScheduled = true;
    this.cancelUpdate?.();
    this.cancelUpdate = this.options.clock.after(delayMs, () => {
      this.running = this.running.then(() => this.sync());
    });
  }

  private async sync(): Promise<void> {
    const { clock, log, onFailed } = this.options;
    this.isScheduled = false;
    try {
      await this.update();
      this.failures = 0;
      if (!this.isScheduled && !this.stopped) this.cancelUpdate = clock.after(RESYNC_MS, () => this.schedule(0));
    } catch (error) {
      // A single failure is usually a race with a firewall that is loading its rules.
      if (++this.failures === 2) {
        log.error("failed to update firewall", { err: error });
        onFailed?.(errorFrom(error).message);
      }
      if (this.isScheduled || this.stopped) return;
      const backoffMs = backoffDelay(RETRY_BACKOFF, this.failures - 1);
      this.cancelUpdate = clock.after(backoffMs, () => this.schedule(0));
    }
  }

  private async update(): Promise<void> {
    const { dir, node } = this.options;
    const file = readHostFile(dir)!;
    const allowed = readAllowList(dir, node?.machines());
    try {
      await this.updatePerimeter(file, allowed);
    } finally {
      if (this.last?.hasFirewall !== false) await this.updateFirewalls(file, allowed);
    }
  }

  private async updatePerimeter(file: HostFile, allowed: AllowList): Promise<void> {
    const { changes } = this;
    const publishesApi = () => this.options.node?.traffic()?.published.some(({ port }) => port === PORTS.https);
    // firewalld accepts all translated connections, so it would not apply its zones to the API at the virtual IP.
    const commands = renderPerimeter(perimeterOf(file, allowed, usesFirewalld() && publishesApi() !== true));
    if (commands === this.applied.perimeter) return;
    delete this.applied.perimeter;
    await runTool("nft", ["-f", "-"], commands);
    // A flush during the command may have removed the new table.
    if (changes === this.changes) this.applied.perimeter = commands;
  }

  private async updateFirewalls(file: HostFile, allowed: AllowList): Promise<void> {
    const { log, node } = this.options;
    const { changes } = this;
    const known = node === undefined ? NO_NODE : node.traffic();
    const traffic = trafficOf(file, allowed, known ?? NO_NODE);
    const input = JSON.stringify([traffic, known === undefined]);
    if (input === this.last?.input) return;
    this.last = undefined;
    const opened = await openFirewalls(traffic, known !== undefined, this.applied);
    if (changes === this.changes) this.last = { input, hasFirewall: opened !== undefined };
    if (opened?.length) log.info("firewall opened for the cluster's traffic", { firewalls: opened });
  }
}

/** Loads the perimeter for `file`. A machine does this before any of its processes listens. Needs root and nft. */
export async function applyPerimeter(dir: string, file: HostFile): Promise<void> {
  await runTool("nft", ["-f", "-"], renderPerimeter(perimeterOf(file, readAllowList(dir), usesFirewalld())));
}

/** Opens the firewalls once, for a server whose store must be reachable before its control plane starts. */
export async function openFirewallsOnce(dir: string): Promise<void> {
  await openFirewalls(trafficOf(readHostFile(dir)!, readAllowList(dir), NO_NODE), true, {});
}

/**
 * Returns the names of the firewalls that were opened, or undefined if there is none. Updates `applied`. Unless
 * `traffic` is complete, it does not replace the rules of a previous process, which would close published ports.
 */
async function openFirewalls(
  traffic: ClusterTraffic,
  isComplete: boolean,
  applied: Applied,
): Promise<string[] | undefined> {
  const { hasFirewalld, hasMarks, tables } = await readRuleset();
  const needsMarks = hasMarks || tables.some((table) => filtersOf(table).length > 0);
  if (!needsMarks && !hasFirewalld) return undefined;
  const marks = renderMarks(traffic);
  if (needsMarks && (!hasMarks || (isComplete && applied.marks !== marks))) {
    await runTool("nft", ["-f", "-"], marks);
    applied.marks = marks;
  }
  const opened = await openTables(tables);
  const policies = JSON.stringify([traffic.machines, traffic.listeners]);
  if (!hasFirewalld || !isComplete || applied.firewalld === policies) return opened;
  await openFirewalld(traffic);
  const isFirst = applied.firewalld === undefined;
  applied.firewalld = policies;
  return isFirst ? [...opened, "firewalld"] : opened;
}

function trafficOf(file: HostFile, { machines, podCidr }: AllowList, node: NodeTraffic): ClusterTraffic {
  return { podCidr, serviceCidr: parseIpv4Cidr(file.serviceCidr)!, machines, ...node };
}

function perimeterOf(file: HostFile, allowed: AllowList, closesTranslatedApi: boolean): Perimeter {
  return {
    address: parseIpv4(file.address)!,
    isServer: file.role === "server",
    isNode: isNode(file),
    serviceCidr: parseIpv4Cidr(file.serviceCidr)!,
    allowed,
    ...readUplinks(file.address),
    isJoining: file.phase === "admitted",
    closesTranslatedApi,
  };
}
