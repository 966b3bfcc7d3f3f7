/** An exec as another user, for which CRI has no field. */
import { randomUUID } from "node:crypto";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import type { Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { EXEC_USER } from "@trireme/contracts";
import type { TunnelExec, TunnelStreams } from "@trireme/proto/trireme/node/v1/node";
import type { Logger } from "@trireme/telemetry";
import { userIn } from "../../model/spec/oci-spec.ts";
import { checkExecUser } from "../../model/spec/run-as.ts";
import { processAs } from "../../pods/runner/user-process.ts";
import { STREAM_NAMES, createFifos } from "../../runtime/fifos.ts";
import { openSession, relay } from "./session.ts";
import type { OpenedStream } from "./tunnel.ts";

export interface UserExecOptions {
  readonly cri: Pick<Cri, "addProcess" | "containerInfo">;
  readonly pods: { list(): readonly Pod[] };
  /** Has a folder for each pod, which is removed with it. */
  readonly podsRoot: string;
  readonly log: Logger;
}

export async function openUserExec(
  options: UserExecOptions,
  podUid: string,
  containerId: string,
  { command: [first = "", ...args], container, streams }: TunnelExec,
): Promise<OpenedStream> {
  const pod = options.pods.list().find(({ metadata }) => metadata.uid === podUid);
  if (pod === undefined || streams === undefined) throw new TriremeError("NotFound", "the pod is not on this node");
  const info = await options.cri.containerInfo(containerId);
  checkExecUser(pod, container, userIn(info)?.linux?.uid);
  const spec = await processAs(pod, info, { user: first.slice(EXEC_USER.length), args, tty: streams.tty });
  return openSession(options.log, (peer) => run(options, { podUid, containerId, spec, streams }, peer));
}

/** Runs the process until it exits or `peer` closes. Returns its exit code. */
async function run(
  { cri, log, podsRoot }: UserExecOptions,
  { podUid, containerId, spec, streams }: { podUid: string; containerId: string; spec: string; streams: TunnelStreams },
  peer: Duplex,
): Promise<number> {
  const execId = randomUUID();
  const dir = join(podsRoot, podUid, `exec-${execId}`);
  const paths = new Map(STREAM_NAMES.filter((name) => streams[name]).map((name) => [name, join(dir, name)]));
  const failed = (err: unknown): void => log.debug("failed to control exec", { err });
  await using cleanup = new AsyncDisposableStack();
  await mkdir(dir, { mode: 0o700 });
  cleanup.defer(() => rm(dir, { recursive: true, force: true }));
  const pipes = await createFifos(paths, failed);
  for (const pipe of pipes.values()) cleanup.defer(() => void pipe.destroy());
  const stdio = { stdin: "", stdout: "", stderr: "", ...Object.fromEntries(paths) };
  const child = await cri.addProcess({ containerId, execId, terminal: streams.tty, ...stdio }, spec);
  cleanup.defer(async () => void (await child.remove().catch(failed)));
  await child.start();
  const exitCode = child.wait();
  await relay(log, peer, streams, { child, exitCode, pipes });
  if (peer.closed) await child.kill().catch(failed);
  return await exitCode;
}
