import { join } from "node:path";
import { PhaseReport, type Node, PERSISTENTVOLUMES, type PersistentVolume } from "@trireme/api";
import { type Cutoff, type TriremeError, errorFrom, reasonOf, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Informer } from "@trireme/controller";
import {
  OUTAGE_MS,
  type Replacement,
  VOLUME_HAS_DATA,
  actingNode,
  activeReplacementOf,
  epochOf,
  hasHadData,
  homeOf,
  isConfirmed,
  phaseReportOf,
  recordOf,
  recordPatch,
  replacementOf,
  replacing,
} from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import type { Stock, StockItem } from "../../runtime/disk-owner.ts";
import { localPathOf } from "../volumes/claims.ts";
import { reportFolders } from "./folder-report.ts";
import { ImagePreparation, type ImagePreparationOptions } from "./image-preparation.ts";
import { expire, keptBytesIn, volumesWithWorkspaces } from "./kept-folders.ts";
import { Phase, type PhaseOptions } from "./phases.ts";
import { entriesOf, find } from "./workspace.ts";
import { settle } from "./settle.ts";
import { readStamp, removeStamp, stampedVolumes } from "../volumes/stamps.ts";

const SWEEP_MS = 5000;
const RETRY_MS = 250;
/** Each attempt to reach a holder may start restic. */
const HOLDER_RETRY_MS = 3000;
/** Concurrent transfers whose pods are still running. Each takes the memory of one restic. */
const MAX_TRANSFERS = { total: 3, perGroup: 2 };
const MAX_MESSAGE = 1000;

export interface ReplacerOptions extends PhaseOptions, ImagePreparationOptions {
  /** Returns the project in whose shares a namespace counts. */
  readonly projectOf?: (namespace: string) => string;
  /** Runs a job whose programs count for the project of a namespace. */
  readonly runFor?: <T>(namespace: string, job: () => Promise<T>) => Promise<T>;
  readonly client: ApiClient;
  readonly informer: Pick<Informer<PersistentVolume>, "get" | "hasSynced" | "list" | "onChange" | "revision">;
  /** Whether a backup of the volume is running. */
  readonly isSaving: (volume: string) => boolean;
  readonly hasBackups: () => boolean;
  readonly ownNode?: () => Node | undefined;
  /** Reports that the earlier data of a volume was removed before the end of its undo. */
  readonly onDiscarded: (volume: string, data: "replaced") => void;
  readonly cutoff: Cutoff;
  readonly log: Logger;
}

interface Job {
  /** The request and the phase, or "" for a cleanup. */
  readonly key: string;
  readonly abort: AbortController;
}

const isTransfer = (phase: Replacement["phase"]): boolean => phase === "Sending" || phase === "Preparing";
const keyOf = (of: Replacement | undefined): string => `${of?.volumes[0]} ${of?.id} ${of?.phase}`;

/** Returns how long a phase is retried after the first error of this kind. Pure. */
export function retryMsOf(phase: Replacement["phase"], error: TriremeError): number {
  // Giving up a switch leaves the volume blocked.
  if (phase === "Switching") return error.code === "NotFound" ? 0 : 600_000;
  // A transfer outlasts a reboot of the holder, but only while the pods run.
  if (reasonOf(error) === "HolderUnavailable") return isTransfer(phase) ? OUTAGE_MS : 30_000;
  // Pods are ending, the servers have not yet authorized this node for the volume, or no server is reachable.
  return ["Conflict", "Forbidden"].includes(error.code) || reasonOf(error) === "ServerUnreachable" ? 30_000 : 0;
}

/** Runs the phases that the controller assigns to this node, and cleans up after them. A volume has one job at a time. */
export class Replacer {
  private readonly options: ReplacerOptions;
  private readonly jobs = new Map<string, Job>();
  /** The last state of deleted volumes, until their folders are settled. */
  private readonly deleted = new Map<string, PersistentVolume>();
  private readonly transfers: Shares;
  private readonly images: ImagePreparation;
  private unsubscribe: (() => void) | undefined;
  private cancel: (() => void) | undefined;
  private stopped = false;

  constructor(options: ReplacerOptions) {
    this.options = options;
    this.transfers = new Shares({ ...MAX_TRANSFERS, groupOf: options.projectOf });
    this.images = new ImagePreparation(options);
  }

