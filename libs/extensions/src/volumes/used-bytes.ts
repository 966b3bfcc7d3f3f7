import type { KubeObject } from "@trireme/api";

/** PV annotation: the disk space that the volume's node has last measured, within a few percent. */
export const USED_BYTES = "trireme.dev/used-bytes";

export function usedBytesOf({ metadata }: KubeObject): number | undefined {
  const text = metadata.annotations?.[USED_BYTES] ?? "";
  return /^\d{1,16}$/.test(text) ? Number(text) : undefined;
}
