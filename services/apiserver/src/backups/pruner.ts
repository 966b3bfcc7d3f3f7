import { rm } from "node:fs/promises";
import {
  CONFIGMAPS,
  LEASES,
  type Lease,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  type Resource,
  internalIpv4,
  isNodeReady,
} from "@trireme/api";
import { type Clock, type Cutoff, errorFrom, ignoring } from "@trireme/base";
import { ELECTION_NAMESPACE, electionLeaseName } from "@trireme/controller";
import {
  type BackupOwner,
  type ClusterSettings,
  type OffSiteAccess,
  SETTINGS_CONFIGMAP,
  activeReplacementOf,
  backupOwnerOf,
  copyRecordOf,
  hasBackups,
  maxLossOf,
  peerPathOf,
  recordPatch,
  snapshotsOf,
} from "@trireme/contracts";
import { Holder } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import type { Agents } from "../egress/agents.ts";
import { APISERVER } from "../request/user.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import type { OffSiteGrants } from "./grants.ts";
import type { pruneOffSite } from "./off-site.ts";
import { type PasswordParts, namespacesIn, passwordOf, volumesIn } from "./passwords.ts";
import { SWEEP_MS, minExpiredAfter, sweepRecord } from "./prune-schedule.ts";
import { onlyFresh, policyOf } from "./retention.ts";
import { Sweep, type SweepResult } from "./sweep.ts";

interface PrunerOptions extends PasswordParts {
  /** The name of this server. */
  readonly name: string;
  readonly address: string;
  readonly pkiDir: string;
  readonly cacheDir: string;
  readonly grants: OffSiteGrants;
  readonly offSite: typeof pruneOffSite;
  readonly agents: Agents;
  readonly reads: ConsistentReads;
  readonly settings: () => ClusterSettings;
  readonly clock: Clock;
  readonly cutoff: Cutoff;
  readonly log: Logger;
}

/** Deletes expired backups of volumes. Runs on the server that leads the relay; the locks make a second one harmless. */
export class Pruner {
  private readonly options: PrunerOptions;
  private readonly stopping = new AbortController();
  private cancel: (() => void) | undefined;
  private sweeps = 0;
  /** Whether nodes may hold copies of volumes with `max_loss`, which do not depend on the settings. */
  private hasFresh = false;

  constructor(options: PrunerOptions) {
    this.options = options;
  }

  start(delayMs = SWEEP_MS.first): void {
    const { clock, log } = this.options;
    if (this.stopping.signal.aborted) return;
    this.cancel = clock.after(delayMs, () => {
      this.run()
        .catch((err: unknown) => log.warn("failed to prune backups", { err }))
        .finally(() => this.start(SWEEP_MS.every));
    });
  }

  stop(): void {
    this.stopping.abort();
    this.cancel?.();
  }

  private async run(): Promise<void> {
    const { cache, cacheDir, clock, log, name, pipeline, reads, settings } = this.options;
    const lease = cache.of(LEASES).get(`${ELECTION_NAMESPACE}/${electionLeaseName("relay")}`)?.object as
      | Lease
      | undefined;
    this.hasFresh ||= volumesIn(cache).some(maxLossOf);
    const hasWork = hasBackups(settings()) || this.hasFresh;
    if (!hasWork || lease?.spec.holderIdentity !== name || !(await reads.fresh())) return;
    const results = await this.sweep()
      .catch((thrown: unknown): SweepResult[] => [{ problems: [errorFrom(thrown).message], removed: [] }])
      .finally(() => rm(cacheDir, { recursive: true, force: true }));
    if (this.stopping.signal.aborted) return;
    await this.unlist(results.flatMap(({ removed }) => removed));
    const problems = results.flatMap((result) => result.problems);
    log[problems.length === 0 ? "info" : "warn"]("pruned backups", { problems });
    const body = { metadata: { annotations: sweepRecord(name, problems, clock.now()) } };
    await pipeline.patch(
      { user: APISERVER },
      { resource: CONFIGMAPS as Resource, ...SETTINGS_CONFIGMAP },
      { type: "merge", body },
    );
  }

  private async unlist(removed: SweepResult["removed"]): Promise<void> {
    const { cache, pipeline } = this.options;
    const gone = new Set(removed.map(({ path, at }) => `${path} ${at}`));
    for (const volume of volumesIn(cache)) {
      const owner = backupOwnerOf(volume, namespacesIn(cache));
      const listed = snapshotsOf(volume);
      const left = listed.filter(({ at }) => !owner || !gone.has(`${peerPathOf(owner)} ${at}`));
      if (left.length === listed.length) continue;
      const { name, resourceVersion } = volume.metadata;
      const { subresource, ...patch } = recordPatch({ resourceVersion }, { copies: { snapshots: left } });
      const target = { resource: PERSISTENTVOLUMES as Resource, name, subresource };
      // Each backup of the volume also corrects its list.
      await ignoring(["Conflict", "NotFound"], pipeline.patch({ user: APISERVER }, target, patch));
    }
  }

  private async sweep(): Promise<SweepResult[]> {
    const { address, cache, cacheDir, cutoff, grants, offSite, pkiDir, settings } = this.options;
    const { "backup.keep-days": keepDays, "backup.peers": peers, "backup.repository": root } = settings();
    const signal = AbortSignal.any([this.stopping.signal, AbortSignal.timeout(SWEEP_MS.timeout)]);
    const namespace = namespacesIn(cache);
    const owners = volumesIn(cache).flatMap((volume) => backupOwnerOf(volume, namespace) ?? []);
    const replacing = (): BackupOwner[] =>
      volumesIn(cache)
        .filter(activeReplacementOf)
        .flatMap((volume) => backupOwnerOf(volume, namespace) ?? []);
    const minExpired = minExpiredAfter(this.sweeps++);
    const copies = volumesIn(cache)
      .filter(maxLossOf)
      .flatMap((volume) => [copyRecordOf(volume).copy, ...(activeReplacementOf(volume)?.snapshots ?? [])])
      .flatMap((one) => one?.id ?? []);
    const policy = { ...policyOf(keepDays, cutoff, copies), owners, minExpired };
    const sweep = new Sweep({ ...policy, ...(peers !== "on" && onlyFresh(policy)), namespace, replacing, signal });
    if (peers === "on" || this.hasFresh) {
      await sweep.peers(this.holders(), async (path) => ({
        path,
        password: await passwordOf(this.options, path),
        cacheDir,
        signal,
      }));
      this.hasFresh = sweep.hasSeenFresh;
    }
    if (root === "") return [sweep];
    try {
      const accesses: Record<string, OffSiteAccess> = {};
      for (const { claim } of owners) accesses[claim] = await grants.open("pruner", claim);
      const prune = { ...policy, address, accesses, replacing: replacing() };
      return [sweep, await offSite(prune, { cacheDir, pkiDir }, signal)];
    } catch (thrown) {
      return [sweep, { problems: [errorFrom(thrown).message], removed: [] }];
    }
  }

  private holders(): Holder[] {
    return [...this.options.cache.of(NODES).range("")].flatMap(({ object, path: name }) => {
      const address = internalIpv4(object as Node);
      if (address === undefined || !isNodeReady(object as Node)) return [];
      return new Holder(name, this.options.agents.tlsOf(name, address));
    });
  }
}
