import type { NetworkPolicy, Pod, Service } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";
import { relayedPorts } from "./ipv6-ports.ts";
import { loopbackRoutes } from "./loopback-ports.ts";
import { Relay } from "./relay.ts";

/** Delay that batches bursts of changes. */
const GAP_MS = 200;
/** Interval for retrying ports that another process uses. */
const REFRESH_MS = 30_000;

export interface RelayedServicesOptions {
  readonly address: string;
  readonly informers: {
    readonly services: Informer<Service>;
    readonly policies: Informer<NetworkPolicy>;
    /** The pods bound to this node. */
    readonly pods: Informer<Pod>;
  };
  readonly clock: Clock;
  readonly log: Logger;
}

/** Keeps the ports of the relay for IPv6 and loopback in sync with the published Services. */
export class RelayedServices {
  private readonly options: RelayedServicesOptions;
  private readonly relay: Relay;
  private isStale = false;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: RelayedServicesOptions) {
    this.options = options;
    this.relay = new Relay(options.log);
  }

  async start(): Promise<void> {
    const { pods, policies, services } = this.options.informers;
    await Promise.all([pods.synced, policies.synced, services.synced]);
    for (const informer of [policies, services]) informer.onChange(() => this.requestUpdate());
    pods.onChange(({ object }) => object.spec.hostNetwork && this.requestUpdate());
    this.update();
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
    this.relay.stop();
  }

  private requestUpdate(): void {
    if (!this.isStale) this.schedule(GAP_MS);
    this.isStale = true;
  }

  private schedule(delayMs: number): void {
    this.cancel?.();
    this.cancel = this.stopped ? undefined : this.options.clock.after(delayMs, () => this.update());
  }

  private update(): void {
    if (this.stopped) return;
    const { pods, policies, services } = this.options.informers;
    this.isStale = false;
    const host = this.options.address;
    const ipv6 = [...relayedPorts(services.list(), policies.list(), pods.list())];
    this.relay.update([
      ...ipv6.map((port) => ({ protocol: "tcp", address: "::", port, target: { host, port } })),
      ...loopbackRoutes(services.list()),
    ]);
    this.schedule(REFRESH_MS);
  }
}
