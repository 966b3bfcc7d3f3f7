/** The step that carries out `spec.remove`, as `docker compose down` does. Pure. */
import { type KubeObject, type Pod, type ProjectRevision, type Secret, podSpecOf } from "@trireme/api";
import { ORPHANED_VOLUME, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { isClaim, isPartOf, removalOf, serviceNames, stopOrder } from "@trireme/release";
import { withTasksOf } from "./history.ts";
import type { ListedPins } from "./pins.ts";
import { copyPodsOf, notDeleted } from "./prune.ts";
import {
  type Decision,
  MAX_PROBLEMS,
  type Moment,
  RECHECK_MS,
  abandonedAmong,
  finish,
  pending,
  withConditions,
} from "./release.ts";

export interface Removing extends Moment {
  readonly history: readonly ProjectRevision[];
  /** Those of versions. */
  readonly secrets: readonly Secret[];
  readonly members: readonly KubeObject[];
  readonly pods: readonly Pod[];
  readonly pins?: ListedPins;
}

export function decideRemove(removing: Removing): Decision {
  const { history, members, now, pods, project, secrets, stepMs } = removing;
  const { metadata, spec, status } = project;
  // The status comes first: its precondition fails if the request was replaced.
  if (status?.phase !== "Removing" || status.observedGeneration !== metadata.generation) {
    // As under docker compose, the next start runs the removed tasks.
    const revisions = withTasksOf(history, spec.skipServices ?? []);
    const record = { phase: "Removing", message: "", revisions, folders: status?.folders ?? [] };
    return { status: withConditions(removing, false, record) };
  }
  const { removed, anonymous } = removalOf(members, spec);
  const hasOthers = serviceNames(members).some((name) => spec.skipServices?.includes(name));
  // A newer Secret belongs to an apply that is about to write the spec.
  const isEarlier = (secret: Secret): boolean =>
    history.some((one) => isPartOf(secret, one)) || Date.parse(secret.metadata.creationTimestamp ?? "") <= now - stepMs;
  // Dependents go first, since a service may use its dependencies while it stops. Volumes outlast their pods.
  const [workloads = []] = stopOrder(removed.filter(podSpecOf).map((object) => ({ object })));
  const stages = [
    workloads.map(({ object }) => object),
    [...removed, ...copyPodsOf(removed, pods)],
    hasOthers ? [] : secrets.filter(isEarlier),
  ];
  const due = stages.find(({ length }) => length > 0) ?? [];
  const isLate = stepMs > spec.timeoutSeconds! * 1000;
  if (due.length + anonymous.length === 0) {
    // The images serve the next start for as long as the disks have room.
    const held = hasOthers || isLate ? [] : (removing.pins ?? []).filter(({ spare }) => !spare);
    const pins = held.map(({ name }) => ({ name, to: "spare" }) as const);
    const volumes = members.filter(isClaim).map((one) => one.metadata.name);
    const record = { revisions: [...history], volumes };
    return { pins, status: finish(removing, "Removed", "the services are removed", record) };
  }
  if (isLate) {
    const problems = [...due, ...anonymous].slice(0, MAX_PROBLEMS).map((one) => ({
      ...notDeleted(one),
      fix: `see \`tri ${podSpecOf(one) ? "why" : `describe ${one.kind}`} ${one.metadata.name} -p ${metadata.name}\`, then run \`tri down\` again`,
    }));
    return { status: finish(removing, "Failed", "the project is removed only in part", { problems }) };
  }
  const body = { metadata: { annotations: { [VOLUME_ANNOTATIONS.source]: ORPHANED_VOLUME } } };
  const deletions = pending(due);
  // A deletion takes effect at once, unless the object has pods or finalizers.
  return {
    patches: anonymous.map((object) => ({ object, body })),
    deletions,
    abandoned: abandonedAmong(pods),
    recheckMs: deletions.length > 0 ? 1 : RECHECK_MS,
  };
}
