import { rm } from "node:fs/promises";
import { Repository } from "@trireme/machine";
import { Sweep, type SweepOptions, type SweepResult } from "./sweep.ts";

/** The input of a prune of the backup directory or bucket. It is plain data, so that another process can run it. */
export interface OffSitePrune extends Omit<SweepOptions, "namespace" | "signal"> {
  readonly root: string;
  /** The data of the backup Secret, in base64. */
  readonly secret: Readonly<Record<string, string>>;
}

/** Deletes the expired backups, and then `cacheDir`. */
export async function pruneOffSite(
  { root, secret, ...options }: OffSitePrune,
  cacheDir: string,
  signal: AbortSignal,
): Promise<SweepResult> {
  const credentials = new Map(Object.entries(secret).map(([key, text]) => [key, Buffer.from(text, "base64")]));
  const sweep = new Sweep({ ...options, namespace: () => undefined, signal });
  await sweep
    .offSite((path) => new Repository({ root, path, credentials, cacheDir, signal }))
    .finally(() => rm(cacheDir, { recursive: true, force: true }));
  return { problems: sweep.problems, removed: sweep.removed };
}
