import type { PersistentVolume, PersistentVolumeClaim } from "@trireme/api";
import { rfc3339 } from "../metadata.ts";
import type { Strategy } from "./strategy.ts";

export const persistentVolumeClaims: Strategy<PersistentVolumeClaim> = {
  prepareForCreate: (claim) => ({ ...claim, status: { phase: "Pending" } }),
};

export const persistentVolumes: Strategy<PersistentVolume> = {
  prepareForCreate: (volume, nowMs) => ({
    ...volume,
    status: { phase: "Pending", lastPhaseTransitionTime: rfc3339(nowMs) },
  }),
  prepareForUpdate(volume, { status: before }, nowMs) {
    const { status } = volume;
    const given = status?.lastPhaseTransitionTime ?? before?.lastPhaseTransitionTime;
    const isStale = status?.phase !== before?.phase && given === before?.lastPhaseTransitionTime;
    const lastPhaseTransitionTime = isStale ? rfc3339(nowMs) : given;
    return lastPhaseTransitionTime ? { ...volume, status: { ...status, lastPhaseTransitionTime } } : volume;
  },
};
