import { PROJECTBACKUPS, type ProjectBackup } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { type Change, type Informer, createInformer, listWatchOf } from "@trireme/controller";
import { activeNodes, backupNodeOf, hasBackups, isSavedVolume, maxLossOf } from "@trireme/contracts";
import { FRESH_STAGING } from "./fresh-copies.ts";
import { NodeBackup, type NodeBackupOptions } from "./node-backup.ts";
import { Participant } from "./participant.ts";

interface VolumeBackupsOptions extends NodeBackupOptions {
  readonly client: ApiClient;
  /** Runs a job whose programs count for the project of a namespace. */
  readonly runFor: <T>(namespace: string, job: () => Promise<T>) => Promise<T>;
}

/** Runs this node's part of each ProjectBackup. The controller bounds their number. */
export class VolumeBackups {
  private readonly options: VolumeBackupsOptions;
  private readonly backups: Informer<ProjectBackup>;
  /** By UID, until the backup has ended and this node's processes have too. */
  private readonly parts = new Map<string, { participant: Participant; work: NodeBackup; done: Promise<unknown> }>();
  private readonly subscriptions: (() => void)[] = [];
  private isSweeping = false;

  constructor(options: VolumeBackupsOptions) {
    const { client, clock, log } = options;
    this.options = options;
    this.backups = createInformer<ProjectBackup>({
      name: PROJECTBACKUPS.resource,
      listWatch: listWatchOf(client, PROJECTBACKUPS),
      fieldSelector: "status.phase=Running",
      matches: ({ status }) => status?.phase === "Running",
      clock,
      log,
    });
  }

  start(): void {
    const { informer, pauses, pods } = this.options;
    pauses.thawAll();
    this.subscriptions.push(
      this.backups.onChange((change) => this.observe(change)),
      informer.onChange(() => this.sweep()),
      pods.onChange(({ type, object: { metadata } }) => {
        if (type === "deleted" || metadata.deletionTimestamp !== undefined) pauses.interrupt(metadata.uid ?? "");
      }),
    );
    this.applySettings();
  }

  stop(): void {
    for (const unsubscribe of this.subscriptions.splice(0)) unsubscribe();
    this.backups.stop();
    for (const { participant } of this.parts.values()) participant.leave();
  }

  /** A cluster without backups needs no watch. */
  applySettings(): void {
    if (this.subscriptions.length > 0 && hasBackups(this.options.settings())) this.backups.start();
    this.sweep();
  }

  /** Whether a backup of the volume is running. */
  isSaving(volume: string): boolean {
    return [...this.parts.values()].some(({ work }) => work.volumes.some(({ metadata }) => metadata.name === volume));
  }

  private observe({ type, object: backup }: Change<ProjectBackup>): void {
    const { log, node, runFor } = this.options;
    const { name, namespace = "", uid = "" } = backup.metadata;
    const part = this.parts.get(uid);
    if (type === "deleted") {
      part?.participant.leave();
      return void part?.done.then(() => this.parts.delete(uid));
    }
    if (part !== undefined) return part.participant.observe(backup);
    if (!activeNodes(backup.status).some((one) => one.name === node)) return;
    const participant = new Participant(this.options, backup);
    const work = new NodeBackup(this.options, participant);
    // A deleted backup may still run a hook, or have a copier on the same staging copy.
    const earlier = [...this.parts.values()].filter((one) => one.participant.backup.metadata.namespace === namespace);
    const done = Promise.all(earlier.map((one) => one.done))
      .then(() => runFor(namespace, () => work.run()))
      .catch((err: unknown) => log.warn("backup cancelled", { namespace, backup: name, err }))
      .finally(() => this.sweep());
    this.parts.set(uid, { participant, work, done });
  }

  /** Removes the staging copies of the volumes that this node does not save. */
  private sweep(): void {
    const { informer, log, node, settings, staging } = this.options;
    if (this.isSweeping || !informer.hasSynced) return;
    this.isSweeping = true;
    const isWanted = (name: string): boolean =>
      informer.list().some((one) => {
        if (backupNodeOf(one) !== node) return false;
        if (name === one.metadata.name + FRESH_STAGING) return maxLossOf(one) !== undefined;
        return name === one.metadata.name && hasBackups(settings()) && isSavedVolume(one);
      });
    void staging
      .discard(isWanted)
      .catch((err: unknown) => log.warn("failed to remove staging copy", { err }))
      .finally(() => (this.isSweeping = false));
  }
}
