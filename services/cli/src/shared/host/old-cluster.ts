/**
 * The data of a cluster that Trireme 0.4.0 or earlier created is not supported. Each command that would start such a
 * cluster or replace its CA refuses it first, so no other code expects that data. It can still be stopped and deleted.
 */
import { readFileSync } from "node:fs";
import { isOfOldRelease } from "@trireme/pki";
import { cliError } from "../errors/problem.ts";

/** Throws if the data directory of a machine, or the directory of a local cluster, belongs to such a cluster. */
export function rejectOldCluster(dir: string): void {
  if (!hasOldCa(dir)) return;
  const message = `${dir} belongs to a cluster that Trireme 0.4.0 or earlier created; its data is unchanged`;
  const fix =
    "run it with that version, and move its projects to a new cluster (docs/reference/upgrading.md);\n" +
    "or delete it with all volumes: `tri uninstall --purge` on a machine, `tri local down --purge` for a local cluster";
  throw cliError("conflict", message, { fix });
}

function hasOldCa(dir: string): boolean {
  try {
    return isOfOldRelease(readFileSync(`${dir}/pki/ca.crt`, "utf8"));
  } catch {
    return false; // A restore replaces a missing or damaged CA. Other commands report it when they read it.
  }
}
