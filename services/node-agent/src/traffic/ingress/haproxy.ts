import { closeSync, constants, mkdirSync, openSync } from "node:fs";
import { connect, createServer } from "node:net";
import { basename, join } from "node:path";
import { type Clock, TriremeError, sleepOn } from "@trireme/base";
import type { BoundPort } from "@trireme/contracts";
import { readLivePid, runTool, signalProcess } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { type Values, WAITS_BYTES, parseOpenRequests, parseVariables } from "./counters.ts";
import { certificateChanges, hasEntries, linesOf, partsOf } from "./live-changes.ts";
import { CERTIFICATE_LIST, CONFIG_FILE, type ProxyFiles } from "./render.ts";
import { RING, RING_BYTES } from "./request-lines.ts";
import { type ServerState, parseServerState } from "./slots.ts";

/** Command timeout. Commands only update in-memory state, so they complete quickly. */
const TIMEOUT_MS = 1000;
/** Maximum commands per connection. A batch must fit in haproxy's 16 KiB buffer. */
const BATCH = 50;
/** Far more than the state of all servers. */
const MAX_OUTPUT = 64 * 1024 * 1024;
/** Limit for the output of one `get var`. */
const MAX_VARIABLE_OUTPUT = 128 + WAITS_BYTES;
/** The proxy keeps a worker for at most this many reloads. */
const MAX_OLD_WORKERS = 32;
const POLL_MS = 50;
/** Worker startup timeout, long enough for a busy machine. */
const START_MS = 15_000;
/** The errors of a kernel without IPv6. */
const NO_IPV6 = new Set<unknown>(["EAFNOSUPPORT", "EADDRNOTAVAIL"]);
/** The errors of a Unix socket on which no process listens. */
const NOT_RUNNING = new Set<unknown>(["ENOENT", "ECONNREFUSED"]);
/** Node has no constant for this flag of Linux. */
const O_PATH = 0o10_000_000;

type TcpPort = Pick<BoundPort, "address" | "port">;

export const bindAddress = ({ address, port }: TcpPort): string =>
  `${address.includes(":") ? `[${address}]` : address}:${port}`;

const codeOf = (error: unknown): unknown => (error as NodeJS.ErrnoException).code;

/**
 * Controls haproxy through its admin and master sockets. The supervisor owns the process. Its responses and its folder
 * `run` are not trusted, since it parses the input of any client.
 */
export class Haproxy {
  private readonly dir: string;
  /** Unavailable ports that have been logged. */
  private reported = new Set<string>();

  /** `dir` is in the machine's data directory, and has the name of the supervisor's child. */
  constructor(dir: string) {
    this.dir = dir;
    for (const name of ["empty", "run"]) mkdirSync(join(dir, name), { recursive: true, mode: 0o700 });
  }

  /** Returns the structure hash of the loaded configuration; undefined if the process is not running. */
  async structure(): Promise<string | undefined> {
    const info = await this.request("show info").catch(() => undefined);
    return info === undefined ? undefined : (/^description: (.*)$/m.exec(info)?.[1] ?? "");
  }

  async servers(): Promise<ServerState> {
    return parseServerState(await this.request("show servers state"));
  }

  /** Returns the process IDs of the workers that finish their connections after a reload. */
  async oldWorkers(): Promise<number[]> {
    const [, list = ""] = (await this.request("show proc", { socket: "master.sock" })).split("# old workers", 2);
    return [...list.matchAll(/^(\d{1,9}) +worker /gm)].slice(0, MAX_OLD_WORKERS).map(([, pid]) => Number(pid));
  }

  /** Returns the variables of a worker that are set. */
  async variables(names: readonly string[], pid?: number): Promise<Values> {
    const command = names.map((name) => `get var ${name}`).join(";");
    return parseVariables(await this.requestWorker(pid, command, names.length * MAX_VARIABLE_OUTPUT));
  }

  /** Returns the open requests of a worker, by backend. */
  async openRequests(pid?: number): Promise<Map<string, number>> {
    // The type 2 selects backends.
    return parseOpenRequests(await this.requestWorker(pid, "show stat -1 2 -1", MAX_OUTPUT));
  }

  /** Returns the lines of a worker's latest failed and slow requests. It may add lines while it sends them. */
  requests(pid?: number): Promise<string> {
    return this.requestWorker(pid, `show events ${RING}`, 4 * RING_BYTES);
  }

  /** Sends a command to the current worker or, through the master, to the old one with `pid`. */
  private requestWorker(pid: number | undefined, command: string, maxOutput: number): Promise<string> {
    if (pid === undefined) return this.request(command, { maxOutput });
    return this.request(`@!${pid};${command}`, { socket: "master.sock", maxOutput });
  }

  async run(commands: readonly string[]): Promise<void> {
    for (let start = 0; start < commands.length; start += BATCH) {
      await this.request(commands.slice(start, start + BATCH).join(";"));
    }
  }

