/** A client asks to cancel a request, and its controller decides. So a cancellation cannot race with a step. */
import { CANCEL, type KubeObject } from "@trireme/api";

/** Identifies one spec of one object, so that the annotation has no effect on a later request. */
const requestOf = ({ metadata }: KubeObject): string => `${metadata.uid}/${metadata.generation ?? 0}`;

export function cancelPatch(request: KubeObject) {
  return { type: "merge", body: { metadata: { annotations: { [CANCEL]: requestOf(request) } } } } as const;
}

export function isCancelRequested(request: KubeObject): boolean {
  return request.metadata.annotations?.[CANCEL] === requestOf(request);
}
