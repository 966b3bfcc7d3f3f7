/**
 * containerd and the CNI plugins record what they have not synced: unpacked layers (containerd's issue 5854), the names
 * of blobs, and network results. They also keep the addresses of pods across a reboot. See DESIGN.md.
 */
import { createReadStream } from "node:fs";
import { readFile, readdir, rm, stat } from "node:fs/promises";
import { isIP } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { type Clock, ignoring, repeat, retryUntil, untilNextPeriod } from "@trireme/base";
import { ContentStore, type Cri, type PodSandbox, PodSandboxState, type Snapshot, SnapshotStore } from "@trireme/cri";
import { CNI_RESULTS, blobFolderOf } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

/** Marks a layer whose files are on the disk. */
const SYNCED = "trireme.io/synced";
const CONFIRM_MS = 60_000;
/** A new node unpacks the sandbox's image at once. Until that layer is confirmed, a power cut discards it. */
const FIRST_CONFIRM_MS = 10_000;
const RETRY_MS = 100;
/** How long a failing repair delays all pods. */
const REPAIR_MS = 60_000;
/** The estimated bytes of containerd's memory for each byte of a manifest or configuration, and for each value. */
const COST = { byte: 8, value: 300 };
/** The cost up to which a blob is never removed, and the total of the costlier blobs that are kept. */
const HARMLESS_COST = 6 * 2 ** 20;
const MAX_TOTAL_COST = 100 * 2 ** 20;

export interface RuntimeRepairOptions {
  /** The node's data directory. */
  readonly dir: string;
  readonly cri: Pick<Cri, "imageFsInfo" | "listPodSandbox">;
  readonly criSocket: string;
  /** Returns how often containerd has been killed at its memory limit. */
  readonly kills: () => number;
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
  private kills = 0;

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
    const firstDelays = [FIRST_CONFIRM_MS];
    repeat(clock, signal, () => firstDelays.pop() ?? untilNextPeriod(clock, CONFIRM_MS), confirm);
  }

  stop(): void {
    this.stopping.abort();
    this.content.close();
    this.snapshots.close();
  }

  /**
   * Removes the images with the costliest manifests and configurations if containerd has exceeded its memory limit
   * since the last call. It parses them all at each start, so it might never start again. Never rejects.
   */
  async afterDisconnect(): Promise<void> {
    const { dir, kills, log } = this.options;
    const { signal } = this.stopping;
    if (kills() === this.kills) return;
    this.kills = kills();
    log.error("containerd has exceeded its memory limit", { kills: this.kills });
    try {
      let bytes = 0;
      const excess = (await costlyJsonFiles(blobFolderOf({ dir }))).filter(
        ({ cost }) => (bytes += cost) > MAX_TOTAL_COST,
      );
      for (const { path } of excess) await rm(path, { force: true });
      const retries = { intervalMs: RETRY_MS, timeoutMs: REPAIR_MS, retryIf: () => true, signal };
      if (excess.length > 0) await retryUntil(() => this.removeLostBlobs(), retries);
    } catch (err) {
      if (!signal.aborted) log.error("failed to remove oversized images", { err });
    }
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

/**
 * Returns the JSON blobs that are not harmless, cheapest first. A real configuration can be large, but has few values.
 * By size, one project could displace the image of another with many smaller ones.
 */
async function costlyJsonFiles(dir: string): Promise<{ path: string; cost: number }[]> {
  const found = [];
  for (const path of await filesIn(dir, () => true)) {
    const cost = (await ignoring("ENOENT", costOf(path))) ?? 0;
    if (cost > HARMLESS_COST) found.push({ path, cost });
  }
  return found.toSorted((a, b) => a.cost - b.cost);
}

/** Returns 0 for a layer: the header of a tar file has null bytes. Each comma counts as a value. */
async function costOf(path: string): Promise<number> {
  const head = await buffer(createReadStream(path, { end: 511 }));
  if (!/^[\s{]/.test(head.toString()) || head.includes(0)) return 0;
  let cost = COST.byte * (await stat(path)).size;
  if (cost > MAX_TOTAL_COST) return cost;
  for (const byte of await readFile(path)) if (byte === 0x2c) cost += COST.value;
  return cost;
}

async function filesIn(dir: string, selects: (name: string) => boolean): Promise<string[]> {
  const entries = (await ignoring("ENOENT", readdir(dir, { recursive: true, withFileTypes: true }))) ?? [];
  return entries.filter(({ name }) => selects(name)).map(({ name, parentPath }) => join(parentPath, name));
}
