import { containersOf } from "../groups/core/pods/containers.ts";
import type { Container, PodSpec } from "../kinds.ts";

/** The part of a pod or pod template that the Pod Security Standards restrict. */
export interface PodLike {
  readonly annotations: Readonly<Record<string, string>>;
  readonly spec: PodSpec;
}

/** A failed check, in Kubernetes' wording. */
export interface Violation {
  readonly reason: string;
  readonly detail: string;
}

export type CheckPod = (pod: PodLike) => Violation | undefined;

/** A Pod Security Standards check, with an implementation for each policy version that changed it. */
export interface Check {
  readonly id: string;
  /** Implementations, oldest first. `since` is the Kubernetes minor version that introduced each one. */
  readonly versions: readonly { readonly since: number; readonly check: CheckPod }[];
  /** The baseline check that this one replaces. */
  readonly overrides?: string;
}

export function containersThat(pod: PodLike, isBad: (container: Container) => boolean): string[] {
  return containersOf(pod)
    .filter(isBad)
    .map((container) => container.name);
}

export function quoted(items: readonly string[]): string {
  return items.map((item) => `"${item}"`).join(", ");
}

/** Deduplicates and sorts the values, like Go's `sets.List`. */
export function distinct(values: Iterable<string>): string[] {
  return [...new Set(values)].toSorted((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return count === 1 ? one : many;
}

/** Formats `container "a"` or `containers "a", "b"`. */
export function containerList(names: readonly string[]): string {
  return `${plural(names.length, "container")} ${quoted(names)}`;
}

/** Formats where forbidden values are set, such as `pod and containers "a", "b"`. Undefined if none are set. */
export function setters(podIsBad: boolean, containers: readonly string[]): string | undefined {
  const all = [...(podIsBad ? ["pod"] : []), ...(containers.length > 0 ? [containerList(containers)] : [])];
  return all.length === 0 ? undefined : all.join(" and ");
}
