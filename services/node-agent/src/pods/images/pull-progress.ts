import type { Clock } from "@trireme/base";
import type { Cri } from "@trireme/cri";

/** Delay before the first report. The interval doubles, so a pull emits at most five reports before timing out. */
const FIRST_MS = 30_000;
const MIB = 1024 * 1024;

export interface ProgressOptions {
  readonly cri: Pick<Cri, "listDownloads">;
  readonly clock: Clock;
  /** Whether the pull is queued behind other pulls. */
  readonly isWaiting: () => boolean;
  /** Emits a progress event with the given message. */
  readonly report: (message: string) => void;
}

/** Periodically reports the progress of a slow pull. Returns a function that stops reporting. */
export function reportProgress(image: string, { cri, clock, isWaiting, report }: ProgressOptions): () => void {
  const startedAt = clock.monotonic();
  let cancel: (() => void) | undefined;
  const schedule = (ms: number): void => {
    cancel = clock.after(ms, () => void next());
  };
  const next = async (): Promise<void> => {
    const elapsed = clock.monotonic() - startedAt;
    schedule(elapsed);
    const after = `after ${Math.round(elapsed / 1000)}s`;
    if (isWaiting()) return report(`Image "${image}" is still waiting for other pulls to finish ${after}`);
    const downloads = await cri.listDownloads().catch(() => []);
    if (cancel !== undefined) report(`Still pulling image "${image}" ${after}: ${describeDownloads(downloads)}`);
  };
  schedule(FIRST_MS);
  return () => {
    cancel?.();
    cancel = undefined;
  };
}

/** Summarizes all downloads on the node, since the runtime does not report which image a layer belongs to. */
export function describeDownloads(downloads: Awaited<ReturnType<Cri["listDownloads"]>>): string {
  if (downloads.length === 0) return "unpacking its layers, or waiting for the registry";
  const sum = (key: "offset" | "total"): string =>
    (downloads.reduce((all, one) => all + Number(one[key]), 0) / MIB).toFixed(1);
  // An import from another node announces no size.
  const total = downloads.every((one) => Number(one.total) > 0) ? ` of ${sum("total")}` : "";
  return `downloaded ${sum("offset")}${total} MiB of the layers in progress`;
}
