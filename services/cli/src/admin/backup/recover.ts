// oxlint-disable-next-line no-restricted-imports -- renames folders
import { existsSync, renameSync, rmSync } from "node:fs";
import { type Machine, type Programs, initServer, readHostFile, serversFileOf } from "@trireme/machine";
import { type ServerAddress, writePrivateFile } from "@trireme/pki";
import { syncDirectory } from "@trireme/system";
import type { MemberFact } from "../../shared/doctor/quorum.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { restoreStore } from "./restore-server.ts";
import { type StoreFiles, withStoreFiles } from "./store-files.ts";

/** Directories of a server: the store's files from before a recovery, and the new ones until they replace those. */
const PREVIOUS = "store.before-recovery";
const RECOVERED = "store.recovered";

/** Returns the members that a store's files list. One that never started is named by its address. */
export function serversIn({ members }: StoreFiles): ServerAddress[] {
  return members.map(({ name, peerUrls: [url = ""] }) => {
    const address = new URL(url).hostname;
    return { name: name || address, address };
  });
}

/** Returns what a recovery from the server `name` may lose. Throws if the cluster does not need one. Pure. */
export function describeRecovery(name: string, files: StoreFiles, members: readonly MemberFact[]): string {
  const working = members.find(({ status }) => status?.hasLeader);
  if (working !== undefined) {
    throw cliError("usage", `the cluster needs no recovery: ${working.name} has a leader, so a majority is running`, {
      fix: "remove a failed server with `tri server remove NAME`; if servers have failed just now, try again",
    });
  }
  const others = members.filter((member) => member.name !== name);
  if (others.length === 0) {
    throw cliError("usage", `the cluster needs no recovery: ${name} is its only server`, {
      fix: "start it; `tri doctor` prints the command",
    });
  }
  const stateOf = ({ status }: MemberFact): string => {
    if (status === undefined) return "does not respond";
    const advice = status.revision > files.revision ? ", which is NEWER: recover there instead" : "";
    return `responds with revision ${status.revision}${advice}`;
  };
  return [
    `${name} has the cluster's state up to revision ${files.revision}, last written at ${files.writtenAt}.`,
    ...others.map((member) => `  ${member.name} (${member.address}) ${stateOf(member)}`),
    `Writes that only these servers have will be lost. That includes all later writes, if they kept running without ${name}.`,
    "Writes that were in progress at the failure may take effect. Volumes are not changed.",
    "",
  ].join("\n");
}

/** Whether a recovery has already made this server the only member. */
export function isRecovered(dir: string, { members }: StoreFiles): boolean {
  return members.length === 1 && existsSync(`${dir}/${PREVIOUS}`);
}

/**
 * Makes a stopped server the only one of a new store cluster with its data. Returns the directory of the previous files.
 * Moving these away is the commit point: before it the server is an ordinary member, and after it
 * {@link finishRecovery} completes the recovery.
 */
export async function recoverServer(host: Machine, programs: Programs): Promise<string> {
  const { dir } = host;
  const file = readHostFile(dir)!;
  const to = `${dir}/${RECOVERED}`;
  rmSync(to, { recursive: true, force: true });
  await withStoreFiles(host, programs, (_, snapshot) =>
    restoreStore(host, { cluster: file.cluster, file: snapshot, to }, programs),
  );
  rmSync(`${dir}/${PREVIOUS}`, { recursive: true, force: true });
  renameSync(`${dir}/store`, `${dir}/${PREVIOUS}`);
  await finishRecovery(host);
  return `${dir}/${PREVIOUS}`;
}

/** Completes a recovery that has moved the previous files away. Otherwise it does nothing. */
export async function finishRecovery({ dir, cgroup }: Pick<Machine, "dir" | "cgroup">): Promise<void> {
  const has = (name: string): boolean => existsSync(`${dir}/${name}`);
  if (has("store/wal") || !has(RECOVERED) || !has(PREVIOUS)) return;
  const file = readHostFile(dir);
  if (file?.phase !== "joined") return;
  const servers = [{ name: file.name, address: file.address }];
  writePrivateFile(serversFileOf({ dir }), `${JSON.stringify(servers)}\n`);
  await initServer({ ...file, dir, cgroup }, { ...file, servers });
  // A failed start leaves empty directories.
  rmSync(`${dir}/store`, { recursive: true, force: true });
  renameSync(`${dir}/${RECOVERED}`, `${dir}/store`);
  await syncDirectory(dir);
}
