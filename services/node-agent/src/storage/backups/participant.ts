import { EventEmitter, once } from "node:events";
import {
  PROJECTBACKUPS,
  type ProjectBackup,
  type ProjectBackupNode,
  type ProjectBackupStatus,
  type ProjectBackupVolume,
} from "@trireme/api";
import { type Clock, backoffDelay, hasCode, sleep, within } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { revisionOf } from "@trireme/controller";
import { BACKUP_TIMEOUT_MS, activeNodes } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";

const RETRY_BACKOFF = { baseMs: 100, maxMs: 5000 };

interface ParticipantOptions {
  readonly client: Pick<ApiClient, "resource">;
  readonly node: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A node's view of a running ProjectBackup, and the writer of its entries in the status. */
export class Participant {
  /** Aborts once the backup has ended or is deleted, or the node's part has finished. */
  readonly signal: AbortSignal;
  /** The state of this node, which the status may not have yet. */
  entry: ProjectBackupNode;
  readonly outcomes = new Map<string, ProjectBackupVolume>();
  backup: ProjectBackup;
  private readonly options: ParticipantOptions;
  private readonly ended = new AbortController();
  private readonly changes = new EventEmitter().setMaxListeners(0);

  constructor(options: ParticipantOptions, backup: ProjectBackup) {
    this.options = options;
    this.backup = backup;
    this.entry = activeNodes(backup.status).find(({ name }) => name === options.node)!;
    this.signal = this.ended.signal;
    const cancel = options.clock.after(BACKUP_TIMEOUT_MS, () => this.leave());
    this.signal.addEventListener("abort", cancel);
  }

  get status(): ProjectBackupStatus {
    return this.backup.status ?? {};
  }

  leave(): void {
    this.ended.abort();
  }

  observe(backup: ProjectBackup): void {
    if (revisionOf(backup) <= revisionOf(this.backup)) return;
    const isSame = backup.metadata.uid === this.backup.metadata.uid && backup.status?.phase === "Running";
    if (!isSame || !activeNodes(backup.status).some(({ name }) => name === this.options.node)) return this.leave();
    this.backup = backup;
    this.changes.emit("change");
  }

  /** Writes the node's state, and retries until `signal` aborts. Concurrent calls all write the latest state. */
  async report(changes: Partial<ProjectBackupNode>): Promise<void> {
    const { client, log, node } = this.options;
    const { name, namespace } = this.backup.metadata;
    const api = client.resource<ProjectBackup>(PROJECTBACKUPS, namespace);
    this.entry = { ...this.entry, ...changes };
    for (let retries = 0; ; retries++) {
      try {
        if (retries > 0) this.observe(await api.get(name));
        this.signal.throwIfAborted();
        const nodes = this.status.nodes!.map((one) => (one.name === node ? this.entry : one));
        const volumes = this.status.volumes!.map((one) => ({ ...one, ...this.outcomes.get(one.name) }));
        // The resourceVersion keeps a delayed request from overwriting a later one.
        return this.observe(await api.updateStatus({ ...this.backup, status: { ...this.status, nodes, volumes } }));
      } catch (err) {
        this.signal.throwIfAborted();
        if (hasCode(err, "Conflict")) continue;
        log.warn("failed to report progress of backup", { namespace, backup: name, err });
        await sleep(backoffDelay(RETRY_BACKOFF, retries), this.signal);
      }
    }
  }

  /** Reports, and then waits until the status passes `test`. Returns false if both take longer than `limitMs`. */
  async exchange(
    changes: Partial<ProjectBackupNode>,
    test: (status: ProjectBackupStatus) => boolean,
    limitMs: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const wait = async (): Promise<boolean> => {
      await this.report(changes);
      while (!test(this.status)) await once(this.changes, "change", { signal });
      signal.throwIfAborted();
      return true;
    };
    return (await within(this.options.clock, limitMs, wait())) ?? false;
  }
}
