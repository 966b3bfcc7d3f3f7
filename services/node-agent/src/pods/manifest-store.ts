import { mkdir, readFile, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { type Clock, parseJson } from "@trireme/base";
import { replaceFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

/** Delay that coalesces writes, since a starting pod changes several times per second. */
const WRITE_AFTER_MS = 1000;
const SUFFIX = ".json";

/**
 * On-disk cache of the node's pod manifests, one file per pod. Lets the agent manage its pods when it starts with no
 * apiserver available. Manifests hold no Secret data, and only root can read the directory.
 */
export class ManifestStore {
  private readonly dir: string;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly unwritten = new Map<string, Pod>();
  /** Serializes writes and deletions, so that a deleted file is not written again. */
  private queue: Promise<unknown>;

  constructor(dir: string, clock: Clock, log: Logger) {
    this.dir = dir;
    this.clock = clock;
    this.log = log;
    this.queue = mkdir(dir, { recursive: true, mode: 0o700 });
  }

  /** Reads all manifests. Skips invalid files. */
  async list(): Promise<Pod[]> {
    await this.queue;
    const pods: Pod[] = [];
    for (const file of await readdir(this.dir)) {
      if (!file.endsWith(SUFFIX)) continue;
      try {
        pods.push(parseJson(await readFile(join(this.dir, file), "utf8")) as Pod);
      } catch (error) {
        this.log.warn("failed to read cached manifest", { file, err: error });
      }
    }
    return pods;
  }

  /** Queues a manifest to be written to disk. Never throws. */
  save(pod: Pod): void {
    const { uid = "" } = pod.metadata;
    if (!isFileName(uid)) return;
    const isQueued = this.unwritten.has(uid);
    this.unwritten.set(uid, pod);
    if (!isQueued) this.clock.after(WRITE_AFTER_MS, () => this.enqueue(() => this.write(uid)));
  }

  delete(uid: string): void {
    this.unwritten.delete(uid);
    if (isFileName(uid)) this.enqueue(() => rm(join(this.dir, `${uid}${SUFFIX}`), { force: true }));
  }

  private enqueue(job: () => Promise<void>): void {
    this.queue = this.queue.then(job).catch((error: unknown) => {
      this.log.warn("failed to cache manifest", { err: error });
    });
  }

  private async write(uid: string): Promise<void> {
    const pod = this.unwritten.get(uid);
    this.unwritten.delete(uid);
    if (pod === undefined) return;
    const path = join(this.dir, `${uid}${SUFFIX}`);
    // Managed fields are not needed here and often make up half of a manifest.
    const { managedFields: _, ...metadata } = pod.metadata;
    // A sync for each pod would slow down the start of the others. `list` skips a damaged file.
    await replaceFile(path, JSON.stringify({ ...pod, metadata }), { sync: "none" });
  }
}

const isFileName = (uid: string): boolean => /^[\w-]+$/.test(uid);
