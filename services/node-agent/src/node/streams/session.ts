/**
 * Replaces the runtime's streaming server for the apiserver's `PodChannels`, which opens its SPDY streams in a fixed
 * order and needs only data frames.
 */
import { type Duplex, type Writable, duplexPair } from "node:stream";
import { TriremeError, errorFrom } from "@trireme/base";
import type { TunnelStreams } from "@trireme/proto/trireme/node/v1/node";
import type { Logger } from "@trireme/telemetry";
import type { Attachment } from "../../runtime/direct-streams.ts";
import { STREAM_NAMES } from "../../runtime/fifos.ts";
import type { OpenedStream } from "./tunnel.ts";

/** Bounds a frame, as the apiserver does. */
const MAX_BYTES = 1024 * 1024;
const HEADER_BYTES = 8;

/** Returns a stream that ends with the exit code or the error of `run`. */
export function openSession(log: Logger, run: (peer: Duplex) => Promise<number>): OpenedStream {
  const [socket, peer] = duplexPair();
  peer.on("error", (err) => log.debug("exec stream closed", { err }));
  socket.once("close", () => peer.destroy());
  void run(peer)
    .then(statusOf, (thrown: unknown) => ({ status: "Failure", message: errorFrom(thrown).message }))
    .then((status) => peer.end(frame(1, Buffer.from(JSON.stringify(status)))));
  return { status: 101, headers: [], socket, head: Buffer.alloc(0) };
}

/** Copies the requested streams until the process has exited and its output is sent, or until `peer` closes. */
export async function relay(
  log: Logger,
  peer: Duplex,
  streams: TunnelStreams,
  { child, exitCode, pipes }: Omit<Attachment, "detach">,
): Promise<void> {
  const order = ["error", ...STREAM_NAMES.filter((name) => streams[name]), "resize"];
  const idOf = (name: string): number => 1 + 2 * order.indexOf(name);
  const failed = (err: unknown): void => log.debug("failed to control process", { err });
  const stdin = pipes.get("stdin");
  const receive = async (): Promise<void> => {
    for await (const { data, isLast, stream } of framesOf(peer)) {
      if (stream === idOf("resize") && data.length > 0) {
        const { Height = 0, Width = 0 } = JSON.parse(data.toString()) as Record<string, number>;
        await child.resize(Width, Height).catch(failed);
      } else if (stream === idOf("stdin") && stdin !== undefined) {
        await write(stdin, data);
        if (!isLast) continue;
        await child.closeInput().catch(failed);
        stdin.destroy();
      }
    }
  };
  receive().catch(failed);
  const closed = peer.closed ? Promise.resolve() : new Promise((resolve) => peer.once("close", resolve));
  const output = [...pipes].map(async ([name, pipe]) => {
    if (name === "stdin" || pipe.readableEnded) return;
    for await (const data of pipe) if (streams[name]) await write(peer, frame(idOf(name), data as Buffer));
  });
  await Promise.race([Promise.all([exitCode, ...output]), closed]);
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
