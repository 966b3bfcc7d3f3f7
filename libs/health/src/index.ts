/** The verdict on health: how the controller decides it, and how clients show it. */
export { laterChange, pastRestarts } from "./changes/later-changes.ts";
export { EVIDENCE_TYPES, starvedCpu, statusFindings } from "./evidence.ts";
export {
  type Certificate,
  type ServedHost,
  CLUSTER_NAMESPACE,
  type Evidence,
  type HealthFacts,
  type Load,
  type Probed,
  type Route,
  type RouteFault,
  type ServerSample,
} from "./facts.ts";
export { HELM_RELEASE, applicationNameOf, applicationsOf } from "./grouping.ts";
export { releaseKeyOf } from "./probation.ts";
export { suspectRelease } from "./release.ts";
export { type Memory, decideReport } from "./report.ts";
export { NO_CONTROLLERS, type Outage, isOfControlPlane, lostMajority, rejectedWrites, serverOf } from "./servers.ts";
export * from "./site.ts";
export {
  NO_LEADER,
  type Problem,
  type Verdict,
  hasBackupAlert,
  isSecondServer,
  outageVerdict,
  safeguardWarnings,
  sentenceOf,
  summaryWithProject,
  unknownVerdict,
  verdictOf,
} from "./verdict.ts";
