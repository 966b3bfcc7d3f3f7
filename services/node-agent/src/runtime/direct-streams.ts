/**
 * The standard streams of a container that go to one client instead of its log. CRI's attach cannot provide that: it
 * misses the first output, and drops the last output if the client is slow. So the agent replaces the FIFOs that
 * containerd has made for a created container, before the shim opens them.
 */
import { readdir, rm } from "node:fs/promises";
import type { Socket } from "node:net";
import { join } from "node:path";
import { type Duplex, PassThrough } from "node:stream";
import { finished } from "node:stream/promises";
import { DIRECT_STREAMS, type Pod } from "@trireme/api";
import { type Clock, TriremeError, errorFrom, hasCode, pollUntil } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { FairSet } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import { STREAM_NAMES, type StreamName, createFifos, openFifo } from "./fifos.ts";
import type { RuntimeIndex } from "./runtime-index.ts";

/** How long the output is kept for a client that has not attached. Meanwhile a container blocks on a full pipe. */
const ATTACH_TIMEOUT_MS = 300_000;
/** Maximum number of containers whose client has not attached. The namespace with the most loses an output. */
const MAX_UNATTACHED = 32;
/** Bounds the buffer of a stream after the exit. A process can enlarge its pipe to 1 MiB. */
const MAX_BUFFER_BYTES = 2 * 1024 * 1024;
/** The shim drops the output that it has not written to the FIFO this long after the exit. */
const SHIM_DRAIN_MS = 2000;
/** A FIFO takes at least this much without a reader. */
const FIFO_BYTES = 32 * 1024;
const EXIT_STATUS = { intervalMs: 20, timeoutMs: 60_000, message: "the runtime reports no exit of the container" };

interface DirectStreamsOptions {
  readonly cri: Pick<Cri, "containerStatus" | "mainProcess" | "stateDirectory">;
  readonly clock: Clock;
  readonly log: Logger;
}

interface DivertedContainer {
  readonly namespace: string;
  readonly tty: boolean | undefined;
}

export interface Attachment {
  readonly pipes: ReadonlyMap<StreamName, Duplex>;
  readonly child: ReturnType<Cri["mainProcess"]>;
  /** Rejects if the output may be incomplete. */
  readonly exitCode: Promise<number>;
  /** Ends the input, and discards the remaining output. The container keeps running. */
  detach(): void;
}

export class DirectStreams {
  private readonly options: DirectStreamsOptions;
  /** By container ID. */
  private readonly unattached = new Map<string, { readonly attachment: Attachment; readonly cancel: () => void }>();
  private readonly shares = new FairSet<string>({ members: MAX_UNATTACHED });
  /** The containers that this process has diverted before {@link discardEarlier}. */
  private own: Set<string> | undefined = new Set();

  constructor(options: DirectStreamsOptions) {
    this.options = options;
  }

  /** Takes over the streams of a created container, and then calls `start`. */
  async divert(id: string, { namespace, tty }: DivertedContainer, start: () => Promise<void>): Promise<void> {
    this.own?.add(id);
    // With a terminal, the shim never opens the FIFO of stderr.
    const fifos = await this.replaceFifos(id, tty ? ["stdin", "stdout"] : STREAM_NAMES);
    try {
      await start();
    } catch (thrown) {
      for (const fifo of fifos.values()) fifo.destroy();
      throw thrown;
    }
    const evicted = this.shares.add(id, namespace);
    if (evicted !== undefined) this.take(evicted)?.detach();
    const cancel = this.options.clock.after(ATTACH_TIMEOUT_MS, () => this.take(id)?.detach());
    this.unattached.set(id, { attachment: this.connect(id, fifos), cancel });
  }

  /** Returns the streams from their first byte, to the first caller only. The caller must detach. */
  take(id: string): Attachment | undefined {
    const found = this.unattached.get(id);
    this.unattached.delete(id);
    this.shares.delete(id);
    found?.cancel();
    return found?.attachment;
  }

  /**
   * Closes the input and discards the output of the containers that an earlier agent has diverted. They have lost their
   * clients, and would block on a full pipe. Only the first call acts.
   */
  async discardEarlier(pods: readonly Pod[], index: Pick<RuntimeIndex, "get">): Promise<void> {
    const { own } = this;
    if (own === undefined) return;
    this.own = undefined;
    const earlier = pods.flatMap(({ metadata: { annotations, uid = "" } }) =>
      (index.get(uid)?.containers ?? []).filter(
        ({ attempt, id, name, state }) =>
          name === annotations?.[DIRECT_STREAMS] && attempt === 0 && state === "running" && !own.has(id),
      ),
    );
    for (const { id } of earlier) {
      await this.discard(id).catch((err: unknown) => {
        this.options.log.warn("failed to discard the output of a container", { id, err });
      });
    }
  }

