import { connect } from "node:net";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { runTool } from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { certificateChanges, hasEntries, linesOf, partsOf } from "./live-changes.ts";
import { CERTIFICATE_LIST, CONFIG_FILE, type ProxyFiles } from "./render.ts";
import { type ServerState, parseServerState } from "./slots.ts";

/** Command timeout. Commands only update in-memory state, so they complete quickly. */
const TIMEOUT_MS = 1000;
/** Maximum commands per connection. A batch must fit in haproxy's 16 KiB buffer. */
const BATCH = 50;

/** Controls haproxy through its admin and master sockets. The supervisor owns the process. */
export class Haproxy {
  /** Path of the worker's admin socket. */
  readonly socket: string;
  /** The worker's chroot directory. */
  readonly root: string;
  private readonly master: string;

  constructor(dir: string) {
    this.socket = join(dir, "admin.sock");
    this.master = join(dir, "master.sock");
    this.root = join(dir, "empty");
    mkdirPrivate(this.root);
  }

  /** Returns the structure hash of the loaded configuration; undefined if the process is not running. */
  async structure(): Promise<string | undefined> {
    const info = await request(this.socket, "show info").catch(() => undefined);
    return info === undefined ? undefined : (/^description: (.*)$/m.exec(info)?.[1] ?? "");
  }

  async servers(): Promise<ServerState> {
    return parseServerState(await request(this.socket, "show servers state"));
  }

  async run(commands: readonly string[]): Promise<void> {
    for (let start = 0; start < commands.length; start += BATCH) {
      await request(this.socket, commands.slice(start, start + BATCH).join(";"));
    }
  }

  /** Updates the running haproxy's maps and certificates to match `files`. Throws if haproxy rejects a change. */
  async change({ files }: ProxyFiles): Promise<void> {
    for (const [name, content] of files) {
      if (name.endsWith(".map")) await this.changeMap(name, linesOf(content));
    }
    const { added, removed } = certificateChanges(
      await this.expect(`show ssl crt-list -n ${CERTIFICATE_LIST}`, /^# /),
      linesOf(files.get(CERTIFICATE_LIST) ?? ""),
    );
    for (const line of added) {
      const [file = ""] = line.split(" ");
      await this.expect(`new ssl cert ${file}`, /^New empty|already exists/);
      // An empty line would terminate the command's payload.
      const pem = linesOf(files.get(file) ?? "").join("\n");
      await this.expect(`set ssl cert ${file} <<\n${pem}\n`, /^Transaction (?:created|updated)/);
      await this.expect(`commit ssl cert ${file}`, /Success!/);
      await this.expect(`add ssl crt-list ${CERTIFICATE_LIST} <<\n${line}\n`, /Success!/);
    }
    for (const entry of removed) {
      await this.expect(`del ssl crt-list ${CERTIFICATE_LIST} ${entry}`, /deleted/);
      // Another entry may still refer to the certificate.
      await this.expect(`del ssl cert ${entry.replace(/:\d+$/, "")}`, /deleted|in use/);
    }
  }

  private async changeMap(name: string, wanted: readonly string[]): Promise<void> {
    if (hasEntries(await this.expect(`show map ${name}`, /^(?:0x|\s*$)/), wanted)) return;
    // The update is atomic: requests use the old entries until the commit.
    const [, version] = /created: (\d+)/.exec(await this.expect(`prepare map ${name}`, /created/)) ?? [];
    for (const part of partsOf(wanted)) await this.expect(`add map @${version} ${name} <<\n${part}\n`, /^\s*$/);
    await this.expect(`commit map @${version} ${name}`, /^\s*$/);
  }

  /** Sends a command and returns its output. Throws if the output does not match `response`. */
  private async expect(command: string, response: RegExp): Promise<string> {
    const output = await request(this.socket, command);
    if (response.test(output)) return output;
    throw new TriremeError("Invalid", `haproxy rejected "${command.split("\n")[0]}": ${output.trim()}`);
  }

  /** Throws if haproxy would not start with the configuration. */
  async check(dir: string): Promise<void> {
    await runTool("haproxy", ["-c", "-q", "-f", join(dir, CONFIG_FILE)]);
  }

  /**
   * Starts a worker with the current configuration. It takes over the listening sockets, so that no connection is lost.
   */
  async reload(): Promise<void> {
    await request(this.master, "reload");
  }

  /** Stops haproxy gracefully, letting in-flight requests finish. */
  async stop(): Promise<void> {
    const processes = await request(this.master, "show proc");
    const pid = /^(\d+)\s+master\s/m.exec(processes)?.[1];
    if (pid !== undefined) process.kill(Number(pid), "SIGUSR1");
  }
}

function request(path: string, command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const fail = (cause: unknown): void =>
      reject(new TriremeError("ServiceUnavailable", `haproxy is not responding on ${path}`, { cause }));
    const socket = connect(path);
    let output = "";
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new TriremeError("Timeout", "no response")));
    socket.setEncoding("utf8").on("data", (text: string) => (output += text));
    socket.on("error", fail);
    socket.on("close", () => resolve(output));
    socket.end(`${command}\n`);
  });
}
