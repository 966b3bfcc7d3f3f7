import type { IncomingMessage, ServerResponse } from "node:http";
import { type ClientHttp2Session, type IncomingHttpHeaders, connect } from "node:http2";
import { Duplex } from "node:stream";
import { pipeline } from "node:stream/promises";
import { TriremeError } from "@trireme/base";
import { dependent } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

/** An idle server is stopped, since it needs about 50 MB of memory. */
const IDLE_MS = 90_000;
/** The agent adds and deletes files, so rclone must not cache them. */
const SERVE = ["rclone", "serve", "restic", "--stdio", "--append-only", "--cache-objects=false", "--config=/dev/null"];

/** An append-only restic server for a directory. It has no listener: it serves HTTP/2 on its standard input. */
export class Rclone {
  private readonly root: string;
  private readonly log: Logger;
  private session: ClientHttp2Session | undefined;

  constructor(root: string, log: Logger) {
    this.root = root;
    this.log = log;
  }

  /** Forwards a request without its body. The caller must validate `path`: rclone before 1.75 follows "..". */
  async forward(
    path: string,
    { method, headers: { accept, range } }: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    if (this.session === undefined || this.session.destroyed) this.session = this.start();
    const stream = this.session.request({ ":method": method, ":path": `/${path}`, accept, range }, { endStream: true });
    const { ":status": status, ...headers } = await new Promise<IncomingHttpHeaders>((resolve, reject) => {
      const fail = (cause?: unknown): void => reject(new TriremeError("BadGateway", "rclone has stopped", { cause }));
      stream.once("response", resolve).on("error", fail).once("close", fail);
    });
    await pipeline(stream, response.writeHead(Number(status), headers));
  }

  stop(): void {
    this.session?.destroy();
  }

  private start(): ClientHttp2Session {
    const child = startProgram(dependent([...SERVE, this.root]), { env: { PATH: process.env["PATH"], HOME: "/" } });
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
