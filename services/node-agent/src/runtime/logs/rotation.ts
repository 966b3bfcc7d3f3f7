// oxlint-disable-next-line no-restricted-imports -- rotates logs
import { readdir, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { type Clock, repeat } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { Logger } from "@trireme/telemetry";
import type { RuntimeIndex } from "../runtime-index.ts";
import type { LogFiles } from "./log-files.ts";

/** Kubelet's defaults for `containerLogMaxSize` and `containerLogMaxFiles`. */
const MAX_BYTES = 10 * 1024 * 1024;
const MAX_FILES = 5;
const CHECK_MS = 10_000;

export interface LogRotationOptions {
  readonly cri: Cri;
  readonly index: RuntimeIndex;
  readonly files: LogFiles;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Rotates the logs of running containers, and keeps their links up to date. */
export class LogRotation {
  private readonly options: LogRotationOptions;
  private readonly stopping = new AbortController();

  constructor(options: LogRotationOptions) {
    this.options = options;
  }

  start(): void {
    const check = () => this.check();
    repeat(this.options.clock, this.stopping.signal, () => CHECK_MS, check);
  }

  stop(): void {
    this.stopping.abort();
  }

  private async check(): Promise<void> {
    const { files, index, log } = this.options;
    for (const { pod, container } of index.running()) {
      const path = files.pathOf(pod, container);
      // The link may have been removed, or its creation may have failed.
      await files.link(pod, container);
      try {
        if ((await stat(path)).size > MAX_BYTES) await this.rotate(container.id, path);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ENOENT") log.warn("failed to rotate log", { path, err: error });
      }
    }
    await files.pruneLinks().catch((err: unknown) => log.warn("failed to remove links of container logs", { err }));
  }

  private async rotate(containerId: string, path: string): Promise<void> {
    const { clock, cri } = this.options;
    const stamp = new Date(clock.now()).toISOString().replaceAll(/[-:]/g, "").replace("T", "-").slice(0, 15);
    await rename(path, `${path}.${stamp}`);
    await cri.reopenContainerLog(containerId);
    const rotated = (await readdir(dirname(path))).filter((name) => name.startsWith(`${basename(path)}.`)).toSorted();
    for (const name of rotated.slice(0, Math.max(0, rotated.length - (MAX_FILES - 1)))) {
      await rm(join(dirname(path), name));
    }
  }
}
