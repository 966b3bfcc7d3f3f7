import { NODES, type Node, isNodeReady } from "@trireme/api";
import { type Clock, errorFrom, sleepOn, within } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  handOverOf,
  handOverPatch,
  hasProtectedVolume,
  homeOf,
  isShuttingDown,
  replacementBlock,
} from "@trireme/contracts";
import { handOver } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";
import type { AgentInformers } from "../../cluster/informers.ts";

/** The multiple of its limit that a hand-over may take to complete a move. */
const OVERTIME_FACTOR = 1.5;
/** How long a shutdown waits for the last copies, after its pods have ended. */
const LAST_COPY_MS = 30_000;
/** How long it then tries to record them on the Node. */
const REPORT_MS = 3000;

export interface DepartureOptions {
  readonly node: string;
  readonly client: ApiClient;
  readonly informers: Pick<AgentInformers, "nodes" | "pods" | "volumes">;
  readonly copies: { copyAll(timeoutMs: number): Promise<boolean> };
  readonly clock: Clock;
  readonly log: Logger;
}

/** The steps of a shutdown that need other nodes. No method throws. */
export class Departure {
  private readonly options: DepartureOptions;
  private isClearing = false;

  constructor(options: DepartureOptions) {
    this.options = options;
  }

  /**
   * Waits for `limitMs` until the controller has moved all that can move. A move that has stopped its pods gets more
   * time, since it is nearly complete, and its failure would leave them down until a failover.
   */
  async handOver(limitMs: number): Promise<void> {
    const { client, clock, informers, log, node } = this.options;
    const now = (): number => clock.monotonic();
    const start = now();
    const mostMs = limitMs * OVERTIME_FACTOR;
    const context = { client, now, sleep: (ms: number) => sleepOn(clock, ms), deadline: start + mostMs };
    const hasStoppedPods = (): boolean =>
      informers.volumes.list().some((one) => homeOf(one) === node && replacementBlock(one));
    const isLate = (): boolean => now() - start >= limitMs && !hasStoppedPods();
    const work = async (): Promise<void> => {
      await Promise.all([informers.nodes.synced, informers.pods.synced, informers.volumes.synced]);
      // An agent that restarts during a shutdown continues after this step.
      if (!this.hasPeer() || (this.own && isShuttingDown(this.own))) return;
      await handOver(context, node, () => isLate() || !this.hasPeer());
      if (isLate()) log.warn("hand-over has not finished in time");
    };
    const warn = (err: unknown): void => log.warn("failed to hand over", { err: errorFrom(err) });
    await within(clock, mostMs, work().catch(warn));
  }

  /** Copies the volumes that have stayed. Their writers have ended, so a later failover lacks no write. */
  async copyRemaining(): Promise<void> {
    const { client, clock, copies, informers, log, node } = this.options;
    if (!this.hasPeer() || !hasProtectedVolume(node, informers.volumes.list())) return;
    if (!(await copies.copyAll(LAST_COPY_MS))) return log.warn("failed to take the last copies of volumes");
    const warn = (err: unknown): void => log.warn("failed to report the last copies", { err: errorFrom(err) });
    await within(clock, REPORT_MS, client.resource(NODES).patch(node, handOverPatch("Copied")).catch(warn));
  }

  /** Lets a node that is neither shutting down nor cordoned take pods and volumes again. */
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

  private hasPeer(): boolean {
    const { informers, node } = this.options;
    return informers.nodes.list().some((one) => one.metadata.name !== node && isNodeReady(one));
  }
}
