import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "@trireme/telemetry";
import type { Volumes } from "../storage/volumes/volumes.ts";
import { uidOfLogDirectory } from "../model/spec/cri-config.ts";
import type { PodCgroups } from "../runtime/pod-cgroups.ts";

/** Parameters of {@link removeLeftovers}. */
export interface Leftovers {
  readonly volumes: Pick<Volumes, "uids" | "remove">;
  readonly cgroups: Pick<PodCgroups, "uids" | "remove">;
  readonly logRoot: string;
  /** Whether the pod is bound to this node or still has an actor. */
  isKnown(uid: string): boolean;
  readonly log: Logger;
}

/** Removes orphaned pod directories and cgroups left by a previous agent process. */
export async function removeLeftovers({ volumes, cgroups, logRoot, isKnown, log }: Leftovers): Promise<void> {
  const attempt = async (kind: string, uid: string, remove: () => Promise<void>): Promise<void> => {
    if (isKnown(uid)) return;
    await remove().catch((error: unknown) => log.warn("failed to clean up orphaned pod", { kind, uid, err: error }));
  };
  for (const uid of await volumes.uids()) await attempt("volumes", uid, () => volumes.remove(uid));
  for (const uid of cgroups.uids()) await attempt("cgroup", uid, async () => cgroups.remove(uid));
  for (const name of await readdir(logRoot)) {
    const remove = (): Promise<void> => rm(join(logRoot, name), { recursive: true, force: true });
    await attempt("logs", uidOfLogDirectory(name), remove);
  }
}