  /** Returns the ports on which haproxy listens or can listen, and logs the others. With one of those, it would not start. */
  async availablePorts<T extends TcpPort>(wanted: readonly T[], log: Logger): Promise<T[]> {
    const own = wanted.length === 0 ? undefined : await this.listeners();
    const errors = new Map<string, Error>();
    for (const port of wanted) {
      const error = own?.has(bindAddress(port)) ? undefined : await listenError(port);
      if (error !== undefined) errors.set(bindAddress(port), error);
    }
    // Haproxy may have started meanwhile.
    if (errors.size > 0) for (const port of (await this.listeners()) ?? []) errors.delete(port);
    for (const [port, err] of errors) {
      if (!this.reported.has(port) && !NO_IPV6.has(codeOf(err))) log.warn("failed to listen", { port, err });
    }
    this.reported = new Set(errors.keys());
    return wanted.filter((port) => !errors.has(bindAddress(port)));
  }

  /** Returns the addresses of the frontends with `option socket-stats`; undefined if the process is not running. */
  private async listeners(): Promise<Set<string> | undefined> {
    try {
      // The type 8 selects listeners.
      const [header, ...rows] = linesOf(await this.expect("show stat -1 8 -1", /^# /)).map((line) => line.split(","));
      return new Set(rows.map((row) => row[header!.indexOf("addr")] ?? ""));
    } catch (error) {
      if (codeOf(error) === "NotFound") return undefined;
      throw error;
    }
  }

  async changeMaps({ files }: Pick<ProxyFiles, "files">): Promise<void> {
    for (const [name, content] of files) {
      if (name.endsWith(".map")) await this.changeMap(name, linesOf(content));
    }
  }

  /** Updates the running haproxy's maps and certificates to match `files`. Throws if haproxy rejects a change. */
  async change({ files }: ProxyFiles): Promise<void> {
    await this.changeMaps({ files });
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
    const output = await this.request(command);
    if (response.test(output)) return output;
    throw new TriremeError("Invalid", `haproxy rejected "${command.split("\n")[0]}": ${output.trim()}`);
  }

  /** Throws if haproxy would not start with the configuration. */
  async check(dir: string): Promise<void> {
    await runTool("haproxy", ["-c", "-q", "-f", join(dir, CONFIG_FILE)]);
  }

  /**
   * Waits until haproxy serves the current configuration. A running one starts a worker, which takes over the listening
   * sockets, so that no connection is lost. Otherwise the supervisor starts it.
   */
  async load({ structure }: ProxyFiles, isRunning: boolean, clock: Clock): Promise<void> {
    const deadline = clock.monotonic() + START_MS;
    // Since 2.7, haproxy responds only after the new worker has started.
    if (isRunning) await this.request("reload", { socket: "master.sock", timeoutMs: START_MS });
    while ((await this.structure()) !== structure) {
      if (clock.monotonic() > deadline) throw new TriremeError("Timeout", "haproxy has not loaded its configuration");
      await sleepOn(clock, POLL_MS);
    }
  }

  /** Stops haproxy, gracefully with SIGUSR1. The pid is the supervisor's record, since haproxy could report any. */
  signal(signal: "SIGTERM" | "SIGUSR1"): void {
    const master = readLivePid(join(this.dir, `../run/${basename(this.dir)}.pid`));
    if (master !== undefined) signalProcess(master.pid, signal);
  }

  /** Throws `NotFound` if haproxy is not running. One that was started as root may have its sockets outside `run`. */
  private async request(
    command: string,
    { socket = "admin.sock", timeoutMs = TIMEOUT_MS, maxOutput = MAX_OUTPUT } = {},
  ): Promise<string> {
    for (const path of [join(this.dir, "run", socket), join(this.dir, socket)]) {
      try {
        return await exchange(path, command, timeoutMs, maxOutput);
      } catch (cause) {
        if (NOT_RUNNING.has(codeOf(cause))) continue;
        throw new TriremeError("ServiceUnavailable", `haproxy is not responding on ${path}`, { cause });
      }
    }
    throw new TriremeError("NotFound", `haproxy is not running in ${this.dir}`);
  }
}

async function exchange(path: string, command: string, timeoutMs: number, maxOutput: number): Promise<string> {
  // A connection by path would follow a link, for example to the socket of containerd.
  const descriptor = openSync(path, O_PATH | constants.O_NOFOLLOW);
  try {
    const socket = connect(`/proc/self/fd/${descriptor}`).setEncoding("utf8");
    socket.setTimeout(timeoutMs, () => socket.destroy(new TriremeError("Timeout", "no response")));
    let output = "";
    for await (const text of socket.end(`${command}\n`)) {
      output += text as string;
      if (output.length > maxOutput) throw new TriremeError("Invalid", "the response is too long");
    }
    return output;
  } finally {
    closeSync(descriptor);
  }
}

function listenError({ address: host, port }: TcpPort): Promise<Error | undefined> {
  return new Promise((resolve) => {
    const probe = createServer((socket) => socket.destroy()).once("error", resolve);
    probe.listen({ host, port, ipv6Only: host === "::" }, () => probe.close(() => resolve(undefined)));
  });
}
