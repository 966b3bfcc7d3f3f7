import { existsSync } from "node:fs";

/** Returns the path of the file that marks a server as removed. It is deleted along with the store's data. */
export function removedFileOf(host: { readonly dir: string }): string {
  return `${host.dir}/store/removed.json`;
}

/** If the server was removed from the cluster, returns why its store cannot start and how to fix that. */
export function removedReason(host: {
  readonly dir: string;
}): { readonly reason: string; readonly remedy: string } | undefined {
  if (!existsSync(removedFileOf(host))) return undefined;
  return {
    reason: "removed from the cluster",
    remedy: `to add it again: stop its tri server, empty ${host.dir}, and join with a new token`,
  };
}
