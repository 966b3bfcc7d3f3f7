import { mkdir, readdir, rm, stat, symlink } from "node:fs/promises";
import { dirname, join, relative } from "node:path";
import { hasCode, ignoring } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { ContainerFact, RuntimePod } from "../../model/facts.ts";
import type { PodHost } from "../pod-host.ts";

/** The longest file name on Linux, less the extension. */
const MAX_STEM = 255 - ".log".length;

type PodName = Pick<RuntimePod, "namespace" | "name" | "uid">;
type Instance = Pick<ContainerFact, "id" | "name" | "attempt">;

export interface LogFilesOptions {
  readonly host: Pick<PodHost, "logDirectory">;
  /** The directory that appears as /var/log/containers. */
  readonly linkRoot: string;
  /** Takes a log file before it is removed. */
  readonly archive: { keepLog(uid: string, container: string, name: string): Promise<void> };
  readonly log: Logger;
}

/** The log files of container instances, and their links in /var/log/containers. */
export class LogFiles {
  private readonly options: LogFilesOptions;

  constructor(options: LogFilesOptions) {
    this.options = options;
  }

  pathOf({ namespace, name, uid }: PodName, container: Omit<Instance, "id">): string {
    return join(this.options.host.logDirectory(namespace, name, uid), container.name, `${container.attempt}.log`);
  }

  /**
   * Links a log under kubelet's name, from which log shippers parse the pod and container. The link is relative, so it
   * resolves wherever /var/log is mounted. Idempotent. Logs errors, which must not fail the container.
   */
  async link(pod: PodName, container: Instance): Promise<void> {
    const { linkRoot, log } = this.options;
    const stem = `${pod.name}_${pod.namespace}_${container.name}-${container.id}`.slice(0, MAX_STEM);
    try {
      await mkdir(linkRoot, { recursive: true });
      await symlink(relative(linkRoot, this.pathOf(pod, container)), join(linkRoot, `${stem}.log`));
    } catch (error) {
      if (!hasCode(error, "EEXIST")) log.warn("failed to link container log", { pod: pod.name, err: error });
    }
  }

  /** Archives the logs of instances before the previous one, which `logs --previous` cannot return. Logs errors. */
  async removeOlder(pod: PodName, container: Instance): Promise<void> {
    const dir = dirname(this.pathOf(pod, container));
    try {
      for (const name of await namesIn(dir)) {
        if (!(Number.parseInt(name, 10) < container.attempt - 1)) continue;
        await this.options.archive.keepLog(pod.uid, container.name, name);
        await rm(join(dir, name), { force: true });
      }
    } catch (err) {
      this.options.log.warn("failed to remove old container logs", { pod: pod.name, err });
    }
  }

  /** Removes the links whose log has been removed. */
  async pruneLinks(): Promise<void> {
    const { linkRoot } = this.options;
    for (const name of await namesIn(linkRoot)) {
      const link = join(linkRoot, name);
      await stat(link).catch((error: unknown) => (hasCode(error, "ENOENT") ? rm(link, { force: true }) : undefined));
    }
  }
}

/** Returns the names in a directory, or none if it does not exist. */
export async function namesIn(dir: string): Promise<string[]> {
  return (await ignoring("ENOENT", readdir(dir))) ?? [];
}
