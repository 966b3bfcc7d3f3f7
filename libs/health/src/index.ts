/** The verdict on health: how the controller decides it, and how clients show it. */
export { type Certificate, CLUSTER_NAMESPACE, type HealthFacts, type Probed, type Route } from "./facts.ts";
export { HELM_RELEASE, applicationNameOf, applicationsOf } from "./grouping.ts";
export { isGoodStatus } from "./routes.ts";
export { type Memory, decideReport } from "./report.ts";
export {
  NO_LEADER,
  type Problem,
  type Verdict,
  hasBackupAlert,
  sentenceOf,
  unknownVerdict,
  verdictOf,
} from "./verdict.ts";
