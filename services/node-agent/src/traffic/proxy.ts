import type { EndpointSlice, Ipv4, Service } from "@trireme/api";
import { type Clock, sleepOn } from "@trireme/base";
import type { EventRecorder } from "@trireme/controller";
import { runTool, setSysctls, tryTool } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import type { Drainer } from "./drain/drainer.ts";
import type { IngressProxy } from "./ingress/ingress-proxy.ts";
import type { AgentMetrics } from "../metrics.ts";
import type { Front } from "./network/half-open.ts";
import { type NftTable, PartedTable, renderChanges, renderReplacement } from "./network/nft-table.ts";
import { hasClients, keepClients } from "./proxy/affinity.ts";
import { AcceptedRules, onlyRules } from "./proxy/accepted-rules.ts";
import { FaultEvents } from "./proxy/fault.ts";
import { type HealthByPort, serviceHealth } from "./proxy/health-checks.ts";
import type { NodeNetwork } from "./proxy/node-network.ts";
import { RELEASED_SET, TABLE, baseTable, proxyTable, serviceTable } from "./proxy/render.ts";
import { RuleCache, type RuleGroups } from "./proxy/rule-cache.ts";
import type { PortRule } from "./proxy/service-rules.ts";
import { StaleFlowQueue, primaryFronts } from "./proxy/stale-flows.ts";

/**
 * Minimum interval between updates: GAP_FACTOR times the last update's duration, clamped to these bounds. This batches
 * bursts of endpoint changes, more so on a busy machine.
 */
const GAP_MS = 50;
const GAP_FACTOR = 2;
const MAX_GAP_MS = 500;
/** Interval for checking that the rules exist, in case the ruleset monitor has missed their removal. */
const REFRESH_MS = 30_000;
const RETRY_MS = 1000;
/** How long an update waits for the deletion of stale UDP flows. That of many Services must not delay new endpoints. */
const FLOWS_WAIT_MS = 100;
/** How long new connections to a released virtual IP wait at most. Its next holder is due after about a second. */
const RELEASE_SECONDS = 3;
/** Maximum number of Services in one log entry. */
const MAX_LOGGED = 20;

/**
 * An unanswered SYN leaves a conntrack entry that sends later connections from the same source port to the same
 * endpoint, even after its removal. By default the entry lasts 120 s. A retransmitted SYN recreates an expired one.
 */
const CONNTRACK_SYSCTLS = { "net.netfilter.nf_conntrack_tcp_timeout_syn_sent": "5" };

export interface ServiceProxyOptions {
  /** Name of this node. */
  readonly node: string;
  readonly services: { list(): readonly Service[] };
  readonly slices: { list(): readonly EndpointSlice[] };
  readonly network: () => NodeNetwork;
  /** The ingress proxy, which receives the same endpoint updates. */
  readonly ingress: Pick<IngressProxy, "applyEndpoints">;
  /** Receives the responses for health checks after each update of the rules. */
  readonly onHealth?: (health: HealthByPort) => void;
  /** Receives the Services of databases whose rules have changed, once new connections reach their primaries. */
  readonly onPrimaries?: (fronts: ReadonlyMap<string, Front>) => void;
  /** Notified once EndpointSlices have been applied to both nftables and the ingress proxy. */
  readonly drainer: Pick<Drainer, "applied">;
  /** Records Warning events for objects with invalid fields. */
  readonly events: Pick<EventRecorder, "warning">;
  readonly metrics: Pick<AgentMetrics, "proxySync">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Keeps the nftables rules of this network namespace in sync with Services and EndpointSlices. */
export class ServiceProxy {
  private readonly options: ServiceProxyOptions;
  private readonly faults: FaultEvents;
  private readonly accepted = new AcceptedRules();
  private readonly flows = new StaleFlowQueue();
  private readonly cache = new RuleCache();
  /** The rules in the kernel. */
  private groups: RuleGroups = new Map();
  private readonly table = new PartedTable();
  private readonly parts = new WeakMap<readonly PortRule[], NftTable>();
  private base: { readonly network: string; readonly table: NftTable } | undefined;
  /** Whether the table is known to be installed. If false, the next update replaces the whole table. */
  private isApplied = false;
  /** Whether another process has damaged the table since the start of the last update. */
  private isDamaged = false;
  private lastAt = Number.NEGATIVE_INFINITY;
  private gap = GAP_MS;
  private isSyncing = false;
  private isDeletingFlows = false;
  private isStale = false;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: ServiceProxyOptions) {
    this.options = options;
    this.faults = new FaultEvents(options.events);
  }

