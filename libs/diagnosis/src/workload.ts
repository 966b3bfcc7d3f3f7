import {
  type CronJob,
  type DaemonSet,
  type Deployment,
  type Job,
  type KubeObject,
  RESTARTED_AT,
  type StatefulSet,
  findCondition,
  isConditionTrue,
  templatesEqual,
} from "@trireme/api";
import {
  describeNextRun,
  isComposeService,
  isPodCompleted,
  isReleased,
  isStopped,
  isSuperseded,
  replicatedClaimOf,
} from "@trireme/contracts";
import { diagnoseDatabase } from "./database.ts";
import { type Diagnosis, healthy, problem, referenceTo } from "./diagnosis.ts";
import { type Facts, lastWarning, ownedBy } from "./facts.ts";
import { complete, fixIn, fixesForFailure, sh } from "./fixes.ts";
import { creationFailure } from "./foreign-text.ts";
import { diagnosePods } from "./pod.ts";

interface Counts {
  readonly wanted: number;
  readonly ready: number;
  readonly updated: number;
  readonly total: number;
}

export function diagnoseDeployment(facts: Facts, deployment: Deployment): Diagnosis {
  const { spec, status, metadata } = deployment;
  const { readyReplicas: ready = 0, updatedReplicas: updated = 0, replicas: total = 0 } = status ?? {};
  const counts = { wanted: spec.replicas ?? 1, ready, updated, total };
  if (spec.paused) {
    const fixes = [complete(fixIn(deployment, "Resume it", sh`tri rollout resume ${referenceTo(deployment)}`))];
    return problem(deployment, `is paused, with ${updated} of ${counts.wanted} pods up to date`, { fixes });
  }
  const sets = ownedBy(facts.replicaSets, deployment);
  // Not by revision: with the strategy Recreate, the old set has the highest one until its pods are gone.
  const newest = sets.find((set) => templatesEqual(set.spec.template, spec.template));
  const diagnosis = diagnoseReplicas(facts, deployment, newest ?? deployment, counts);
  if (diagnosis.healthy) return diagnosis;
  const old = sets.filter((set) => set !== newest);
  if (diagnosis.causes.length === 0) {
    // Recreate starts no pod until the old ones have terminated.
    const leaving = old.flatMap((set) => ownedBy(facts.pods, set)).filter((pod) => pod.metadata.deletionTimestamp);
    return { ...diagnosis, causes: diagnosePods(facts, leaving) };
  }
  const serving = old.find((set) => (set.status?.readyReplicas ?? 0) > 0);
  if (serving === undefined) return diagnosis;
  const restartedAt = spec.template.metadata?.annotations?.[RESTARTED_AT];
  // A restart adds no revision, so a rollback of the project would undo the release before it.
  if (isReleased(deployment) && restartedAt !== serving.spec.template?.metadata?.annotations?.[RESTARTED_AT])
    return { ...diagnosis, details: ["the pods from before the restart are still serving"] };
  const description = "Or return to the previous version";
  const undo = isReleased(deployment)
    ? { description, command: sh`tri rollback ${metadata.namespace!}` }
    : fixIn(deployment, description, sh`tri rollout undo ${referenceTo(deployment)}`);
  return { ...diagnosis, details: ["the previous version is still serving"], fixes: [complete(undo)] };
}

/** Also handles ReplicaSets and ReplicationControllers, which have the same fields but no rollouts. */
export function diagnoseStatefulSet(facts: Facts, set: StatefulSet): Diagnosis {
  const { readyReplicas: ready = 0, replicas: total = 0, updatedReplicas = 0 } = set.status ?? {};
  const { type, rollingUpdate } = set.spec.updateStrategy ?? {};
  // The status does not count terminating pods as updated.
  const leaving = ownedBy(facts.pods, set).filter(
    ({ metadata }) =>
      metadata.deletionTimestamp && metadata.labels?.["controller-revision-hash"] === set.status?.updateRevision,
  );
  const current = updatedReplicas + leaving.length + (rollingUpdate?.partition ?? 0);
  const updated = type === "RollingUpdate" ? Math.min(total, current) : total;
  const wanted = set.spec.replicas ?? 1;
  const replicas = diagnoseReplicas(facts, set, set, { wanted, ready, updated, total });
  const isDatabase = set.kind === "StatefulSet" && replicatedClaimOf(set) !== undefined && wanted > 0;
  return isDatabase && facts.pods ? diagnoseDatabase(facts, set, replicas) : replicas;
}

