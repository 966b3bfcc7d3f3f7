import { APPLIED_SLICES, LEASES, type Lease } from "@trireme/api";
import { type Clock, errorFrom, tryParseJson } from "@trireme/base";
import type { ApiClient, ResourceClient } from "@trireme/client";
import { createInformer } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";

/** Namespace of the nodes' Leases. A node may write only its own. */
const LEASE_NAMESPACE = "kube-node-lease";
const RETRY_MS = 200;
/** Maximum write attempts. By then, every drain that needs the acknowledgement has timed out. */
const MAX_ATTEMPTS = 5;

export interface LeaseAcksOptions {
  /** Name of this node. */
  readonly node: string;
  readonly client: ApiClient;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Exchanges EndpointSlice acknowledgements through an annotation on the node Leases when the bus is unavailable. */
export class LeaseAcks {
  private readonly options: LeaseAcksOptions;
  private readonly leases: ResourceClient<Lease>;
  private wanted = "";
  private written = "";
  private failures = 0;
  private isWriting = false;
  private cancelRetry = (): void => undefined;

  constructor(options: LeaseAcksOptions) {
    this.options = options;
    this.leases = options.client.resource<Lease>(LEASES, LEASE_NAMESPACE);
  }

  /** Writes the applied revision of each EndpointSlice, keyed by `<namespace>/<name>`. At most one write is in flight. */
  write(applied: Readonly<Record<string, number>>): void {
    this.wanted = JSON.stringify(applied);
    this.failures = 0;
    void this.flush();
  }

  /** Calls `onAck` for every node's current and future acknowledgements. Returns an unsubscribe function. */
  follow(onAck: (node: string, applied: Readonly<Record<string, number>>) => void): () => void {
    const { leases } = this;
    const informer = createInformer<Lease>({
      name: "acknowledgements",
      listWatch: {
        list: (options) => leases.list(options),
        watch: (options, onEvent) => leases.watch(options, onEvent),
        get: (_, name) => leases.get(name),
      },
      clock: this.options.clock,
      log: this.options.log,
    });
    informer.onChange(({ type, object, old }) => {
      const text = object.metadata.annotations?.[APPLIED_SLICES];
      if (type === "deleted" || text === undefined || text === old?.metadata.annotations?.[APPLIED_SLICES]) return;
      onAck(object.metadata.name, parseAcks(text));
    });
    informer.start();
    return () => informer.stop();
  }

  stop(): void {
    this.cancelRetry();
  }

  private async flush(): Promise<void> {
    if (this.isWriting || this.wanted === this.written) return;
    const { clock, log, node } = this.options;
    this.isWriting = true;
    const text = this.wanted;
    try {
      await this.leases.patch(node, { type: "merge", body: { metadata: { annotations: { [APPLIED_SLICES]: text } } } });
      this.written = text;
      this.failures = 0;
    } catch (error) {
      this.failures += 1;
      if (this.failures === 1) log.warn("failed to write acknowledgements", { err: errorFrom(error) });
      if (this.failures >= MAX_ATTEMPTS) this.written = text;
    } finally {
      this.isWriting = false;
    }
    if (this.failures === 0 || this.failures >= MAX_ATTEMPTS) void this.flush();
    else this.cancelRetry = clock.after(RETRY_MS, () => void this.flush());
  }
}

/** Parses the annotation. Invalid entries are ignored; at worst, a drain times out. */
export function parseAcks(text: string): Record<string, number> {
  const parsed = tryParseJson(text);
  if (typeof parsed !== "object" || parsed === null) return {};
  return Object.fromEntries(Object.entries(parsed).filter((entry) => Number.isSafeInteger(entry[1])));
}
