/** Explains why an object does not work, and how to fix it. Callers read the facts with {@link gatherFacts}. */
export { type Shortfall, hasStandbyAmong, shortfallOf } from "./database.ts";
export { diagnose } from "./diagnose.ts";
export type { Diagnosis, Fix } from "./diagnosis.ts";
export { gatherFacts } from "./facts.ts";
export {
  creationFailure,
  isPullFailure,
  mentionsFullNode,
  messageInFile,
  probeFailure,
  runtimeFailure,
  schedulingCause,
  schedulingFailure,
  withoutRuntimePrefix,
} from "./foreign-text.ts";
export { type Loss, type LossFacts, describeLosses, gatherLossFacts, lossesOf } from "./loss.ts";
export { isVolumeFailing } from "./mount.ts";
export { nodesToCheck, withNetwork } from "./network.ts";
export { autoscalerId, isOverloaded, overloadId } from "./overload.ts";
export { UPLOADS_GUIDE, describeLackOfRoom, lackOfRoom } from "./room.ts";
export { type PodReason, type PodState, classifyPod, deadlinesAt, exitsOnPurpose } from "./pod-state.ts";
export { argumentFor, inScopeOf, sh } from "./fixes.ts";
