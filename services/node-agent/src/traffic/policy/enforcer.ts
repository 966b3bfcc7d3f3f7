import { join } from "node:path";
import type { Ipv4, Namespace, NetworkPolicy, Node, Pod, Service } from "@trireme/api";
import { internalIpv4, parseIpv4, parseIpv4Cidr } from "@trireme/api";
import { type Clock, TriremeError, sleepOn } from "@trireme/base";
import type { Change, Informer } from "@trireme/controller";
import { type ClusterSettings, HTTP_PORT } from "@trireme/contracts";
import { BRIDGE_SYSCTLS, runTool, setSysctls, tryTool } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { forwardedSource, outsiderSource } from "../network/sources.ts";
import { httpPortsOf } from "../proxy/http-ports.ts";
import { LocalPods, type OnAssigned, byAddress, podAddress } from "./local-pods.ts";
import { NODE_CLIENTS, withEnforcedLevels } from "./peers.ts";
import { LOCAL_PODS, NO_RULES, type PolicyRules, policyRules } from "./policy-rules.ts";
import { POLICY_TABLE, renderBase, renderIpv6, renderChanges } from "./render.ts";
import { SavedPolicies } from "./saved-policies.ts";
import { type PolicyState, selects } from "./selection.ts";

/** Minimum interval between updates: GAP_FACTOR times the last update's duration, clamped to these bounds. */
const GAP_MS = 20;
const GAP_FACTOR = 2;
const MAX_GAP_MS = 500;
/** Interval for checking that the rules exist, in case the ruleset monitor has missed their removal. */
const REFRESH_MS = 30_000;
const RETRY_MS = 1000;
/** How long a container waits for the API before the last known policies decide whether it may start. */
const API_WAIT_MS = 3000;
/** How long a container start waits for its pod's rules before it fails and is retried. */
const RULES_WAIT_MS = 10_000;
/** Time for the other nodes to admit an address that this node has received from the API. */
const PEERS_MS = 100;
/** How long the repair of other tables waits for that of the policies. */
const REPAIR_WAIT_MS = 2000;

type Source<T extends Pod | NetworkPolicy | Namespace | Node | Service> = Pick<
  Informer<T>,
  "hasSynced" | "list" | "onChange" | "synced"
>;

export interface PolicyEnforcerOptions {
  readonly dir: string;
  readonly informers: {
    /** The pods on this node. */
    readonly pods: Source<Pod>;
    readonly policies: Source<NetworkPolicy>;
    readonly namespaces: Source<Namespace>;
    readonly nodes: Source<Node>;
    readonly services: Source<Service>;
    /** Returns the cluster-wide pod informer. Not called until a policy exists, since many clusters have none. */
    readonly peers: () => Source<Pod>;
  };
  readonly settings: () => ClusterSettings;
  /** Writes a pod's queued status, which has its address, without a batching delay. */
  readonly publish: (pod: Pod) => void;
  /** Called with a pod's address before its containers start, and with those of the pods that already run. */
  readonly onAssigned?: OnAssigned;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Delays container starts until the pod's NetworkPolicies are enforced. */
export interface PolicyGate {
  /** Resolves once the rules for the pod with this address are in the kernel. Rejects after a timeout. */
  enforced(pod: Pod, address: string): Promise<void>;
}

/** Keeps the nftables rules of this network namespace in sync with NetworkPolicies. */
export class PolicyEnforcer implements PolicyGate {
  private readonly options: PolicyEnforcerOptions;
  private readonly local: LocalPods;
  private readonly saved: SavedPolicies;
  /** Whether the rules come from the saved policies until the caches have synced. */
  private usesSaved = false;
  private peers: Source<Pod> | undefined;
  /** The rules installed in the kernel. If undefined, they are unknown and the next update replaces the table. */
  private applied: PolicyRules | undefined;
  /** UIDs of the pods covered by the last update, keyed by IP. */
  private enforcedPods: ReadonlyMap<Ipv4, string | undefined> = new Map();
  /** Whether another process has damaged the table since the start of the last update. */
  private isDamaged = false;
  private readonly waiting = new Set<() => void>();
  private gap = GAP_MS;
  private lastAt = Number.NEGATIVE_INFINITY;
  private isSyncing = false;
  private isStale = false;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: PolicyEnforcerOptions) {
    this.options = options;
    this.local = new LocalPods(options.onAssigned);
    this.saved = new SavedPolicies(join(options.dir, "policies.json"));
  }

  start(): void {
    const { namespaces, nodes, pods, policies, services } = this.options.informers;
    for (const { synced } of [namespaces, nodes, pods, policies, services])
      void synced.then(() => this.requestUpdate());
    policies.onChange(() => this.requestUpdate());
    namespaces.onChange(() => this.requestUpdate());
    pods.onChange((change) => this.onPod(change));
    services.onChange(({ object, old }) => {
      if ([object, old].some((one) => one?.metadata.annotations?.[HTTP_PORT] !== undefined)) this.requestUpdate();
    });
    nodes.onChange(({ object, old, type }) => {
      if (type === "deleted" || old === undefined || isMoved(old, object)) this.requestUpdate();
    });
  }

