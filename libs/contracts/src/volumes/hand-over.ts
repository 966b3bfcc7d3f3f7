/** Before a drain or a shutdown, a node hands its replicas, address, primaries and volumes over to other nodes. */
import { HAND_OVER, type Node, type PersistentVolume } from "@trireme/api";
import { maxLossOf } from "./max-loss.ts";
import { nodesOfVolume } from "./replacement.ts";

/** `Copied` follows in a shutdown, once the volumes that have stayed have a copy with all their writes. */
export type HandOverPhase = "Requested" | "Moving" | "Finished" | "Copied";

export function handOverOf({ metadata }: Node): HandOverPhase | undefined {
  return metadata.annotations?.[HAND_OVER] as HandOverPhase | undefined;
}

export const isHandingOver = (node: Node): boolean => handOverOf(node) === "Requested" || handOverOf(node) === "Moving";

/** Returns the patch that sets or removes the phase. With `observed`, it fails if the Node has changed since. */
export function handOverPatch(phase: HandOverPhase | null, observed?: Node) {
  const precondition = observed && { resourceVersion: observed.metadata.resourceVersion };
  return { type: "merge", body: { metadata: { ...precondition, annotations: { [HAND_OVER]: phase } } } } as const;
}

/** Whether the node has a volume with `max_loss`, or is about to receive one. */
export function hasProtectedVolume(node: string, volumes: readonly PersistentVolume[]): boolean {
  return volumes.some((volume) => maxLossOf(volume) !== undefined && nodesOfVolume(volume).includes(node));
}
