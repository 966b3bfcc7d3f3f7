import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { type Machine, PORTS, type Programs, removedReason, storeDamage } from "@trireme/machine";
import { tryProgram } from "@trireme/system";

export type StoreHost = Pick<Machine, "dir" | "name" | "address">;

/** The state in the files of a server's store. */
export interface StoreFiles {
  readonly revision: number;
  /** The term and index of the last log entry. */
  readonly term: number;
  readonly index: number;
  readonly members: readonly { readonly name: string; readonly peerUrls: readonly string[] }[];
  /** When the log was last written, in RFC 3339 format. */
  readonly writtenAt: string;
}

/** Runs the store's program for an operation on files, and returns its output. `verb` names the operation in errors. */
export async function runStore(
  { dir, name, address }: StoreHost,
  programs: Programs,
  verb: string,
  flags: readonly string[],
): Promise<string> {
  const done = await tryProgram([
    programs.node,
    `${programs.bundles}/state-store.mjs`,
    `--name=${name}`,
    `--address=${address}`,
    `--pki-dir=${dir}/pki`,
    `--initial-cluster=${name}=${address}:${PORTS.storePeer}`,
    ...flags,
  ]);
  if (done.code === 0) return done.stdout;
  const reason = done.stderr.trim() || done.stdout.trim();
  throw new TriremeError("Invalid", `failed to ${verb} the store of ${name}: ${reason}`);
}

/** Writes a temporary snapshot file from the files of a server's store, and calls `use` with it. Needs no quorum. */
export async function withStoreFiles<T>(
  host: StoreHost,
  programs: Programs,
  use: (files: StoreFiles, snapshotFile: string) => Promise<T> | T,
): Promise<T> {
  const data = `${host.dir}/store`;
  const file = `${data}.${process.pid}.tmp`;
  try {
    const flags = [`--data-dir=${data}`, "--cluster-token=unused", `--export-to=${file}`];
    const output = await runStore(host, programs, "read", flags);
    // Log lines may precede the description.
    const exported = JSON.parse(output.trim().split("\n").at(-1)!) as Omit<StoreFiles, "writtenAt">;
    const times = readdirSync(`${data}/wal`).map((name) => statSync(`${data}/wal/${name}`).mtimeMs);
    return await use({ ...exported, writtenAt: new Date(Math.max(...times)).toISOString() }, file);
  } finally {
    rmSync(file, { force: true });
  }
}

/** Returns the server with the most recent log, as Raft compares logs. Skips removed and damaged servers. */
export async function newestServer<H extends StoreHost>(
  hosts: readonly H[],
  programs: Programs,
): Promise<H | undefined> {
  const candidates = hosts.filter(
    (host) => existsSync(`${host.dir}/store/wal`) && (removedReason(host) ?? storeDamage(host.dir)) === undefined,
  );
  if (candidates.length < 2) return candidates[0];
  const logs = [];
  for (const host of candidates) logs.push({ host, ...(await withStoreFiles(host, programs, (files) => files)) });
  return logs.toSorted((a, b) => b.term - a.term || b.index - a.index)[0]?.host;
}
