import { HOSTNAME_LABEL, type PersistentVolume, type PersistentVolumeClaim, type Pod } from "@trireme/api";
import {
  BACKUP_REQUEST,
  LOCAL_PATH_PROVISIONER,
  MOVED_FROM,
  MOVE_REQUEST,
  RESTORE_REQUEST,
  VOLUME_TASK,
  VOLUME_TASK_DONE,
  isVolumeTaskDone,
  savedFolderOf,
  snapshotsOf,
  volumeTaskOf,
} from "@trireme/extensions";
import { hostnameOf } from "@trireme/scheduling";
import { controllerOf } from "../../shared/ownership.ts";
import { type ClaimAction, type ClaimDecision, type ClaimObserved, PROVISIONED_BY } from "./claim-decision.ts";

/**
 * Handles the backup, restore and move request annotations on a bound claim. Each request becomes a task annotation on
 * the volume, which the node's agent executes. The request is removed on completion.
 *
 * A move is an archive (a final backup with the pods stopped) followed by a restore on the target node. A volume's node
 * is immutable, so the volume is recreated under the same name. The old directory is deleted after the restore.
 *
 * A folder of a node belongs to its user and is never replaced. Its snapshot is extracted to another place.
 */
export function decideRequests({ claim, node, pods }: ClaimObserved, volume: PersistentVolume): Partial<ClaimDecision> {
  const annotations = claim.metadata.annotations ?? {};
  const { [BACKUP_REQUEST]: backup, [RESTORE_REQUEST]: snapshot, [MOVE_REQUEST]: target } = annotations;
  const here = volume.metadata.labels?.[HOSTNAME_LABEL] ?? "";
  const isRequested = [backup, snapshot, target].some((request) => request !== undefined);
  if (!isRequested) {
    // An unfinished restore cannot be cancelled: the volume may be empty.
    const task = volumeTaskOf(volume);
    const isKept = task === undefined || (task.type === "restore" && !isVolumeTaskDone(volume));
    return isKept ? {} : setTask(volume, undefined);
  }
  const isFolder = savedFolderOf(volume) !== undefined;
  if (isFolder && target !== undefined) return failed("a folder of a node cannot be moved");
  if (!isFolder && volume.metadata.annotations?.[PROVISIONED_BY] !== LOCAL_PATH_PROVISIONER) {
    return failed("only local-path volumes can be backed up, restored and moved");
  }
  const stops = pods.filter((pod) => mustStop(pod, here)).map((pod) => ({ type: "stopPod", pod }) as const);
  const run = (
    task: string,
    whenDone: () => Partial<ClaimDecision>,
    needsPodsStopped = true,
  ): Partial<ClaimDecision> => {
    if (volume.metadata.annotations?.[VOLUME_TASK] !== task) return setTask(volume, task);
    if (isVolumeTaskDone(volume)) return whenDone();
    return needsPodsStopped ? { actions: stops, isWaiting: true } : {};
  };
  if (target !== undefined && target !== here) {
    const home = node(target);
    if (home === undefined || hostnameOf(home) !== target) return failed(`node "${target}" does not exist`);
    if (snapshot !== undefined) return { actions: [{ type: "dropVolume", volume }], isWaiting: true };
    return run(`archive ${target}`, () => {
      const [last] = snapshotsOf(volume);
      return last === undefined
        ? failed("the volume has no snapshot")
        : annotate(claim, { [RESTORE_REQUEST]: last.id, [MOVED_FROM]: here });
    });
  }
  const completed = { [RESTORE_REQUEST]: undefined, [MOVE_REQUEST]: undefined, [MOVED_FROM]: undefined };
  if (snapshot !== undefined)
    return run(`${isFolder ? "extract" : "restore"} ${snapshot}`, () => annotate(claim, completed), !isFolder);
  if (target !== undefined) return annotate(claim, completed);
  return run(`backup ${backup}`, () => annotate(claim, { [BACKUP_REQUEST]: undefined }), false);
}

/**
 * Whether a pod must be deleted before its volume can be archived or restored: either it is using the volume, or it is
 * stuck on another node. Its replacement waits on the volume's node. Pods without a controller would not be recreated,
 * so the user must delete them.
 */
function mustStop(pod: Pod, volumeNode: string): boolean {
  if (pod.metadata.deletionTimestamp !== undefined || controllerOf(pod) === undefined) return false;
  const { containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {};
  const hasStarted = [...initContainerStatuses, ...containerStatuses].some(({ state }) => state?.waiting === undefined);
  return hasStarted || pod.spec.nodeName !== volumeNode;
}

function failed(message: string): Partial<ClaimDecision> {
  return { event: { type: "Warning", reason: "VolumeRequestFailed", message } };
}

function setTask(volume: PersistentVolume, task: string | undefined): Partial<ClaimDecision> {
  const changed = withAnnotations(volume, { [VOLUME_TASK]: task, [VOLUME_TASK_DONE]: undefined });
  return { actions: [{ type: "writeVolume", volume: changed }], isWaiting: true };
}

function annotate(claim: PersistentVolumeClaim, changes: Readonly<Record<string, string | undefined>>) {
  const actions: ClaimAction[] = [{ type: "writeClaim", claim: withAnnotations(claim, changes) }];
  return { actions, isWaiting: true };
}

/** Sets annotations, and removes those whose value is undefined. */
function withAnnotations<T extends { metadata: { annotations?: Record<string, string> } }>(
  object: T,
  changes: Readonly<Record<string, string | undefined>>,
): T {
  const merged = Object.entries({ ...object.metadata.annotations, ...changes });
  const annotations = Object.fromEntries(merged.filter((entry): entry is [string, string] => entry[1] !== undefined));
  return { ...object, metadata: { ...object.metadata, annotations } };
}
