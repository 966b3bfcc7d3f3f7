import { type EndpointSlice, type Service, keyOf } from "@trireme/api";
import type { Report } from "./fault.ts";
import type { NodeNetwork } from "./node-network.ts";
import { type PortRule, outsideAddresses, portRules, slicesByService } from "./service-rules.ts";

/** Service rules by group. An unchanged group keeps its array identity across updates. */
export type RuleGroups = ReadonlyMap<string, readonly PortRule[]>;

/** Group key for all Services with an address or port conflict. Every other Service has its own group. */
const CONFLICTING = "";

interface Entry {
  readonly service: Service;
  /** Addresses and ports that the Service needs exclusively. */
  readonly claims: readonly string[];
  readonly outside: readonly string[];
  slices: readonly EndpointSlice[];
  /** The Service's external addresses that are invalid because they collide with a cluster IP. */
  invalid: string;
  rules: readonly PortRule[] | undefined;
  faults: readonly Parameters<Report>[];
}

const NO_SLICES: readonly EndpointSlice[] = [];

/** Caches rules per Service, so that an update recomputes only the Services that changed. */
export class RuleCache {
  private entries = new Map<string, Entry>();
  private readonly claims = new Counts();
  private readonly clusterIPs = new Counts();
  private network = "";

  /** Returns the rules of all Services, like {@link portRules}. Objects must not be modified in place. */
  update(
    services: readonly Service[],
    slices: readonly EndpointSlice[],
    node: string,
    network: NodeNetwork,
    report: Report,
  ): RuleGroups {
    const text = JSON.stringify(network);
    if (text !== this.network) this.follow([], network);
    this.network = text;
    this.follow(services, network);
    const bySlice = slicesByService(slices);
    const groups = new Map<string, readonly PortRule[]>();
    const conflicting: Service[] = [];
    for (const [key, entry] of this.entries) {
      if (this.claims.duplicates > 0 && entry.claims.some((claim) => this.claims.of(claim) > 1)) {
        conflicting.push(entry.service);
        entry.rules = undefined;
        continue;
      }
      const own = bySlice.get(key) ?? NO_SLICES;
      const invalid = entry.outside.length === 0 ? "" : entry.outside.filter((ip) => this.clusterIPs.has(ip)).join();
      if (entry.rules === undefined || entry.invalid !== invalid || !isSame(entry.slices, own)) {
        const faults: Parameters<Report>[] = [];
        const collect: Report = (...fault) => void faults.push(fault);
        entry.rules = portRules([entry.service], own, node, network, collect, this.clusterIPs);
        Object.assign(entry, { faults, invalid, slices: own });
      }
      for (const fault of entry.faults) report(...fault);
      if (entry.rules.length > 0) groups.set(key, entry.rules);
    }
    if (conflicting.length > 0) {
      groups.set(CONFLICTING, portRules(conflicting, slices, node, network, report, this.clusterIPs));
    }
    return groups;
  }

  /** Replaces the entries of changed Services. */
  private follow(services: readonly Service[], network: NodeNetwork): void {
    const entries = new Map<string, Entry>();
    for (const service of services) {
      const key = keyOf(service);
      const known = this.entries.get(key);
      if (known?.service === service) {
        entries.set(key, known);
        this.entries.delete(key);
        continue;
      }
      const { clusterIP = "" } = service.spec;
      const outside = outsideAddresses(service, network);
      const entry = { service, claims: claimsOf(service, outside), outside, slices: NO_SLICES, invalid: "" };
      entries.set(key, { ...entry, rules: undefined, faults: [] });
      this.clusterIPs.add(clusterIP, 1);
      for (const claim of entry.claims) this.claims.add(claim, 1);
    }
    for (const { claims, service } of this.entries.values()) {
      this.clusterIPs.add(service.spec.clusterIP ?? "", -1);
      for (const claim of claims) this.claims.add(claim, -1);
    }
    this.entries = entries;
  }
}

function claimsOf({ spec }: Service, outside: readonly string[]): string[] {
  const ips = [...new Set([spec.clusterIP ?? "", ...outside])].filter((ip) => ip !== "" && ip !== "None");
  return (spec.ports ?? []).flatMap(({ nodePort, port, protocol = "TCP" }) => [
    ...ips.map((ip) => `${protocol} ${ip}:${port}`),
    ...(nodePort === undefined ? [] : [`${protocol} ${nodePort}`]),
  ]);
}

function isSame(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a === b || (a.length === b.length && a.every((one, index) => one === b[index]));
}

/** A multiset of strings. */
class Counts {
  private readonly counts = new Map<string, number>();
  /** Number of values that occur more than once. */
  duplicates = 0;

  of(text: string): number {
    return this.counts.get(text) ?? 0;
  }

  has(text: string): boolean {
    return this.counts.has(text);
  }

  add(text: string, change: 1 | -1): void {
    const before = this.of(text);
    const after = before + change;
    this.duplicates += Number(after > 1) - Number(before > 1);
    if (after === 0) this.counts.delete(text);
    else this.counts.set(text, after);
  }
}
