import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { type ConfinedMount, confined } from "./confinement.ts";
import { findProgram } from "./required-programs.ts";

/** Timeout for one restic run. If the initial backup times out, the next run reuses the data already uploaded. */
const TIMEOUT_MS = 12 * 3600_000;
const MAX_OUTPUT_BYTES = 16 * 1024 * 1024;
const MAX_ERROR_BYTES = 4096;
const MISSING = "Is there a repository at";
/** Allowlist of variables passed to restic. Variables such as RESTIC_PASSWORD_COMMAND would run arbitrary commands. */
const CREDENTIALS = [
  "RESTIC_PASSWORD",
  "AWS_ACCESS_KEY_ID",
  "AWS_SECRET_ACCESS_KEY",
  "AWS_SESSION_TOKEN",
  "AWS_DEFAULT_REGION",
];

/** Files for name resolution, and the public CA certificates of the common distributions. */
const NETWORK_FILES = [
  "/etc/hosts",
  "/etc/nsswitch.conf",
  "/etc/resolv.conf",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
];
/** The directory in which a confined restic finds the volume. */
const DATA = "/.data";

/** The files that a command reads or writes, apart from the repository. */
interface Access {
  readonly mount?: ConfinedMount;
  readonly cwd?: string;
  readonly signal?: AbortSignal | undefined;
}

export interface Snapshot {
  readonly id: string;
  /** Milliseconds since the epoch, rounded down to a second. */
  readonly at: number;
  readonly tags: readonly string[];
}

interface SaveOptions {
  readonly descriptor?: number | undefined;
  readonly at?: number;
  readonly tags?: readonly string[];
  readonly signal?: AbortSignal | undefined;
}

export interface RepositoryOptions {
  /** Value of the cluster setting backup.repository. */
  readonly root: string;
  /** Repository path, relative to `root`. */
  readonly path: string;
  /** The backup Secret's data, keyed by restic environment variable name. */
  readonly credentials: ReadonlyMap<string, Uint8Array> | undefined;
  readonly cacheDir: string;
  /** Hides the machine's other files from restic, which is required for the data of pods. Needs root. */
  readonly isConfined?: boolean;
}

/**
 * A restic repository. One repository per PVC avoids locking across nodes and restricts a claim to its own snapshots.
 * Credentials are passed in the environment, never as arguments.
 */
export class Repository {
  private readonly env: NodeJS.ProcessEnv;
  private readonly location: string;
  private readonly cacheDir: string;
  private readonly isConfined: boolean;

  constructor({ root, path, credentials, cacheDir, isConfined = false }: RepositoryOptions) {
    if (root === "") throw new TriremeError("Invalid", "the cluster setting backup.repository is not set");
    // If the backup volume is not mounted, `restic init` would create the repository on the local disk.
    if (root.startsWith("/") && !existsSync(root)) {
      throw new TriremeError("NotFound", `the backup repository ${root} does not exist on this machine: mount it`);
    }
    if (credentials?.has("RESTIC_PASSWORD") !== true) {
      throw new TriremeError("NotFound", "Secret kube-system/trireme-backup has no RESTIC_PASSWORD");
    }
    const known = CREDENTIALS.flatMap((key) => {
      const value = credentials.get(key);
      return value === undefined ? [] : [[key, Buffer.from(value).toString().trim()]];
    });
    this.location = `${root}/${path}`;
    this.cacheDir = join(cacheDir, path);
    this.isConfined = isConfined;
    this.env = {
      PATH: process.env["PATH"],
      TZ: "UTC",
      RESTIC_CACHE_DIR: this.cacheDir,
      RESTIC_REPOSITORY: this.location,
      ...(isConfined && { TMPDIR: this.cacheDir }),
      ...Object.fromEntries(known),
    };
  }

  /** Throws if the repository exists and cannot be opened, for example with a wrong password. */
  async exists(): Promise<boolean> {
    const { code, errors } = await this.start(["cat", "config"]);
    if (code === 0 || errors.includes(MISSING)) return code === 0;
    throw new TriremeError("InternalError", `restic cannot open the repository: ${errors.trim()}`);
  }

  async create(): Promise<void> {
    if (this.location.startsWith("/")) await mkdir(this.location, { recursive: true, mode: 0o700 });
    await this.run(["init", "--quiet"]);
  }

