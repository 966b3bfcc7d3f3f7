import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { type ErrorReason, TriremeError } from "@trireme/base";
import { onlyProxyVariables } from "@trireme/contracts";
import { type ConfinedMount, confined } from "./confinement.ts";
import { findProgram } from "./required-programs.ts";
import { NO_REUSE, type RestoreBase, completeFromBase, selectUnchanged } from "./unchanged-files.ts";
import { type Outcome, runWatched } from "./watched-process.ts";

/** restic renews its lock every five minutes, so the owner of an older one is dead. */
export const STALE_LOCK_MS = 10 * 60_000;
/** The time without progress after which restic is killed. Writing a pack to a slow disk shows none. */
const STALL_MS = { reading: 15_000, other: 60_000 };
/** restic prints this question for an unreachable repository too. */
const NO_CONFIG = /(?:does not exist|no such file or directory)\.?(?:\n|\\n)Is there a repository at/;
/** Current releases of restic would repeat this request for 15 minutes. `restic init` creates the bucket. */
const NO_BUCKET = /^Stat\(<config\/>\) returned error, retrying .*: The specified bucket does not exist/;
/** restic skips a damaged snapshot and exits with 0. The words depend on its release. */
const UNREADABLE = /could not load snap|^Ignoring "/m;
const LOCKED = "repository is already locked";
const WRONG_PASSWORD = /wrong password/;
/** The exit code of a backup that has saved a snapshot without some files. */
const PARTIAL = 3;
/** Bounds the length of a command line. */
const MAX_IDS = 5000;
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
/**
 * Takes a root, a path below it and a command. Runs the command in that directory, unless a link has led there: a
 * node may have the root mounted. Unlike the shell's own `pwd`, the program returns the kernel's path.
 */
const INSIDE = `
cd -P "$1"; top=$(env pwd -P); cd -P "./$2"; here=$(env pwd -P); expected=\${top%/}/$2
[ "\${here%/}" = "\${expected%/}" ] ||
  { echo "the path $1/$2 has a symbolic link: replace it with a directory or a mount" >&2; exit 1; }
shift 2; exec "$@"`;

/**
 * restic before 0.15 writes the holes of a file as zeros, which this frees again. A file system that cannot do so keeps
 * them. Programs are skipped, since they would lose their capabilities.
 */
const DIG_HOLES = 'for file; do time=$(stat -c %.9Y "$file"); fallocate -d "$file"; touch -m -d "@$time" "$file"; done';
const LARGE_FILES = ["-type", "f", "-size", "+8M", "!", "-perm", "/111"];

/** The files that a command reads or writes, apart from the repository. */
interface Access {
  readonly mount?: ConfinedMount;
  /** A confined command runs in `DATA` instead. */
  readonly cwd?: string;
}

export interface Snapshot {
  /** The first eight digits of `fullId`. */
  readonly id: string;
  readonly fullId: string;
  /** Milliseconds since the epoch, rounded down to a second. */
  readonly at: number;
  readonly tags: readonly string[];
}

interface SaveOptions {
  /** A confined backup fails if its path no longer refers to this descriptor. */
  readonly descriptor?: number | undefined;
  readonly at?: number;
  readonly tags?: readonly string[];
  readonly rereadsAll?: boolean;
  /** The name of files to leave out, in any folder. */
  readonly omits?: string | undefined;
  /** restic skips the files that are unchanged since the last snapshot of this series, so each source needs its own. */
  readonly series?: string;
  /** Accepts a snapshot without the files that have vanished or cannot be read. */
  readonly mayBeIncomplete?: boolean | undefined;
}

export interface RepositoryOptions {
  /** A directory, or a URL in restic's format. */
  readonly root: string;
  /** Repository path, relative to `root`. */
  readonly path: string;
  /** The backup Secret's data, keyed by restic environment variable name. */
  readonly credentials: ReadonlyMap<string, Uint8Array> | undefined;
  readonly cacheDir: string;
  /**
   * Always hides the machine's other files from restic, which is required for the data of pods. Needs root. By default
   * they are hidden where that is possible, for a directory and for restores: nodes may write links into both.
   */
  readonly isConfined?: boolean;
  /** Kills restic. */
  readonly signal?: AbortSignal | undefined;
  /** Replaces the time without progress after which restic is killed. */
  readonly stallMs?: number;
}

/**
 * A restic repository. One repository per PVC avoids locking across nodes and restricts a claim to its own snapshots.
 * Credentials are passed in the environment, never as arguments.
 */
export class Repository {
  private readonly env: NodeJS.ProcessEnv;
  private readonly location: string;
  private readonly cacheDir: string;
  private readonly options: RepositoryOptions;
  private canConfine = false;