  private async discard(id: string): Promise<void> {
    const child = this.options.cri.mainProcess(id);
    for (const [name, path] of (await this.findFifos(id, ["stdout", "stderr"])).found) {
      const fifo = openFifo(name, path).on("error", this.failed).resume();
      // A FIFO that the shim has never opened does not end by itself.
      const close = (): void => void fifo.destroy();
      child.wait().then(close, close);
    }
    await child.closeInput();
  }

  private readonly failed = (err: unknown): void => this.options.log.debug("container stream failed", { err });

  private async findFifos(id: string, names: readonly StreamName[]) {
    const root = join(await this.options.cri.stateDirectory(), "containers", id, "io");
    const files = await readdir(root, { recursive: true });
    const found = names.flatMap((name) =>
      files.filter((file) => file.endsWith(`${id}-${name}`)).map((file) => [name, join(root, file)] as const),
    );
    return { root, found };
  }

  private async replaceFifos(id: string, names: readonly StreamName[]): Promise<Map<StreamName, Socket>> {
    const { root, found } = await this.findFifos(id, names);
    const paths = new Map(found);
    // A restart of containerd adds a second set.
    if (!paths.has("stdout") || paths.size < found.length)
      throw new TriremeError("InternalError", `failed to identify the FIFOs of the container in ${root}`);
    for (const path of paths.values()) await rm(path);
    return createFifos(paths, this.failed);
  }

  private connect(id: string, fifos: ReadonlyMap<StreamName, Socket>): Attachment {
    const child = this.options.cri.mainProcess(id);
    const exited = child.wait().catch(unlessEnded);
    const outputs = new Map([...fifos].filter(([name]) => name !== "stdin"));
    const buffers = new Map([...outputs].map(([name, fifo]) => [name, buffered(fifo, exited)]));
    const exitCode = this.checkedExitCode(id, exited, [...outputs.values()]);
    exitCode.catch(this.failed);
    const detach = (): void => {
      for (const buffer of buffers.values()) buffer.destroy();
      fifos.get("stdin")?.destroy();
      child.closeInput().catch(this.failed);
    };
    return { pipes: new Map<StreamName, Duplex>([...fifos, ...buffers]), child, exitCode, detach };
  }

  private async checkedExitCode(id: string, exited: Promise<unknown>, outputs: readonly Socket[]): Promise<number> {
    const { clock, cri } = this.options;
    await Promise.all([exited, ...outputs.map((fifo) => finished(fifo))]);
    const drainedAt = clock.now();
    const { exitCode, finishedAt } = await pollUntil(async () => {
      const status = await cri.containerStatus(id);
      return status.finishedAt > 0 && status;
    }, EXIT_STATUS);
    const isLate = drainedAt - Number(finishedAt) / 1e6 >= SHIM_DRAIN_MS;
    if (isLate && outputs.some(({ bytesRead }) => bytesRead >= FIFO_BYTES))
      throw new TriremeError(
        "Timeout",
        `the command exited with ${exitCode}, but the end of its output may be missing, because the node is overloaded`,
      );
    return exitCode;
  }
}

/**
 * A short command can end before the wait has reached it. containerd then has no such task, or loses the shim during
 * the call. The status of the container confirms the exit in both cases.
 */
function unlessEnded(thrown: unknown): void {
  if (!hasCode(thrown, "NotFound") && !errorFrom(thrown).message.includes("ttrpc: closed")) throw thrown;
}

/** Applies back-pressure only until the process has exited. Discards the output once the result is destroyed. */
function buffered(fifo: Socket, exited: Promise<unknown>): Duplex {
  const buffer = new PassThrough();
  let hasExited = false;
  const drain = (): void => {
    hasExited = true;
    fifo.resume();
  };
  exited.then(drain, drain);
  fifo.on("data", (data: Buffer) => {
    if (buffer.destroyed || buffer.write(data)) return;
    if (!hasExited || buffer.writableLength > MAX_BUFFER_BYTES) fifo.pause();
  });
  // A short command may have closed the FIFO already.
  const end = (): void => void buffer.end();
  finished(fifo).then(end, end);
  return buffer.on("drain", () => fifo.resume()).on("close", () => fifo.resume());
}
