import {
  LEASES,
  type Lease,
  NODES,
  NODE_LEASE_MS,
  type Node,
  type NodeCondition,
  formatMicroTime,
  isNodeReady,
} from "@trireme/api";
import {
  type Clock,
  STANDALONE_PERIOD_MS,
  backoffDelay,
  errorFrom,
  hasCode,
  isSamePeriod,
  sleepOn,
  untilNextPeriod,
} from "@trireme/base";
import type { Bus } from "@trireme/bus";
import type { ApiClient, ResourceClient } from "@trireme/client";
import type { Informer } from "@trireme/controller";
import { AGENT_RESTARTING, PROVIDED_NODE_IP, isAgentRestarting } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { ImageReport } from "./image-report.ts";
import type { HealthReader } from "./machine.ts";
import type { MachineFacts, NodeHealth } from "./node-object.ts";
import { annotationsOf, labelsOf, newNode, nodeStatus } from "./node-object.ts";
import { withoutHeartbeats } from "../model/heartbeats.ts";

const LEASE_NAMESPACE = "kube-node-lease";
/**
 * Interval between Lease renewals. The node lifecycle controller reads the Lease only while the node's bus is
 * disconnected.
 */
const LEASE_MS = 10_000;
const LEASE_WITHOUT_BUS_MS = 2000;
/** The status is checked at this interval, and written if it changed or is older than STATUS_WRITE_MS. */
const STATUS_CHECK_MS = 1000;
/** The kubelet's `nodeStatusReportFrequency`. */
const STATUS_WRITE_MS = 5 * 60_000;
/** Check interval during startup. Short, because the runtime loads the network configuration almost immediately. */
const STARTING_CHECK_MS = 100;
const STARTING_CHECKS = 20;
const MAX_CONFLICTS = 4;
const RETRY_BACKOFF = { baseMs: 100, maxMs: 2000 };

export interface RegistrationOptions {
  readonly client: ApiClient;
  readonly machine: MachineFacts;
  readonly health: HealthReader;
  readonly images: ImageReport;
  readonly bus: Pick<Bus, "status">;
  readonly nodes: Pick<Informer<Node>, "get" | "onChange">;
  /** Whether this machine is the whole cluster. */
  readonly isStandalone?: () => boolean;
  /** The pod network. Notified of Node updates, and reports connectivity problems. */
  readonly network: {
    onNode(node: Node): void;
    /** Set while the cluster rejects this machine, because it was removed or replaced. */
    isRemoved: boolean;
    readonly problem: string | undefined;
    readonly holderCondition?: NodeCondition | undefined;
  };
  readonly kernel: { readonly problem: string | undefined };
  readonly clock: Clock;
  readonly log: Logger;
}

/** Registers the node and keeps its Node status and its Lease up to date. */
export class Registration {
  private readonly options: RegistrationOptions;
  private readonly nodes: ResourceClient<Node>;
  private readonly leases: ResourceClient<Lease>;
  private node: Node | undefined;
  private lease: Lease | undefined;
  private writtenAt = Number.NEGATIVE_INFINITY;
  private renewedAt = Number.NEGATIVE_INFINITY;
  private failures = 0;
  private checks = 0;
  private isChecking = false;
  /** Whether a check was requested while another was running. */
  private isStale = false;
  private stopped = false;
  private cancel: (() => void) | undefined;
  private unsubscribe: (() => void) | undefined;

  constructor(options: RegistrationOptions) {
    this.options = options;
    this.nodes = options.client.resource<Node>(NODES);
    this.leases = options.client.resource<Lease>(LEASES, LEASE_NAMESPACE);
  }

  /** Registers the node, retrying until it succeeds. Resolves with the Node once it has a pod CIDR. */
  async start(): Promise<Node> {
    const { clock, log, machine, network, nodes } = this.options;
    this.unsubscribe = nodes.onChange(({ object }) => {
      if (object.metadata.name === machine.name && this.node !== undefined) this.schedule(0);
    });
    for (let attempt = 0; ; attempt++) {
      try {
        this.node = await this.register();
        log.info("node registered", { podCidr: this.node.spec?.podCIDR });
        network.onNode(this.node);
        this.schedule(0);
        return this.node;
      } catch (error) {
        if (attempt % 20 === 0) log.warn("failed to register node", { err: error });
        await sleepOn(clock, backoffDelay(RETRY_BACKOFF, attempt));
      }
    }
  }

  stop(): void {
    this.stopped = true;
    this.unsubscribe?.();
    this.cancel?.();
  }

  private schedule(ms: number): void {
    this.cancel?.();
    this.cancel = this.stopped ? undefined : this.options.clock.after(ms, () => void this.check());
  }

  private async check(): Promise<void> {
    // Concurrent checks would conflict with each other.
    this.isStale = this.isChecking;
    if (this.isChecking) return;
    const { clock, log } = this.options;
    this.isChecking = true;
    try {
      // Renew the Lease first, so that a rejected status update does not make a healthy node look unreachable.
      await this.renewLease();
      await this.writeStatus();
      if (this.failures > 0) log.info("node status update recovered", { failures: this.failures });
      this.failures = 0;
    } catch (error) {
      this.failures += 1;
      if (this.failures === 1) log.warn("failed to update node status", { err: error });
    }
    this.checks += 1;
    this.isChecking = false;
    const isStarting = this.checks < STARTING_CHECKS && this.node !== undefined && !isNodeReady(this.node);
    const delayMs = isStarting ? STARTING_CHECK_MS : untilNextPeriod(clock, STATUS_CHECK_MS);
    this.schedule(this.isStale ? 0 : delayMs);
  }

