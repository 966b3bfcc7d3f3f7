/** The changes of a project that no revision records, so that no rollback undoes them. Pure. */
import {
  type KubeObject,
  type PersistentVolume,
  type Pod,
  type Project,
  type ProjectRevision,
  RESTARTED_AT,
  findCondition,
  formatTime,
  podTemplateOf,
} from "@trireme/api";
import { replacementOf } from "@trireme/contracts";
import { type Commit, commitOf } from "@trireme/release";

export interface LaterChange extends Commit {
  /** `newPods` has any other cause, such as `tri start`, an edit by hand or a drain. */
  readonly type: "restart" | "restore" | "newPods";
  readonly time: string;
  /** The services, or the volumes of a restore. */
  readonly names: readonly string[];
}

interface Running {
  readonly object: KubeObject;
  readonly pods: readonly Pod[];
}

/** The pods that are created this soon after a restart or a restore are its result. A restart may first stop a pod. */
const EFFECT_MS = { restart: 120_000, restore: 10_000, newPods: 0 };

const endOf = ({ durationSeconds = 1, time }: ProjectRevision): number => Date.parse(time) + 1000 * durationSeconds;

const byTime = (a: LaterChange, b: LaterChange): number => a.time.localeCompare(b.time);

/** Returns one change for each second, oldest first. */
function changesOf(type: LaterChange["type"], events: readonly { name: string; at: number }[]): LaterChange[] {
  const groups = Map.groupBy(events, ({ at }) => formatTime(at));
  return Array.from(groups, ([time, group]) => ({ type, time, names: group.map(({ name }) => name) })).toSorted(byTime);
}

/** Returns the last restart of each service, oldest first. A restart within a release is part of that release. */
export function pastRestarts(project: Project, workloads: readonly KubeObject[], now: number): LaterChange[] {
  const revisions = project.status?.revisions ?? [];
  const events = workloads.flatMap((object) => {
    const at = Date.parse(podTemplateOf(object)?.metadata?.annotations?.[RESTARTED_AT] ?? "");
    const current = revisions.findLast(({ time }) => Date.parse(time) <= at);
    return current && at >= endOf(current) && at <= now ? { name: object.metadata.name, at } : [];
  });
  return changesOf("restart", events).map((one) => ({ ...one, ...commitOfRestart(project, one) }));
}

/** Only the request has the commit, until the next one replaces it. It reaches a pod only through a mounted folder. */
function commitOfRestart({ metadata, spec, status }: Project, { names, time }: LaterChange): Commit {
  const finished = findCondition(status, "Released", "True");
  if (finished?.observedGeneration !== metadata.generation || !status?.folders?.length) return {};
  const isRequested = names.every((name) => spec.restartServices?.includes(name));
  return isRequested && time <= (finished?.lastTransitionTime ?? "") ? commitOf(spec) : {};
}

function restoresOf(project: Project, volumes: readonly PersistentVolume[]): LaterChange[] {
  const events = volumes.flatMap((volume) => {
    const { name = "", namespace } = volume.spec.claimRef ?? {};
    const { phase, since = 0, source } = replacementOf(volume) ?? {};
    const isRestored = phase === "Done" && (source === "snapshot" || source === "kept");
    return isRestored && namespace === project.metadata.name ? { name, at: since } : [];
  });
  return changesOf("restore", events);
}

/** Returns when each service got the oldest of its pods. Scaling keeps that pod. */
function newPodsOf(workloads: readonly Running[]): LaterChange[] {
  const events = workloads.flatMap(({ object, pods }) => {
    const times = pods.flatMap(({ metadata }) =>
      metadata.deletionTimestamp ? [] : (metadata.creationTimestamp ?? []),
    );
    if (object.apiVersion !== "apps/v1" || times.length === 0) return [];
    return { name: object.metadata.name, at: Date.parse(times.toSorted()[0]!) };
  });
  return changesOf("newPods", events);
}

/** Returns the last change of a project, unless that is its latest release. */
export function laterChange(
  project: Project,
  workloads: readonly Running[],
  volumes: readonly PersistentVolume[],
  now: number,
): LaterChange | undefined {
  const latest = project.status?.revisions?.at(-1);
  if (latest?.outcome !== "good") return undefined;
  const objects = workloads.map(({ object }) => object);
  const requested = [...pastRestarts(project, objects, now), ...restoresOf(project, volumes)]
    .toSorted(byTime)
    .findLast(({ time }) => Date.parse(time) >= endOf(latest));
  // Without its duration, the pods of the release itself cannot be told from later ones.
  if (latest.durationSeconds === undefined) return requested;
  const explainedUntil = requested ? Date.parse(requested.time) + EFFECT_MS[requested.type] : endOf(latest);
  return newPodsOf(workloads).findLast(({ time }) => Date.parse(time) > explainedUntil) ?? requested;
}