  start(): void {
    this.unsubscribe = this.options.informer.onChange(({ type, object, old = object }) => {
      const { deletionTimestamp, name } = object.metadata;
      if (type === "deleted" && deletionTimestamp) this.deleted.set(name, object);
      this.check(name);
      if (epochOf(object) !== epochOf(old)) void this.tidy(name);
    });
    this.schedule();
  }

  stop(): void {
    this.stopped = true;
    this.unsubscribe?.();
    this.cancel?.();
    for (const { abort } of this.jobs.values()) abort.abort();
  }

  /** Returns the folders that are kept for an undo, by volume and largest first, for the owner of the disk. */
  stock(): Stock {
    const { localPathRoot: root, onDiscarded } = this.options;
    const discard = async (name: string): Promise<void> => {
      await this.tidy(name, () => Infinity);
      if ((await keptBytesIn(root, name)) === undefined) onDiscarded(name, "replaced");
    };
    const list = async (): Promise<StockItem[]> => {
      const items: StockItem[] = [];
      for (const name of await volumesWithWorkspaces(root)) {
        const bytes = this.isIdle(name) ? await keptBytesIn(root, name) : undefined;
        if (bytes !== undefined) items.push({ kind: "ReplacedData", bytes, remove: () => discard(name) });
      }
      return items.toSorted((a, b) => b.bytes - a.bytes);
    };
    return { kind: "ReplacedData", folder: () => root, list };
  }

  /** Ends the job of a phase that is over, or starts the phase once all of its volumes are in it. */
  private check(name: string): void {
    const { informer, node } = this.options;
    const volume = informer.get("", name);
    const replacement = volume && activeReplacementOf(volume);
    const key = keyOf(replacement);
    const job = this.jobs.get(name);
    if (job !== undefined && job.key !== key) job.abort.abort();
    if (replacement === undefined) this.images.drop(name);
    if (this.stopped || replacement === undefined || actingNode(volume!) !== node) return;
    const members = replacement.volumes
      .flatMap((one) => (this.jobs.has(one) ? [] : (informer.get("", one) ?? [])))
      .filter((one) => keyOf(replacementOf(one)) === key);
    if (members.length < replacement.volumes.length || phaseReportOf(members[0]!) !== undefined) return;
    void this.own(replacement.volumes, key, async (signal) => {
      await this.report(replacement.volumes[0]!, await this.attempt(replacement, members, signal), signal);
    }).then(() => Promise.all(replacement.volumes.map((one) => this.tidy(one))));
  }

  private async own(
    names: readonly string[],
    key: string,
    work: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const abort = new AbortController();
    for (const name of names) this.jobs.set(name, { key, abort });
    await work(abort.signal).catch((error: unknown) => {
      this.options.log.warn("failed to maintain volume folders", { volume: names[0], err: errorFrom(error) });
    });
    for (const name of names) this.jobs.delete(name);
    for (const name of names) this.check(name);
  }

  private async attempt(
    replacement: Replacement,
    members: readonly PersistentVolume[],
    signal: AbortSignal,
  ): Promise<PhaseReport> {
    const { clock, isSaving, log, runFor = (_, job) => job() } = this.options;
    const { id, phase, volumes } = replacement;
    while (volumes.some(isSaving) && !signal.aborted) await sleep(RETRY_MS);
    // By the kind of error, so that an early Forbidden does not use up the time for a later outage.
    const failedAt = new Map<string, number>();
    const namespace = members[0]?.spec.claimRef?.namespace ?? "";
    if (phase === "Checking" || phase === "Preparing") this.images.start(namespace, replacement);
    const run = (): ReturnType<Phase["run"]> => {
      signal.throwIfAborted();
      return runFor(namespace, () => new Phase(this.options, replacement, members, signal).run());
    };
    for (;;) {
      try {
        const result = await (isTransfer(phase) ? this.transfers.run(namespace, run, signal) : run());
        // The pods stop after this phase. The wait takes no place among the transfers, which other tenants need.
        if (phase === "Preparing") await this.images.wait(replacement, signal);
        log.info("replacement phase completed", { volume: volumes[0], id, phase });
        return { ...result, id, phase };
      } catch (thrown) {
        const err = errorFrom(thrown);
        const kind = reasonOf(err) ?? err.code;
        if (!failedAt.has(kind)) failedAt.set(kind, clock.monotonic());
        if (signal.aborted || clock.monotonic() - failedAt.get(kind)! >= retryMsOf(phase, err)) {
          log.warn("replacement phase failed", { volume: volumes[0], id, phase, err });
          return { id, phase, hasFailed: true, message: err.message.slice(0, MAX_MESSAGE), reason: reasonOf(err) };
        }
        await sleep(kind === "HolderUnavailable" ? HOLDER_RETRY_MS : RETRY_MS);
      }
    }
  }

