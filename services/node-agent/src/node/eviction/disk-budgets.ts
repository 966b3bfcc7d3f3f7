import { HOSTNAME_LABEL, PODS, type PersistentVolume, type Pod, isPodTerminal, keyOf } from "@trireme/api";
import { type Clock, TriremeError, ignoring, repeat } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type Tenancy, budgetCommand, formatBudget, usedBytesOf } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { PodUse } from "./victim.ts";

const CHECK_MS = 30_000;

/** What a node has of the tenants' files. */
export interface DiskFacts {
  readonly node: string;
  readonly volumes: readonly PersistentVolume[];
  /** Returns the size of a standby's folder of a volume. */
  readonly standbyBytes?: (volume: string) => number | undefined;
  readonly uses: readonly PodUse[];
  readonly tenancyOf: (namespace: string) => Tenancy | undefined;
}

/**
 * Returns the bytes that remain for the files of a namespace's pods: negative if none may run, Infinity without a
 * budget. A clone gets only what its project and the other clones leave, so that it never stops the project. Pure.
 */
function roomOf(namespace: string, { node, standbyBytes, tenancyOf, uses, volumes }: DiskFacts): number {
  const tenancy = tenancyOf(namespace);
  if (tenancy?.budget.disk === undefined) return Infinity;
  const counts = (other = ""): boolean =>
    other === namespace || (namespace !== tenancy.project && tenancyOf(other)?.account === tenancy.account);
  let room = tenancy.budget.disk;
  for (const volume of volumes) {
    const { labels, name } = volume.metadata;
    const bytes = labels?.[HOSTNAME_LABEL] === node ? usedBytesOf(volume) : standbyBytes?.(name);
    if (bytes && volume.status?.phase === "Bound" && counts(volume.spec.claimRef?.namespace)) room -= bytes;
  }
  for (const { pod, used } of uses)
    if (pod.metadata.namespace !== namespace && counts(pod.metadata.namespace)) room -= used;
  return room;
}

/** Returns the pods to stop: the largest until the rest fits, and all that run if the volumes leave no room. Pure. */
export function overDiskBudget(facts: DiskFacts): Pod[] {
  return [...Map.groupBy(facts.uses, ({ pod }) => pod.metadata.namespace ?? "")].flatMap(([namespace, uses]) => {
    let room = roomOf(namespace, facts);
    // The removal of a finished pod would not help then, and would cost its result.
    if (room < 0) return uses.flatMap(({ pod }) => (hasRunningContainer(pod) ? pod : []));
    return uses.toSorted((a, b) => a.used - b.used).flatMap(({ pod, used }) => ((room -= used) < 0 ? pod : []));
  });
}

function hasRunningContainer({ status }: Pod): boolean {
  const all = [status?.initContainerStatuses, status?.containerStatuses, status?.ephemeralContainerStatuses];
  return all.flat().some((one) => one?.state?.running);
}

export async function deletePromptly(
  client: ApiClient,
  { metadata: { name, namespace, uid = "" } }: Pod,
): Promise<void> {
  const options = { gracePeriodSeconds: 1, preconditions: { uid } };
  await ignoring(["NotFound", "Conflict"], client.resource(PODS, namespace).delete(name, options));
}

export interface DiskBudgetsOptions extends Pick<DiskFacts, "node" | "standbyBytes" | "tenancyOf"> {
  /** The pods that are bound to this node. */
  readonly pods: () => readonly Pod[];
  readonly volumes: () => readonly PersistentVolume[];
  readonly measure: (pods: readonly Pod[]) => Promise<PodUse[]>;
  readonly evict: (pod: Pod, message: string) => void;
  /** Deletes a pod with a short grace period, and with it its files. */
  readonly remove: (pod: Pod) => Promise<void>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Stops the pods of tenants that exceed their disk budgets. It deletes no volume, and `SizeLimits` measures these. */
export class DiskBudgets {
  private readonly options: DiskBudgetsOptions;
  private readonly stopping = new AbortController();

  constructor(options: DiskBudgetsOptions) {
    this.options = options;
  }

  start(): void {
    const { clock, log } = this.options;
    const check = () => this.check().catch((err: unknown) => log.warn("failed to check disk budgets", { err }));
    repeat(clock, this.stopping.signal, () => CHECK_MS, check);
  }

  stop(): void {
    this.stopping.abort();
  }

  /** Throws Invalid while the volumes alone exceed the budget of a pod. */
  permit(pod: Pod): void {
    if (this.hasBudget(pod) && roomOf(pod.metadata.namespace ?? "", this.factsWith([])) < 0)
      throw new TriremeError("Invalid", this.messageFor(pod));
  }

  async check(): Promise<void> {
    const { evict, log, measure, pods, remove } = this.options;
    const limited = pods().filter((pod) => this.hasBudget(pod));
    if (limited.length === 0) return;
    for (const pod of overDiskBudget(this.factsWith(await measure(limited)))) {
      // An eviction neither frees the files of a finished pod nor shortens a grace period.
      if (!isPodTerminal(pod) && !pod.metadata.deletionTimestamp) evict(pod, this.messageFor(pod));
      else {
        log.warn("deleting pod over the disk budget", { pod: keyOf(pod) });
        await remove(pod);
      }
    }
  }

  private hasBudget({ metadata }: Pod): boolean {
    return this.options.tenancyOf(metadata.namespace ?? "")?.budget.disk !== undefined;
  }

  private factsWith(uses: readonly PodUse[]): DiskFacts {
    return { ...this.options, volumes: this.options.volumes(), uses };
  }

  private messageFor({ metadata }: Pod): string {
    const { budget, project } = this.options.tenancyOf(metadata.namespace ?? "")!;
    const problem = `project ${project} exceeds its disk budget of ${formatBudget("disk", budget.disk!)} on this node`;
    return `${problem}; have an administrator run \`${budgetCommand(project, "disk")}\``;
  }
}
