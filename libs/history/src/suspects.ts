import type { Change } from "./changes.ts";
import type { PostMortem } from "./node-records.ts";
import { workloadsOf } from "./workloads.ts";

/** A pod's creation time has whole seconds, and may be taken from the clock of another server. */
const CREATION_SLACK_MS = 2000;

/** A change that lists this many fields may have more. */
const LISTED_FIELDS = 16;

/** The fields of a workload that do not change its pods. */
const HARMLESS_FIELD = /^(?:metadata\.|spec\.(?:replicas|paused|suspend|revisionHistoryLimit)$)/;

/**
 * Returns the changes by users, newest first, that probably lie between the last time that a container worked and its
 * failure: those of its workload, and of the ConfigMaps and Secrets that its pod refers to.
 *
 * If the container has not run stably in this pod, the rollout before the pod's own is assumed to have worked. A
 * workload's creation is never a suspect, since nothing worked before it.
 */
export function suspectsOf(postMortem: PostMortem, changes: readonly Change[]): Change[] {
  const { finishedAt, lastStableStart, namespace, pod, podCreatedAt = postMortem.startedAt, references } = postMortem;
  const earlier = changes
    .filter(({ bySystem, object, time }) => !bySystem && object.namespace === namespace && time <= finishedAt)
    .toSorted((a, b) => b.revision - a.revision);
  const changesOf = (objects: readonly { readonly kind: string; readonly name: string }[]): Change[] =>
    earlier.filter(({ object }) => objects.some(({ kind, name }) => kind === object.kind && name === object.name));
  // A later change of the workload applies to other pods.
  const rollouts = changesOf(workloadsOf(postMortem)).filter(
    (change) => change.time <= podCreatedAt + CREATION_SLACK_MS && changesPods(change),
  );
  const ofPod = changesOf([{ kind: "Pod", name: pod }]).filter(changesPods);
  const created = (postMortem.owner === undefined ? ofPod : rollouts).find(({ verb }) => verb === "create");
  const workedAt = lastStableStart ?? Math.max(rollouts[1]?.time ?? 0, created?.time ?? 0);
  const updates = [...rollouts, ...ofPod].filter(({ verb }) => verb === "update");
  const related = new Set([...updates, ...changesOf(references)]);
  return earlier.filter((change) => related.has(change) && change.time > workedAt);
}

function changesPods({ fields, verb }: Change): boolean {
  const isComplete = fields.length > 0 && fields.length < LISTED_FIELDS;
  return verb !== "delete" && !(isComplete && fields.every((field) => HARMLESS_FIELD.test(field)));
}
