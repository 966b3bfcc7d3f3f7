import { existsSync, readFileSync } from "node:fs";
import { type Clock, errorFrom } from "@trireme/base";
import { referenceOf, repositoryOf } from "@trireme/contracts";
import type { StateFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { SecretIdentity } from "./keyring.ts";

/** Which pods may use an image: all pods on the node, or only those that reference one of these Secrets. */
export type ImageAccess = "everyone" | readonly SecretIdentity[];

/** Maximum number of Secrets recorded per image and repository. A pod whose Secret was dropped must pull again. */
const MAX_SECRETS = 100;

/** An image that the agent pulled. */
export interface PullRecord {
  /** Access rules keyed by repository, since the same image may have been pulled from several. */
  readonly access: ReadonlyMap<string, ImageAccess>;
  /** When a pod last needed the image, in milliseconds since the epoch. */
  readonly usedAt: number;
}

/** On-disk format of the pull records. */
interface StoredRecords {
  readonly pulling: readonly string[];
  readonly images: readonly {
    readonly id: string;
    readonly access: readonly (readonly [string, ImageAccess])[];
    readonly usedAt: number;
  }[];
}

/**
 * Records which images the agent pulled, and with which credentials, so that a pod cannot use a private image that
 * another pod has pulled (Kubernetes' KubeletEnsureSecretPulledImages). Images without a record were loaded manually.
 * Survives restarts of the agent.
 */
export class PullRecords {
  private readonly file: Pick<StateFile, "path" | "save">;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly images = new Map<string, PullRecord>();
  /**
   * In-flight pull counts by image name. Persisted so that a pull interrupted by a crash is not taken for a preload.
   */
  private readonly pulling = new Map<string, number>();

  constructor(file: PullRecords["file"], clock: Clock, log: Logger) {
    this.file = file;
    this.clock = clock;
    this.log = log;
    if (existsSync(file.path)) this.read();
  }

  /** Whether a pod with these Secrets may use the image without a pull. */
  isAccessible(id: string, image: string, secrets: readonly SecretIdentity[]): boolean {
    const record = this.images.get(id);
    if (record === undefined) return !this.pulling.has(image);
    const access = record.access.get(repositoryOf(image)) ?? [];
    return access === "everyone" || access.some((known) => secrets.some((one) => isSame(known, one)));
  }

  /**
   * Whether the image was preloaded under this name, in which case any pod may use it. The agent may also have pulled
   * it under another name. `names` lists the image's names in the runtime.
   */
  wasLoaded(id: string, image: string, names: readonly string[]): boolean {
    const isPulled = this.pulling.has(image) || this.images.get(id)?.access.has(repositoryOf(image)) === true;
    return !isPulled && names.includes(referenceOf(image));
  }

  /** Returns undefined for an image that the agent did not pull. */
  get(id: string): PullRecord | undefined {
    return this.images.get(id);
  }

  /** Updates the image's last-used time. The change is persisted with the next write. */
  use(id: string): void {
    const record = this.images.get(id);
    if (record !== undefined) this.images.set(id, { ...record, usedAt: this.clock.now() });
  }

  /**
   * Removes the records of images missing from `ids`, unless they were used since that list was taken at `listedAt`.
   */
  async prune(ids: ReadonlySet<string>, listedAt: number): Promise<void> {
    const stale = [...this.images].filter(([id, { usedAt }]) => !ids.has(id) && usedAt < listedAt);
    for (const [id] of stale) this.images.delete(id);
    if (stale.length > 0) await this.write();
  }

  /** Records the intent to pull an image. Must resolve before the pull starts. */
  begin(image: string): Promise<void> {
    this.pulling.set(image, (this.pulling.get(image) ?? 0) + 1);
    return this.write();
  }

  /** Records a successful pull. `secret` is the Secret used, or undefined for an anonymous pull. */
  succeeded(image: string, id: string, secret: SecretIdentity | undefined): Promise<void> {
    this.pulling.delete(image);
    const access = new Map(this.images.get(id)?.access);
    const repository = repositoryOf(image);
    const known = access.get(repository) ?? [];
    if (secret === undefined || known === "everyone") access.set(repository, "everyone");
    else access.set(repository, [...known.filter((one) => !isSameSecret(one, secret)), secret].slice(-MAX_SECRETS));
    this.images.set(id, { access, usedAt: this.clock.now() });
    return this.write();
  }

  failed(image: string): Promise<void> {
    const count = (this.pulling.get(image) ?? 1) - 1;
    if (count === 0) this.pulling.delete(image);
    else this.pulling.set(image, count);
    return this.write();
  }

  private read(): void {
    try {
      const stored = JSON.parse(readFileSync(this.file.path, "utf8")) as StoredRecords;
      for (const { id, access, usedAt } of stored.images) this.images.set(id, { access: new Map(access), usedAt });
      // The interrupted pull may have completed, so deny access to its image until another pull succeeds.
      for (const image of stored.pulling) this.pulling.set(image, 1);
    } catch (error) {
      this.log.error("failed to read image pull records, treating images as preloaded", { err: errorFrom(error) });
    }
  }

  private write(): Promise<void> {
    const images = [...this.images].map(([id, { access, usedAt }]) => ({ id, access: [...access], usedAt }));
    const stored: StoredRecords = { pulling: [...this.pulling.keys()], images };
    return this.file.save(JSON.stringify(stored));
  }
}

/** Matches the same Secret, even after credential rotation, or any Secret with identical credentials. */
function isSame(a: SecretIdentity, b: SecretIdentity): boolean {
  return a.hash === b.hash || isSameSecret(a, b);
}

function isSameSecret(a: SecretIdentity, b: SecretIdentity): boolean {
  return a.uid === b.uid && a.namespace === b.namespace && a.name === b.name;
}
