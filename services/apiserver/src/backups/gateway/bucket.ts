import { Readable } from "node:stream";
import { Semaphore, TriremeError } from "@trireme/base";
import { onlyProxyVariables } from "@trireme/contracts";
import { Rclone, type RcloneResponse, dependent } from "@trireme/machine";
import { tryProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { Content, Storage, StoredFile } from "./storage.ts";

/** The number of rclone commands at once, beside the server. */
const MAX_COMMANDS = 4;
/** Shorter than the time for which a `Holder` waits. */
const COMMAND_MS = 100_000;
/** By default, rclone retries an unreachable bucket for minutes. */
const LIMITS = ["--retries=1", "--low-level-retries=3", "--contimeout=10s", "--timeout=60s"];
const AMAZON = /^s3(?:[.-](?:dualstack\.)?([a-z0-9-]+))?\.amazonaws\.com$/;

/** Returns rclone's name for the bucket `s3:URL`, and its settings. `credentials` are those of restic. Pure. */
export function remoteOf(root: string, credentials: Readonly<Record<string, string>>) {
  const { host, origin, pathname } = new URL(root.slice("s3:".length));
  const amazon = AMAZON.exec(host);
  const settings = {
    // Without an endpoint, rclone finds the region of a bucket at Amazon by itself.
    ...(amazon ? { PROVIDER: "AWS" } : { PROVIDER: "Other", ENDPOINT: origin }),
    REGION: credentials["AWS_DEFAULT_REGION"] ?? amazon?.[1],
    ACCESS_KEY_ID: credentials["AWS_ACCESS_KEY_ID"],
    SECRET_ACCESS_KEY: credentials["AWS_SECRET_ACCESS_KEY"],
    SESSION_TOKEN: credentials["AWS_SESSION_TOKEN"],
    NO_CHECK_BUCKET: "true",
    // After an upload, rclone would request the file by its version. R2 and keys without that right reject this.
    NO_HEAD: "true",
  };
  const env = Object.entries(settings).flatMap(([key, value]) => (value ? [[`RCLONE_S3_${key}`, value] as const] : []));
  return { remote: `:s3:${pathname.slice(1)}`, env: Object.fromEntries(env) };
}

/**
 * A bucket, through rclone. Its server transfers only the files that are named by a hash: it lists no times, and takes
 * `config` and the directories of a claim named "data" for packs.
 */
export class Bucket implements Storage {
  private readonly remote: string;
  private readonly env: NodeJS.ProcessEnv;
  private readonly server: Rclone;
  private readonly commands = new Semaphore(MAX_COMMANDS);

  constructor(root: string, credentials: Readonly<Record<string, string>>, log: Logger) {
    const { env, remote } = remoteOf(root, credentials);
    this.remote = remote;
    this.env = { PATH: process.env["PATH"], HOME: "/", ...onlyProxyVariables(process.env), ...env };
    this.server = new Rclone([...LIMITS, remote], log, this.env);
  }

  async check(): Promise<void> {
    Rclone.checkInstalled();
  }

  async list(dir: string): Promise<StoredFile[]> {
    const flags = ["--recursive", "--files-only", "--fast-list", "--no-mimetype", "--use-server-modtime"];
    const output = await this.run(["lsjson", ...flags, `${this.remote}/${dir}/`], "utf8");
    const listed = JSON.parse(output) as { Name: string; Size: number; ModTime: string }[];
    return listed.map(({ ModTime, Name, Size }) => ({ name: Name, size: Size, arrivedAt: Date.parse(ModTime) }));
  }

  async read(path: string, range?: string): Promise<Content | undefined> {
    if (path.endsWith("/config")) {
      const content = Buffer.from(await this.run(["cat", `${this.remote}/${path}`], "hex"), "hex");
      return content.length === 0 ? undefined : { bytes: content.length, body: Readable.from([content]) };
    }
    const response = await this.server.request("GET", path, { range });
    if (response.status >= 300) return discard(response, 404);
    return { bytes: Number(response.headers["content-length"]), body: response.body };
  }

  async write(path: string, bytes: number, body: AsyncIterable<Uint8Array>): Promise<void> {
    discard(await this.server.request("POST", path, { "content-length": bytes }, body), 200);
  }

  async remove(path: string): Promise<void> {
    discard(await this.server.request("DELETE", path), 200, 404);
  }

  private async run(args: readonly string[], encoding: BufferEncoding): Promise<string> {
    const { code, hasTimedOut, isTruncated, stderr, stdout } = await this.commands.run(() =>
      tryProgram(dependent(["rclone", "--config=/dev/null", ...LIMITS, ...args]), {
        env: this.env,
        timeout: COMMAND_MS,
        onStart: (child) => child.stdout?.setEncoding(encoding),
      }),
    );
    if (code === 0 && !isTruncated) return stdout;
    const cause = stderr.trim().slice(-500) || (isTruncated ? "too many files" : "no response");
    throw new TriremeError(hasTimedOut ? "Timeout" : "ServiceUnavailable", `cannot read the bucket: ${cause}`, {
      reason: "RepositoryUnusable",
    });
  }
}

/** Drops the body of a response, and throws unless its status is expected. */
function discard({ body, status }: RcloneResponse, ...expected: number[]): undefined {
  body.destroy();
  if (!expected.includes(status))
    throw new TriremeError("BadGateway", "a request to the bucket has failed: see the log of the server's supervisor");
}
