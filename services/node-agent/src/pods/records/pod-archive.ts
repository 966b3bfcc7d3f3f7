// oxlint-disable-next-line no-restricted-imports -- moves logs
import { appendFile, mkdir, readFile, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { type Clock, type Cutoff, Semaphore, parseJson } from "@trireme/base";
import type { ClusterSettings } from "@trireme/contracts";
import { type PodIdentity, type PostMortem, REQUEST_LOG, identityOf } from "@trireme/history";
import { replaceFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { Stock, StockItem } from "../../runtime/disk-owner.ts";
import { namesIn } from "../../runtime/logs/log-files.ts";
import type { AbnormalEnd } from "../../model/abnormal-ends.ts";
import type { PodHost } from "../../runtime/pod-host.ts";
import { overBudget } from "./fair-share.ts";
import { ALL_LINES, type LogFile, searchLog } from "./log-search.ts";
import { keptIdentityOf } from "./pod-identity.ts";
import { LAST_LINES, postMortemOf } from "./post-mortem.ts";

/** Maximum number of log files, which bounds the index and the inodes. Each costs at least its part of the budget. */
const MAX_LOG_FILES = 4096;
const MAX_POST_MORTEMS = 1000;
const MAX_POST_MORTEMS_PER_POD = 10;
const TRIM_MS = 3_600_000;
const DAY_MS = 86_400_000;
const MIB = 1024 * 1024;
/** The bounds of a log that the agent writes. A file expires as a whole, so it covers at most a day. */
const APPENDED = { files: 16, fileBytes: MIB, fileMs: DAY_MS };

const POD_FILE = "pod.json";
/** `<container>_<attempt>` with the extension of a post-mortem, a log, or a rotated log. */
const FILE_NAME = /^(?<container>[a-z\d-]+)_(?<attempt>\d+)\.(?:json|log(?:\.(?<rotatedAt>[\d-]+))?)$/;

export interface PodArchiveOptions {
  readonly dir: string;
  readonly node: string;
  readonly host: Pick<PodHost, "logDirectory">;
  readonly settings: { readonly current: ClusterSettings };
  readonly cutoff: Cutoff;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A present or past pod. */
export interface KnownPod extends PodIdentity {
  readonly uid: string;
  readonly removedAt?: number | undefined;
}

interface ArchivedFile {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  /** When the log was last written, or the post-mortem. */
  readonly time: number;
  readonly bytes: number;
  /** Set for the logs of requests, with which any visitor could displace those of crashes. */
  readonly isExpendable?: boolean;
}

/** The content of {@link POD_FILE}. */
interface SavedPod {
  readonly identity: PodIdentity;
  /** The last save is at the pod's removal. */
  readonly savedAt: number;
}

interface ArchivedPod {
  saved: SavedPod;
  readonly files: Map<string, ArchivedFile>;
}

/** The log of a container, across its restarts. */
export interface ContainerLog {
  readonly container: string;
  readonly modifiedAt: number;
  /** Newest first. */
  readonly files: readonly LogFile[];
}

/**
 * Keeps post-mortems and the logs of ended containers in `<dir>/<pod uid>`. Changes run one at a time, and log their
 * errors: a failure to keep a record must not affect a pod.
 */
export class PodArchive {
  readonly node: string;
  private readonly options: PodArchiveOptions;
  private readonly present = new Map<string, Pod>();
  private readonly archived = new Map<string, ArchivedPod>();
  private readonly changes = new Semaphore(1);
  private loaded: Promise<void> | undefined;
  private cancel = (): void => undefined;

  constructor(options: PodArchiveOptions) {
    this.node = options.node;
    this.options = options;
  }

  start(): void {
    void this.trim();
    this.cancel = this.options.clock.after(TRIM_MS, () => this.start());
  }

  stop(): void {
    this.cancel();
  }

  /** Sets the current state of a pod on the node, until {@link release}. */
  observe(pod: Pod): void {
    this.present.set(pod.metadata.uid ?? "", pod);
  }

  release(uid: string): void {
    this.present.delete(uid);
  }

  /** Moves all logs of an observed pod to the archive. Its containers must have exited. */
  keepLogs(uid: string): Promise<void> {
    const pod = this.present.get(uid);
    return this.change(async () => {
      if (pod === undefined) return;
      for (const [container, name] of await this.liveFiles(identityOf(pod), uid)) await this.move(pod, container, name);
      if (this.archived.has(uid)) await this.save(pod);
    });
  }

  /** Moves one log file of an observed pod to the archive. */
  keepLog(uid: string, container: string, name: string): Promise<void> {
    const pod = this.present.get(uid);
    return this.change(async () => pod && this.move(pod, container, name));
  }

  /** Appends entries in the format of CRI to logs that no container writes. Their pods need not exist. */
  appendLogs(container: string, entries: ReadonlyMap<Pod, string>): Promise<void> {
    return this.change(async () => {
      for (const [pod, text] of entries) await this.append(pod, container, text);
    });
  }

  /** Writes the post-mortem of a container, unless it exists. */
  addPostMortem(pod: Pod, end: AbnormalEnd, probeFailures: PostMortem["probeFailures"]): Promise<void> {
    const { uid = "" } = pod.metadata;
    const { attempt, finishedAt, name: container } = end.container;
    const name = `${container}_${attempt}.json`;
    return this.change(async () => {
      const earlier = this.postMortemsOf(uid).filter((file) => file.name.startsWith(`${container}_`));
      if (earlier.some((file) => file.name === name)) return;
      const lastStableStart = earlier[0] && (await this.readPostMortem(earlier[0]))?.lastStableStart;
      const files = (await this.logFiles({ ...identityOf(pod), uid })).filter(
        (file) => file.container === container && file.attempt === attempt,
      );
      const paths = files.map((file) => file.paths);
      const { lines } = await searchLog(paths, { ...ALL_LINES, limit: LAST_LINES });
      const lastLines = lines.map(({ text }) => text).toReversed();
      const evidence = { node: this.node, lastLines, lastStableStart, probeFailures };
      const text = JSON.stringify(postMortemOf(pod, end, evidence));
      const archived = await this.save(pod);
      await replaceFile(join(this.options.dir, uid, name), text, { sync: "none" });
      const { namespace } = archived.saved.identity;
      archived.files.set(name, { uid, namespace, name, time: finishedAt, bytes: text.length });
      await this.remove(this.postMortemsOf(uid).slice(MAX_POST_MORTEMS_PER_POD));
    });
  }

  /** Applies the bounds, after all pending changes. */
  trim(): Promise<void> {
    return this.change(async () => undefined);
  }

  /** Returns the logs for the owner of the disk. Post-mortems are small, and stay. */
  stock(): Stock {
    const list = async (): Promise<StockItem[]> => {
      await this.load();
      const bytes = this.files().reduce((sum, file) => sum + (isLog(file) ? file.bytes : 0), 0);
      return [{ kind: "Logs", bytes, remove: (lacking) => this.freeLogs(lacking) }];
    };
    return { kind: "Logs", folder: () => this.options.dir, list };
  }

  /** Removes at least this many bytes of logs, or all. */
  freeLogs(bytes: number): Promise<void> {
    return this.change(() => {
      const logs = this.files().filter(isLog);
      const total = logs.reduce((sum, file) => sum + file.bytes, 0);
      return this.remove(overBudget(logs, Math.max(0, total - bytes), (file) => file.bytes));
    });
  }

  /** Returns the present pods and those with records. */
  async pods(): Promise<KnownPod[]> {
    await this.load();
    const past = [...this.archived].filter(([uid]) => !this.present.has(uid));
    return [
      ...[...this.present].map(([uid, pod]) => ({ ...identityOf(pod), uid })),
      ...past.map(([uid, { saved }]) => ({ ...saved.identity, uid, removedAt: saved.savedAt })),
    ];
  }

  /** Returns the logs of a pod's containers, without the files that were last written before `since`. */
  async logsOf(pod: KnownPod, since: number): Promise<ContainerLog[]> {
    const files = (await this.logFiles(pod)).filter(({ time }) => time >= since);
    return [...Map.groupBy(files, ({ container }) => container)].map(([container, own]) => ({
      container,
      modifiedAt: Math.max(...own.map(({ time }) => time)),
      files: own.map(({ paths }) => paths),
    }));
  }

  /** Returns the files of a pod's post-mortems, newest first. */
  postMortemsOf(uid: string): ArchivedFile[] {
    const files = [...(this.archived.get(uid)?.files.values() ?? [])];
    return files.filter((file) => !isLog(file)).toSorted((a, b) => b.time - a.time);
  }

  /** Returns undefined if the file has been removed or is corrupt. */
  readPostMortem({ name, uid }: ArchivedFile): Promise<PostMortem | undefined> {
    return readJson(join(this.options.dir, uid, name));
  }

  /** Returns a pod's live and archived log files, newest first for each container. */
  private async logFiles(pod: KnownPod) {
    const { dir, host } = this.options;
    const liveDir = host.logDirectory(pod.namespace, pod.name, pod.uid);
    const found = new Map<string, { time: number; paths: LogFile }>();
    // Live files are listed first, so that a file is found even if it moves meanwhile.
    for (const [container, name] of pod.removedAt === undefined ? await this.liveFiles(pod, pod.uid) : []) {
      const path = join(liveDir, container, name);
      const archivedName = `${container}_${name}`;
      const time = (await stat(path).catch(() => undefined))?.mtimeMs ?? Number.POSITIVE_INFINITY;
      found.set(archivedName, { time, paths: [path, join(dir, pod.uid, archivedName)] });
    }
    for (const file of this.archived.get(pod.uid)?.files.values() ?? []) {
      if (!isLog(file) || found.has(file.name)) continue;
      found.set(file.name, { time: file.time, paths: [join(dir, pod.uid, file.name)] });
    }
    return [...found]
      .map(([name, file]) => {
        // The file that has not been rotated is the newest: "~" sorts after all digits.
        const { attempt, container = "", rotatedAt = "~" } = FILE_NAME.exec(name)!.groups!;
        return { ...file, container, attempt: Number(attempt), rotatedAt };
      })
      .toSorted((a, b) => b.attempt - a.attempt || (a.rotatedAt < b.rotatedAt ? 1 : -1));
  }

  private async liveFiles({ name, namespace }: PodIdentity, uid: string): Promise<[container: string, name: string][]> {
    const dir = this.options.host.logDirectory(namespace, name, uid);
    const found: [string, string][] = [];
    for (const container of await namesIn(dir)) {
      // Log shippers may have written files of their own.
      for (const file of await namesIn(join(dir, container)).catch(() => [])) {
        if (file.includes(".log") && FILE_NAME.test(`${container}_${file}`)) found.push([container, file]);
      }
    }
    return found;
  }

  private async move(pod: Pod, container: string, liveName: string): Promise<void> {
    const { name: podName, namespace = "default", uid = "" } = pod.metadata;
    const path = join(this.options.host.logDirectory(namespace, podName, uid), container, liveName);
    const name = `${container}_${liveName}`;
    const { mtimeMs: time, size: bytes } = await stat(path);
    if (bytes === 0 || !FILE_NAME.test(name)) return;
    const archived = this.archived.get(uid) ?? (await this.save(pod));
    await rename(path, join(this.options.dir, uid, name));
    archived.files.set(name, { uid, namespace, name, time, bytes });
  }

  /** The attempt in the name of each file is the time of its creation. */
  private async append(pod: Pod, container: string, text: string): Promise<void> {
    const { namespace = "default", uid = "" } = pod.metadata;
    const { files } = await this.save(pod);
    const time = this.options.clock.now();
    const newestFirst = (): ArchivedFile[] => [...files.values()].toSorted((a, b) => attemptOf(b) - attemptOf(a));
    const [last] = newestFirst();
    const hasRoom = last !== undefined && last.bytes < APPENDED.fileBytes && time < attemptOf(last) + APPENDED.fileMs;
    const attempt = Math.max(Math.floor(time), last ? attemptOf(last) + 1 : 0);
    const name = hasRoom ? last.name : `${container}_${attempt}.log`;
    await appendFile(join(this.options.dir, uid, name), text);
    const bytes = (files.get(name)?.bytes ?? 0) + Buffer.byteLength(text);
    files.set(name, { uid, namespace, name, time, bytes, isExpendable: true });
    if (files.size > APPENDED.files) await this.remove(newestFirst().slice(APPENDED.files));
  }

  private async save(pod: Pod): Promise<ArchivedPod> {
    const { clock, dir } = this.options;
    const { uid = "" } = pod.metadata;
    const saved = { identity: keptIdentityOf(pod), savedAt: clock.now() };
    await mkdir(join(dir, uid), { recursive: true, mode: 0o700 });
    await replaceFile(join(dir, uid, POD_FILE), JSON.stringify(saved), { sync: "none" });
    const archived = this.archived.get(uid) ?? { saved, files: new Map() };
    archived.saved = saved;
    this.archived.set(uid, archived);
    return archived;
  }

  private change(job: () => Promise<unknown>): Promise<void> {
    const warn = (err: unknown): void => this.options.log.warn("failed to update the records of pods", { err });
    return this.changes.run(async () => {
      await this.load();
      await job().catch(warn);
      await this.remove(this.excess()).catch(warn);
    });
  }

  /** Returns the files that exceed a bound. */
  private excess(): ArchivedFile[] {
    const { cutoff, settings } = this.options;
    const oldest = cutoff(settings.current["logs.keep-days"] * DAY_MS);
    const budget = settings.current["logs.keep-mib"] * MIB;
    const kindOf = (file: ArchivedFile) => (file.time < oldest ? "expired" : isLog(file) ? "logs" : "postMortems");
    const { expired = [], logs = [], postMortems = [] } = Object.groupBy(this.files(), kindOf);
    return [
      ...expired,
      ...overBudget(logs, budget, ({ bytes }) => Math.max(bytes, budget / MAX_LOG_FILES)),
      ...overBudget(postMortems, MAX_POST_MORTEMS, () => 1),
    ];
  }

  private files(): ArchivedFile[] {
    return [...this.archived.values()].flatMap(({ files }) => [...files.values()]);
  }

  /** Removes files, and the pods that have none left. */
  private async remove(files: readonly ArchivedFile[]): Promise<void> {
    const { dir } = this.options;
    for (const { name, uid } of files) {
      await rm(join(dir, uid, name), { force: true });
      this.archived.get(uid)?.files.delete(name);
    }
    for (const [uid, pod] of this.archived) {
      if (pod.files.size > 0) continue;
      await rm(join(dir, uid), { recursive: true, force: true });
      this.archived.delete(uid);
    }
  }

  private load(): Promise<void> {
    const { dir, log } = this.options;
    const warn = (err: unknown): void => log.warn("failed to read the records of pods", { err });
    const loadAll = async (): Promise<void> => {
      for (const uid of await namesIn(dir)) await this.loadPod(uid).catch(warn);
    };
    return (this.loaded ??= loadAll().catch(warn));
  }

  private async loadPod(uid: string): Promise<void> {
    const dir = join(this.options.dir, uid);
    const saved = await readJson<SavedPod>(join(dir, POD_FILE));
    // Files are not synced, so a power cut can leave records without an owner.
    if (saved === undefined) return rm(dir, { recursive: true, force: true });
    const files = new Map<string, ArchivedFile>();
    for (const name of (await namesIn(dir)).filter((one) => FILE_NAME.test(one))) {
      const { mtimeMs: time, size: bytes } = await stat(join(dir, name));
      const isExpendable = name.startsWith(`${REQUEST_LOG.container}_`);
      files.set(name, { uid, namespace: saved.identity.namespace, name, time, bytes, isExpendable });
    }
    this.archived.set(uid, { saved, files });
  }
}

const attemptOf = ({ name }: ArchivedFile): number => Number(FILE_NAME.exec(name)!.groups!["attempt"]);
const isLog = ({ name }: ArchivedFile): boolean => !name.endsWith(".json");

/** Returns undefined for a missing or corrupt file. */
async function readJson<T>(path: string): Promise<T | undefined> {
  try {
    return parseJson(await readFile(path, "utf8")) as T;
  } catch (error) {
    if (error instanceof SyntaxError || (error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
