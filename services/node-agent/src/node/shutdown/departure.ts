import { NODES, type Node, isNodeReady } from "@trireme/api";
import { type Clock, errorFrom, sleepOn, within } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { handOverOf, handOverPatch, isShuttingDown, needsHandOver } from "@trireme/contracts";
import { handOver } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";
import type { AgentInformers } from "../../cluster/informers.ts";

/** How long a shutdown waits for the last copies, after its pods have ended. */
const LAST_COPY_MS = 30_000;

export interface DepartureOptions {
  readonly node: string;
  readonly client: ApiClient;
  readonly informers: Pick<AgentInformers, "nodes" | "pods" | "volumes">;
  readonly copies: { copyAll(timeoutMs: number): Promise<boolean> };
  readonly clock: Clock;
  readonly log: Logger;
}

/** The steps of a shutdown that concern volumes with `max_loss`. No method throws. */
export class Departure {
  private readonly options: DepartureOptions;
  private isClearing = false;

  constructor(options: DepartureOptions) {
    this.options = options;
  }

  /** Waits for at most `limitMs` until the controller has moved the volumes that can move. */
  async handOver(limitMs: number): Promise<void> {
    const { client, clock, informers, log, node } = this.options;
    const now = (): number => clock.monotonic();
    const context = { client, now, sleep: (ms: number) => sleepOn(clock, ms), deadline: now() + limitMs };
    const work = async (): Promise<void> => {
      await Promise.all([informers.nodes.synced, informers.pods.synced, informers.volumes.synced]);
      // An agent that restarts during a shutdown continues after this step.
      if (this.isNeeded() && !(this.own && isShuttingDown(this.own))) await handOver(context, node);
    };
    const warn = (err: unknown): void => log.warn("failed to hand over volumes", { err: errorFrom(err) });
    await within(clock, limitMs, work().catch(warn));
  }

  /** Copies the volumes that have stayed. Their writers have ended, so a later failover lacks no write. */
  async copyRemaining(): Promise<void> {
    const { copies, log } = this.options;
    if (this.isNeeded() && !(await copies.copyAll(LAST_COPY_MS))) log.warn("failed to take the last copies of volumes");
  }

  /** Makes a node that is neither shutting down nor cordoned a target of hand-overs again. */
  clear(): void {
    const { client, log, node } = this.options;
    const { own } = this;
    if (this.isClearing || own === undefined || !handOverOf(own) || own.spec?.unschedulable) return;
    this.isClearing = true;
    void client
      .resource(NODES)
      .patch(node, handOverPatch(null, own))
      .catch((err: unknown) => log.debug("failed to end hand-over", { err: errorFrom(err) }))
      .finally(() => (this.isClearing = false));
  }

  private get own(): Node | undefined {
    return this.options.informers.nodes.get("", this.options.node);
  }

  private isNeeded(): boolean {
    const { informers, node } = this.options;
    const hasPeer = informers.nodes.list().some((one) => one.metadata.name !== node && isNodeReady(one));
    return hasPeer && needsHandOver(node, informers.volumes.list());
  }
}
