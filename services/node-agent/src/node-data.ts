import { join } from "node:path";
import { PERSISTENTVOLUMECLAIMS, type Pod } from "@trireme/api";
import type { Clock, Cutoff } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type ClusterSettings, claimKeyOf, hasBackups, isPinnedElsewhere } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { AgentInformers } from "./cluster/informers.ts";
import type { LiveConfig } from "./cluster/live-config.ts";
import { diskThresholds } from "./node/eviction/signals.ts";
import { type Fencing, createFencing } from "./node/fencing/fencing.ts";
import { Departure } from "./node/shutdown/departure.ts";
import type { DiskOwner, Stock } from "./runtime/disk-owner.ts";
import type { PodCgroups } from "./runtime/pod-cgroups.ts";
import { FreshCopies } from "./storage/backups/fresh-copies.ts";
import type { NodeBackupOptions } from "./storage/backups/node-backup.ts";
import { Staging } from "./storage/backups/staging.ts";
import { VolumeBackups } from "./storage/backups/volume-backups.ts";
import { Replacer, type ReplacerOptions } from "./storage/replacement/replacer.ts";
import type { SnapshotStore } from "./storage/repositories/snapshot-store.ts";
import { readVolume } from "./storage/volumes/claims.ts";
import { Reclaimer } from "./storage/volumes/reclaimer.ts";
import type { Volumes } from "./storage/volumes/volumes.ts";

/** A component with background work. */
export interface Component<T = unknown> {
  start(): T;
  stop(): void | Promise<void>;
}

export interface NodeDataOptions extends Pick<NodeBackupOptions, "drivers" | "events" | "hooks" | "pauses"> {
  readonly node: string;
  /** The agent's data directory. */
  readonly dir: string;
  readonly client: ApiClient;
  readonly informers: Pick<AgentInformers, "nodes" | "pods" | "volumes">;
  readonly settings: Pick<LiveConfig<ClusterSettings>, "current" | "onChange">;
  readonly disk: Pick<DiskOwner, "makeRoom">;
  readonly volumes: Volumes;
  readonly store: SnapshotStore;
  readonly cgroups: Pick<PodCgroups, "directoriesOf" | "uids">;
  readonly unpackImage: ReplacerOptions["unpackImage"];
  readonly cutoff: Cutoff;
  readonly projectOf: (namespace: string) => string;
  /** Runs a job whose programs count for the project of a namespace. */
  readonly runFor: <T>(namespace: string, job: () => Promise<T>) => Promise<T>;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The components that fence, save, replace and delete users' data. test/sim/data runs the same composition. */
export class NodeData {
  /** In the order of their start. */
  readonly components: readonly Component[];
  /** What the owner of the disk may delete. */
  readonly stocks: readonly Stock[];
  readonly departure: Departure;
  private readonly options: NodeDataOptions;
  private readonly fencing: Fencing;

  constructor(options: NodeDataOptions) {
    const { dir, disk, informers, log, node, settings, warn } = options;
    this.options = options;
    this.fencing = createFencing(dir, { ...options, periodMs: () => settings.current["nodes.fencing-seconds"] * 1000 });
    const staging = new Staging(
      join(dir, "staging"),
      () => diskThresholds(dir, settings.current),
      (path, bytes) => disk.makeRoom(path, bytes, "staging"),
    );
    const shared = {
      ...options,
      informer: informers.volumes,
      pods: informers.pods,
      localPathRoot: join(dir, "local-path"),
      staging,
      settings: () => settings.current,
      onDiscarded: (name: string, data: "deleted" | "replaced") => this.reportDiscarded(name, data),
    };
    const { uptime, volumes: fences } = this.fencing;
    const backups = new VolumeBackups(shared);
    const copies = new FreshCopies({ ...shared, nodes: informers.nodes, fences, uptime });
    this.departure = new Departure({ ...options, copies });
    settings.onChange(() => backups.applySettings());
    const reclaimer = new Reclaimer(shared);
    const replacer = new Replacer({
      ...shared,
      isSaving: (volume) => backups.isSaving(volume) || copies.isCopying(volume),
      readVolume: (name) => readVolume(options.client, name),
      ownNode: () => informers.nodes.get("", node),
      nodeOf: (name) => informers.nodes.get("", name),
      hasBackups: () => hasBackups(settings.current),
      hasRoom: (path, bytes, purpose) => disk.makeRoom(path, bytes, purpose),
      onSetAside: (volume, path) => {
        log.warn("volume data set aside", { volume: volume.metadata.name, path });
        const why = isPinnedElsewhere(volume, node) ? "is on another node now" : "has no record of its folder";
        const subject = `volume ${claimKeyOf(volume)} ${why}`;
        warn("VolumeSetAside", `${subject}; its earlier data stays in ${path} until you delete it`);
      },
    });
    this.components = [this.fencing.pods, fences, reclaimer, backups, copies, replacer];
    this.stocks = [staging.stock(), options.store.stock(), reclaimer.stock(), replacer.stock()];
  }

  /** Waits for the end of a pod's pause. Throws if a fence forbids the start of its containers. */
  async permit(pod: Pod): Promise<void> {
    await this.options.pauses.untilRunning(pod.metadata.uid ?? "");
    await this.fencing.pods.permit(pod);
    await this.fencing.volumes.permit(pod);
  }

  /** Records the early end of an undo on the Node, and on the claim, since a tenant cannot read the Node's events. */
  private reportDiscarded(name: string, data: "deleted" | "replaced"): void {
    const { events, informers, log, node, warn } = this.options;
    log.warn("discarded data of an undo to free the disk", { volume: name, data });
    const volume = informers.volumes.get("", name);
    const claim = volume?.spec.claimRef;
    const subject = `the ${data} data of volume ${claim ? claimKeyOf(volume) : name}`;
    const message = `node ${node} was short of disk space, and has discarded ${subject}; \`tri undo\` cannot return to it`;
    warn("UndoDataDiscarded", message);
    const { version: apiVersion, kind } = PERSISTENTVOLUMECLAIMS;
    if (claim) events.warning({ apiVersion, kind, metadata: { name: "", ...claim } }, "UndoDataDiscarded", message);
  }
}
