import { networkInterfaces } from "node:os";
import { NODES, type Node, isClusterPort, parseIpv4 } from "@trireme/api";
import { type Clock, untilNextPeriod } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Informer } from "@trireme/controller";
import {
  ANY_ADDRESS,
  type BoundPort,
  HOST_SOCKETS,
  type HostSockets,
  type Listener,
  MAX_HOST_ADDRESSES,
  MAX_HOST_LISTENERS,
  SHAREABLE_PORTS,
  isLoopback,
  isShareablePort,
  overlaps,
} from "@trireme/contracts";
import { listenersFingerprint, readListeners, socketCounts } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { BRIDGE, TUNNELS } from "./interfaces.ts";

/** For this long, a Service keeps port 22 after sshd has started. */
const POLL_MS = 2000;
/** Polls are skipped while the number of sockets stays the same. A socket that replaces another is found this late. */
const MAX_SKIPPED_POLLS = 4;

/** Omits the cluster's own sockets, which are on the node's address. Only servers listen on port 8443. Pure. */
export function foreignListeners(all: readonly Listener[], address: string, isServer: boolean): Listener[] {
  return all.filter(({ address: bound, port, protocol }) => {
    if (!isShareablePort(protocol, port)) return !isClusterPort(protocol, port);
    return bound !== address || port === 22 || (port === 8443 && !isServer);
  });
}

const keyOf = ({ address, port, protocol }: BoundPort): string => `${address} . ${protocol} . ${port}`;

/** Returns the shareable ports on which no other program listens, as `address . protocol . port`. Pure. */
export function freePorts({ addresses, listeners }: HostSockets): string[] {
  return addresses
    .flatMap((address) => SHAREABLE_PORTS.map((one) => ({ ...one, address })))
    .filter((wanted) => !listeners.some((one) => overlaps(one, wanted)))
    .map(keyOf);
}

/** Returns the ports that programs have bound on one of the machine's further addresses, like {@link freePorts}. Pure. */
export function foreignPorts({ addresses: [own], listeners }: HostSockets): string[] {
  // `addresses` lacks those on the loopback device and the bridge, which a published port also matches.
  const isFurther = (address: string): boolean =>
    parseIpv4(address) !== undefined && address !== ANY_ADDRESS && address !== own && !isLoopback(address);
  return listeners.filter(({ address }) => isFurther(address)).map(keyOf);
}

export interface HostSocketsOptions {
  readonly node: string;
  readonly address: string;
  readonly isServer: () => boolean;
  readonly nodes: Pick<Informer<Node>, "get">;
  readonly client: ApiClient;
  readonly onChange: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Follows the addresses and listening sockets of the machine, and reports them in an annotation of the Node. */
export class HostSocketsWatcher {
  /** Undefined while the sockets cannot be read. */
  current: HostSockets | undefined;
  private readonly options: HostSocketsOptions;
  private fingerprint = "";
  private summary = "";
  private skipped = 0;
  private isFailing = false;
  private isReporting = false;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: HostSocketsOptions) {
    this.options = options;
  }

  /** Resolves after the first reading. */
  async start(): Promise<void> {
    const { clock, log, onChange } = this.options;
    const before = JSON.stringify(this.current);
    try {
      await this.read();
      this.isFailing = false;
    } catch (err) {
      if (!this.isFailing) log.warn("failed to read listening sockets", { err });
      this.current = undefined;
      this.fingerprint = "";
      this.isFailing = true;
    }
    if (this.stopped) return;
    if (JSON.stringify(this.current) !== before) onChange();
    // Not awaited: a slow API must not delay the next reading.
    this.report().catch((err: unknown) => log.debug("failed to report listening sockets", { err }));
    this.cancel = clock.after(untilNextPeriod(clock, POLL_MS), () => void this.start());
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  private async read(): Promise<void> {
    const { address, isServer } = this.options;
    const others = Object.entries(networkInterfaces())
      .filter(([name]) => ![BRIDGE, ...TUNNELS].includes(name))
      .flatMap(([, all = []]) => all.filter(({ internal, scopeid }) => !internal && !scopeid));
    const ofFamily = (family: string): string[] =>
      others.flatMap((one) => (one.family === family ? one.address : [])).toSorted();
    const addresses = [...new Set([address, ...ofFamily("IPv4")])].slice(0, MAX_HOST_ADDRESSES);
    const ipv6Addresses = ofFamily("IPv6").slice(0, MAX_HOST_ADDRESSES);
    const summary = [addresses, ipv6Addresses, isServer(), socketCounts()].join();
    if (!this.isFailing && summary === this.summary && this.skipped++ < MAX_SKIPPED_POLLS) return;
    this.summary = summary;
    this.skipped = 0;
    const fingerprint = [addresses, ipv6Addresses, isServer(), listenersFingerprint()].join();
    if (fingerprint === this.fingerprint) return;
    const listeners = foreignListeners(await readListeners(), address, isServer());
    this.current = { addresses, ipv6Addresses, listeners };
    this.fingerprint = fingerprint;
  }

  private async report(): Promise<void> {
    const { client, node, nodes } = this.options;
    const stored = nodes.get("", node);
    if (this.current === undefined || stored === undefined || this.isReporting) return;
    const text = JSON.stringify({ ...this.current, listeners: this.current.listeners.slice(0, MAX_HOST_LISTENERS) });
    if (stored.metadata.annotations?.[HOST_SOCKETS] === text) return;
    this.isReporting = true;
    try {
      const body = { metadata: { annotations: { [HOST_SOCKETS]: text } } };
      await client.resource<Node>(NODES).patch(node, { type: "merge", body });
    } finally {
      this.isReporting = false;
    }
  }
}
