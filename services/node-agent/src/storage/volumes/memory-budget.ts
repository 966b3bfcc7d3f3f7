import { statfs } from "node:fs/promises";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { memoryLimitOf } from "../../model/limits.ts";
import { isWritten } from "./atomic-files.ts";
import { type ProjectedFile, isProjected } from "./payload.ts";

const PAGE_BYTES = 4096;

/**
 * Bounds the total size of the files that the agent writes to a pod's tmpfs volumes. The kernel charges them to the
 * writer, so the pod's cgroup does not limit them.
 */
export class MemoryBudget {
  private readonly limit: number;
  /** Bytes by volume name. */
  private readonly used = new Map<string, number>();

  private constructor(limit: number) {
    this.limit = limit;
  }

  /** Measures the volumes of a pod, which are in `dir`. */
  static async of(pod: Pod, dir: string): Promise<MemoryBudget> {
    const budget = new MemoryBudget(memoryLimitOf(pod) ?? Infinity);
    if (budget.limit === Infinity) return budget;
    for (const { configMap, name } of (pod.spec.volumes ?? []).filter(isProjected)) {
      if (configMap !== undefined || !(await isWritten(join(dir, name)))) continue;
      const { bfree, blocks, bsize } = await statfs(join(dir, name));
      budget.used.set(name, (blocks - bfree) * bsize);
    }
    return budget;
  }

  /** Records the new files of a volume. Throws if they make it grow beyond the pod's limit. */
  reserve(volume: string, files: readonly ProjectedFile[]): void {
    const bytes = files.reduce((sum, { data }) => sum + Math.ceil(data.length / PAGE_BYTES) * PAGE_BYTES, 0);
    const growth = bytes - (this.used.get(volume) ?? 0);
    if (growth > 0 && [...this.used.values()].reduce((sum, one) => sum + one, growth) > this.limit) {
      const reason = `the Secret, projected and downwardAPI volumes exceed the pod's memory limit of ${this.limit} bytes`;
      throw new TriremeError("Invalid", `${reason}; raise resources.limits.memory`);
    }
    this.used.set(volume, bytes);
  }
}
