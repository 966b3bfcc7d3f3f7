/**
 * Gives backups and replacements the files of a CSI or NFS volume through the mount of a pod. Only child processes
 * access such a mount, since it can hang.
 */
import { realpathSync } from "node:fs";
import { relative } from "node:path";
import { type PersistentVolume, type Pod, isPodTerminal } from "@trireme/api";
import { TriremeError, pollUntil, sleep } from "@trireme/base";
import { isMountPod } from "@trireme/contracts";
import { mountsBelow } from "@trireme/machine";
import { claimNamesOf } from "@trireme/scheduling";
import { runProgram } from "@trireme/system";

/** Precedes a command. The program and its children end with the agent, and with the first process. */
export const LIFETIME = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--kill-child"];
/** How long a killed process may take to end. One that waits for a dead mount may never do so. */
const KILL_MS = 5000;
/** `mountMs` covers the attachment of a disk, and `replyMs` the failover of a storage server. */
const TIMES = { mountMs: 300_000, replyMs: 60_000, pollMs: 500, probeMs: 5000 };

/** Awaits work that ends when `signal` aborts. Throws the signal's reason if the work still has not ended soon after. */
export function unlessStuck<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => void setTimeout(() => reject(signal.reason as Error), KILL_MS).unref();
    if (signal.aborted) onAbort();
    signal.addEventListener("abort", onAbort);
    void work.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}

export class DriverMounts {
  private readonly root: string;
  private readonly pods: () => readonly Pod[];
  private readonly times: typeof TIMES;
  /** The running probe of each path, so that a dead mount holds one process however often it is tried. */
  private readonly probes = new Map<string, Promise<unknown>>();

  constructor(kubeletDir: string, pods: () => readonly Pod[], times = TIMES) {
    this.root = `${kubeletDir}/pods`;
    this.pods = pods;
    this.times = times;
  }

  /** Whether a pod other than the mount pod can still write the volume on this node, even a deleted one. */
  async isUsed(volume: PersistentVolume): Promise<boolean> {
    return (await this.mountsOf(volume)).some(({ pod }) => !pod || !(isPodTerminal(pod) || isMountPod(pod, volume)));
  }

  /** Returns the mount points of the pods that are neither deleted nor ended. */
  async pathsOf(volume: PersistentVolume): Promise<string[]> {
    const mounts = await this.mountsOf(volume);
    return mounts.flatMap(({ path, pod }) =>
      pod && !pod.metadata.deletionTimestamp && !isPodTerminal(pod) ? path : [],
    );
  }

  /**
   * Waits until the volume is mounted, and runs `work` with the mount point. Aborts it if the mount does not respond,
   * and with Conflict if its pod ends. Resolves only if the volume is still mounted afterwards.
   */
  async use<T>(
    volume: PersistentVolume,
    outer: AbortSignal,
    work: (path: string, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { pollMs, probeMs } = this.times;
    const path = await this.untilMounted(volume, outer);
    const end = new AbortController();
    const signal = AbortSignal.any([outer, end.signal]);
    const probe = (): Promise<void> => this.probe(volume, path, signal);
    const check = async (): Promise<void> => {
      if (!(await this.pathsOf(volume)).includes(path))
        throw new TriremeError("Conflict", `${subjectOf(volume)} was unmounted`);
    };
    const repeat = async (step: () => Promise<void>, ms: number): Promise<void> => {
      for (;;) await sleep(ms, signal).then(step);
    };
    try {
      await probe();
      Promise.all([repeat(check, pollMs), repeat(probe, probeMs)]).catch((error: unknown) => end.abort(error));
      const result = await work(path, signal);
      // The folder below a mount is empty, and must not pass for the volume.
      await check();
      return result;
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      end.abort();
    }
  }

  private async untilMounted(volume: PersistentVolume, signal: AbortSignal): Promise<string> {
    const { pollMs: intervalMs, mountMs: timeoutMs } = this.times;
    const path = await pollUntil(async () => (await this.pathsOf(volume))[0], { intervalMs, timeoutMs, signal });
    if (path !== undefined) return path;
    const fix = `see \`tri events -p ${volume.spec.claimRef?.namespace}\``;
    throw new TriremeError("ServiceUnavailable", `no pod could mount ${subjectOf(volume)}: ${fix}`);
  }

  /** No client caches the result of statfs. */
  private async probe(volume: PersistentVolume, path: string, signal: AbortSignal): Promise<void> {
    // A probe that hangs would keep the mount busy.
    const limit = { timeout: this.times.replyMs, killSignal: "SIGKILL" } as const;
    const running =
      this.probes.get(path) ?? runProgram(["stat", "-f", path], limit).finally(() => this.probes.delete(path));
    this.probes.set(path, running);
    const replied = new AbortController();
    const fail = (cause?: TriremeError | void): never => {
      const reason = cause?.code === "InternalError" ? cause.message : "check its server or driver";
      throw new TriremeError("ServiceUnavailable", `${subjectOf(volume)} does not respond: ${reason}`, { cause });
    };
    const late = sleep(limit.timeout, AbortSignal.any([signal, replied.signal])).then(fail);
    await Promise.race([running.catch(fail), late]).finally(() => replied.abort());
  }

  private async mountsOf({
    metadata: { name },
    spec,
  }: PersistentVolume): Promise<{ path: string; pod: Pod | undefined }[]> {
    const end = spec.csi ? `/volumes/kubernetes.io~csi/${name}/mount` : `/volumes/kubernetes.io~nfs/${name}`;
    return mountsBelow(this.root).flatMap((path) => {
      if (!path.endsWith(end)) return [];
      const uid = relative(realpathSync(this.root), path.slice(0, -end.length));
      // An NFS server chooses the paths of the mounts below its export.
      if (uid.includes("/")) return [];
      const pod = this.pods().find(({ metadata }) => metadata.uid === uid);
      // Any tenant can give an inline volume the name of a PersistentVolume.
      const isOwn =
        !pod ||
        (pod.metadata.namespace === spec.claimRef?.namespace && claimNamesOf(pod).includes(spec.claimRef?.name ?? ""));
      return isOwn ? { path, pod } : [];
    });
  }
}

const subjectOf = ({ spec }: PersistentVolume): string => `volume ${spec.claimRef?.name}`;
