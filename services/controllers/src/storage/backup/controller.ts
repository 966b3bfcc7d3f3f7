import {
  CONFIGMAPS,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PROJECTBACKUPS,
  type ProjectBackup,
} from "@trireme/api";
import { ignoring, untilNextPeriod } from "@trireme/base";
import { SETTINGS_CONFIGMAP, hasBackups, isFinishedBackup, isSettingsConfigMap, newBackup } from "@trireme/contracts";
import { savedVolumes } from "../../shared/claims.ts";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { withKind } from "../../shared/ownership.ts";
import { settingsIn } from "../../shared/settings.ts";
import { advance } from "./advance.ts";
import type { Observed } from "./observed.ts";
import { expiredBackups, nextBackupTime } from "./schedule.ts";

/** Indexes backups by phase. */
const BY_PHASE = "phase";
/** An unfinished backup also depends on nodes, claims, other backups and the time. A schedule has whole minutes. */
const RECHECK_MS = { unfinished: 1000, scheduled: 60_000 };
/** The key of all expectations, since the backups of all namespaces share the nodes. */
const CLUSTER = "";

/** Schedules, coordinates and expires the ProjectBackups. Queue keys are namespaces. */
export class BackupController implements ReconcilerSpec {
  readonly name = "backup";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
    context.caches.backups.addIndex(BY_PHASE, ({ status }) => [status?.phase ?? ""]);
  }

  watch(enqueue: (key: string) => void): () => void {
    const { backups, claims, configMaps } = this.context.caches;
    return combineSubscriptions(
      backups.onChange(({ object }) => enqueue(object.metadata.namespace!)),
      // A claim changes with the snapshots of its volume.
      claims.onChange(({ object }) => enqueue(object.metadata.namespace!)),
      configMaps.onChange(({ object }) => {
        if (isSettingsConfigMap(object)) for (const { metadata } of claims.list()) enqueue(metadata.namespace!);
      }),
    );
  }

  async reconcile(namespace: string): Promise<Outcome | void> {
    const { caches, client, clock } = this.context;
    if (caches.namespaces.get("", namespace)?.metadata.deletionTimestamp) return;
    if (!this.expectations.met(CLUSTER)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const api = client.resource<ProjectBackup>(PROJECTBACKUPS, namespace);
    const changed = await this.nextChange(namespace);
    if (changed !== undefined) {
      // The watch event of a conflicting write requeues the namespace.
      const written = await ignoring(["Conflict", "NotFound"], api.updateStatus(withKind(PROJECTBACKUPS, changed)));
      return written && this.expectations.wrote(CLUSTER, caches.backups, written);
    }
    const observed = this.observe(namespace);
    for (const { metadata } of expiredBackups(observed).filter((one) => !one.metadata.deletionTimestamp))
      await ignoring(["Conflict", "NotFound"], api.delete(metadata.name, { preconditions: { uid: metadata.uid! } }));
    if (!observed.backups.every(isFinishedBackup)) return { requeueAfterMs: RECHECK_MS.unfinished };
    const dueMs = nextBackupTime(observed) - observed.now;
    if (dueMs <= 0) {
      const created = await api.create(newBackup(namespace, "Schedule", observed.now));
      return this.expectations.wrote(CLUSTER, caches.backups, created);
    }
    if (!hasBackups(observed.settings) || caches.claims.list(namespace).length === 0) return;
    return { requeueAfterMs: Math.min(dueMs, untilNextPeriod(clock, RECHECK_MS.scheduled)) };
  }

  /** A backup must include a volume that was just bound, and must not fail because of a cache that lags. */
  private async nextChange(namespace: string): Promise<ProjectBackup | undefined> {
    const { caches, catchUp } = this.context;
    const changed = advance(this.observe(namespace));
    if (changed === undefined || (changed.status?.pause && !isFinishedBackup(changed))) return changed;
    await catchUp([
      { resource: CONFIGMAPS, informer: caches.configMaps, ...SETTINGS_CONFIGMAP },
      { resource: PERSISTENTVOLUMECLAIMS, informer: caches.claims, namespace },
      { resource: PERSISTENTVOLUMES, informer: caches.volumes },
    ]);
    return advance(this.observe(namespace));
  }

  private observe(namespace: string): Observed {
    const { caches, clock, cutoff } = this.context;
    return {
      backups: caches.backups.list(namespace),
      running: caches.backups.byIndex(BY_PHASE, "Running"),
      members: savedVolumes(caches, namespace),
      project: caches.projects.get(namespace, namespace),
      isRestoring: caches.restores.list(namespace).some(({ status }) => status?.phase === "Running"),
      node: (name) => caches.nodes.get("", name),
      settings: settingsIn(caches),
      now: clock.now(),
      cutoff,
    };
  }
}
