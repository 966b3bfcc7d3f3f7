/**
 * A replacement gives a set of volumes new content: a restore, an import, a move, or the undo of one. A user requests
 * it on a claim, the controller records its phase on the volumes, and the agents report on the first volume.
 */
import {
  HOSTNAME_LABEL,
  type KubeObject,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  REPLACED_CONDITION,
  REPLACEMENT_REPORT,
  REPLACE_REQUEST,
  VOLUME_REPLACEMENT,
  findCondition,
  isNodeReady,
  parseTime,
} from "@trireme/api";
import { type ErrorReason, parseReason, tryParseJson } from "@trireme/base";
import { backupNodeOf } from "./driver-volumes.ts";

/** Claim condition. The reason is the ErrorReason of a failed request, and the message is its id. */
export const REPLACE_FAILED_CONDITION = "ReplaceFailed";
/** The folder in a volume that holds a copy of `tri apply` until it is complete. */
export const IMPORT_STAGING = ".tri-import";

const SOURCES = ["snapshot", "upload", "kept", "move", "class"] as const;
const MAX_CLAIMS = 64;

export interface ReplaceRequest {
  /** Unique for the claim. For an upload, the uid of the pod that receives it. */
  readonly id: string;
  readonly source: (typeof SOURCES)[number];
  /** A snapshot (default: the newest common one), the request whose kept folders return, or the new StorageClass. */
  readonly ref?: string | undefined;
  /** The node that has the volumes afterwards. Default: their present one. */
  readonly node?: string | undefined;
  /** Further claims of the namespace that switch together with this one. */
  readonly others?: readonly string[] | undefined;
  /** Fails the request if a volume has data. */
  readonly ifEmpty?: boolean | undefined;
  readonly isUploaded?: boolean | undefined;
  /** Fails the request unless the volumes' node stays lost, and their copies are within `max_loss`. */
  readonly isFailover?: boolean | undefined;
  /** Set for a part of a ProjectRestore: it waits at the end of `Preparing` or `Confirming` for the other parts. */
  readonly upTo?: "Preparing" | "Confirming" | "Switching" | undefined;
}

/** The phases in their order. Pods run until `Stopping`, and a failure before `Switching` changes no data. */
export const REPLACEMENT_PHASES = {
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
} as const satisfies Record<string, PhaseRule>;

/** How long a transfer waits for a node that is rebooting or too busy to report, unless pods are stopped for it. */
export const OUTAGE_MS = 120_000;

/** Whether a node has not been ready for less than {@link OUTAGE_MS}. `now` is in milliseconds since the epoch. */
export function isInOutage(node: Node | undefined, now: number): boolean {
  const since = parseTime(findCondition(node?.status, "Ready")?.lastTransitionTime ?? "");
  // A time far in the future comes from a wrong clock.
  return node !== undefined && !isNodeReady(node) && Math.abs(now - (since ?? Infinity)) < OUTAGE_MS;
}

export type ReplacementPhase = keyof typeof REPLACEMENT_PHASES;

export interface PhaseRule {
  readonly only?: ReplaceRequest["source"];
  /** The field of the replacement with the node that does the work. */
  readonly actor?: "node" | "from";
  /** Whether pods are neither scheduled nor started. */
  readonly blocks?: boolean;
  readonly text: string;
}

/** The last replacement of a volume. That of the first volume is authoritative, and the others are copies. */
export interface Replacement
  extends Pick<ReplaceRequest, "id" | "source" | "ref" | "ifEmpty" | "isFailover">, PhaseResult {
  readonly volumes: readonly string[];
  readonly node: string;
  /** The node that the volumes leave, unless it was lost. */
  readonly from?: string | undefined;
  readonly phase: ReplacementPhase;
  /** The start of the phase, in milliseconds since the epoch. */
  readonly since: number;
  /** The resourceVersion of the claim when the request was accepted. */
  readonly revision: number;
  /** The last request that switched, and the node that keeps the folders from before it. */
  readonly kept?: { readonly id: string; readonly node: string } | undefined;
  /** When the volume last changed its node, in milliseconds since the epoch. */
  readonly movedAt?: number | undefined;
  /** Whether an earlier switch was abandoned. The volume is blocked until another one completes. */
  readonly isTorn?: boolean | undefined;
  /** Whether `snapshots` are the copies of volumes with `max_loss`, which no node needs to select. */
  readonly isFromCopies?: boolean | undefined;
  /** What failovers have left on other nodes, with the last one first. */
  readonly lost?: readonly LostWrites[] | undefined;
}

