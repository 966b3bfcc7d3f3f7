/**
 * Coordinates the parts of a ProjectRestore by a two-phase commit. The status records each step before a part learns of
 * it, and the step `Switching` is the commit. Pure.
 */
import {
  type PersistentVolumeClaim,
  type ProjectRestore,
  type ProjectRestoreStatus,
  type ProjectRestoreVolume,
  controllerOf,
  isPodTerminal,
} from "@trireme/api";
import {
  type ReplaceRequest,
  isCancelRequested,
  isRestoredBetween,
  phaseReportOf,
  phaseRule,
  progressOf,
  recordOf,
  replaceRequestOf,
  replacementOf,
} from "@trireme/contracts";
import { restoreGate } from "../../workloads/project/data.ts";
import { isEarlyRestore } from "../persistentvolume/failover-copy.ts";
import { isExpired, isFinished, statusWith } from "./requests.ts";
import { type Failure, type Observed, isReady, startRestore, volumeOf } from "./start.ts";

/** The last phase of its replacement that a part may enter in each step. */
const UP_TO = {
  Preparing: "Preparing",
  Stopping: "Confirming",
  Waiting: "Confirming",
  Switching: "Switching",
} as const;

const stepOf = ({ status }: ProjectRestore) => (status?.step ?? "Preparing") as keyof typeof UP_TO;

function partsOf(observed: Observed, { metadata: { uid: id = "" }, status }: ProjectRestore) {
  return [...Map.groupBy(status?.volumes ?? [], ({ part }) => part)].map(([name, volumes]) => {
    const claim = observed.claims.find(({ metadata }) => metadata.name === name);
    const volume = claim && volumeOf(observed, claim);
    const request = claim && replaceRequestOf(claim);
    const replacement = volume && replacementOf(volume);
    const own = replacement?.id === id ? replacement : undefined;
    return {
      name,
      volumes,
      claim,
      own,
      request: request?.id === id ? request : undefined,
      other: request?.id === id ? undefined : request,
      progress: claim && progressOf(claim, id),
      hasKept: own !== undefined && recordOf(volume!).copies?.kept?.id === id,
      report: own && phaseReportOf(volume!),
    };
  });
}

type Part = ReturnType<typeof partsOf>[number];

/** Returns the next status of an unfinished restore. `first` is the one that may run in its namespace. */
export function decideRestore(
  observed: Observed,
  restore: ProjectRestore,
  first: ProjectRestore,
): ProjectRestoreStatus {
  const change = stepOf(restore) === "Switching" ? finish(observed, restore) : prepare(observed, restore, first);
  if (!("reason" in change) || change.phase) return statusWith(restore, change, observed.now);
  const volumes = restore.status?.volumes?.map(withoutUndo);
  return statusWith(restore, { ...change, phase: "Failed", ...(volumes && { volumes }) }, observed.now);
}

const withoutUndo = (volume: ProjectRestoreVolume): ProjectRestoreVolume => ({ ...volume, undoable: false });

/** The steps before the commit. A change with a reason and without a phase is a failure. */
function prepare(observed: Observed, restore: ProjectRestore, first: ProjectRestore): ProjectRestoreStatus {
  const { metadata, spec, status } = restore;
  const fail = (failure: Failure): ProjectRestoreStatus => failure;
  if (restore !== first) return fail({ reason: "Busy", message: `the restore "${first.metadata.name}" is running` });
  if (isRestoredBetween(Number(metadata.resourceVersion), observed.revision))
    return fail({ reason: "Expired", message: "the request is from before the restore of the cluster" });
  const gate = controllerOf(restore)?.kind === "Project" ? restoreGate(observed.project, metadata.name) : "Open";
  if (gate === "Cancelled") return fail({ reason: "Cancelled", message: "the release of this restore has ended" });
  // In the step `Waiting`, a release deletes the workloads that differ, which a cancellation would not bring back.
  if (isCancelRequested(restore) && stepOf(restore) !== "Waiting")
    return fail({ reason: "Cancelled", message: "the restore was cancelled" });
  const parts = partsOf(observed, restore);
  if (isExpired(restore, observed.now) && (!status?.phase || parts.some(({ progress }) => !progress)))
    return fail({ reason: "Expired", message: "the restore did not start in time" });
  if (!status?.phase) {
    const volumes = startRestore(observed, restore);
    if (!Array.isArray(volumes)) return fail(volumes);
    return { phase: "Running", step: "Preparing", message: phaseRule("Checking").text, volumes };
  }
  const step = stepOf(restore);
  const failure = parts.map((part) => partFailure(observed, part, step)).find(Boolean);
  if (failure !== undefined) return fail(failure);
  const hasVoted = ({ own, report }: Part): boolean =>
    own?.phase === UP_TO[step] && report !== undefined && !report.hasFailed;
  const slow = parts.find((part) => !hasVoted(part));
  if (slow !== undefined) return slow.own ? { message: phaseRule(slow.own.phase).text } : {};
  if (step !== "Preparing") {
    if (gate === "Open") return { step: "Switching", message: phaseRule("Switching").text };
    return { step: "Waiting", message: "stopping the services" };
  }
  const peers = Map.groupBy(parts, ({ volumes }) => spec.mixInstants && volumes[0]!.time);
  const isSplit = [...peers.values()].some((same) => new Set(same.map(({ own }) => own?.snapshots?.[0]?.at)).size > 1);
  if (isSplit) return fail({ reason: "NoCommonSnapshot", message: "the newest snapshots are not of one instant" });
  return { step: "Stopping", message: phaseRule("Stopping").text };
}