  constructor(options: RepositoryOptions) {
    const { root, path, credentials, cacheDir } = options;
    if (root === "")
      throw new TriremeError("Invalid", "the cluster setting backup.repository is not set", {
        reason: "BackupsDisabled",
      });
    if (credentials?.has("RESTIC_PASSWORD") !== true) {
      throw new TriremeError("NotFound", "Secret kube-system/trireme-backup has no RESTIC_PASSWORD");
    }
    const known = CREDENTIALS.flatMap((key) => {
      const value = credentials.get(key);
      return value === undefined ? [] : [[key, Buffer.from(value).toString().trim()]];
    });
    this.location = `${root}/${path}`;
    this.cacheDir = join(cacheDir, path);
    this.options = options;
    this.env = {
      PATH: process.env["PATH"],
      TZ: "UTC",
      RESTIC_CACHE_DIR: this.cacheDir,
      RESTIC_REPOSITORY: this.location,
      // All other repositories are within the cluster.
      ...(root.startsWith("s3:") && onlyProxyVariables(process.env)),
      ...Object.fromEntries(known),
    };
  }

  /** Throws if the repository exists and cannot be opened, for example with a wrong password. */
  async exists(): Promise<boolean> {
    const { code, stderr } = await this.start(["cat", "config", "--no-lock"]);
    if (code === 0 || isMissing(stderr)) return code === 0;
    const reason = WRONG_PASSWORD.test(stderr) ? "WrongPassword" : "RepositoryUnusable";
    throw new TriremeError("InternalError", `restic cannot open the repository: ${stderr.trim()}`, { reason });
  }

  /** Returns the secret JSON of the key that encrypts all files, or undefined if the repository cannot be opened. */
  async masterKey(): Promise<string | undefined> {
    const { code, stdout } = await this.start(["cat", "masterkey", "--quiet", "--no-lock"]);
    return code === 0 ? /^\{.*"encrypt".*^\}/ms.exec(stdout)?.[0] : undefined;
  }

  async create(): Promise<void> {
    await this.checkMounted();
    const names = this.location.startsWith("/") ? this.options.path.split("/") : [];
    for (const [depth, name] of names.entries())
      await this.runInside(names.slice(0, depth).join("/"), ["mkdir", "-p", "-m", "700", `./${name}`]);
    await this.run(["init", "--quiet"]);
  }

  /** Backs up the file or directory `parent/name`, and returns the id. Creates the repository if it does not exist. */
  async save(parent: string, name: string, options: SaveOptions = {}): Promise<string> {
    const { descriptor, at, tags = [], rereadsAll, mayBeIncomplete, series = "trireme" } = options;
    const mount = { source: join(parent, name), target: join(DATA, name), descriptor };
    const access = { mount, cwd: parent };
    const args = ["backup", "--quiet", "--json", `--host=${series}`, ...tags.map((tag) => `--tag=${tag}`), `./${name}`];
    if (at !== undefined) args.push("--time", timeArgument(at));
    if (rereadsAll) args.push("--force");
    if (options.omits) args.push(`--exclude=${options.omits}`);
    let outcome = await this.startUnlocked(args, access);
    if (outcome.code !== 0 && outcome.code !== PARTIAL && isMissing(outcome.stderr)) {
      await this.create();
      outcome = await this.start(args, access);
    }
    const id = /"snapshot_id":"([0-9a-f]+)"/.exec(outcome.stdout)?.[1];
    if (id === undefined) throw failure(args, outcome);
    if (outcome.code !== PARTIAL || mayBeIncomplete) return id.slice(0, 8);
    await this.run(["forget", "--quiet", id]);
    throw failure(args, outcome);
  }

  /** Replaces a snapshot by one with other tags, and another id. */
  async retag(id: string, tags: readonly string[]): Promise<void> {
    const args = ["tag", `--set=${tags.join(",")}`, id];
    const outcome = await this.startUnlocked(args);
    if (outcome.code !== 0 || !/modified (?:tags on )?1 snapshot/.test(outcome.stdout)) throw failure(args, outcome);
  }

  /** Deletes snapshots, and all data that no other snapshot uses. Ignores the snapshots that are already gone. */
  async forget(ids: readonly string[]): Promise<void> {
    // Repacking needs room, so it comes last.
    const prunes = [["forget", "--prune", "--max-repack-size=0", ...ids.slice(0, MAX_IDS)], ["prune"]];
    let isChecked = false;
    for (const args of prunes) {
      const plan = await this.run([...args, "--dry-run", "--verbose=2"]);
      const hasPlan = /^to delete:/m.test(plan);
      // `forget` plans no prune if its snapshots are gone. It would still prune if a node put one back.
      if (!hasPlan && args[0] === "forget") continue;
      if (!hasPlan)
        throw new TriremeError("InternalError", "restic has printed no plan of its prune", { reason: "ResticFailed" });
      // A prune keeps any one copy of a blob, and a node can append a false copy.
      if (!isChecked && /^duplicates:/m.test(plan)) {
        await this.run(["check", "--quiet", "--read-data", "--with-cache"]);
        isChecked = true;
      }
      await this.run([...args, "--quiet"]);
    }
  }