  /** Returns when the phase is over, so that a stale cache does not start it again. */
  private async report(name: string, report: PhaseReport, signal: AbortSignal): Promise<void> {
    const over = new Promise((resolve) => signal.addEventListener("abort", resolve));
    while (!signal.aborted) {
      try {
        await this.api.patch(name, recordPatch(this.preconditionsOf(name), { report: replacing(PhaseReport, report) }));
        await over;
      } catch (error) {
        this.options.log.warn("failed to report replacement phase", { volume: name, err: errorFrom(error) });
        await sleep(4 * RETRY_MS);
      }
    }
  }

  private get api() {
    return this.options.client.resource<PersistentVolume>(PERSISTENTVOLUMES);
  }

  private preconditionsOf(name: string): object {
    const { uid, resourceVersion } = this.options.informer.get("", name)?.metadata ?? {};
    return { uid, resourceVersion };
  }

  private schedule(): void {
    const { clock, informer, localPathRoot: root, log, node } = this.options;
    const sweep = async (): Promise<void> => {
      const own = informer.list().flatMap((volume) => (homeOf(volume) === node ? volume.metadata.name : []));
      const found = [await entriesOf(root), await volumesWithWorkspaces(root), await stampedVolumes(root)];
      for (const name of new Set([...own, ...this.deleted.keys(), ...found.flat()])) await this.tidy(name);
      const ownNode = this.options.ownNode?.();
      if (ownNode !== undefined && informer.hasSynced) await reportFolders(this.options, ownNode);
    };
    if (this.stopped) return;
    this.cancel = clock.after(SWEEP_MS, () => {
      void sweep()
        .catch((error: unknown) => log.warn("failed to list volume folders", { err: errorFrom(error) }))
        .then(() => this.schedule());
    });
  }

  /** Whether no job and no request needs the folders of a volume. */
  private isIdle(name: string): boolean {
    const { informer } = this.options;
    const volume = informer.get("", name);
    const { revision } = informer;
    const isNeeded =
      volume && (activeReplacementOf(volume) ?? recordOf(volume).isTorn ?? !isConfirmed({ volume, revision }));
    return !(this.stopped || !informer.hasSynced || this.jobs.has(name) || isNeeded);
  }

  /** Cleans up the folders of an idle volume, and records that it has data. */
  private async tidy(name: string, cutoff = this.options.cutoff): Promise<void> {
    const { informer, localPathRoot: root, node } = this.options;
    if (!this.isIdle(name)) return;
    const volume = informer.get("", name);
    const { revision } = informer;
    await this.own([name], "", async () => {
      await expire(root, name, cutoff);
      const last = volume ?? this.deleted.get(name);
      if (last !== undefined) await settle(this.options, { volume: last, revision });
      if (volume === undefined) await this.removeUnusedStamp(name);
      this.deleted.delete(name);
      if (volume === undefined) return;
      // Without backups, deleting a folder of the machine is the usual way to start again, as with Docker.
      const isGuarded = homeOf(volume) === node && this.options.hasBackups();
      const path = localPathOf(volume, root, node) ?? (isGuarded ? volume.spec.hostPath?.path : undefined);
      if (!path || hasHadData(volume) || !(await find(path))) return;
      const metadata = { ...this.preconditionsOf(name), annotations: { [VOLUME_HAS_DATA]: "true" } };
      await this.api.patch(name, { type: "merge", body: { metadata } });
    });
  }

  /** Removes the stamp of a deleted volume or a missing folder. Any other stamp without a volume raises an alert. */
  private async removeUnusedStamp(name: string): Promise<void> {
    const { localPathRoot: root, readVolume } = this.options;
    const isUnused = this.deleted.has(name) || !(await find(join(root, name)));
    // The cache may lack a new volume, whose first pod stamps the folder before it creates it.
    if (isUnused && (await readStamp(root, name)) && !(await readVolume(name))) await removeStamp(root, name);
  }
}
