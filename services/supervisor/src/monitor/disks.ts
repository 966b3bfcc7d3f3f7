import { constants } from "node:fs";
import { stat, statfs, writeFile } from "node:fs/promises";
import { type Clock, ignoring } from "@trireme/base";
import type { DiskFault, MachineStatus } from "@trireme/contracts";

/** The folders of a data directory that may have disks of their own. `run` stands for the directory itself. */
const FOLDERS = ["run", "store", "local-path", "containerd"];
/** A busy disk completes a synced write within seconds. */
const STALLED_MS = 15_000;
/** Less than this counts as full. Root could still write to the reserved blocks, but pods cannot. */
const MIN_FREE_BYTES = 2 ** 20;
const BLOCK = Buffer.alloc(4096);
const FAULTS: Readonly<Record<string, DiskFault>> = { ENOSPC: "Full", EDQUOT: "Full", EROFS: "ReadOnly" };
/** The store owns its folder, and could leave a link or a pipe there. */
const FLAGS = constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC | constants.O_NOFOLLOW | constants.O_NONBLOCK;

/** Overwrites one block on each disk. One call at a time is in progress, so a stalled disk blocks one pool thread. */
export class DiskProbe {
  private readonly dir: string;
  private readonly clock: Clock;
  private pending: { readonly folder: string; readonly since: number } | undefined;
  private failed: MachineStatus["disk"];

  constructor(dir: string, clock: Clock) {
    this.dir = dir;
    this.clock = clock;
  }

  get fault(): MachineStatus["disk"] {
    const { folder = "", since = Infinity } = this.pending ?? {};
    return this.clock.monotonic() - since >= STALLED_MS ? { folder, fault: "Stalled" } : this.failed;
  }

  /** Probes each disk once, unless the previous probe is still in progress. Never rejects. */
  async probe(): Promise<void> {
    if (this.pending !== undefined) return;
    const devices = new Set<number>();
    let failed: MachineStatus["disk"];
    for (const folder of FOLDERS) {
      this.pending = { folder, since: this.clock.monotonic() };
      const fault = await ignoring("ENOENT", write(`${this.dir}/${folder}`, devices)).catch(
        ({ code = "" }: NodeJS.ErrnoException) => FAULTS[code] ?? "Failing",
      );
      if (fault !== undefined) failed ??= { folder, fault };
    }
    this.pending = undefined;
    this.failed = failed;
  }
}

/** Writes to the disk of a folder, unless it is one of the `devices`, to which it is then added. */
async function write(path: string, devices: Set<number>): Promise<"Full" | undefined> {
  const { dev } = await stat(path);
  if (devices.has(dev)) return undefined;
  devices.add(dev);
  await writeFile(`${path}/.disk-probe`, BLOCK, { flag: FLAGS, mode: 0o600 });
  const { bavail, bsize, ffree, files } = await statfs(path);
  // A file system without a limit on inodes reports none.
  return bavail * bsize < MIN_FREE_BYTES || (files > 0 && ffree === 0) ? "Full" : undefined;
}