  /** Returns snapshots, newest first. Like `restore`, it takes no lock, so that no lock can prevent it. */
  async list(ids: readonly string[] = []): Promise<readonly Snapshot[]> {
    const args = ["snapshots", "--json", "--no-lock", ...ids.slice(0, MAX_IDS)];
    const outcome = await this.start(args);
    if (outcome.code !== 0 && isMissing(outcome.stderr)) return [];
    if (outcome.code !== 0 || (ids.length === 0 && UNREADABLE.test(outcome.stderr))) throw failure(args, outcome);
    const listed = (JSON.parse(outcome.stdout) ?? []) as { id: string; time: string; tags?: string[] }[];
    return listed.toReversed().map(({ id, time, tags = [] }) => {
      return { id: id.slice(0, 8), fullId: id, at: Math.floor(Date.parse(time) / 1000) * 1000, tags };
    });
  }

  /**
   * Restores a snapshot (an ID or `latest`) into the `target` directory, and verifies the files. Uses up the folder of
   * `earlier`, unless a previous attempt has done so.
   */
  async restore(snapshot: string, target: string, earlier?: RestoreBase): Promise<void> {
    if (!/^(?:latest|[0-9a-f]{8,64})$/.test(snapshot)) {
      throw new TriremeError("Invalid", `snapshot "${snapshot}" must be "latest" or the id of a snapshot`);
    }
    await mkdir(target, { recursive: true, mode: 0o700 });
    const mount = { source: target, isWritable: true };
    const base = earlier && existsSync(earlier.folder) ? earlier : undefined;
    const diff = base && (await this.start(["diff", "--no-lock", "--metadata", "--json", "--", base.id, snapshot]));
    // restic only warns of a folder that it could not compare.
    const reuse =
      base && diff?.code === 0 && diff.stderr === "" ? await selectUnchanged(base.folder, diff.stdout) : NO_REUSE;
    const excludes = reuse.excludes.map((pattern) => `--exclude=${pattern}`);
    const args = ["restore", "--quiet", "--no-lock", "--verify", snapshot, "--target", target, ...excludes];
    const sparse = await this.start([...args, "--sparse"], { mount });
    if (sparse.code !== 0 && !sparse.stderr.startsWith("unknown flag: --sparse")) throw failure(args, sparse);
    if (sparse.code !== 0) {
      await this.run(args, { mount });
      if (process.platform === "linux")
        await this.spawn(
          ["find", target, ...LARGE_FILES, "-exec", "sh", "-c", DIG_HOLES, "sh", "{}", "+"],
          STALL_MS.other,
        );
    }
    if (base) await completeFromBase(reuse, base.folder, target);
  }

  /** Returns the output of a restic command. Throws Conflict if another restic has locked the repository. */
  async run(args: readonly string[], access?: Access): Promise<string> {
    const outcome = await this.startUnlocked(args, access);
    if (outcome.code !== 0) throw failure(args, outcome);
    return outcome.stdout;
  }

  /** Runs a command, and again after removing stale locks if it could not begin. */
  private async startUnlocked(args: readonly string[], access?: Access): Promise<Outcome> {
    const outcome = await this.start(args, access);
    if (!isLocked(outcome)) return outcome;
    // restic takes 30 minutes to find the lock of another machine stale. An exclusive lock is the only valid one.
    const [, hours = 0, minutes = 0] =
      /locked exclusively.*\((?:(\d+)h)?(\d+)m[\d.]+s ago\)/s.exec(outcome.stderr) ?? [];
    const isStale = (60 * Number(hours) + Number(minutes)) * 60_000 >= STALE_LOCK_MS;
    const unlocked = await this.start(["unlock", "--quiet", ...(isStale ? ["--remove-all"] : [])]);
    return unlocked.code === 0 ? this.start(args, access) : unlocked;
  }

  private async confine(args: readonly string[], { mount, cwd }: Access, hasDirectory: boolean): Promise<string[]> {
    const files = this.location.startsWith("/") ? [] : NETWORK_FILES.filter((source) => existsSync(source));
    const mounts: ConfinedMount[] = [
      ...files.map((source) => ({ source })),
      ...(hasDirectory ? [{ source: this.location, isWritable: true, descriptor: "." as const }] : []),
      { source: this.cacheDir, isWritable: true },
      ...(mount === undefined ? [] : [mount]),
    ];
    await mkdir(this.cacheDir, { recursive: true, mode: 0o700 });
    const restic = confined("restic", args, { mounts, cwd: cwd === undefined ? "/" : DATA }).flat();
    const command = ["env", `TMPDIR=${this.cacheDir}`, ...restic];
    return hasDirectory ? this.inside(this.options.path, command) : command;
  }

