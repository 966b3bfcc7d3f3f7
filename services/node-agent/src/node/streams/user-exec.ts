/**
 * An exec as another user, for which CRI has no field. It replaces the runtime's streaming server for the apiserver's
 * `PodChannels`, which opens its SPDY streams in a fixed order and needs only data frames.
 */
import { randomUUID } from "node:crypto";
import { constants, openSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { Socket } from "node:net";
import { join } from "node:path";
import { type Duplex, type Writable, duplexPair } from "node:stream";
import type { Pod } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { EXEC_USER } from "@trireme/contracts";
import { runTool } from "@trireme/machine";
import type { TunnelExec, TunnelStreams } from "@trireme/proto/trireme/node/v1/node";
import type { Logger } from "@trireme/telemetry";
import { userIn } from "../../model/spec/oci-spec.ts";
import { checkExecUser } from "../../model/spec/run-as.ts";
import { processAs } from "../../pods/runner/user-process.ts";
import type { OpenedStream } from "./tunnel.ts";

/** Bounds a frame, as the apiserver does. */
const MAX_BYTES = 1024 * 1024;
const HEADER_BYTES = 8;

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
  const [socket, peer] = duplexPair();
  peer.on("error", (err) => options.log.debug("exec stream closed", { err }));
  socket.once("close", () => peer.destroy());
  void run(options, { podUid, containerId, spec, streams }, peer)
    .then(statusOf, (thrown: unknown) => ({ status: "Failure", message: errorFrom(thrown).message }))
    .then((status) => peer.end(frame(1, Buffer.from(JSON.stringify(status)))));
  return { status: 101, headers: [], socket, head: Buffer.alloc(0) };
}

/** Runs the process until it exits or `peer` closes. Returns its exit code. */
async function run(
  { cri, log, podsRoot }: UserExecOptions,
  { podUid, containerId, spec, streams }: { podUid: string; containerId: string; spec: string; streams: TunnelStreams },
  peer: Duplex,
): Promise<number> {
  const execId = randomUUID();
  const dir = join(podsRoot, podUid, `exec-${execId}`);
  const names = (["stdin", "stdout", "stderr"] as const).filter((name) => streams[name]);
  const idOf = (name: string): number => 1 + 2 * ["error", ...names, "resize"].indexOf(name);
  const paths = { stdin: "", stdout: "", stderr: "", ...Object.fromEntries(names.map((one) => [one, join(dir, one)])) };
  const failed = (err: unknown): void => log.debug("failed to control exec", { err });
  await using cleanup = new AsyncDisposableStack();
  await mkdir(dir, { mode: 0o700 });
  cleanup.defer(() => rm(dir, { recursive: true, force: true }));
  await runTool(
    "mkfifo",
    names.map((name) => paths[name]),
  );
  const pipes = new Map(
    names.map((name) => {
      const writable = name === "stdin";
      const fd = openSync(paths[name], constants.O_NONBLOCK | (writable ? constants.O_RDWR : constants.O_RDONLY));
      const pipe = new Socket({ fd, readable: !writable, writable }).on("error", failed);
      cleanup.defer(() => void pipe.destroy());
      return [name, pipe];
    }),
  );
  const child = await cri.addProcess({ containerId, execId, terminal: streams.tty, ...paths }, spec);
  cleanup.defer(async () => void (await child.remove().catch(failed)));
  await child.start();
  const receive = async (): Promise<void> => {
    for await (const { data, isLast, stream } of framesOf(peer)) {
      if (stream === idOf("resize") && data.length > 0) {
        const { Height = 0, Width = 0 } = JSON.parse(data.toString()) as Record<string, number>;
        await child.resize(Width, Height).catch(failed);
      } else if (stream === idOf("stdin")) {
        await write(pipes.get("stdin")!, data);
        if (!isLast) continue;
        await child.closeInput().catch(failed);
        pipes.get("stdin")!.destroy();
      }
    }
  };
  receive().catch(failed);
  const closed = peer.closed ? Promise.resolve() : new Promise((resolve) => peer.once("close", resolve));
  const output = [...pipes].map(async ([name, pipe]) => {
    if (name !== "stdin" && !pipe.readableEnded)
      for await (const data of pipe) await write(peer, frame(idOf(name), data as Buffer));
  });
  const exited = child.wait();
  await Promise.race([Promise.all([exited, ...output]), closed]);
  if (peer.closed) await child.kill().catch(failed);
  return await exited;
}

const write = (to: Writable, data: Buffer): Promise<unknown> => new Promise((resolve) => to.write(data, resolve));

function statusOf(code: number): object {
  const details = { causes: [{ reason: "ExitCode", message: String(code) }] };
  return code === 0 ? { status: "Success" } : { status: "Failure", reason: "NonZeroExitCode", details };
}

function frame(stream: number, data: Buffer): Buffer {
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt32BE(stream);
  head.writeUInt32BE(data.length, 4);
  return Buffer.concat([head, data]);
}

/** Yields all frames. A control frame matches no stream, since its first bit is set. */
async function* framesOf(source: Duplex) {
  let rest = Buffer.alloc(0);
  for await (const piece of source) {
    rest = Buffer.concat([rest, piece as Buffer]);
    while (rest.length >= HEADER_BYTES) {
      const end = HEADER_BYTES + rest.readUIntBE(5, 3);
      if (end > HEADER_BYTES + MAX_BYTES) throw new TriremeError("BadRequest", "the frame is too large");
      if (rest.length < end) break;
      yield { stream: rest.readUInt32BE(0), isLast: (rest[4]! & 1) === 1, data: rest.subarray(HEADER_BYTES, end) };
      rest = rest.subarray(end);
    }
  }
}
