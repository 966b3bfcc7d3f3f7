/**
 * containerd and the CNI plugins record what they have not synced: unpacked layers (containerd's issue 5854), the names
 * of blobs, and network results. They also keep the addresses of pods across a reboot. See DESIGN.md.
 */
import { readdir, rm } from "node:fs/promises";
import { isIP } from "node:net";
import { join } from "node:path";
import { type Clock, ignoring, repeat, retryUntil, untilNextPeriod } from "@trireme/base";
import { ContentStore, type Cri, type PodSandbox, PodSandboxState, type Snapshot, SnapshotStore } from "@trireme/cri";
import { CNI_RESULTS, blobFolderOf } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

/** Marks a layer whose files are on the disk. */
const SYNCED = "trireme.io/synced";
const CONFIRM_MS = 60_000;
const RETRY_MS = 100;
/** How long a failing repair delays all pods. */
const REPAIR_MS = 60_000;

export interface RuntimeRepairOptions {
  /** The node's data directory. */
  readonly dir: string;
  readonly cri: Pick<Cri, "imageFsInfo" | "listPodSandbox">;
  readonly criSocket: string;
  readonly clock: Clock;
  readonly log: Logger;
}

const isUnconfirmed = ({ isLayer, labels }: Snapshot): boolean => isLayer && !(SYNCED in labels);

/** Returns the unconfirmed and half-unpacked layers and all snapshots above them, each before its parent. Pure. */
export function untrustedSnapshots(all: readonly Snapshot[]): string[] {
  const children = Map.groupBy(all, ({ parent }) => parent);
  const untrusted = new Set<string>();
  // The loop also visits what it adds. The author of an image chooses the depth, which could overflow the stack.
  const ordered = [...(children.get("") ?? [])];
  for (const one of ordered) {
    if (untrusted.has(one.parent) || isUnconfirmed(one) || one.name.startsWith("extract-")) untrusted.add(one.name);
    for (const child of children.get(one.name) ?? []) ordered.push(child);
  }
  return [...untrusted].toReversed();
}

/** Discards what a power cut may have damaged, and confirms new layers once they are on the disk. */
export class RuntimeRepair {
  private readonly options: RuntimeRepairOptions;
  private readonly content: ContentStore;
  private readonly snapshots: SnapshotStore;
  private readonly stopping = new AbortController();

  constructor(options: RuntimeRepairOptions) {
    this.options = options;
    this.content = new ContentStore(options.criSocket);
    this.snapshots = new SnapshotStore(options.criSocket);
  }

  /**
   * Waits for the runtime. No pod may start before this resolves. Failures are logged, since most pods can still run.
   */
  async start(): Promise<void> {
    const { clock, cri, log } = this.options;
    const { signal } = this.stopping;
    const retries = { intervalMs: RETRY_MS, retryIf: () => true, signal };
    try {
      const sandboxes = await retryUntil(() => cri.listPodSandbox({}), { ...retries, timeoutMs: Infinity });
      // A running sandbox was started after a repair, and the machine has not lost power since.
      if (!sandboxes.some(({ state }) => state === PodSandboxState.SANDBOX_READY))
        await retryUntil(() => this.repair(sandboxes), { ...retries, timeoutMs: REPAIR_MS });
    } catch (err) {
      if (!signal.aborted) log.error("failed to repair the container runtime", { err });
    }
    const confirm = () => this.confirm().catch((err: unknown) => log.warn("failed to sync image layers", { err }));
    repeat(clock, signal, () => untilNextPeriod(clock, CONFIRM_MS), confirm);
  }

  stop(): void {
    this.stopping.abort();
    this.content.close();
    this.snapshots.close();
  }

  /** Syncs and labels the layers that were unpacked since the last call. */
  async confirm(): Promise<void> {
    const { snapshots } = this;
    const layers = (await snapshots.list()).filter(isUnconfirmed);
    if (layers.length === 0) return;
    const folder = (await this.options.cri.imageFsInfo())[0]!.fsId!.mountpoint;
    await runProgram(["sync", "-f", folder], { signal: this.stopping.signal });
    for (const { name } of layers) await snapshots.label(name, SYNCED);
  }

  private async repair(sandboxes: readonly PodSandbox[]): Promise<void> {
    const { dir, log } = this.options;
    for (const path of await filesIn(join(dir, "ipam"), (name) => isIP(name) !== 0)) await rm(path);
    // An empty result fails each removal of its sandbox. Other runtimes share the folder.
    const isOurs = (name: string): boolean => sandboxes.some(({ id }) => name.includes(id));
    for (const path of await filesIn(CNI_RESULTS, isOurs)) await rm(path, { force: true });
    const untrusted = untrustedSnapshots(await this.snapshots.list());
    for (const name of untrusted) await this.snapshots.remove(name);
    if (untrusted.length > 0) {
      log.info("discarded unconfirmed image layers", { snapshots: untrusted.length });
      // Frees their space before they are unpacked again.
      await this.content.collectGarbage();
    }
    await this.removeLostBlobs();
  }

  /** Removes the records of blobs that have no file, and their images, so that a push or pull transfers them again. */
  private async removeLostBlobs(): Promise<void> {
    const { content } = this;
    const { dir, log } = this.options;
    const blobs = await content.list();
    // After the records, since containerd creates the file first.
    const files = new Set(await ignoring("ENOENT", readdir(blobFolderOf({ dir }))));
    const lost = blobs.filter(({ digest }) => digest.startsWith("sha256:") && !files.has(digest.split(":")[1]!));
    const incomplete = new Set(lost.map(({ digest }) => digest));
    // The labels of a manifest name its blobs. The loop also visits what it adds.
    for (const part of incomplete)
      for (const { digest, labels } of blobs) if (Object.values(labels).includes(part)) incomplete.add(digest);
    for (const { name, digest } of await content.listImages()) {
      if (!incomplete.has(digest)) continue;
      log.warn("removing image with a lost blob", { image: name });
      await content.untag(name);
    }
    for (const { digest } of lost) await content.remove(digest);
  }
}

async function filesIn(dir: string, selects: (name: string) => boolean): Promise<string[]> {
  const entries = (await ignoring("ENOENT", readdir(dir, { recursive: true, withFileTypes: true }))) ?? [];
  return entries.filter(({ name }) => selects(name)).map(({ name, parentPath }) => join(parentPath, name));
}