  /** Stops syncing. Leaves the rules in place so that policies stay enforced while the agent is down. */
  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  async enforced(pod: Pod, address: string): Promise<void> {
    if (pod.spec.hostNetwork === true) return;
    const ip = parseIpv4(address);
    if (ip === undefined) throw new TriremeError("InternalError", "the pod has no IPv4 address");
    this.local.start(pod, ip);
    const { clock } = this.options;
    const start = clock.monotonic();
    if (!(await this.until(() => this.hasSynced(), API_WAIT_MS))) {
      if (!this.usesSaved && (await this.wasEnforced(pod, ip))) return;
      // The table of an earlier agent protects running pods, which this one has not observed.
      if (this.saved.current !== undefined && !(await hasTable())) this.usesSaved = true;
    }
    this.requestUpdate();
    const isDone = (): boolean =>
      this.hasSynced() ? !this.isSelected(pod) || this.isEnforced(pod, ip) : this.usesSaved && this.isEnforced(pod, ip);
    if (await this.until(isDone, start + RULES_WAIT_MS - clock.monotonic())) return this.announce(pod, ip);
    throw new TriremeError("ServiceUnavailable", "the NetworkPolicies of the pod are not enforced yet");
  }

  /** Returns the pod that has, or last had, each address of this node. */
  localPods(): ReadonlyMap<Ipv4, Pod> {
    return this.local.all();
  }

  /** Replaces the tables at once, and waits for that. Returns false if they have not been installed yet. */
  async repair(): Promise<boolean> {
    if (!this.hasSynced() && !this.usesSaved) return false;
    this.isDamaged = true;
    this.isStale = true;
    if (!this.isSyncing) this.schedule(0);
    await this.until(() => !this.isDamaged && this.applied !== undefined, REPAIR_WAIT_MS);
    return true;
  }

  /**
   * Delays a start until other nodes admit the pod's address: they would drop its first packets. Without the API, the
   * pod starts all the same.
   */
  private async announce(pod: Pod, ip: Ipv4): Promise<void> {
    const { clock, informers, publish } = this.options;
    const { namespace, uid } = pod.metadata;
    const hasPolicies = informers.policies.list().some(({ metadata }) => metadata.namespace === namespace);
    if (!hasPolicies || !this.hasSynced()) return;
    // A pod that no policy selects may still be the client of one on this node.
    await this.until(() => this.isEnforced(pod, ip), API_WAIT_MS);
    const isKnown = (): boolean =>
      this.peers?.list().some((one) => one.metadata.uid === uid && podAddress(one) === ip) ?? false;
    if (informers.nodes.list().length === 1 || podAddress(pod) === ip) return;
    publish(pod);
    if (await this.until(isKnown, API_WAIT_MS)) await sleepOn(clock, PEERS_MS + this.gap);
  }

  private onPod({ object, old, type }: Change<Pod>): void {
    if (type === "deleted" || old === undefined || !isSamePeer(old, object)) this.requestUpdate();
  }

  private hasSynced(): boolean {
    const { namespaces, nodes, pods, policies, services } = this.options.informers;
    if (![namespaces, nodes, pods, policies, services].every((informer) => informer.hasSynced)) return false;
    if (policies.list().length === 0) return true;
    if (this.peers === undefined) {
      this.peers = this.options.informers.peers();
      void this.peers.synced.then(() => this.requestUpdate());
      this.peers.onChange((change) => this.onPod(change));
    }
    return this.peers.hasSynced;
  }

  /** Whether the pod may start without the API: its namespace had no policies, or its rules are already installed. */
  private async wasEnforced(pod: Pod, ip: Ipv4): Promise<boolean> {
    if (!this.saved.mayHavePolicies(pod.metadata.namespace ?? "")) return true;
    return tryTool("nft", ["get", "element", "ip", POLICY_TABLE, LOCAL_PODS, `{ ${ip} . ${ip} }`]);
  }

  private isSelected(pod: Pod): boolean {
    return this.options.informers.policies.list().some((policy) => selects(policy, pod));
  }

  private isEnforced({ metadata }: Pod, ip: Ipv4): boolean {
    return this.enforcedPods.has(ip) && this.enforcedPods.get(ip) === metadata.uid;
  }

  /** Waits until `isMet` returns true, checking after each update. Returns false on timeout. */
  private async until(isMet: () => boolean, timeoutMs: number): Promise<boolean> {
    if (isMet() || timeoutMs <= 0) return isMet();
    return new Promise((resolve) => {
      const finish = (result: boolean): void => {
        this.waiting.delete(check);
        cancel();
        resolve(result);
      };
      const check = (): void => {
        if (isMet()) finish(true);
      };
      const cancel = this.options.clock.after(timeoutMs, () => finish(false));
      this.waiting.add(check);
    });
  }