  /** Whether this agent has written the rules to the kernel. */
  get isInstalled(): boolean {
    return this.isApplied;
  }

  /** Updates the rules after an object has changed. */
  requestUpdate(): void {
    if (this.stopped || this.isStale) return;
    this.isStale = true;
    if (!this.isSyncing) this.schedule(Math.max(0, this.gap - (this.options.clock.monotonic() - this.lastAt)));
  }

  /** Replaces the table at once. Returns false if it has not been installed yet. */
  repair(): boolean {
    if (this.base === undefined) return false;
    this.isDamaged = true;
    this.isStale = true;
    if (!this.isSyncing) this.schedule(0);
    return true;
  }

  /**
   * Makes new connections to the virtual IP wait for its next holder. Neighbours send them here until that node has
   * announced the address, and it resets those that are still open then, since it lacks their translations.
   */
  async deferConnections(ip: Ipv4): Promise<void> {
    const command = `add element ip ${TABLE} ${RELEASED_SET} { ${ip} timeout ${RELEASE_SECONDS}s }\n`;
    await runTool("nft", ["-f", "-"], command).catch((err: unknown) => {
      this.options.log.warn("failed to defer connections to the released address", { ip, err });
    });
  }

  /** Stops syncing. Leaves the rules in place so that Services keep working while the agent is down. */
  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  private schedule(delay: number): void {
    this.cancel?.();
    this.cancel = this.stopped
      ? undefined
      : this.options.clock.after(this.isDamaged ? 0 : delay, () => void this.sync(delay === REFRESH_MS));
  }

  private async sync(verify: boolean): Promise<void> {
    if (this.isSyncing) return;
    const { clock, drainer, ingress, log, node, services, slices } = this.options;
    this.isSyncing = true;
    this.isStale = false;
    this.lastAt = clock.monotonic();
    if (this.isDamaged) this.isApplied = false;
    this.isDamaged = false;
    try {
      const list = slices.list();
      const network = this.options.network();
      const groups = this.cache.update(services.list(), list, node, network, this.faults.report);
      if (verify && !(await tryTool("nft", ["list", "chain", "ip", TABLE, "services"]))) this.isApplied = false;
      await this.apply(this.accepted.knownGroups(groups), network);
      if (!this.flows.isEmpty) await Promise.race([this.deleteFlows(), sleepOn(clock, FLOWS_WAIT_MS)]);
      this.options.onHealth?.(serviceHealth(services.list(), [...this.groups.values()].flat()));
      this.faults.flush();
      await ingress.applyEndpoints(list);
      drainer.applied(list);
      this.schedule(this.isStale ? this.gap : REFRESH_MS);
    } catch (error) {
      log.error("failed to apply service rules", { err: error });
      this.schedule(RETRY_MS);
    } finally {
      this.isSyncing = false;
    }
  }

  private async deleteFlows(): Promise<void> {
    if (this.isDeletingFlows) return;
    this.isDeletingFlows = true;
    while (!this.flows.isEmpty && !this.stopped) {
      for (const filter of this.flows.take()) await tryTool("conntrack", ["-D", "-p", "udp", ...filter]);
    }
    this.isDeletingFlows = false;
  }

