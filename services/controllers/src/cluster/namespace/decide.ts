import { type KubeObject, type NamespaceCondition, formatTime } from "@trireme/api";
import type { ServedResource } from "../../shared/custom-resources.ts";

/** The remaining objects of one resource in a terminating namespace. */
export interface Remaining {
  readonly resource: ServedResource;
  /** Objects that are terminating. */
  readonly objects: readonly KubeObject[];
  /** The first deletion error, if any. */
  readonly failure?: Error | undefined;
}

type ConditionUpdate = Omit<NamespaceCondition, "lastTransitionTime">;

/** Returns the standard conditions for a terminating namespace, covering remaining objects, finalizers and errors. */
export function conditionsOf(
  remaining: readonly Remaining[],
  before: readonly NamespaceCondition[],
  now: number,
): NamespaceCondition[] {
  const failures = remaining.flatMap(({ failure }) => (failure === undefined ? [] : [failure.message])).toSorted();
  const counts = remaining
    .filter(({ objects }) => objects.length > 0)
    .map(({ resource, objects }) => `${resource.resource}.${resource.group} has ${objects.length} resource instances`)
    .toSorted();
  const finalizerCounts = new Map<string, number>();
  for (const { metadata } of remaining.flatMap(({ objects }) => objects)) {
    for (const finalizer of metadata.finalizers ?? [])
      finalizerCounts.set(finalizer, (finalizerCounts.get(finalizer) ?? 0) + 1);
  }
  const finalizers = [...finalizerCounts]
    .map(([finalizer, count]) => `${finalizer} in ${count} resource instances`)
    .toSorted();
  const updates: ConditionUpdate[] = [
    // Always False: a discovery failure aborts the reconciliation before conditions are written.
    {
      type: "NamespaceDeletionDiscoveryFailure",
      status: "False",
      reason: "ResourcesDiscovered",
      message: "All resources successfully discovered",
    },
    {
      type: "NamespaceDeletionGroupVersionParsingFailure",
      status: "False",
      reason: "ParsedGroupVersions",
      message: "All legacy kube types successfully parsed",
    },
    conditionOf("NamespaceDeletionContentFailure", failures, {
      some: ["ContentDeletionFailed", `Failed to delete all resource types, ${failures.length} remaining: `],
      none: ["ContentDeleted", "All content successfully deleted, may be waiting on finalization"],
    }),
    conditionOf("NamespaceContentRemaining", counts, {
      some: ["SomeResourcesRemain", "Some resources are remaining: "],
      none: ["ContentRemoved", "All content successfully removed"],
    }),
    conditionOf("NamespaceFinalizersRemaining", finalizers, {
      some: ["SomeFinalizersRemain", "Some content in the namespace has finalizers remaining: "],
      none: ["ContentHasNoFinalizers", "All content-preserving finalizers finished"],
    }),
  ];
  return updates.map((one) => {
    const last = before.find(({ type }) => type === one.type);
    const since = last?.status === one.status ? last.lastTransitionTime : undefined;
    return { ...one, lastTransitionTime: since ?? formatTime(now) };
  });
}

function conditionOf(
  type: string,
  list: readonly string[],
  { some, none }: { some: readonly [string, string]; none: readonly [string, string] },
): ConditionUpdate {
  const [reason, message] = list.length > 0 ? [some[0], some[1] + list.join(", ")] : none;
  return { type, status: list.length > 0 ? "True" : "False", reason, message };
}
