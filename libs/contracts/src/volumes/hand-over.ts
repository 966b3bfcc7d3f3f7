/** Before a drain or a shutdown, a node hands its volumes with `max_loss` over to other nodes. */
import { HAND_OVER, type Node, type PersistentVolume } from "@trireme/api";
import { maxLossOf } from "./max-loss.ts";
import { nodesOfVolume } from "./replacement.ts";

export type HandOverPhase = "Requested" | "Moving" | "Finished";

export function handOverOf({ metadata }: Node): HandOverPhase | undefined {
  return metadata.annotations?.[HAND_OVER] as HandOverPhase | undefined;
}

/** Returns the patch that sets or removes the phase. With `observed`, it fails if the Node has changed since. */
export function handOverPatch(phase: HandOverPhase | null, observed?: Node) {
  const precondition = observed && { resourceVersion: observed.metadata.resourceVersion };
  return { type: "merge", body: { metadata: { ...precondition, annotations: { [HAND_OVER]: phase } } } } as const;
}

/** Whether the node has a volume with `max_loss`, or is about to receive one. */
export function needsHandOver(node: string, volumes: readonly PersistentVolume[]): boolean {
  return volumes.some((volume) => maxLossOf(volume) !== undefined && nodesOfVolume(volume).includes(node));
}
