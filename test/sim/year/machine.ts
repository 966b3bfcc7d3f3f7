import type { Clock } from "@trireme/base";
import { silentLogger as log } from "@trireme/telemetry";
import type { Kind, Purpose } from "../../../services/node-agent/src/model/room.ts";
import {
  ImageCollector,
  type ImageCollectorOptions,
} from "../../../services/node-agent/src/pods/images/image-collector.ts";
import { DiskOwner, type Stock } from "../../../services/node-agent/src/runtime/disk-owner.ts";
import type { Project } from "./project.ts";
import { GIB } from "./units.ts";

const FOLDER = "/var/lib/trireme";
const SYSTEM_BYTES = 3 * GIB;

/** Data that the agent keeps for a project, and may delete. */
interface Kept {
  readonly kind: Extract<Kind, "ReplacedData" | "StagingCopy">;
  readonly project: string;
  readonly bytes: number;
  /** When the agent deletes it even if the disk has room. */
  readonly until: number;
}

export interface MachineOptions {
  readonly name: string;
  readonly diskBytes: number;
  /** All projects of the cluster. Each machine has the images of all. */
  readonly projects: readonly Project[];
  readonly clock: Clock;
  readonly count: (what: string) => void;
}

/** A disk with the agent's real owner and image collector. Its contents are only numbers. */
export class Machine {
  readonly name: string;
  /** The bytes on the disk, by name. An image's ID is its name. */
  readonly images = new Map<string, number>();
  diskBytes: number;
  private kept: Kept[] = [];
  private readonly options: MachineOptions;
  private readonly owner: DiskOwner;
  private readonly collector: ImageCollector;

  constructor(options: MachineOptions) {
    this.options = options;
    this.name = options.name;
    this.diskBytes = options.diskBytes;
    this.owner = new DiskOwner({
      stocks: () => [this.collector.stock, this.stockOf("StagingCopy"), this.stockOf("ReplacedData")],
      readDisk: async () => ({ total: this.diskBytes, free: this.diskBytes - this.usedBytes, reserve: this.reserve }),
      log,
    });
    this.collector = new ImageCollector(this.collectorOptions());
    // `check` runs the collector once an hour, instead of every five minutes.
    this.collector.start();
    this.collector.stop();
  }

  /** The default eviction threshold of these disks. */
  get reserve(): number {
    return Math.min(this.diskBytes / 10, 5 * GIB);
  }

  get projects(): Project[] {
    return this.options.projects.filter(({ home }) => home === this.name);
  }

  get usedBytes(): number {
    const volumes = this.projects.map(({ bytes }) => bytes);
    return sum([SYSTEM_BYTES, ...volumes, ...this.images.values(), ...this.kept.map(({ bytes }) => bytes)]);
  }

  /** The bytes that the manual forbids the agent to delete. */
  get protectedBytes(): number {
    const images = this.options.projects
      .flatMap(({ heldImages }) => heldImages)
      .map((one) => this.images.get(one) ?? 0);
    return sum([SYSTEM_BYTES, ...this.projects.map(({ bytes }) => bytes), ...images]);
  }

  makeRoom(bytes: number, purpose: Purpose): Promise<boolean> {
    return this.owner.makeRoom(FOLDER, bytes, purpose);
  }

  /** Runs the agent's periodic work. */
  async check(): Promise<void> {
    this.kept = this.kept.filter(({ until }) => until > this.options.clock.now());
    await this.collector.collect();
    await this.makeRoom(0, "pressure");
  }

  /** Keeps a copy of a volume, in the place of an earlier one of that kind. */
  keep(kind: Kept["kind"], { bytes, name: project }: Project, until = Infinity): void {
    const others = this.kept.filter((one) => one.kind !== kind || one.project !== project);
    this.kept = [...others, { kind, project, bytes, until }];
  }

  /** Returns the bytes of a project's staging copy. */
  stagedBytes({ name }: Project): number {
    return this.kept.find(({ kind, project }) => kind === "StagingCopy" && project === name)?.bytes ?? 0;
  }

  /** Returns a machine with the same disk, on which the oracle can try a restore without an effect. */
  duplicate(): Machine {
    const copy = new Machine({ ...this.options, diskBytes: this.diskBytes, count: () => {} });
    for (const [name, bytes] of this.images) copy.images.set(name, bytes);
    copy.kept = [...this.kept];
    return copy;
  }

  private stockOf(kind: Kept["kind"]): Stock {
    const remove = async (item: Kept): Promise<void> => {
      this.kept = this.kept.filter((one) => one !== item);
      this.options.count(kind === "StagingCopy" ? "staging copies deleted" : "undo data deleted");
    };
    const list: Stock["list"] = async () =>
      this.kept.filter((one) => one.kind === kind).map((one) => ({ ...one, remove: () => remove(one) }));
    return { kind, folder: () => FOLDER, list };
  }

  /** All images were pushed, so none has a pull record. One that has left the list has lost its name. */
  private collectorOptions(): ImageCollectorOptions {
    const { clock, count, projects } = this.options;
    const spare = (): string[] => projects.flatMap(({ spareImages }) => spareImages);
    const names = (): string[] => [...projects.flatMap(({ heldImages }) => heldImages), ...spare()];
    const listImages = async () => {
      const listed = new Set(names());
      // The runtime reports the compressed size, which is half of that on the disk.
      return [...this.images].map(([id, bytes]) => ({
        id,
        repoTags: listed.has(id) ? [id] : [],
        repoDigests: [],
        size: bytes / 2,
      }));
    };
    const removeImage = async (id: string): Promise<void> => {
      if (spare().includes(id)) count("spare images deleted");
      this.images.delete(id);
    };
    return {
      cri: {
        imageFsInfo: async () => [{ fsId: { mountpoint: FOLDER } }],
        listContainers: async () => [],
        listImages,
        removeImage,
      },
      records: { get: () => undefined, prune: async () => {} },
      pushed: { hasSynced: true, ids: async () => new Map(), names, spare },
      disk: this.owner,
      pods: () => [],
      node: () => undefined,
      clock,
      log,
    } as unknown as ImageCollectorOptions;
  }
}

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);