  private async register(): Promise<Node> {
    const { clock, machine } = this.options;
    const node = newNode(machine, await this.readHealth(), clock.now());
    try {
      return await this.nodes.create(node);
    } catch (error) {
      // Admission precedes the check for an existing object, so a failing webhook hides AlreadyExists.
      const existing = await this.readOwn(this.nodes).catch(() => Promise.reject(error));
      const labels = labelsOf(machine);
      const annotations = annotationsOf(machine);
      // A provider ID is immutable.
      const providerID = existing.spec?.providerID || machine.providerId;
      const isCurrent =
        contains(existing.metadata.labels, labels) &&
        contains(existing.metadata.annotations, annotations) &&
        existing.metadata.annotations?.[PROVIDED_NODE_IP] === annotations[PROVIDED_NODE_IP] &&
        existing.spec?.providerID === providerID;
      if (isCurrent && !isAgentRestarting(existing)) return existing;
      const metadata = { labels, annotations: { [PROVIDED_NODE_IP]: null, ...annotations, [AGENT_RESTARTING]: null } };
      return this.nodes.patch(machine.name, { type: "merge", body: { metadata, spec: { providerID } } });
    }
  }

  private async writeStatus(): Promise<void> {
    const { clock, machine, network, nodes } = this.options;
    for (let attempt = 1; this.node !== undefined; attempt++) {
      const node = newer(this.node, nodes.get("", machine.name));
      this.node = node;
      const status = nodeStatus(machine, await this.readHealth(), node.status, clock.now());
      const isDue = clock.monotonic() - this.writtenAt >= STATUS_WRITE_MS;
      if (!isDue && withoutHeartbeats(status) === withoutHeartbeats(node.status)) return;
      try {
        this.node = await this.nodes.updateStatus({ ...node, status });
        this.writtenAt = clock.monotonic();
        network.onNode(this.node);
        return;
      } catch (error) {
        if (hasCode(error, "NotFound")) this.node = await this.register();
        else if (hasCode(error, "Conflict") && attempt < MAX_CONFLICTS) this.node = await this.nodes.get(machine.name);
        else throw error;
        network.onNode(this.node);
      }
    }
  }

  private async readHealth(): Promise<NodeHealth> {
    const { health, images, kernel, network } = this.options;
    return {
      ...(await health.read()),
      kernelProblem: kernel.problem,
      networkProblem: network.problem,
      holderCondition: network.holderCondition,
      images: images.read(),
    };
  }

  private async renewLease(): Promise<void> {
    const { bus, clock, isStandalone, machine } = this.options;
    const withBusMs = isStandalone?.() ? STANDALONE_PERIOD_MS : LEASE_MS;
    const interval = bus.status() === "connected" ? withBusMs : LEASE_WITHOUT_BUS_MS;
    // Renew at the check that begins a period, so that the write shares a sync with those of a server on this machine.
    if (this.node === undefined || isSamePeriod(clock.monotonic(), this.renewedAt, interval)) return;
    const renewTime = formatMicroTime(clock.now());
    const spec = { holderIdentity: machine.name, leaseDurationSeconds: NODE_LEASE_MS / 1000, renewTime };
    for (let attempt = 1; ; attempt++) {
      try {
        this.lease = await (this.lease === undefined
          ? this.createLease(spec)
          : this.leases.update({ ...this.lease, spec }));
        break;
      } catch (error) {
        this.lease = undefined;
        // Conflicts are common: the node also writes acknowledgements to its Lease.
        const isRetriable = ["Conflict", "NotFound", "AlreadyExists", "Unknown"].includes(errorFrom(error).code);
        if (!isRetriable || attempt >= MAX_CONFLICTS) throw error;
      }
    }
    this.renewedAt = clock.monotonic();
    this.options.network.isRemoved = false;
  }

  /** Reads the node's own object. Admission can forbid a write, but only a revoked node may not read. */
  private async readOwn<T>(objects: { get(name: string): Promise<T> }): Promise<T> {
    const { machine, network } = this.options;
    try {
      return await objects.get(machine.name);
    } catch (error) {
      if (hasCode(error, "Forbidden")) network.isRemoved = true;
      throw error;
    }
  }

  private async createLease(spec: Lease["spec"]): Promise<Lease> {
    const { name } = this.options.machine;
    const owner = { apiVersion: "v1", kind: "Node", name, uid: this.node?.metadata.uid ?? "" };
    const metadata = { name, namespace: LEASE_NAMESPACE, ownerReferences: [owner] };
    try {
      const existing = await this.readOwn(this.leases);
      return await this.leases.update({ ...existing, spec });
    } catch (error) {
      if (!hasCode(error, "NotFound")) throw error;
      return this.leases.create({ apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata, spec });
    }
  }
}

function contains(all: Readonly<Record<string, string>> | undefined, part: Readonly<Record<string, string>>): boolean {
  return Object.entries(part).every(([key, value]) => all?.[key] === value);
}

/** The newer of two versions of the same Node. */
function newer(own: Node, cached: Node | undefined): Node {
  if (cached === undefined || cached.metadata.uid !== own.metadata.uid) return own;
  return Number(cached.metadata.resourceVersion ?? 0) > Number(own.metadata.resourceVersion ?? 0) ? cached : own;
}
