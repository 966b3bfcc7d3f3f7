import type { Pod } from "@trireme/api";
import type { ContainerFact, PodFacts } from "./facts.ts";

/** A container that failed, or that the node killed because of a failure. */
export interface AbnormalEnd {
  readonly container: ContainerFact;
  readonly reason: string;
  readonly message: string;
}

type Cause = Omit<AbnormalEnd, "container">;

/** The reasons for terminating a pod that are failures. A shutdown of the node is not one. */
const POD_FAILURES: ReadonlySet<string | undefined> = new Set(["Evicted", "DeadlineExceeded"]);

const PROBE_REASONS = { liveness: "LivenessProbeFailed", startup: "StartupProbeFailed" } as const;

/** Returns the containers that ended abnormally between two states of a pod's actor. Pure. */
export function abnormalEnds(
  { facts: before, synced }: { readonly facts: PodFacts; readonly synced: boolean },
  { pod, runtime }: PodFacts,
): AbnormalEnd[] {
  if (pod === undefined || runtime === before.runtime) return [];
  return runtime.containers.flatMap((container) => {
    const wasExited = before.runtime.containers.some(({ id, state }) => id === container.id && state === "exited");
    if (container.state !== "exited" || wasExited) return [];
    // The previous agent has handled the exits that it reported, and may have stopped the containers of a deleted pod.
    if (!synced && (isReported(pod, container) || pod.metadata.deletionTimestamp !== undefined)) return [];
    const cause = causeOf(before, container);
    return cause === undefined ? [] : [{ container, ...cause }];
  });
}

function causeOf({ ended, hooks, killing, probes }: PodFacts, container: ContainerFact): Cause | undefined {
  const { exitCode, id, message, reason } = container;
  if (reason === "OOMKilled") return { reason, message };
  if (killing[id] === undefined) return exitCode === 0 ? undefined : { reason: reason || "Error", message };
  const probe = probes[id]?.failed;
  if (probe !== undefined) return { reason: PROBE_REASONS[probe], message };
  if (hooks[id] === "failed") return { reason: "FailedPostStartHook", message };
  return POD_FAILURES.has(ended?.reason) ? { reason: ended!.reason!, message: ended!.message ?? "" } : undefined;
}

function isReported({ status }: Pod, { id }: ContainerFact): boolean {
  const { containerStatuses = [], ephemeralContainerStatuses = [], initContainerStatuses = [] } = status ?? {};
  return [...containerStatuses, ...initContainerStatuses, ...ephemeralContainerStatuses]
    .flatMap(({ lastState, state }) => [state?.terminated, lastState?.terminated])
    .some((terminated) => terminated?.containerID?.endsWith(`/${id}`));
}
