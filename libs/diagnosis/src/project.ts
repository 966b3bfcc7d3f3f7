import { type KubeObject, type Project, controllerOf, isConditionTrue } from "@trireme/api";
import { PART_OF_LABEL } from "@trireme/contracts";
import { type Diagnosis, problem } from "./diagnosis.ts";
import type { Facts } from "./facts.ts";
import { sh } from "./fixes.ts";

/** Describes the latest release. The causes are the workloads that do not work now, as `explain` describes them. */
export function diagnoseProject(facts: Facts, project: Project, explain: (one: KubeObject) => Diagnosis): Diagnosis {
  const { metadata, status = {} } = project;
  const { deployments = [], statefulSets = [], daemonSets = [], jobs = [] } = facts;
  const causes = [...deployments, ...statefulSets, ...daemonSets, ...jobs]
    .filter((one) => one.metadata.labels?.[PART_OF_LABEL] === metadata.name && controllerOf(one) === undefined)
    .map(explain)
    .filter(({ healthy }) => !healthy);
  if (status.observedGeneration !== metadata.generation) {
    const fixes = [{ description: "If this lasts, check the servers", command: "tri status" }];
    return problem(project, "has a request that its controller has not accepted yet", { causes, fixes });
  }
  const { phase, message = "", problems = [] } = status;
  const details = problems.flatMap((one) => `${one.message}${one.fix ? `\nfix: ${one.fix}` : ""}`.split("\n"));
  if (!isConditionTrue(status, "Finished"))
    return problem(project, `has a request in progress: ${message || phase}`, { causes, details });
  if (phase === "Suspended" || phase === "Removed")
    return problem(project, `is ${phase.toLowerCase()}: ${message}`, { healthy: causes.length === 0, causes });
  if (phase !== "Succeeded" && phase !== "Recovered") {
    const fixes = [{ description: "List its revisions", command: sh`tri rollback ${metadata.name} --history` }];
    return problem(project, `has a failed release: ${message}`, { causes, details, fixes });
  }
  if (causes.length > 0) return problem(project, "is released, but some of its services do not work", { causes });
  return problem(project, `is released: ${message}`, { healthy: true });
}
