/** `tri stop` and `tri watch` change workloads in fields that the compose file does not set. A release undoes that. */
import { type Deployment, type Job, type KubeObject, type Pod, controllerOf, finishedCondition } from "@trireme/api";
import { STOPPED, isComposeService, isStopped, stopsAfter } from "@trireme/contracts";

/** Prefix of the field managers of `tri watch`. The name of a container follows. */
export const WATCH_MANAGER = "tri-watch-";

export function watchManagersOf({ metadata }: KubeObject): string[] {
  return (metadata.managedFields ?? []).flatMap(({ manager = "" }) =>
    manager.startsWith(WATCH_MANAGER) ? manager : [],
  );
}

const SCALABLE = new Set(["Deployment", "StatefulSet"]);

export function isFinished(workload: KubeObject): boolean {
  return workload.kind === "Job" && finishedCondition((workload as Job).status) !== undefined;
}

/** Returns the merge patch that stops a workload, if one is needed. An autoscaler is inactive at zero replicas. */
export function stopPatch(workload: KubeObject): object | undefined {
  if (isStopped(workload) || isFinished(workload)) return undefined;
  const { replicas = 1 } = (workload as Deployment).spec;
  return patchOf(workload, String(replicas), 0);
}

/** Returns the merge patch that undoes {@link stopPatch}, if one is needed. */
export function startPatch(workload: KubeObject): object | undefined {
  const saved = workload.metadata.annotations?.[STOPPED];
  if (saved === undefined) return undefined;
  return patchOf(workload, null, isStopped(workload) ? Number(/^\d{1,6}$/.test(saved) ? saved : 1) : undefined);
}

function patchOf({ kind = "" }: KubeObject, saved: string | null, replicas: number | undefined): object {
  const metadata = { annotations: { [STOPPED]: saved } };
  if (SCALABLE.has(kind)) return { metadata, spec: { replicas } };
  if (kind !== "DaemonSet") return { metadata, spec: { suspend: saved !== null } };
  return { metadata, spec: { template: { spec: { nodeSelector: { [STOPPED]: saved && "true" } } } } };
}

/** Returns the number of replicas that a service with `autoscale` keeps. An apply that omits the field would reset it. */
export function keptReplicas(live: KubeObject, applied: KubeObject): number | undefined {
  if (!isComposeService(applied) || (applied as Partial<Deployment>).spec?.replicas !== undefined) return undefined;
  return (live as Partial<Deployment>).spec?.replicas;
}

/** Whether a service with `autoscale` has been scaled to zero, where its autoscaler is inactive. */
function isScaledToZero(live: KubeObject, applied: KubeObject): boolean {
  if (!SCALABLE.has(applied.kind ?? "") || !isComposeService(applied)) return false;
  const saved = live.metadata.annotations?.[STOPPED] ?? "0";
  return (
    (applied as Deployment).spec.replicas === undefined && (live as Deployment).spec.replicas === 0 && saved === "0"
  );
}

/** Returns the patch that starts a workload after an apply. A number of replicas in the file takes precedence. */
export function resumePatch(live: KubeObject, applied: KubeObject): object | undefined {
  if (isScaledToZero(live, applied)) return patchOf(live, null, 1);
  const patch = startPatch(live);
  return patch && (applied as Deployment).spec.replicas !== undefined ? patchOf(live, null, undefined) : patch;
}

/** Whether the pod of a service has ended for good. `docker compose up` and `start` start such a container again. */
export function hasEnded(pod: Pod): boolean {
  if (controllerOf(pod) === undefined || pod.metadata.deletionTimestamp !== undefined) return false;
  return (pod.status?.containerStatuses ?? []).some((one) =>
    stopsAfter(pod, one.name, one.state?.terminated?.exitCode, one.restartCount),
  );
}
