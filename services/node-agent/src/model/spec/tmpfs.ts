import { type Pod, TMPFS_OPTIONS } from "@trireme/api";

/** Returns the options of a volume in memory. Tenants write them, so all but restrictions and owners are ignored. */
export function tmpfsOptions({ metadata, spec }: Pod, volume: string) {
  const isInMemory = spec.volumes?.find(({ name }) => name === volume)?.emptyDir?.medium === "Memory";
  const words = (isInMemory && metadata.annotations?.[TMPFS_OPTIONS + volume]?.split(",")) || [];
  const numberOf = (pattern: RegExp, radix: number): number | undefined =>
    words.flatMap((word) => pattern.exec(word)?.[1] ?? []).map((text) => Number.parseInt(text, radix))[0];
  return {
    flags: ["noexec", "nosuid", "nodev"].filter((flag) => words.includes(flag)),
    mode: numberOf(/^mode=0*([0-7]{1,4})$/, 8),
    uid: numberOf(/^uid=(\d{1,9})$/, 10),
    gid: numberOf(/^gid=(\d{1,9})$/, 10),
  };
}
