import type { Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { findContainer } from "../../model/containers.ts";
import type { PodFacts } from "../../model/facts.ts";
import { limitsIn, limitsOf } from "../../model/limits.ts";
import { type PodCgroups, podMemoryLimit } from "../../runtime/pod-cgroups.ts";
import { actualResources } from "../../model/lifecycle/resize.ts";
import type { StepOf } from "../../model/step.ts";

/** Applies allocated resources to the cgroups of a pod and its containers. */
export class Resizer {
  private readonly cri: Cri;
  private readonly cgroups: PodCgroups;

  constructor(cri: Cri, cgroups: PodCgroups) {
    this.cri = cri;
    this.cgroups = cgroups;
  }

  /** Idempotent. Throws before any change if a memory limit would drop below the usage, which kills in cgroup v2. */
  async apply(pod: Pod, facts: PodFacts, { containers }: StepOf<"resize">): Promise<void> {
    const { cgroups, cri } = this;
    const { uid } = facts.runtime;
    const changes = containers.map((instance) => ({
      instance,
      from: limitsOf({ resources: actualResources(facts, instance) }),
      to: cgroups.withinBudget(uid, limitsIn(pod, findContainer(pod, instance.name) ?? {})),
    }));
    const lowered = changes.filter(({ from, to }) => to.memoryLimitInBytes < (from.memoryLimitInBytes || Infinity));
    for (const { instance, to } of lowered) {
      checkUsage(`container "${instance.name}"`, Number(to.memoryLimitInBytes), cgroups.workingSetOf(uid, instance.id));
    }
    checkUsage("pod", podMemoryLimit(pod) ?? 0, cgroups.workingSetOf(uid));
    // The pod's limit rises before those of its containers, and drops after them.
    cgroups.raiseMemory(pod);
    for (const { instance, from, to } of changes) {
      const limit = (key: "cpuQuota" | "memoryLimitInBytes"): bigint => to[key] || (from[key] === 0n ? 0n : -1n);
      const limits = { ...to, cpuQuota: limit("cpuQuota"), memoryLimitInBytes: limit("memoryLimitInBytes") };
      await cri.updateContainerResources(instance.id, limits);
    }
    cgroups.ensure(pod);
  }
}

/** A `limit` of 0 means unlimited. */
function checkUsage(subject: string, limit: number, usage: number): void {
  if (limit === 0 || usage < limit) return;
  const problem = `attempting to set ${subject} memory limit (${limit}) below current usage (${usage})`;
  throw new TriremeError("Invalid", `cannot decrease memory limits: ${problem}`);
}