/** The writes that only a lost node has. Times are milliseconds since the epoch, by the clock of that node. */
export interface LostWrites {
  readonly node: string;
  /** 0 if it is unknown, as after a restore of the cluster's state. */
  readonly from: number;
  readonly to: number;
}

export interface PhaseResult {
  /** The snapshot that fills each volume, and for a move the draft that preceded it. */
  readonly snapshots?:
    | readonly {
        readonly id: string;
        readonly at?: number | undefined;
        readonly bytes?: number | undefined;
        readonly draft?: string | undefined;
      }[]
    | undefined;
  /** Describes the new content, or the failure. */
  readonly message?: string | undefined;
  /** The cause of the failure, if a client has a fix for it. */
  readonly reason?: ErrorReason | undefined;
}

export interface PhaseReport extends PhaseResult, Pick<Replacement, "id" | "phase"> {
  readonly hasFailed?: boolean;
}

function parsed<T>({ metadata }: KubeObject, key: string): T | undefined {
  const text = metadata.annotations?.[key];
  // The controller rejects a malformed request.
  return text === undefined ? undefined : ((tryParseJson(text) as T | null) ?? undefined);
}

const isName = (text: unknown): boolean => typeof text === "string" && /^[a-z0-9][a-z0-9.-]{0,252}$/.test(text);

/** Returns a claim's request, unless it is malformed. Tenants write it, and its ids become names of folders. */
export function replaceRequestOf(claim: KubeObject): ReplaceRequest | undefined {
  const request = parsed<ReplaceRequest>(claim, REPLACE_REQUEST);
  if (request === undefined || !SOURCES.includes(request.source)) return undefined;
  const { id, ref = id, node = id, others = [] } = request;
  const isValid = Array.isArray(others) && others.length < MAX_CLAIMS && [id, ref, node, ...others].every(isName);
  return isValid ? request : undefined;
}

export interface RequestProgress {
  readonly phase: string;
  readonly text: string;
  readonly reason?: ErrorReason | undefined;
}

/** Returns the phase of a request, if it is the last one that the controller has handled for the claim. */
export function progressOf({ status }: PersistentVolumeClaim, id: string): RequestProgress | undefined {
  const { reason: phase = "", message = "" } = findCondition(status, REPLACED_CONDITION) ?? {};
  if (!message.startsWith(`${id}: `)) return undefined;
  const failure = findCondition(status, REPLACE_FAILED_CONDITION);
  const reason = failure?.message === id ? parseReason(failure.reason) : undefined;
  return { phase, text: message.slice(id.length + 2), ...(reason && { reason }) };
}

export function replacementOf(volume: PersistentVolume): Replacement | undefined {
  return parsed(volume, VOLUME_REPLACEMENT);
}

/** Returns the replacement that is in progress. No backup of the volume starts meanwhile. */
export function activeReplacementOf(volume: PersistentVolume): Replacement | undefined {
  const replacement = replacementOf(volume);
  return replacement?.phase === "Done" || replacement?.phase === "Failed" ? undefined : replacement;
}

/** Returns the report on the current phase. */
export function phaseReportOf(volume: PersistentVolume): PhaseReport | undefined {
  const [report, replacement] = [parsed<PhaseReport>(volume, REPLACEMENT_REPORT), replacementOf(volume)];
  if (report === undefined || report.id !== replacement?.id || report.phase !== replacement?.phase) return undefined;
  // A node writes it, and the controller formats its message.
  return typeof (report.message ?? "") === "string" ? report : { ...report, message: "malformed report" };
}

/** A phase of a later release blocks the volume. */
export function phaseRule(phase: string): PhaseRule {
  return (REPLACEMENT_PHASES as Record<string, PhaseRule>)[phase] ?? { blocks: true, text: phase };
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

/** Whether the volume is a folder of another node. The folders of a local cluster belong to none. */
export function isPinnedElsewhere({ metadata, spec }: PersistentVolume, node: string): boolean {
  if (spec.csi ?? spec.nfs) return false;
  return spec.nodeAffinity !== undefined && (metadata.labels?.[HOSTNAME_LABEL] ?? node) !== node;
}