  requestUpdate(): void {
    if (this.stopped || this.isStale) return;
    this.isStale = true;
    if (!this.isSyncing) this.schedule(Math.max(0, this.gap - (this.options.clock.monotonic() - this.lastAt)));
  }

  private schedule(delay: number): void {
    this.cancel?.();
    this.cancel = this.stopped
      ? undefined
      : this.options.clock.after(this.isDamaged ? 0 : delay, () => void this.sync(delay === REFRESH_MS));
  }

  private async sync(verify: boolean): Promise<void> {
    const { clock, log } = this.options;
    this.isSyncing = true;
    this.isStale = false;
    this.lastAt = clock.monotonic();
    if (this.isDamaged) this.applied = undefined;
    this.isDamaged = false;
    try {
      // Rules built from unsynced caches would block allowed connections.
      if (this.hasSynced()) await this.update(verify);
      else if (this.usesSaved) {
        const local = new Map(this.local.all());
        await this.install({ ...this.saved.current!, local, peers: local }, verify);
      }
      this.gap = Math.min(MAX_GAP_MS, Math.max(GAP_MS, (clock.monotonic() - this.lastAt) * GAP_FACTOR));
      this.schedule(this.isStale ? this.gap : REFRESH_MS);
    } catch (error) {
      this.applied = undefined;
      log.error("failed to apply network policies", { err: error });
      this.schedule(RETRY_MS);
    } finally {
      this.isSyncing = false;
    }
    for (const check of [...this.waiting]) check();
  }

  private async update(verify: boolean): Promise<void> {
    const { namespaces, nodes, pods, policies, services } = this.options.informers;
    this.local.update(pods.list());
    const cluster = {
      policies: policies.list(),
      namespaces: withEnforcedLevels(namespaces.list(), this.options.settings()),
      nodes: nodes.list().flatMap((node) => internalIpv4(node) ?? []),
      aliases: nodes.list().flatMap(aliasesOf),
      podCidrs: nodes.list().flatMap(({ spec }) => parseIpv4Cidr(spec?.podCIDR) ?? []),
    };
    // Local state overrides the API for this node's pods, because it is newer.
    const peers = new Map([...byAddress(this.peers?.list() ?? []), ...this.local.running(pods.list())]);
    this.usesSaved = false;
    const httpPorts = httpPortsOf(services.list());
    await this.install({ ...cluster, httpPorts, peers, local: new Map(this.local.all()) }, verify);
    await this.saved.save(cluster);
  }

  private async install(state: PolicyState, verify: boolean): Promise<void> {
    const { local, policies } = state;
    const rules = policyRules(state);
    if (verify && !(await hasTable())) this.applied = undefined;
    if (this.applied === undefined) await prepareBridge(policies.length > 0);
    const base = this.applied === undefined ? renderBase() : [];
    const commands = [...base, ...renderChanges(this.applied ?? NO_RULES, rules)];
    if (commands.length > 0) await runTool("nft", ["-f", "-"], `${commands.join("\n")}\n`);
    this.applied = rules;
    this.enforcedPods = new Map([...local].map(([ip, { metadata }]) => [ip, metadata.uid]));
  }
}

const hasTable = (): Promise<boolean> => tryTool("nft", ["list", "chain", "ip", POLICY_TABLE, "deny"]);

/** Pairs the node's internal IP with the sources of its processes, and the two sources of its forwarded outsiders. */
function aliasesOf(node: Node): [Ipv4, Ipv4][] {
  const address = internalIpv4(node);
  const cidr = parseIpv4Cidr(node.spec?.podCIDR);
  if (address === undefined || cidr === undefined) return [];
  const own = NODE_CLIENTS.map(({ source }): [Ipv4, Ipv4] => [address, source(cidr)]);
  return [...own, [outsiderSource(cidr), forwardedSource(cidr)]];
}

function isMoved(before: Node, after: Node): boolean {
  return internalIpv4(before) !== internalIpv4(after) || before.spec?.podCIDR !== after.spec?.podCIDR;
}

/** Whether a pod change leaves all rules unchanged. */
function isSamePeer(before: Pod, after: Pod): boolean {
  return (
    podAddress(before) === podAddress(after) &&
    JSON.stringify(before.metadata.labels) === JSON.stringify(after.metadata.labels)
  );
}

/** Enables filtering of bridged traffic between local pods. Throws on failure only if `isRequired`. */
async function prepareBridge(isRequired: boolean): Promise<void> {
  const [problem] = setSysctls(BRIDGE_SYSCTLS).problems;
  if (problem !== undefined && isRequired) throw new TriremeError("InternalError", problem.message);
  // Fails only on kernels without IPv6.
  await tryTool("nft", ["-f", "-"], renderIpv6());
}
