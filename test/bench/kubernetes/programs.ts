// Finds Kubernetes' programs, which are not part of this repository.
import { resolve } from "node:path";
import { findProgram, searchPath } from "@trireme/machine";
import { must } from "../../e2e/process.ts";

const OF_SERVERS = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"] as const;
const OF_NODES = ["kubelet", "kube-proxy"] as const;

/** The path of each program. Empty if it was not found. */
export type Programs = Readonly<Record<(typeof OF_SERVERS | typeof OF_NODES)[number], string>>;

/** Searches `folder` and then PATH. `missing` has the required programs that were not found. */
export function findPrograms(folder: string | undefined, hasKubelets: boolean) {
  const path = folder === undefined ? searchPath() : `${resolve(folder)}:${searchPath()}`;
  const all = [...OF_SERVERS, ...OF_NODES];
  const programs = Object.fromEntries(all.map((name) => [name, findProgram(name, path) ?? ""])) as Programs;
  return { programs, missing: (hasKubelets ? all : OF_SERVERS).filter((name) => programs[name] === "") };
}

export function missingMessage(missing: readonly string[], folder: string | undefined): string {
  return [
    `${missing.join(", ")}: not found ${folder === undefined ? "" : `in ${resolve(folder)} or `}on PATH`,
    "Kubernetes' programs are in its release archive kubernetes-server-linux-amd64.tar.gz, and etcd is in Debian's",
    "package etcd-server. Pass their folder: ./tri bench kubernetes kubernetes/server/bin",
  ].join("\n");
}

export async function versionsOf(programs: Programs): Promise<{ kubernetes: string; etcd: string }> {
  const versionOf = async (path: string): Promise<string> => /\d+\.\d+\.\d+/.exec(await must(path, ["--version"]))![0];
  return { kubernetes: await versionOf(programs["kube-apiserver"]), etcd: await versionOf(programs.etcd) };
}