  /**
   * Backs up the file or directory `parent/name`. Creates the repository if it does not exist. A confined backup fails
   * if the path no longer refers to `descriptor`.
   */
  async save(parent: string, name: string, { descriptor, at, tags = [], signal }: SaveOptions = {}): Promise<string> {
    const mount = { source: join(parent, name), target: join(DATA, name), descriptor };
    const access = this.isConfined ? { mount, cwd: DATA, signal } : { cwd: parent, signal };
    const time = at === undefined ? [] : ["--time", new Date(at).toISOString().slice(0, 19).replace("T", " ")];
    const args = [
      "backup",
      "--quiet",
      "--json",
      "--host",
      "trireme",
      ...time,
      ...tags.map((tag) => `--tag=${tag}`),
      `./${name}`,
    ];
    const output = await this.run(args, access).catch(async (error: Error) => {
      if (!error.message.includes(MISSING)) throw error;
      await this.create();
      return this.run(args, access);
    });
    return /"snapshot_id":"(\w{8})/.exec(output)![1]!;
  }

  /** Deletes snapshots older than `days`, always keeping the latest. -1 disables pruning. */
  async prune(days: number): Promise<void> {
    if (days === -1) return;
    const keep = ["--keep-last", "1", "--keep-within", `${days}d`];
    const args = ["forget", "--quiet", "--prune", "--group-by", "host", ...keep];
    const { code } = await this.start(args);
    if (code === 0) return;
    // Remove stale locks left by dead processes.
    await this.run(["unlock", "--quiet"]);
    await this.run(args);
  }

  /** Returns all snapshots, newest first. */
  async list(): Promise<readonly Snapshot[]> {
    const output = await this.run(["snapshots", "--json", "--no-lock"]).catch((error: Error) => {
      if (error.message.includes(MISSING)) return "[]";
      throw error;
    });
    const listed = JSON.parse(output) as { short_id: string; time: string; tags?: string[] }[];
    return listed
      .map(({ short_id: id, time, tags = [] }) => ({ id, at: Math.floor(Date.parse(time) / 1000) * 1000, tags }))
      .toReversed();
  }

  /** Restores a snapshot (an ID or `latest`) into the `target` directory. */
  async restore(snapshot: string, target: string, signal?: AbortSignal): Promise<void> {
    if (!/^(?:latest|[0-9a-f]{8,64})$/.test(snapshot)) {
      throw new TriremeError("Invalid", `snapshot "${snapshot}" must be "latest" or the id of a snapshot`);
    }
    await mkdir(target, { recursive: true, mode: 0o700 });
    const mount = { source: target, isWritable: true };
    await this.run(["restore", "--quiet", snapshot, "--verify", "--target", target], { mount, signal });
  }

  async run(args: readonly string[], access?: Access): Promise<string> {
    const { code, output, errors } = await this.start(args, access);
    if (code === 0) return output;
    throw new TriremeError("InternalError", `restic ${args[0]} failed: ${errors.trim() || `exit code ${code}`}`);
  }

  private async confine(args: readonly string[], { mount, cwd = "/" }: Access): Promise<[string, string[]]> {
    await mkdir(this.cacheDir, { recursive: true, mode: 0o700 });
    const forRepository = this.location.startsWith("/")
      ? [{ source: this.location, isWritable: true }]
      : NETWORK_FILES.map((source) => ({ source }));
    const present = forRepository.filter(({ source }) => existsSync(source));
    const mounts = [...present, { source: this.cacheDir, isWritable: true }, ...(mount === undefined ? [] : [mount])];
    return confined("restic", args, { mounts, cwd });
  }

  private async start(
    args: readonly string[],
    access: Access = {},
  ): Promise<{ readonly code: number | null; readonly output: string; readonly errors: string }> {
    const restic = findProgram("restic");
    if (restic === undefined) throw cannotRun("it is not installed (apt-get install restic)");
    const [command, words] = this.isConfined ? await this.confine(args, access) : [restic, args];
    return new Promise((resolve, reject) => {
      const options = { cwd: this.isConfined ? "/" : (access.cwd ?? "/"), env: this.env, timeout: TIMEOUT_MS };
      const child = spawn(command, words, { ...options, signal: access.signal, stdio: ["ignore", "pipe", "pipe"] });
      let output = "";
      let errors = "";
      child.stdout.setEncoding("utf8").on("data", (text: string) => {
        if (output.length < MAX_OUTPUT_BYTES) output += text;
      });
      child.stderr.setEncoding("utf8").on("data", (text: string) => {
        if (errors.length < MAX_ERROR_BYTES) errors += text;
      });
      child.on("error", ({ message }) => reject(cannotRun(message)));
      child.on("close", (code) => resolve({ code, output, errors }));
    });
  }
}

function cannotRun(reason: string): TriremeError {
  return new TriremeError("InternalError", `cannot run restic on this machine: ${reason}`);
}
