import type { PersistentVolume } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { BACKUP_SECRET, type ClusterSettings, RESTORE_SOURCE, type VolumeSnapshot } from "@trireme/extensions";
import { Repository } from "@trireme/machine";
import type { ConfigSource } from "../../cluster/config-source.ts";

export interface SnapshotStoreOptions {
  readonly settings: () => ClusterSettings;
  readonly config: ConfigSource;
  readonly cacheDir: string;
}

/** The file or directory `parent/name`. The upload fails if that path no longer refers to `descriptor`. */
export interface SnapshotSource {
  readonly parent: string;
  readonly name: string;
  readonly descriptor?: number | undefined;
}

export interface SaveOptions {
  /** The instant of the data. Volumes that are saved with the same instant form a set. */
  readonly at: number;
  readonly bytes: number;
  /** A draft only shortens the next upload. It is never listed or restored. */
  readonly isDraft?: boolean;
  readonly signal?: AbortSignal;
}

/** The snapshots of volumes, in all repositories. */
export class SnapshotStore {
  private readonly options: SnapshotStoreOptions;

  constructor(options: SnapshotStoreOptions) {
    this.options = options;
  }

  async save(volume: PersistentVolume, source: SnapshotSource, options: SaveOptions): Promise<VolumeSnapshot> {
    const { at, bytes, isDraft, signal } = options;
    const repository = await this.open(claimOf(volume));
    const tags = [`bytes=${bytes}`, ...(isDraft ? ["draft"] : [])];
    const id = await repository.save(source.parent, source.name, { descriptor: source.descriptor, at, tags, signal });
    return { id, at, bytes };
  }

  /** Returns the snapshots that the volume's project may restore, newest first. */
  async list(volume: PersistentVolume): Promise<readonly VolumeSnapshot[]> {
    const all = await (await this.open(sourceOf(volume))).list();
    return all
      .filter(({ tags }) => !tags.includes("draft"))
      .map(({ id, at, tags }) => {
        const bytes = tags.find((tag) => tag.startsWith("bytes="))?.slice("bytes=".length);
        return { id, at, ...(bytes !== undefined && { bytes: Number(bytes) }) };
      });
  }

  /** Fills the new folder `target` and verifies it. Throws NotFound for an id that `list` lacks. */
  async restore(volume: PersistentVolume, id: string, target: string, signal?: AbortSignal): Promise<void> {
    if (!(await this.list(volume)).some((snapshot) => snapshot.id === id)) {
      throw new TriremeError("NotFound", `claim ${sourceOf(volume)} has no snapshot "${id}"`);
    }
    await (await this.open(sourceOf(volume))).restore(id, target, signal);
  }

  private async open(claim: string): Promise<Repository> {
    const { cacheDir, config, settings } = this.options;
    const credentials = await config.get("Secret", BACKUP_SECRET.namespace, BACKUP_SECRET.name);
    const path = `volumes/${claim}`;
    return new Repository({ root: settings()["backup.repository"], path, credentials, cacheDir, isConfined: true });
  }
}

function claimOf({ spec: { claimRef } }: PersistentVolume): string {
  return `${claimRef?.namespace}/${claimRef?.name}`;
}

function sourceOf(volume: PersistentVolume): string {
  const source = volume.metadata.annotations?.[RESTORE_SOURCE] ?? "";
  return /^[a-z0-9][a-z0-9.-]*\/[a-z0-9][a-z0-9.-]*$/.test(source) ? source : claimOf(volume);
}
