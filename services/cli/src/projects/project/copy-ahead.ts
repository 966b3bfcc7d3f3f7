/** The copies that a move makes while the Docker containers still run. */
import { errorFrom } from "@trireme/base";
import type { Change } from "../../kubectl/manifests/apply.ts";
import { printLine, printable } from "../../kubectl/objects/output.ts";
import { type Progress, formatBytes } from "../../shared/progress.ts";
import { type DockerShell, openDockerShell } from "../move/docker-shell.ts";
import type { LostName } from "../move/host-names.ts";
import { PROBE, obstacleOf, twoPasses } from "../move/two-passes.ts";
import { shownSource } from "../volumes/endpoints.ts";
import { copyEach, importVolume, stageAhead } from "../volumes/transfer.ts";
import { type Fill, NOTHING, desiredObjects } from "./fill.ts";

interface CopiesAhead extends AsyncDisposable {
  /** The fills that can begin before the stop. */
  readonly fills: readonly Fill[];
  /** Makes their first pass, and returns all fills as they remain. No claim has data or loses its mark by that. */
  copy(changes: readonly Change[], lost: readonly LostName[], checkLock: () => Promise<void>): Promise<Fill[]>;
}

/** Warns of each folder that can only be copied after the stop. A mounted file is always copied then. */
export async function planCopiesAhead(all: readonly Fill[], progress: Progress): Promise<CopiesAhead> {
  let opened: DockerShell | undefined;
  const fills: Fill[] = [];
  for (const fill of all) {
    const data = fill.source?.docker;
    if (data === undefined || data.file !== undefined) continue;
    let obstacle: string | undefined;
    try {
      opened ??= await openDockerShell();
      obstacle = obstacleOf(await opened.run(data, PROBE));
    } catch (thrown) {
      obstacle = errorFrom(thrown).message;
    }
    if (obstacle === undefined) fills.push(fill);
    else progress.note(printable(`warning: all of volume ${fill.claim.name} is copied after the stop: ${obstacle}`));
  }
  return {
    fills,
    async copy(changes, lost, checkLock) {
      const options = { workloads: desiredObjects(changes), progress };
      const rests = new Map<Fill, Fill>();
      await copyEach(fills, async (fill) => {
        const { claim, isStale, source } = fill;
        const { first, last } = twoPasses(opened!, source!, lost);
        await checkLock();
        // Unlike a fill, an import keeps the data of the failed move for a day.
        if (isStale) await importVolume(claim, NOTHING, { ...options, replace: true });
        const bytes = await stageAhead(claim, first, options);
        printLine(`volume ${claim.name}: received ${formatBytes(bytes)} from ${shownSource(first)} before the stop`);
        rests.set(fill, { ...fill, source: last, isStale: false });
      });
      return all.map((fill) => rests.get(fill) ?? fill);
    },
    async [Symbol.asyncDispose]() {
      await opened?.[Symbol.asyncDispose]();
    },
  };
}
