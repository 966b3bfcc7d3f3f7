import { type KubeObject, USED_BYTES } from "@trireme/api";

export function usedBytesOf({ metadata }: KubeObject): number | undefined {
  const text = metadata.annotations?.[USED_BYTES] ?? "";
  return /^\d{1,16}$/.test(text) ? Number(text) : undefined;
}
