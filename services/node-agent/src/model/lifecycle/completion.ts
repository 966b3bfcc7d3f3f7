import { COMPLETED, type ContainerStatus, type Pod } from "@trireme/api";
import { isContainerCompleted, onSuccessOf, stopsAfter } from "@trireme/contracts";
import type { ContainerFact, PodFacts } from "../facts.ts";

/** Returns the reported status of a container that has completed. It outlasts the sandbox, and thus a reboot. */
export function reportedCompletion({ metadata, spec, status }: Pod, name: string): ContainerStatus | undefined {
  if (metadata.annotations?.[COMPLETED] === "true") {
    const { image = "" } = spec.containers.find((one) => one.name === name) ?? {};
    const terminated = { exitCode: 0, reason: "Completed", message: "completed in an earlier pod" };
    return { name, image, imageID: "", ready: true, restartCount: 0, state: { terminated }, lastState: {} };
  }
  return status?.containerStatuses?.find((one) => one.name === name && isContainerCompleted(one));
}

/**
 * Whether an exited container stays ended because of `ON_SUCCESS` or `ON_FAILURE`. Many programs exit on SIGTERM, so
 * this does not apply if the agent killed the container, or if it stopped with its sandbox.
 */
export function staysEnded(
  { killing, pod, runtime }: Pick<PodFacts, "killing" | "runtime"> & { readonly pod: Pod },
  ended: ContainerFact,
): boolean {
  const hasCompleted = ended.exitCode === 0 && onSuccessOf(pod, ended.name) === "complete";
  if (ended.state !== "exited" || !(hasCompleted || stopsAfter(pod, ended.name, ended.exitCode, ended.attempt)))
    return false;
  if (reportedCompletion(pod, ended.name) !== undefined) return true;
  return killing[ended.id] === undefined && runtime.sandboxes.some(({ id, ready }) => ready && id === ended.sandboxId);
}
