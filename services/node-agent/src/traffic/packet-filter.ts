import { type Node, type Pod, type Service, internalIpv4, parseIpv4 } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import type { ClusterSettings } from "@trireme/contracts";
import {
  FirewallSync,
  ALLOW_LIST_FILES,
  type MachineList,
  type NodeTraffic,
  PORTS,
  type RulesetChange,
  RulesetMonitor,
  isDamaged,
  machineList,
  runTool,
} from "@trireme/machine";
import { StateFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { LiveConfig } from "../cluster/live-config.ts";
import type { RuntimeIndex } from "../runtime/runtime-index.ts";
import type { PolicyEnforcer } from "./policy/enforcer.ts";
import { POLICY_TABLE } from "./policy/render.ts";
import { TABLE as PROXY_TABLE } from "./proxy/render.ts";
import { type BridgePorts, PORTS_TABLE } from "./network/bridge-ports.ts";
import { DNS_TABLE, limitDnsQueries } from "./network/dns-limit.ts";
import type { Network } from "./network.ts";
import { PORTMAP_TABLE, restoreHostPorts } from "./network/portmap.ts";
import { publishedPorts } from "./network/published-ports.ts";
import { TUNNEL_TABLE } from "./network/tunnel-filter.ts";

const API_PORTS = [PORTS.https, PORTS.grpc].map((port) => ({ protocol: "tcp", port }) as const);

export interface PacketFilterOptions {
  readonly dir: string;
  readonly address: string;
  readonly informers: {
    readonly nodes: Pick<Informer<Node>, "hasSynced" | "list" | "onChange" | "synced">;
    readonly pods: Informer<Pod>;
    readonly services: Informer<Service>;
  };
  readonly settings: Pick<LiveConfig<ClusterSettings>, "current" | "onChange">;
  readonly policies: Pick<PolicyEnforcer, "repair">;
  readonly ports: Pick<BridgePorts, "repair">;
  readonly network: Pick<Network, "repairServices" | "repairTunnel">;
  readonly index: Pick<RuntimeIndex, "readPod">;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A set of rules that can be restored. */
interface Rules {
  readonly subject: string;
  readonly tables: readonly string[];
  /** Returns false if there was nothing to restore. */
  readonly repair: () => boolean | Promise<boolean>;
}

/** Shares the node's packet filter with other programs: restores the rules that they remove, and opens their firewalls. */
export class PacketFilter {
  private readonly options: PacketFilterOptions;
  private readonly monitor: RulesetMonitor;
  private readonly firewalls: FirewallSync;
  /** In the order of their repair. Policies come first, so that no Service leads to an unprotected pod. */
  private readonly rules: readonly Rules[];
  private readonly damaged = new Set<Rules>();
  private readonly listFile: StateFile;
  private savedList = "";
  private isRepairing = false;

  constructor(options: PacketFilterOptions) {
    const { clock, dir, index, informers, log, network, policies, ports, warn } = options;
    this.options = options;
    this.listFile = new StateFile(`${dir}/${ALLOW_LIST_FILES.node}`);
    this.monitor = new RulesetMonitor(clock, log);
    this.firewalls = new FirewallSync({
      dir,
      monitor: this.monitor,
      node: { machines: () => this.machines(), traffic: () => this.traffic() },
      onFailed: (message) => warn("FirewallNotUpdated", `${message}; run \`tri doctor\` on the node`),
      clock,
      log,
    });
    this.rules = [
      {
        subject: "NetworkPolicies",
        tables: [`ip ${POLICY_TABLE}`, `ip6 ${POLICY_TABLE}`],
        repair: () => policies.repair(),
      },
      { subject: "the tunnel", tables: [`ip ${TUNNEL_TABLE}`], repair: () => network.repairTunnel() },
      { subject: "Services", tables: [`ip ${PROXY_TABLE}`], repair: () => network.repairServices() },
      { subject: "the pod bridge", tables: [PORTS_TABLE], repair: () => ports.repair() },
      { subject: "host ports", tables: [PORTMAP_TABLE], repair: () => restoreHostPorts(informers.pods.list(), index) },
      { subject: "DNS", tables: [`ip ${DNS_TABLE}`], repair: () => this.limitDns() },
    ];
  }

  start(): void {
    const { informers, log, settings } = this.options;
    this.monitor.onChange((change) => {
      this.onChange(change).catch((err: unknown) => log.error("failed to check packet filter rules", { err }));
    });
    this.monitor.start();
    this.firewalls.start();
    settings.onChange(() => this.firewalls.requestUpdate());
    // A warning needs the Node.
    void informers.nodes.synced.then(() => this.limitDns());
    for (const informer of [informers.nodes, informers.services]) {
      informer.onChange(() => this.firewalls.requestUpdate());
      void informer.synced.then(() => this.firewalls.requestUpdate());
    }
  }

  stop(): void {
    this.firewalls.stop();
    this.monitor.stop();
  }

  private async limitDns(): Promise<boolean> {
    const address = parseIpv4(this.options.address);
    return address !== undefined && limitDnsQueries(address, this.options.warn);
  }

  /** Returns the current list, and saves it for the DNS server, the monitor and the next boot. */
  private machines(): MachineList | undefined {
    const { informers, log, settings } = this.options;
    if (!informers.nodes.hasSynced) return undefined;
    const addresses = informers.nodes.list().flatMap((node) => internalIpv4(node) ?? []);
    const list = machineList(addresses, settings.current);
    const text = JSON.stringify(list);
    if (text === this.savedList) return list;
    this.savedList = text;
    this.listFile.save(text).catch((err: unknown) => {
      this.savedList = "";
      log.warn("failed to save the list of nodes", { err });
    });
    return list;
  }

  private traffic(): NodeTraffic | undefined {
    const { nodes, services } = this.options.informers;
    if (!nodes.hasSynced || !services.hasSynced) return undefined;
    const { listeners, published } = publishedPorts(services.list());
    const publishesApi = this.options.settings.current["network.virtual-ip-api"] === "published";
    return {
      // Only translated connections match, so this opens the API at the virtual IP and at no address of a machine.
      published: [...published, ...(publishesApi ? API_PORTS : [])],
      listeners,
    };
  }

  private async onChange(change: RulesetChange | undefined): Promise<void> {
    // After lost events, replace only missing tables. Replacing a large one could overflow the monitor again.
    const listed = change === undefined ? await runTool("nft", ["list", "tables"]) : "";
    const isLost = (table: string): boolean =>
      change === undefined ? !listed.includes(`table ${table}\n`) : isDamaged(change, table);
    for (const rules of this.rules) if (rules.tables.some(isLost)) this.damaged.add(rules);
    if (this.isRepairing) return;
    this.isRepairing = true;
    while (this.damaged.size > 0) await this.repair();
    this.isRepairing = false;
  }

  private async repair(): Promise<void> {
    const { log, warn } = this.options;
    const restored: string[] = [];
    for (const rules of this.rules) {
      if (!this.damaged.delete(rules)) continue;
      try {
        if (await rules.repair()) restored.push(rules.subject);
      } catch (err) {
        log.error("failed to restore packet filter rules", { rules: rules.subject, err });
        warn("RulesNotRestored", `Failed to restore the packet filter rules of ${rules.subject}; see the agent's log`);
      }
    }
    if (restored.length === 0) return;
    log.warn("packet filter rules restored", { rules: restored });
    warn(
      "RulesRestored",
      `Another process removed or replaced packet filter rules. Restored those of ${restored.join(", ")}`,
    );
  }
}
