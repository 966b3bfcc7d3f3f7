/**
 * Reports why no controller runs: a lost majority, a store that rejects writes, or the controllers themselves. It
 * writes nothing to the store: each server decides for itself, takes the channels from its watch cache, and records its
 * messages in a file.
 */
import { readFileSync } from "node:fs";
import {
  type Alert,
  ENDPOINTSLICES,
  type EndpointSlice,
  LEASES,
  NOTIFICATIONCHANNELS,
  type NotificationChannel,
  type NotificationChannelStatus,
  SECRETS,
  type Secret,
  formatTime,
} from "@trireme/api";
import type { ConnectedApiserver } from "@trireme/apiserver";
import { STANDALONE_PERIOD_MS, repeat, untilNextPeriod } from "@trireme/base";
import { ELECTION_NAMESPACE, electionLeaseName } from "@trireme/controller";
import { CLUSTER_CHANNELS, type ClusterStatus, isHeartbeat } from "@trireme/contracts";
import { NO_CONTROLLERS, type Outage, lostMajority, rejectedWrites, starvedCpu } from "@trireme/health";
import { writeIfChanged } from "@trireme/machine";
import { Notifier, type NotifierParts } from "@trireme/notify";

const CHECK_MS = 5000;
/** Consecutive checks without a write and with one cause. Counted, so that a stall of this process is only one. */
const OUTAGE_CHECKS = 5;

/** Returns why the controllers' Lease is not renewed, and the one server that reports it. */
function explain(status: ClusterStatus): { outage: Outage; reporter: string | undefined } {
  const outage = lostMajority(status) ?? rejectedWrites(status);
  // Without a leader in its store, a server may merely miss the renewals.
  const reporter = status.servers.find(({ version, raft }) =>
    outage ? version !== undefined : raft?.role === "leader",
  );
  return { outage: outage ?? NO_CONTROLLERS, reporter: reporter?.name };
}

/** Returns the outage of a server with a starved CPU. Undefined if a disk, an alarm or another server may be the cause. */
function explainByCpu(status: ClusterStatus): Outage | undefined {
  const hasFault = status.servers.some(({ name, raft }) => (raft ? raft.diskHangs : name !== status.server));
  if (hasFault || rejectedWrites(status)) return undefined;
  const reason = "the store or the controllers do not respond in time; containers keep running, but nothing can change";
  return { ...starvedCpu(status.server), severity: "Critical", reason };
}

export interface OutageParts extends NotifierParts {
  readonly apiserver: Pick<ConnectedApiserver, "cached" | "clusterStatus">;
  readonly isCpuStarved: () => boolean;
  /** Keeps the sent messages across the restart that a recovery needs. */
  readonly file: string | undefined;
}

export class OutageReporter {
  private readonly parts: OutageParts;
  private readonly stopping = new AbortController();
  /** By the uid of the channel. Empty unless this server reports an outage or its end. */
  private notifiers = new Map<string, Notifier>();
  private saved = "[]";
  private revision: number | undefined;
  private writtenAt = 0;
  /** Checks since the last renewal. */
  private missed = 0;
  private checks = 0;
  /** The id of the outage at the last check. */
  private cause: string | undefined;
  private alert: Alert | undefined;

  constructor(parts: OutageParts) {
    this.parts = parts;
    try {
      if (parts.file !== undefined) this.saved = readFileSync(parts.file, "utf8");
      const statuses = JSON.parse(this.saved) as [string, NotificationChannelStatus][];
      for (const [uid, status] of statuses) this.notifiers.set(uid, new Notifier(parts, status));
    } catch {
      // The file is missing before the first outage.
    }
  }

  start(): void {
    const { clock, log } = this.parts;
    const check = () => this.check().catch((err: unknown) => log.warn("failed to report an outage", { err }));
    repeat(clock, this.stopping.signal, () => untilNextPeriod(clock, CHECK_MS), check);
  }

  stop(): void {
    this.stopping.abort();
  }

  private async check(): Promise<void> {
    const { apiserver } = this.parts;
    // The leader renews its Lease every few seconds, which takes a majority.
    const [lease] = apiserver.cached(LEASES, `${ELECTION_NAMESPACE}/${electionLeaseName("controllers")}`);
    if (lease === undefined) return;
    const channels = (): NotificationChannel[] =>
      apiserver
        .cached(NOTIFICATIONCHANNELS, `${CLUSTER_CHANNELS}/`)
        .map(({ object }) => object as NotificationChannel)
        .filter((channel) => !isHeartbeat(channel));
    if (lease.revision !== this.revision) {
      this.revision = lease.revision;
      this.writtenAt = this.parts.clock.now();
      this.alert = undefined;
      this.checks = 0;
      this.missed = 0;
    } else if (this.isRenewalDue(++this.missed) && channels().length > 0) {
      const status = await apiserver.clusterStatus();
      const { outage, reporter } = explain(status);
      this.checks = outage.id === this.cause ? this.checks + 1 : 1;
      this.cause = outage.id;
      if (this.checks >= OUTAGE_CHECKS && reporter === status.server) {
        const byCpu = this.parts.isCpuStarved() ? explainByCpu(status) : undefined;
        this.alert = { ...(byCpu ?? outage), since: formatTime(this.writtenAt) };
      }
    }
    // Without an alert, a report announces the end of the outage.
    const hasEnded = this.notifiers.size > 0 && this.checks === 0;
    if (this.alert !== undefined || hasEnded) await this.report(channels());
  }

  /** The only server of a cluster renews its Lease less often. */
  private isRenewalDue(missed: number): boolean {
    const [slice] = this.parts.apiserver.cached(ENDPOINTSLICES, "default/kubernetes");
    const servers = (slice?.object as EndpointSlice | undefined)?.endpoints;
    return servers?.length !== 1 || missed * CHECK_MS >= STANDALONE_PERIOD_MS;
  }

  private async report(channels: readonly NotificationChannel[]): Promise<void> {
    const { apiserver, file } = this.parts;
    const reports = [{ metadata: { name: CLUSTER_CHANNELS }, alerts: this.alert ? [this.alert] : [] }];
    const steps = channels.map(async (channel) => {
      const { uid = "" } = channel.metadata;
      const notifier = this.notifiers.get(uid) ?? new Notifier(this.parts);
      const secret = apiserver
        .cached(SECRETS, `${CLUSTER_CHANNELS}/${channel.spec.secretName}`)
        .map(({ object }) => object as Secret)
        .find(({ metadata }) => metadata.name === channel.spec.secretName);
      await notifier.step({ channel, secret, reports }, { signal: this.stopping.signal });
      return [uid, notifier] as const;
    });
    const all = await Promise.all(steps);
    const open = all.filter(([, { sent }]) => sent.length > 0);
    this.notifiers = new Map(this.alert ? all : open);
    const text = JSON.stringify(open.map(([uid, { status }]) => [uid, { sent: status.sent }]));
    if (text === this.saved || file === undefined) return;
    this.saved = text;
    writeIfChanged(file, text);
  }
}