export function diagnoseDaemonSet(facts: Facts, set: DaemonSet): Diagnosis {
  const { desiredNumberScheduled: wanted = 0, numberReady: ready = 0 } = set.status ?? {};
  const { currentNumberScheduled: total = 0, updatedNumberScheduled: updated = 0 } = set.status ?? {};
  if (wanted > 0) return diagnoseReplicas(facts, set, set, { wanted, ready, updated, total });
  const fixes = [{ description: "Compare them with the nodes", command: "tri describe nodes" }];
  return problem(set, "has no pods: no node matches its node selector, affinity and tolerations", { fixes });
}

/** Explains a schedule by its latest run. */
export function diagnoseCronJob(facts: Facts, cronJob: CronJob): Diagnosis {
  if (cronJob.spec.suspend) return healthy(cronJob, isStopped(cronJob) ? "is stopped" : "is suspended");
  const startOf = ({ metadata }: Job): string => metadata.creationTimestamp ?? "";
  const runs = ownedBy(facts.jobs, cronJob).toSorted((a, b) => startOf(a).localeCompare(startOf(b)));
  const latest = runs.length === 0 ? undefined : diagnoseJob(facts, { ...runs.at(-1)!, kind: "Job" }, cronJob);
  const next = describeNextRun(cronJob, facts.now);
  if (latest === undefined) return healthy(cronJob, `is scheduled; ${next}`);
  const { causes, healthy: isHealthy, message } = latest;
  return problem(cronJob, `is scheduled, and its last run ${message}; ${next}`, { causes, healthy: isHealthy });
}

/** `service` is the CronJob of a scheduled run. */
export function diagnoseJob(facts: Facts, job: Job, service: KubeObject = job): Diagnosis {
  if (isConditionTrue(job.status, "Complete")) return healthy(job, "has completed");
  if (isStopped(job)) return healthy(job, "is stopped");
  if (job.spec.suspend) {
    const command = sh`kubectl patch ${referenceTo(job)} -p ${{ spec: { suspend: false } }}`;
    return problem(job, "is suspended", { fixes: [fixIn(job, "Resume it", command)] });
  }
  const causes = podProblems(facts, job, job, 1);
  const failed = findCondition(job.status, "Failed");
  if (failed?.status === "True") {
    if (isSuperseded(job) && isComposeService(service)) return problem(job, "was stopped for a newer version");
    const isOfAttempts = failed.reason === "BackoffLimitExceeded" && isComposeService(service);
    return problem(job, isOfAttempts ? "has failed" : `has failed: ${failed.message}`, { causes });
  }
  return causes.length > 0 ? problem(job, "has not completed", { causes }) : healthy(job, "is running");
}

/** `owner` is the object that creates the workload's up-to-date pods. */
function diagnoseReplicas(facts: Facts, workload: KubeObject, owner: KubeObject, counts: Counts): Diagnosis {
  const { wanted, ready, updated, total } = counts;
  const causes = podProblems(facts, workload, owner, wanted);
  if (updated < total) {
    return problem(workload, `has not finished its rollout: ${total - updated} of ${total} pods are old`, { causes });
  }
  if (wanted > 0 && ownedBy(facts.pods, owner).filter(isPodCompleted).length === wanted)
    return healthy(workload, "has completed");
  if (wanted === 0 && total === 0) return healthy(workload, "is stopped: it has 0 replicas");
  const message = `has ${ready} of ${wanted} pods ready`;
  if (ready < wanted) return problem(workload, message, { causes });
  return causes.length === 0
    ? healthy(workload, message)
    : problem(workload, `${message}, but is unstable`, { causes });
}

function podProblems(facts: Facts, workload: KubeObject, owner: KubeObject, wanted: number): Diagnosis[] {
  const all = ownedBy(facts.pods, owner);
  // Ignore failed pods that have been replaced.
  const active = all.filter(({ status }) => status?.phase !== "Failed");
  if (active.length >= wanted) return diagnosePods(facts, active);
  const refusal = lastWarning(facts, owner, /^FailedCreate/)?.replace("Error creating: ", "");
  if (refusal === undefined) return diagnosePods(facts, all);
  const edit = isComposeService(workload)
    ? { description: "Correct the service in the compose file", command: "tri apply" }
    : fixIn(workload, "Correct the pod template", sh`kubectl edit ${referenceTo(workload)}`);
  const [fix = edit] = fixesForFailure(owner, creationFailure(refusal));
  return [
    problem(owner, "cannot create pods", { reason: "CannotCreatePods", details: [refusal], fixes: [fix] }),
    ...diagnosePods(facts, all),
  ];
}
