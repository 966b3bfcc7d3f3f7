/**
 * Goal: all common kubectl commands work unchanged with the newest supported release and an older one. Method: replay
 * transcripts with both releases in parallel, each in its own namespace, and compare the output. In a full `tri test`
 * run, the older release only replays the transcripts in which the releases differ most.
 */
import { mkdirSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";
import {
  type Any,
  CLUSTER,
  type ClusterStatus,
  KUBECTL_ENV,
  KUBECTL_VERSIONS,
  ensureCluster,
  kubectlPath,
  tryKubectl,
} from "../cluster.ts";
import { type Session, runTranscript } from "./transcript.ts";

const FOLDER = join(import.meta.dirname, "transcripts");
const transcripts = readdirSync(FOLDER).filter((file) => file.endsWith(".txt"));
const WORK = `/tmp/trireme-${CLUSTER}-verbs`;

/** A hundred parallel commands take half a minute on two idle cores, and minutes on busy ones. */
const TRANSCRIPT_TIMEOUT_MS = 300_000;

/** Returns a session's namespace. The name is kept short because object names include it. */
const namespaceOf = (file: string, release: string): string => `${basename(file, ".txt")}-${release.replace(".", "-")}`;

async function sessionOf(cluster: ClusterStatus, file: string, index: number): Promise<Session> {
  const release = KUBECTL_VERSIONS[index]!;
  // Give each kubectl release its own node to taint and cordon.
  const node = cluster.nodes[index]!.name;
  const namespace = namespaceOf(file, release);
  const dir = join(WORK, namespace);
  mkdirSync(join(dir, "bin"), { recursive: true });
  const kubectl = await kubectlPath(release);
  symlinkSync(kubectl, join(dir, "bin/kubectl"));
  symlinkSync(join(dirname(kubectl), "helm"), join(dir, "bin/helm"));
  const config = parse(readFileSync(cluster.kubeconfig, "utf8")) as Any;
  config.contexts[0].context.namespace = namespace;
  writeFileSync(join(dir, "kubeconfig"), stringify(config));
  const env = {
    ...KUBECTL_ENV,
    PATH: `${join(dir, "bin")}:${process.env["PATH"]}`,
    HOME: dir,
    KUBECONFIG: join(dir, "kubeconfig"),
    KUBECACHEDIR: join(WORK, `cache-${release}`),
    NS: namespace,
    NODE: node,
    DIR: dir,
  };
  return {
    release,
    env,
    names: new Map([
      [dir, "DIR"],
      [namespace, "NS"],
      [node, "NODE"],
      [config.clusters[0].cluster.server, "SERVER"],
    ]),
  };
}

describe("kubectl", () => {
  let cluster: ClusterStatus;
  beforeAll(async () => {
    cluster = await ensureCluster();
    rmSync(WORK, { recursive: true, force: true });
    await removeNamespaces("--timeout=60s");
  });
  afterAll(async () => {
    rmSync(WORK, { recursive: true, force: true });
    await removeNamespaces("--wait=false");
  });

  it.concurrent.for(transcripts)("%s", { timeout: TRANSCRIPT_TIMEOUT_MS }, async (file) => {
    const sessions = await Promise.all(KUBECTL_VERSIONS.map((_, i) => sessionOf(cluster, file, i)));
    for (const { release, expected, actual, firstDifference } of await runTranscript(join(FOLDER, file), sessions)) {
      if (process.env["UPDATE"] !== "1") expect(actual, `kubectl ${release}: ${firstDifference}`).toBe(expected);
    }
  });
});

async function removeNamespaces(wait: string): Promise<void> {
  const names = transcripts.flatMap((file) => KUBECTL_VERSIONS.map((release) => namespaceOf(file, release)));
  const { code, stderr } = await tryKubectl(["delete", "namespace", ...names, "--ignore-not-found", wait]);
  expect(code, stderr).toBe(0);
}
