import type { Pod } from "@trireme/api";
import type { PostMortem } from "@trireme/history";
import { findContainer } from "../../model/containers.ts";
import type { ContainerFact } from "../../model/facts.ts";
import type { PodActor } from "../../model/lifecycle/messages.ts";
import { ContainerProbes, type ProbeDependencies, type ProbeTally } from "./container-probes.ts";

/** Runs probes for all containers on the node. */
export class Prober {
  private readonly dependencies: ProbeDependencies;
  /** Keyed by container ID. */
  private readonly containers = new Map<string, ContainerProbes>();

  constructor(dependencies: ProbeDependencies) {
    this.dependencies = dependencies;
  }

  /** Starts probes for the given containers and stops the pod's other probes. Running probes are not restarted. */
  sync(pod: Pod, containers: readonly ContainerFact[], ip: string, actor: PodActor): void {
    const ids = new Set(containers.map(({ id }) => id));
    this.remove(pod.metadata.uid ?? "", ids);
    for (const running of containers) {
      const known = this.containers.get(running.id);
      const container = findContainer(pod, running.name);
      if (known !== undefined) known.reportTo(actor);
      if (known !== undefined || container === undefined) continue;
      const probes = new ContainerProbes(this.dependencies, { pod, container, running, ip }, actor);
      this.containers.set(running.id, probes);
      probes.start();
    }
    if (pod.metadata.deletionTimestamp !== undefined) for (const id of ids) this.containers.get(id)?.terminate();
  }

  /** Stops the probes of a pod, except those of the containers in `kept`. */
  remove(uid: string, kept: ReadonlySet<string> = new Set()): void {
    for (const [id, probes] of this.containers) {
      if (probes.uid !== uid || kept.has(id)) continue;
      probes.stop();
      this.containers.delete(id);
    }
  }

  /** Returns the probe success and failure counts for all running containers. */
  tallies(): ProbeTally[] {
    return [...this.containers.values()].flatMap((probes) => probes.tallies);
  }

  /** Returns the latest failed probes of a container, until its probes are stopped. */
  failuresOf(containerId: string): PostMortem["probeFailures"] {
    return this.containers.get(containerId)?.failures ?? [];
  }

  stop(): void {
    for (const probes of this.containers.values()) probes.stop();
    this.containers.clear();
  }
}
