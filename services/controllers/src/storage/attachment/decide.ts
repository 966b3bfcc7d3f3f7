import {
  type CSIDriver,
  type Node,
  type PersistentVolume,
  type Pod,
  type VolumeAttachment,
  isMultiNode,
} from "@trireme/api";
import { detachFences, isOutOfService, outageOf } from "@trireme/contracts";
import type { EventSpec } from "../../shared/context.ts";

/** A pod on a node that has not ended, and the volume that it needs attached. */
export interface VolumeUser {
  readonly pod: Pod;
  readonly volume: PersistentVolume;
  /** Whether the pod's node is lost, and a detach is the way to fence the pod. */
  readonly isFencedByDetach?: boolean;
}

/** Observed state of one volume of a storage system. */
export interface AttachObserved {
  /** The name of the volume in the status of nodes. */
  readonly name: string;
  /** Several PersistentVolumes may have the same handle. */
  readonly volumes: readonly PersistentVolume[];
  readonly drivers: readonly CSIDriver[];
  readonly users: readonly VolumeUser[];
  readonly attachments: readonly VolumeAttachment[];
  /** The existing nodes that have a user or an attachment, or that list the volume in their status. */
  readonly nodes: readonly Node[];
}

export type AttachAction =
  | { readonly type: "attach"; readonly node: Node; readonly volume: PersistentVolume }
  /** Adds the volume to `status.volumesAttached`, or removes it, unless the node has changed. */
  | { readonly type: "report"; readonly node: Node; readonly isAttached: boolean }
  | { readonly type: "detach"; readonly attachment: VolumeAttachment };

export interface AttachDecision {
  readonly actions: readonly AttachAction[];
  readonly events: readonly (EventSpec & { readonly pod: Pod })[];
}

/**
 * Returns the next step for each node. A node mounts a volume only while its status lists it as both attached and in
 * use. A detach first withdraws the former, so the node's resourceVersion orders it against a mount.
 */
export function decideAttachments(observed: AttachObserved): AttachDecision {
  const { name, volumes, users, attachments, nodes } = observed;
  const isExclusive = !volumes.every(({ spec }) => isMultiNode(spec.accessModes));
  const active = new Set(nodes.filter((node) => isReported(node, name)).map(({ metadata }) => metadata.name));
  const holders = new Set([...active, ...attachments.map(({ spec }) => spec.nodeName)]);
  const revokes = volumes.length > 0 && volumes.every((volume) => detachFences(volume, observed.drivers));
  const actions = detachFromRemovedNodes(observed);
  const events: AttachDecision["events"][number][] = [];
  for (const node of nodes) {
    const nodeName = node.metadata.name;
    const attachment = attachments.find(({ spec }) => spec.nodeName === nodeName);
    const own = users.filter(({ pod }) => pod.spec.nodeName === nodeName);
    const starting = own.filter(({ pod }) => pod.metadata.deletionTimestamp === undefined);
    const isMounted = (node.status?.volumesInUse ?? []).includes(name);
    const mayForce = isOutOfService(node) || (revokes && outageOf(node) !== undefined);
    const isNeeded = own.some(keepsVolume) || (isMounted && !mayForce);
    const isDetaching = attachment?.metadata.deletionTimestamp !== undefined;
    const isUsable = isNeeded && !isDetaching && attachment?.status?.attached === true;
    // A create request that timed out can commit late, so an attachment alone does not make a node the only one.
    const rivals = [...(attachment === undefined ? holders : active)].filter((one) => isExclusive && one !== nodeName);
    const record = (event: (user: VolumeUser) => EventSpec): void =>
      void events.push(...starting.map((user) => ({ pod: user.pod, ...event(user) })));

    if (isReported(node, name)) {
      if (!isUsable) actions.push({ type: "report", node, isAttached: false });
    } else if (!isNeeded) {
      if (attachment !== undefined && !isDetaching) actions.push({ type: "detach", attachment });
    } else if (rivals.length > 0) {
      record((user) => multiAttachError(user, users, rivals));
    } else if (isUsable) {
      active.add(nodeName);
      actions.push({ type: "report", node, isAttached: true });
      record(attached);
    } else if (attachment !== undefined) {
      const error = attachment.status?.[isDetaching ? "detachError" : "attachError"]?.message;
      if (error !== undefined) record((user) => attachError(user, error));
    } else if (isMounted) {
      // The mount has outlived a forced detach. With new access, its cache would overwrite newer data.
      record((user) => attachError(user, `node ${nodeName} has not yet unmounted its previous attachment`));
    } else if (starting[0] !== undefined) {
      holders.add(nodeName);
      actions.push({ type: "attach", node, volume: starting[0].volume });
    }
  }
  return { actions, events };
}

function keepsVolume({ pod, isFencedByDetach }: VolumeUser): boolean {
  return !isFencedByDetach || pod.metadata.deletionTimestamp === undefined;
}

/** A removed node reports no mounts, so its pods stand for them. The node controller keeps those that may write. */
function detachFromRemovedNodes({ attachments, nodes, users }: AttachObserved): AttachAction[] {
  const kept = [
    ...nodes.map(({ metadata }) => metadata.name),
    ...users.filter(keepsVolume).map(({ pod }) => pod.spec.nodeName),
  ];
  return attachments
    .filter(({ metadata, spec }) => metadata.deletionTimestamp === undefined && !kept.includes(spec.nodeName))
    .map((attachment) => ({ type: "detach", attachment }));
}

function isReported({ status }: Node, name: string): boolean {
  return (status?.volumesAttached ?? []).some((one) => one.name === name);
}

function attached({ volume }: VolumeUser): EventSpec {
  const message = `AttachVolume.Attach succeeded for volume "${volume.metadata.name}"`;
  return { type: "Normal", reason: "SuccessfulAttachVolume", message };
}

function attachError({ volume }: VolumeUser, error: string): EventSpec {
  const message = `AttachVolume.Attach failed for volume "${volume.metadata.name}" : ${error}`;
  return { type: "Warning", reason: "FailedAttachVolume", message };
}

/** Names only pods of the same namespace, since its tenant reads the event. */
function multiAttachError({ pod, volume }: VolumeUser, users: readonly VolumeUser[], nodes: string[]): EventSpec {
  const others = users
    .map((user) => user.pod)
    .filter(({ metadata, spec }) => metadata.namespace === pod.metadata.namespace && nodes.includes(spec.nodeName!))
    .map(({ metadata }) => metadata.name);
  const cause = others.length > 0 ? `used by pod(s) ${others.join(", ")}` : `exclusively attached to node ${nodes[0]}`;
  const message = `Multi-Attach error for volume "${volume.metadata.name}" Volume is already ${cause}`;
  return { type: "Warning", reason: "FailedAttachVolume", message };
}
