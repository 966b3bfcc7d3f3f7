import { type Job, type Pod, indexRanges } from "@trireme/api";

/** The `podFailurePolicy` action for a failed pod, with a message that names the matching rule. */
export interface FailureVerdict {
  readonly action: "Count" | "FailIndex" | "FailJob" | "Ignore";
  readonly message: string;
}

/** Returns the action of the first rule in `podFailurePolicy` that matches a failed pod. Default: `Count`. */
export function matchFailurePolicy({ spec }: Job, pod: Pod): FailureVerdict {
  const { name, namespace = "" } = pod.metadata;
  for (const [index, { action, onExitCodes, onPodConditions = [] }] of (spec.podFailurePolicy?.rules ?? []).entries()) {
    const rule = `matching ${action} rule at index ${index}`;
    const verdict = (message: string): FailureVerdict => ({ action: action as FailureVerdict["action"], message });
    if (onExitCodes !== undefined) {
      const { containerName, operator, values } = onExitCodes;
      const statuses = [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])];
      const match = statuses.find(({ name: container, state }) => {
        const exitCode = state?.terminated?.exitCode ?? 0;
        if (exitCode === 0 || (containerName !== undefined && containerName !== container)) return false;
        return values.includes(exitCode) === (operator === "In");
      });
      if (match !== undefined) {
        const { exitCode } = match.state!.terminated!;
        return verdict(
          `Container ${match.name} for pod ${namespace}/${name} failed with exit code ${exitCode} ${rule}`,
        );
      }
    }
    const condition = pod.status?.conditions?.find((one) =>
      onPodConditions.some(({ type, status = "True" }) => type === one.type && status === one.status),
    );
    if (condition !== undefined) {
      return verdict(`Pod ${namespace}/${name} has condition ${condition.type} ${rule}`);
    }
  }
  return { action: "Count", message: "" };
}

/** Returns the index of the rule in `successPolicy` that the completed indexes satisfy, or undefined. */
export function satisfiedRule({ spec }: Job, completed: ReadonlySet<number>): number | undefined {
  const at = (spec.successPolicy?.rules ?? []).findIndex(({ succeededIndexes, succeededCount }) => {
    if (succeededIndexes === undefined) return completed.size >= (succeededCount ?? Infinity);
    const ranges = indexRanges(succeededIndexes) ?? [];
    const selected = ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
    let succeeded = 0;
    let range = 0;
    for (const index of [...completed].toSorted((a, b) => a - b)) {
      while (range < ranges.length && ranges[range]![1] < index) range += 1;
      if (range < ranges.length && ranges[range]![0] <= index) succeeded += 1;
    }
    return selected > 0 && succeeded >= (succeededCount ?? selected);
  });
  return at === -1 ? undefined : at;
}
