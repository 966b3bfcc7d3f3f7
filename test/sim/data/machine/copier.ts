import { basename, join } from "node:path";
import { TriremeError, untilAborted } from "@trireme/base";
import type { Copier as RealCopier, Source } from "../../../../services/node-agent/src/storage/backups/copier.ts";
import type { CopierRequest, PassResult } from "../../../../services/node-agent/src/storage/backups/copier/main.ts";
import { currentProcess } from "./context.ts";
import { disk, fstatSync } from "./fs.ts";

/** As in the real copier, a ctime further in the future dates from before a step of the clock. */
const FUTURE_MS = 60_000;

/** Replaces the process that keeps a staging copy. Like that process, it detects changes only by their ctime. */
export class Copier implements Pick<RealCopier, keyof RealCopier> {
  isOutOfSpace = false;
  private readonly source: Source;
  private readonly staging: string | undefined;

  constructor(source: Source, staging: string | undefined) {
    this.source = source;
    this.staging = staging;
  }

  async request(request: CopierRequest, signal: AbortSignal): Promise<PassResult> {
    await untilAborted(currentProcess().work(5, 150), signal);
    if (request.type === "flush") disk().sync();
    if (!("since" in request)) return { bytes: 0 };
    const name = basename(this.source.path);
    const folder = fstatSync(this.source.descriptor!);
    if (request.type === "copy") {
      this.isOutOfSpace = disk().isFull;
      if (this.isOutOfSpace) throw new TriremeError("InternalError", "no space left on device");
      disk().put(join(this.staging!, "data", name), folder.copy());
    }
    const hasChangedSince = (time: number): boolean =>
      folder.tree().some(({ ctimeMs }) => ctimeMs >= time && ctimeMs < Date.now() + FUTURE_MS);
    const hasUnsettled = hasChangedSince(request.since);
    const isChanged = hasUnsettled && hasChangedSince(request.frozen?.at ?? request.since);
    return { bytes: 4096, hasUnsettled, ...(isChanged && { changed: name }) };
  }

  async close(): Promise<void> {}
}
