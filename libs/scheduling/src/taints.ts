import type { Taint, Toleration } from "@trireme/api";

/** Whether a toleration matches a taint. An empty key with `Exists` matches all keys; an empty effect, all effects. */
export function tolerates(toleration: Toleration, taint: Taint): boolean {
  if (toleration.effect !== undefined && toleration.effect !== "" && toleration.effect !== taint.effect) return false;
  if (toleration.key !== undefined && toleration.key !== "" && toleration.key !== taint.key) return false;
  if (toleration.operator === "Exists") return true;
  const hasKey = toleration.key !== undefined && toleration.key !== "";
  return hasKey && (toleration.value ?? "") === (taint.value ?? "");
}

/** Returns the first taint with one of these effects that no toleration matches. */
export function untoleratedTaint(
  taints: readonly Taint[] | undefined,
  tolerations: readonly Toleration[] | undefined,
  effects: readonly string[],
): Taint | undefined {
  return (taints ?? []).find(
    (taint) => effects.includes(taint.effect) && !(tolerations ?? []).some((one) => tolerates(one, taint)),
  );
}

/** Effects of the taints that keep new pods off a node. */
export const SCHEDULING_EFFECTS: readonly string[] = ["NoSchedule", "NoExecute"];
