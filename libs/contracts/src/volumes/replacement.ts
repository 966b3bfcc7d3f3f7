/**
 * A replacement gives a set of volumes new content: a restore, an import, a move, or the undo of one. A user requests
 * it on a claim, the controller records its phase on the volumes, and the agents report on the first volume.
 */
import {
  type KubeObject,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type PhaseReport,
  ReplaceRequest,
  type Replacement,
  findCondition,
  isNodeReady,
  parseTime,
} from "@trireme/api";
import { type ErrorReason, parseReason } from "@trireme/base";
import { backupNodeOf } from "./driver-volumes.ts";
import { recordOf, replacing } from "./record.ts";

export type { PhaseReport, ReplaceRequest, Replacement };

/** The folder in a volume that holds a copy of `tri apply` until it is complete. */
export const IMPORT_STAGING = ".tri-import";

/** Pods run until `Stopping`, and a failure before `Switching` changes no data. */
const PHASE_RULES: Readonly<Record<ReplacementPhase, PhaseRule>> = {
  Checking: { actor: "node", text: "checking the source" },
  Receiving: { only: "upload", text: "receiving the data" },
  Sending: { only: "move", actor: "from", text: "sending the data" },
  Preparing: { actor: "node", text: "filling a new folder" },
  Stopping: { blocks: true, text: "stopping the pods" },
  SendingChanges: { only: "move", actor: "from", blocks: true, text: "sending the last changes" },
  Confirming: { actor: "node", blocks: true, text: "completing the new folder" },
  Switching: { actor: "node", blocks: true, text: "switching to the new folder" },
  Done: { text: "done" },
  Failed: { text: "failed" },
};

/** How long a transfer waits for a node that is rebooting or too busy to report, unless pods are stopped for it. */
export const OUTAGE_MS = 120_000;

/** Whether a node has not been ready for less than {@link OUTAGE_MS}. `now` is in milliseconds since 1970. */
export function isInOutage(node: Node | undefined, now: number): boolean {
  const since = parseTime(findCondition(node?.status, "Ready")?.lastTransitionTime ?? "");
  // A time far in the future comes from a wrong clock.
  return node !== undefined && !isNodeReady(node) && Math.abs(now - (since ?? Infinity)) < OUTAGE_MS;
}

export type ReplacementPhase = Replacement["phase"];

export interface PhaseRule {
  readonly only?: ReplaceRequest["source"];
  /** The field of the replacement with the node that does the work. */
  readonly actor?: "node" | "from";
  /** Whether pods are neither scheduled nor started. */
  readonly blocks?: boolean;
  readonly text: string;
}

export type PhaseResult = Pick<PhaseReport, "snapshots" | "message">;

export function replaceRequestOf({ spec }: PersistentVolumeClaim): ReplaceRequest | undefined {
  return spec.replace;
}

/** Removes a claim's request. A write that merely omits the field keeps it, since Kubernetes' clients omit it. */
export const NO_REQUEST = { id: "" } as ReplaceRequest;

/** Returns the patch that sets or withdraws a claim's request, unless the claim has changed. */
export function requestPatch({ metadata: { resourceVersion } }: KubeObject, request = NO_REQUEST) {
  const spec = { replace: replacing(ReplaceRequest, request) };
  return { type: "merge", body: { metadata: { resourceVersion }, spec } } as const;
}

interface Progress {
  readonly phase: ReplacementPhase;
  readonly text: string;
  readonly reason?: ErrorReason | undefined;
}

/** Returns the phase of a request, if it is the last one that the controller has handled for the claim. */
export function progressOf({ status }: PersistentVolumeClaim, id: string): Progress | undefined {
  const progress = status?.data?.progress;
  if (progress?.id !== id) return undefined;
  return { phase: progress.phase, text: progress.message ?? "", reason: parseReason(progress.reason) };
}

/** Returns the volume's last replacement. That of the first volume is authoritative, and the others are copies. */
export function replacementOf(volume: PersistentVolume): Replacement | undefined {
  return recordOf(volume).operation;
}

/** Returns the replacement that is in progress. No backup of the volume starts meanwhile. */
export function activeReplacementOf(volume: PersistentVolume): Replacement | undefined {
  const replacement = replacementOf(volume);
  return replacement?.phase === "Done" || replacement?.phase === "Failed" ? undefined : replacement;
}

/** Returns the report on the current phase. */
export function phaseReportOf(volume: PersistentVolume): PhaseReport | undefined {
  const { operation, report } = recordOf(volume);
  return report?.id === operation?.id && report?.phase === operation?.phase ? report : undefined;
}

/** A phase of a later release blocks the volume. */
export function phaseRule(phase: string): PhaseRule {
  return PHASE_RULES[phase as ReplacementPhase] ?? { blocks: true, text: phase };
}

/** Returns the node whose agent does the work of the current phase. */
export function actingNode(volume: PersistentVolume): string | undefined {
  const replacement = replacementOf(volume);
  // The controller switches the claim.
  if (replacement?.source === "class" && replacement.phase === "Switching") return undefined;
  const actor = replacement && phaseRule(replacement.phase).actor;
  return actor && replacement?.[actor];
}

/** Returns the node of a volume, and the target of a move or restore that is in progress. */
export function nodesOfVolume(volume: PersistentVolume): string[] {
  const nodes = [backupNodeOf(volume), activeReplacementOf(volume)?.node];
  return [...new Set(nodes.filter((node) => node !== undefined))];
}
