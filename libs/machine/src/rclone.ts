import { type IncomingHttpHeaders, type OutgoingHttpHeaders, type ClientHttp2Session, connect } from "node:http2";
import { hostname } from "node:os";
import { Duplex, PassThrough, type Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { TriremeError } from "@trireme/base";
import { startProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import { findProgram } from "./required-programs.ts";
import { dependent } from "./watched-process.ts";

/** An idle server is stopped, since it needs about 50 MB of memory. */
const IDLE_MS = 90_000;
/** Others add and delete files, so rclone must not cache them. */
const SERVE = ["rclone", "serve", "restic", "--stdio", "--cache-objects=false", "--config=/dev/null"];

export interface RcloneResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Readable;
}

/** A restic server for a directory or bucket. It has no listener: it serves HTTP/2 on its standard input. */
export class Rclone {
  private readonly args: readonly string[];
  private readonly env: NodeJS.ProcessEnv;
  private readonly log: Logger;
  private session: ClientHttp2Session | undefined;

  /** `args` end with the root that is served. */
  constructor(args: readonly string[], log: Logger, env: NodeJS.ProcessEnv = { PATH: process.env["PATH"], HOME: "/" }) {
    this.args = args;
    this.env = env;
    this.log = log;
  }

  static checkInstalled(): void {
    if (findProgram("rclone") !== undefined) return;
    // Only the message reaches the status of a backup.
    const message = `rclone is not installed on the server ${hostname()}: run \`apt-get install rclone\` there`;
    throw new TriremeError("ServiceUnavailable", message, { reason: "RepositoryUnusable" });
  }

  /** An error of `body` cancels the request. The caller must validate `path`: rclone before 1.75 follows "..". */
  request(
    method: string,
    path: string,
    headers: OutgoingHttpHeaders = {},
    body?: AsyncIterable<Uint8Array>,
  ): Promise<RcloneResponse> {
    if (this.session === undefined || this.session.destroyed) this.session = this.start();
    const stream = this.session.request({ ":method": method, ":path": `/${path}`, ...headers }, { endStream: !body });
    return new Promise((resolve, reject) => {
      const fail = (cause?: unknown): void =>
        reject(cause instanceof TriremeError ? cause : new TriremeError("BadGateway", "rclone has stopped", { cause }));
      stream.on("error", fail).once("close", fail);
      stream.once("response", ({ ":status": status, ...others }) => {
        // An HTTP/2 stream that has closed before it is read counts as aborted.
        const content = new PassThrough();
        pipeline(stream, content).catch(fail);
        resolve({ status: Number(status), headers: others, body: content });
      });
      if (body) pipeline(body, stream).catch(fail);
    });
  }

  stop(): void {
    this.session?.destroy();
  }

  private start(): ClientHttp2Session {
    const child = startProgram(dependent([...SERVE, ...this.args]), { env: this.env });
    // @ts-expect-error Node documents a pair of its own streams, but its types allow only web streams.
    const createConnection = (): Duplex => Duplex.from({ readable: child.stdout, writable: child.stdin });
    const session = connect("http://rclone", { createConnection });
    child.stderr.setEncoding("utf8").on("data", (output: string) => {
      // A directory exists only once it has a file.
      if (!output.endsWith("directory not found\n")) this.log.warn("rclone reported an error", { output });
    });
    child.on("error", (error) => session.destroy(error)).on("exit", () => session.destroy());
    session.on("error", (err) => this.log.warn("rclone failed", { err })).on("close", () => child.kill("SIGKILL"));
    session.setTimeout(IDLE_MS, () => session.destroy());
    return session;
  }
}
