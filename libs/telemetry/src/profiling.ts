import {
  chownSync,
  closeSync,
  constants as fileFlags,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  rmdirSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { constants } from "node:os";
import { BroadcastChannel, isMainThread } from "node:worker_threads";
import { TriremeError, pollUntil, sleep } from "@trireme/base";
import type { Logger } from "./log.ts";

/** `cpu` samples stacks. `heap` samples allocations and reports those that are still live at the end. */
export interface ProfileRequest {
  readonly kind: "cpu" | "heap";
  readonly seconds: number;
}

/** Requests and results are private files. Node's inspector port would be open to all local users. */
const directoryOf = (pid: number): string => `/run/trireme-profile-${pid}`;
const REQUEST_FILE = "request.json";
const PENDING_SUFFIX = ".pending";
const SIGNAL = "SIGUSR2";
const POLL_MS = 200;
const WRITE_TIMEOUT_MS = 30_000;

/** Lets {@link collectProfiles} profile this thread. `name` becomes the name of the profile's file. */
export function serveProfiles(name: string, log: Logger): void {
  const record = (): void => void writeProfile(name).catch((err: unknown) => log.warn("failed to profile", { err }));
  // Only the main thread receives signals.
  const workers = new BroadcastChannel("trireme.profile").unref();
  workers.onmessage = record;
  if (!isMainThread) return;
  process.on(SIGNAL, () => {
    workers.postMessage(SIGNAL);
    record();
  });
}

async function writeProfile(name: string): Promise<void> {
  const directory = directoryOf(process.pid);
  const { kind, seconds } = JSON.parse(readFileSync(`${directory}/${REQUEST_FILE}`, "utf8")) as ProfileRequest;
  const file = `${directory}/${name}.${kind}profile`;
  writeFileSync(file + PENDING_SUFFIX, "");
  const { Session } = await import("node:inspector/promises");
  const session = new Session();
  session.connect();
  try {
    await session.post("Profiler.enable");
    await session.post(kind === "cpu" ? "Profiler.start" : "HeapProfiler.startSampling");
    await sleep(seconds * 1000);
    const stopped = kind === "cpu" ? session.post("Profiler.stop") : session.post("HeapProfiler.stopSampling");
    writeFileSync(file, JSON.stringify((await stopped).profile));
    rmSync(file + PENDING_SUFFIX);
  } finally {
    session.disconnect();
  }
}

/**
 * Profiles all threads of a process that called {@link serveProfiles}. Returns the contents of the files by name, in the
 * formats of Chrome DevTools. Needs root. Throws Timeout if the process does not respond.
 */
export async function collectProfiles(pid: number, request: ProfileRequest): Promise<Map<string, Buffer>> {
  if (!handlesSignal(pid)) throw new TriremeError("BadRequest", `process ${pid} does not support profiling`);
  const directory = directoryOf(pid);
  // The directory of an interrupted run belongs to the process, which may have left links in it.
  removeFlat(directory);
  mkdirSync(directory, { mode: 0o700 });
  try {
    writeFileSync(`${directory}/${REQUEST_FILE}`, JSON.stringify(request));
    const { uid, gid } = statSync(`/proc/${pid}`);
    for (const path of [`${directory}/${REQUEST_FILE}`, directory]) chownSync(path, uid, gid);
    process.kill(pid, SIGNAL);
    await sleep(request.seconds * 1000 + POLL_MS);
    const written = (): string[] | false => {
      const files = readdirSync(directory).filter((file) => file !== REQUEST_FILE);
      return files.length > 0 && !files.some((file) => file.endsWith(PENDING_SUFFIX)) && files;
    };
    const message = `process ${pid} wrote no profile`;
    const fix = "see its log";
    const files = await pollUntil(written, { intervalMs: POLL_MS, timeoutMs: WRITE_TIMEOUT_MS, message, fix });
    return new Map(files.map((file) => [file, readWithoutLink(`${directory}/${file}`)]));
  } finally {
    removeFlat(directory);
  }
}

/** Throws if the directory contains another one, which its owner could replace by a link during a recursive removal. */
function removeFlat(directory: string): void {
  if (!existsSync(directory)) return;
  for (const file of readdirSync(directory)) unlinkSync(`${directory}/${file}`);
  rmdirSync(directory);
}

function readWithoutLink(path: string): Buffer {
  const descriptor = openSync(path, fileFlags.O_NOFOLLOW | fileFlags.O_NONBLOCK);
  try {
    return readFileSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Without a handler, the signal would terminate the process. See SigCgt in proc(5). */
function handlesSignal(pid: number): boolean {
  const mask = /^SigCgt:\s+(\w+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? "0";
  return ((BigInt(`0x${mask}`) >> BigInt(constants.signals[SIGNAL] - 1)) & 1n) === 1n;
}