  private async apply(groups: RuleGroups, network: NodeNetwork): Promise<void> {
    const { clock, log, metrics } = this.options;
    const { after, before } = this.table.update(this.partsOf(groups, network));
    const changes = this.isApplied ? renderChanges(TABLE, before, after) : undefined;
    if (changes === "") {
      this.groups = groups;
      return;
    }
    const accepted =
      changes !== undefined && (await this.update(changes)) ? groups : await this.replace(groups, network);
    const removed = differentRules(this.groups, accepted);
    const added = differentRules(accepted, this.groups);
    this.groups = accepted;
    this.options.onPrimaries?.(primaryFronts(added, network));
    const dropped = this.flows.add(removed, added);
    if (dropped > 0) log.warn("too many stale UDP flows, skipping some services", { services: dropped });
    const elapsed = clock.monotonic() - this.lastAt;
    this.gap = Math.min(MAX_GAP_MS, Math.max(GAP_MS, elapsed * GAP_FACTOR));
    metrics.proxySync(elapsed / 1000);
  }

  /** Returns the parts of the table, reusing the cached part for each unchanged group. */
  private partsOf(groups: RuleGroups, network: NodeNetwork): ReadonlyMap<string, NftTable> {
    const text = JSON.stringify(network);
    if (this.base?.network !== text) this.base = { network: text, table: baseTable(network) };
    const parts = new Map([["base", this.base.table]]);
    for (const [key, rules] of groups) {
      const part = this.parts.get(rules) ?? serviceTable(rules);
      this.parts.set(rules, part);
      parts.set(`services ${key}`, part);
    }
    return parts;
  }

  /** Applies an incremental update. Returns false if nft rejects it, e.g. because another process changed the table. */
  private async update(changes: string): Promise<boolean> {
    try {
      await runTool("nft", ["-f", "-"], changes);
      return true;
    } catch (error) {
      this.options.log.warn("failed to update service rules, replacing them", { err: error });
      return false;
    }
  }

  /** Replaces the whole table and returns the rules that nft accepted. */
  private async replace(groups: RuleGroups, network: NodeNetwork): Promise<RuleGroups> {
    this.isApplied = false;
    const rules = [...groups.values()].flat();
    const clients = await clientsOf(rules);
    let accepted = groups;
    try {
      await runTool("nft", ["-f", "-"], renderReplacement(TABLE, this.table.table) + clients);
    } catch (error) {
      accepted = onlyRules(groups, await this.withoutRejected(rules, network, error));
      this.table.update(this.partsOf(accepted, network));
      await runTool("nft", ["-f", "-"], renderReplacement(TABLE, this.table.table));
    }
    // These sysctls exist only once the rules have loaded the conntrack module.
    for (const { message } of setSysctls(CONNTRACK_SYSCTLS).problems)
      this.options.log.warn("failed to set sysctl", { err: message });
    this.isApplied = true;
    return accepted;
  }

  /** Returns the rules that nft accepts. Throws `error` if it rejects even an empty table. */
  private async withoutRejected(all: readonly PortRule[], network: NodeNetwork, error: unknown): Promise<PortRule[]> {
    const { log, services } = this.options;
    const accepts = (some: readonly PortRule[]): Promise<boolean> =>
      tryTool("nft", ["-c", "-f", "-"], renderReplacement(TABLE, proxyTable(some, network)));
    const found = await this.accepted.search(all, accepts);
    if (found === undefined) throw error;
    log.error("nft rejected the rules of some services", { err: error, services: found.rejected.slice(0, MAX_LOGGED) });
    const rejected = new Set(found.rejected);
    for (const service of services.list()) {
      if (!rejected.has(`${service.metadata.namespace}/${service.metadata.name}`)) continue;
      this.faults.report(service, "RulesRefused", "the node's packet filter rejected the rules of this Service");
    }
    return found.rules;
  }
}

/** Returns the rules of the groups that differ from those in `others` or are missing there. */
function differentRules(groups: RuleGroups, others: RuleGroups): PortRule[] {
  return [...groups].flatMap(([key, rules]) => (others.get(key) === rules ? [] : rules));
}

/** Returns the commands that preserve session affinity across a table replacement or an agent restart. */
async function clientsOf(rules: readonly PortRule[]): Promise<string> {
  if (!rules.some(hasClients)) return "";
  // If the table does not exist, there are no affinity entries to preserve.
  const listing = await runTool("nft", ["-j", "list", "table", "ip", TABLE]).catch(() => undefined);
  return listing === undefined ? "" : keepClients(TABLE, listing, rules);
}
