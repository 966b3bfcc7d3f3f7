/**
 * Goal: the commands of `tri` print what their users expect. Method: replay the transcripts in `transcripts/tri`. Each
 * runs in an empty folder `$DIR`, with a kubeconfig whose context has the new namespace `$NS`. `$ROOT` is the repository.
 */
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { parse, stringify } from "yaml";
import {
  type Any,
  CLUSTER,
  type ClusterStatus,
  KUBECTL_ENV,
  KUBECTL_VERSIONS,
  ROOT,
  ensureCluster,
  freshNamespace,
  kubectlPath,
  leaveNamespace,
} from "../cluster.ts";
import { type Session, runTranscript } from "./transcript.ts";

const FOLDER = join(import.meta.dirname, "transcripts/tri");
const transcripts = readdirSync(FOLDER).filter((file) => file.endsWith(".txt"));
const TRANSCRIPT_TIMEOUT_MS = 300_000;

/** Runs the bundle directly, because the script `tri` prints a line while another command holds its lock. */
const TRI = `#!/bin/sh
export TRIREME_ROOT="$ROOT" NODE_COMPILE_CACHE="$ROOT/.build/compile-cache"
exec "${process.execPath}" "$ROOT/.build/cli.mjs" "$@"
`;

async function sessionOf(cluster: ClusterStatus, namespace: string, home: string): Promise<Session> {
  const bin = join(home, "bin");
  const dir = join(home, "work");
  const kubeconfig = join(home, "kubeconfig");
  for (const folder of [bin, dir]) mkdirSync(folder);
  writeFileSync(join(bin, "tri"), TRI, { mode: 0o755 });
  symlinkSync(await kubectlPath(KUBECTL_VERSIONS[0]), join(bin, "kubectl"));
  const config = parse(readFileSync(cluster.kubeconfig, "utf8")) as Any;
  config.contexts[0].context.namespace = namespace;
  writeFileSync(kubeconfig, stringify(config));
  const PATH = `${bin}:${process.env["PATH"]}`;
  return {
    release: "tri",
    cwd: dir,
    // The marker of an error must be below the wrong token.
    keepsSpaces: namespace.startsWith("tri-errors-"),
    env: { ...KUBECTL_ENV, PATH, ROOT, CLUSTER, HOME: home, KUBECONFIG: kubeconfig, NS: namespace, DIR: dir },
    names: new Map([
      [dir, "DIR"],
      [home, "HOME"],
      [namespace, "NS"],
      [config.clusters[0].cluster.server, "SERVER"],
      [config["current-context"], "CONTEXT"],
      ...cluster.nodes.map(({ name }) => [name, "NODE"] as const),
    ]),
  };
}

let cluster: ClusterStatus;
beforeAll(async () => {
  cluster = await ensureCluster();
});

it.concurrent.for(transcripts)("%s", { timeout: TRANSCRIPT_TIMEOUT_MS }, async (file) => {
  const namespace = `tri-${basename(file, ".txt")}`;
  const home = mkdtempSync("/tmp/trireme-transcript-");
  await freshNamespace(namespace);
  try {
    const session = await sessionOf(cluster, namespace, home);
    for (const { expected, actual, firstDifference } of await runTranscript(join(FOLDER, file), [session])) {
      if (process.env["UPDATE"] !== "1") expect(actual, firstDifference).toBe(expected);
    }
  } finally {
    rmSync(home, { recursive: true, force: true });
    await leaveNamespace(namespace);
  }
});