function partFailure(observed: Observed, part: Part, step: keyof typeof UP_TO): Failure | undefined {
  const { claim, name, other, own, progress, request } = part;
  if (claim === undefined) return { reason: "NoVolume", message: `the volume ${name} was deleted` };
  if (progress?.phase === "Failed") return { reason: progress.reason ?? "VolumeFailed", message: progress.text };
  // The recovery of a node removes it, which withdraws its early restores.
  if (other !== undefined && !isAbandoned(observed, other) && !isEarlyRestore(other))
    return { reason: "Busy", message: `volume ${name} is busy with another restore, import or move` };
  if (request === undefined && (progress !== undefined || step !== "Preparing"))
    return { reason: "Cancelled", message: `the request for volume ${name} was withdrawn` };
  // A part that has voted no longer checks its nodes.
  const lost = own?.phase === "Confirming" && [own.node, own.from ?? own.node].find((one) => !isReady(observed, one));
  return lost ? { reason: "NodeUnavailable", message: `node "${lost}" is not available` } : undefined;
}

/** Whether a request is left over from a restore that has ended before its commit, or from an upload without a pod. */
function isAbandoned({ pods, restores }: Observed, request: ReplaceRequest): boolean {
  const { id, isFailover, isUploaded, source, upTo } = request;
  if (isFailover) return false;
  if (upTo) return upTo !== "Switching" && !restores.some((one) => one.metadata.uid === id && !isFinished(one));
  if (source !== "upload" || isUploaded) return false;
  return !pods.some((pod) => pod.metadata.uid === id && !pod.metadata.deletionTimestamp && !isPodTerminal(pod));
}

/** After the commit, a part that fails does not stop the others. */
function finish(observed: Observed, restore: ProjectRestore): ProjectRestoreStatus {
  const parts = partsOf(observed, restore);
  const phaseOf = ({ own, progress }: Part): string => progress?.phase ?? own?.phase ?? "Failed";
  const switching = parts.flatMap(({ own }) => (own?.phase === "Switching" ? own.node : []));
  const down = switching.find((node) => !isReady(observed, node));
  if (down !== undefined)
    return { message: `waiting for node ${down}, which is down; if it is lost, run \`tri node recover ${down}\`` };
  if (parts.some((part) => part.request || !["Done", "Failed"].includes(phaseOf(part))))
    return { message: phaseRule("Switching").text };
  const failed = parts.filter((part) => phaseOf(part) === "Failed");
  const textOf = ({ progress }: Part): string => progress?.text ?? "the outcome is unknown";
  if (failed.length === 0) return { phase: "Succeeded", message: [...new Set(parts.map(textOf))].join("; ") };
  const volumes = parts.flatMap((part) =>
    failed.includes(part) && !part.hasKept ? part.volumes.map(withoutUndo) : part.volumes,
  );
  const names = failed.flatMap((part) => part.volumes.map(({ name }) => name)).join(", ");
  const failure: Failure = { reason: "SwitchFailed", message: `the switch of ${names} failed: ${textOf(failed[0]!)}` };
  return { ...failure, phase: "Failed", volumes };
}

export interface RequestChange {
  readonly claim: PersistentVolumeClaim;
  /** Undefined withdraws the claim's request. */
  readonly request: ReplaceRequest | undefined;
}

/** Returns the writes that pass the recorded step of `running` to its parts, and withdraw the parts of ended restores. */
export function decideParts(observed: Observed, running: ProjectRestore | undefined): RequestChange[] {
  const wanted = new Map<PersistentVolumeClaim, ReplaceRequest | undefined>();
  for (const claim of observed.claims) {
    const request = replaceRequestOf(claim);
    if (request?.upTo && isAbandoned(observed, request)) wanted.set(claim, undefined);
  }
  for (const { claim, name, other, progress, request, volumes } of running ? partsOf(observed, running) : []) {
    const { metadata, spec } = running!;
    const upTo = UP_TO[stepOf(running!)];
    if (request !== undefined && request.upTo !== upTo) wanted.set(claim!, { ...request, upTo });
    if (!claim || request || progress || upTo !== "Preparing" || (other && !isAbandoned(observed, other))) continue;
    wanted.set(claim, {
      id: metadata.uid!,
      source: spec.undo === undefined ? "snapshot" : "kept",
      ref: volumes[0]!.source,
      node: Object.entries(spec.nodes ?? {}).find(([key]) => volumes.some((one) => one.name === key))?.[1],
      others: volumes.flatMap((one) => (one.name === name ? [] : one.name)),
      upTo,
    });
  }
  return [...wanted].map(([claim, request]) => ({ claim, request }));
}