  /** The trial does not involve the repository, so that a node cannot make it fail. */
  private async confines([command]: readonly string[]): Promise<boolean> {
    if (this.options.isConfined) return true;
    if (process.platform !== "linux" || process.getuid?.() !== 0) return false;
    if (!this.location.startsWith("/") && command !== "restore") return false;
    const trial = confined("restic", ["version"], { mounts: [] }).flat();
    this.canConfine ||= (await this.spawn(trial, STALL_MS.other)).code === 0;
    return this.canConfine;
  }

  private async start(args: readonly string[], access: Access = {}): Promise<Outcome> {
    const restic = findProgram("restic");
    if (restic === undefined) {
      throw new TriremeError("InternalError", `restic is not installed on ${hostname()}`, {
        fix: "run there: apt-get install restic rclone rsync",
        reason: "ResticFailed",
      });
    }
    await this.checkMounted();
    const stallMs = args[0] === "snapshots" || args[0] === "cat" ? STALL_MS.reading : STALL_MS.other;
    const hasDirectory = this.location.startsWith("/") && (await this.isDirectory(this.location));
    if (await this.confines(args)) return this.spawn(await this.confine(args, access, hasDirectory), stallMs);
    if (hasDirectory) await this.runInside(this.options.path, ["true"]);
    return this.spawn([restic, ...args], stallMs, access.cwd);
  }

  private inside(path: string, command: readonly string[]): string[] {
    return ["sh", "-ec", INSIDE, "sh", this.options.root, path, ...command];
  }

  private async runInside(path: string, command: readonly string[]): Promise<void> {
    const { code, stderr } = await this.spawn(this.inside(path, command), STALL_MS.other);
    if (code !== 0)
      throw new TriremeError("InternalError", `cannot use the repository ${this.location}: ${stderr.trim()}`, {
        reason: "RepositoryUnusable",
      });
  }

  /** If the backup volume is not mounted, `restic init` would create the repository on the local disk. */
  private async checkMounted(): Promise<void> {
    const { root } = this.options;
    if (!root.startsWith("/") || (await this.isDirectory(root))) return;
    const fix = `mount it, or create it with \`mkdir -p ${root}\``;
    throw new TriremeError("NotFound", `the backup repository ${root} does not exist on this machine: ${fix}`, {
      reason: "RepositoryUnusable",
    });
  }

  /** Uses a process, because a dead network file system would block a thread of this one forever. */
  private async isDirectory(path: string): Promise<boolean> {
    return (await this.spawn(["test", "-d", path], STALL_MS.reading)).code === 0;
  }

  private async spawn(command: readonly string[], defaultStallMs: number, cwd = "/"): Promise<Outcome> {
    const { signal = new AbortController().signal, stallMs = defaultStallMs } = this.options;
    const outcome = await runWatched(command, { cwd, env: this.env, stallMs, signal, endsOn: NO_BUCKET });
    if (!outcome.isStalled) return outcome;
    throw new TriremeError(
      "Timeout",
      `the repository has not responded for ${stallMs / 1000} s. ${outcome.stderr}`.trim(),
      { reason: "RepositoryUnusable" },
    );
  }
}

/** The fraction orders the snapshots of one second, so that the parent of each is the previous one. */
function timeArgument(at: number): string {
  const fraction = String(Math.floor(performance.now() / 100) % 1e9).padStart(9, "0");
  return `${new Date(at).toISOString().slice(0, 19).replace("T", " ")}.${fraction}`;
}

function isMissing(stderr: string): boolean {
  return NO_CONFIG.test(stderr) || NO_BUCKET.test(stderr);
}

/** The errors of a partial backup contain file names, which a pod can choose. */
function isLocked({ code, stderr }: Outcome): boolean {
  return code !== 0 && code !== PARTIAL && stderr.includes(LOCKED);
}

function failure([command]: readonly string[], outcome: Outcome): TriremeError {
  const message = `restic ${command} failed: ${outcome.stderr.trim() || `exit code ${outcome.code}`}`;
  return new TriremeError(isLocked(outcome) ? "Conflict" : "InternalError", message, { reason: reasonFor(outcome) });
}

function reasonFor({ code, stderr }: Outcome): ErrorReason {
  if (code === PARTIAL) return "ResticFailed";
  if (WRONG_PASSWORD.test(stderr)) return "WrongPassword";
  return /repository/i.test(stderr) ? "RepositoryUnusable" : "ResticFailed";
}
