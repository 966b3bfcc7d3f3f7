import { rm } from "node:fs/promises";
import type { BackupOwner, OffSiteAccess } from "@trireme/contracts";
import { gatewayOf } from "@trireme/machine";
import { LiveIdentity } from "@trireme/pki";
import { Sweep, type SweepOptions, type SweepResult } from "./sweep.ts";

/** The input of a prune of the backup directory or bucket. It is plain data, so that another process can run it. */
export interface OffSitePrune extends Omit<SweepOptions, "namespace" | "replacing" | "signal"> {
  /** The owners of the volumes that were being moved or restored when the prune began. */
  readonly replacing: readonly BackupOwner[];
  /** The address of this server. */
  readonly address: string;
  /** By NAMESPACE/CLAIM. */
  readonly accesses: Readonly<Record<string, OffSiteAccess>>;
}

/** Deletes the expired backups through the gateway, and then `cacheDir`. */
export async function pruneOffSite(
  { accesses, address, replacing, ...options }: OffSitePrune,
  { cacheDir, pkiDir }: { readonly cacheDir: string; readonly pkiDir: string },
  signal: AbortSignal,
): Promise<SweepResult> {
  const sweep = new Sweep({ ...options, namespace: () => undefined, replacing: () => replacing, signal });
  const tls = new LiveIdentity({ dir: pkiDir, name: "apiserver-client" }, () => {});
  try {
    await sweep.offSite((claim) => gatewayOf(address, tls, accesses[claim]!, { cacheDir, signal }));
  } finally {
    tls.close();
    await rm(cacheDir, { recursive: true, force: true });
  }
  return { problems: sweep.problems, removed: sweep.removed };
}
