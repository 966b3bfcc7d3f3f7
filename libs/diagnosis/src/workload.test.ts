import { type CronJob, type Deployment, JOB_DEFINITION, RESTARTED_AT } from "@trireme/api";
import { COMPOSE_MANAGER } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { Facts } from "./facts.ts";
import { diagnoseCronJob, diagnoseDeployment } from "./workload.ts";

const REVISION = "deployment.kubernetes.io/revision";

function object(kind: string, name: string, owner: string, revision: string, spec: object) {
  const ownerReferences = [{ uid: owner, controller: true }];
  return {
    kind,
    metadata: { name, namespace: "shop", uid: name, ownerReferences, annotations: { [REVISION]: revision } },
    spec,
  };
}

const specOf = (image: string) => ({ containers: [{ name: "app", image }] });
const runs = (image: string) => ({ template: { spec: specOf(image) } });
const podOf = (set: string) => object("Pod", `${set}-pod`, set, "", specOf(set));

/** Returns the causes during a rollback with the strategy Recreate: the old set still has the Deployment's revision. */
function causesWith(...pods: object[]): string[] {
  const deployment = object("Deployment", "web", "", "2", runs("wanted")) as unknown as Deployment;
  const replicaSets = [
    object("ReplicaSet", "old", "web", "2", runs("old")),
    object("ReplicaSet", "wanted", "web", "1", runs("wanted")),
  ];
  return diagnoseDeployment({ now: 0, replicaSets, pods } as unknown as Facts, deployment).causes.map(
    (cause) => cause.object,
  );
}

it("explains a Deployment by the pods of its template", () => {
  expect(causesWith(podOf("old"), podOf("wanted"))).toEqual(["pod/wanted-pod"]);
});

it("names the old pod that delays the new ones", () => {
  const pod = podOf("old");
  const metadata = { ...pod.metadata, deletionTimestamp: "1970-01-01T00:00:00Z" };
  expect(causesWith({ ...pod, metadata })).toEqual(["pod/old-pod"]);
});

it.each([
  ["a new version", runs("new"), ["tri rollback shop"]],
  ["a restart", { template: { metadata: { annotations: { [RESTARTED_AT]: "now" } }, spec: specOf("old") } }, []],
])("offers the rollback of a project only if it undoes %s", (_, spec, commands) => {
  const { metadata } = object("Deployment", "web", "", "2", spec);
  const managedFields = [{ manager: COMPOSE_MANAGER }];
  const deployment = { metadata: { ...metadata, managedFields }, spec } as unknown as Deployment;
  const replicaSets = [
    { ...object("ReplicaSet", "old", "web", "1", runs("old")), status: { readyReplicas: 1 } },
    object("ReplicaSet", "new", "web", "2", spec),
  ];
  const facts = { now: 0, replicaSets, pods: [podOf("new")] } as unknown as Facts;
  expect(diagnoseDeployment(facts, deployment).fixes.map(({ command }) => command)).toEqual(commands);
});

it.each([
  [[], true, "is scheduled; next run 1970-01-01 03:00 UTC"],
  [["Failed", "Complete"], true, "is scheduled, and its last run has completed; next run 1970-01-01 03:00 UTC"],
  [["Complete", "Failed"], false, "is scheduled, and its last run has failed: no; next run 1970-01-01 03:00 UTC"],
])("explains a schedule after the runs %j", (ends, healthy, message) => {
  const cronJob = object("CronJob", "report", "", "", { schedule: "0 3 * * *", jobTemplate: { spec: runs("a") } });
  const jobs = ends.map((type, index) => {
    const { metadata, spec } = object("Job", `report-${index}`, "report", "", runs("a"));
    const status = { conditions: [{ type, status: "True", message: "no" }] };
    return { metadata: { ...metadata, creationTimestamp: `2026-01-0${index + 1}T03:00:00Z` }, spec, status };
  });
  const facts = { now: 0, jobs: jobs.toReversed() } as unknown as Facts;
  expect(diagnoseCronJob(facts, cronJob as unknown as CronJob)).toMatchObject({ healthy, message });
});

it.each([
  ["BackoffLimitExceeded", {}, "has failed"],
  ["DeadlineExceeded", { activeDeadlineSeconds: 0 }, "was stopped for a newer version"],
])("names no Job when the run of a compose service ends with %s", (reason, change, text) => {
  const cronJob = object("CronJob", "report", "", "", { schedule: "0 3 * * *", jobTemplate: { spec: runs("a") } });
  Object.assign(cronJob.metadata, { annotations: { [JOB_DEFINITION]: "1" } });
  const status = { conditions: [{ type: "Failed", status: "True", reason, message: "Job has ended" }] };
  const jobs = [{ ...object("Job", "report-1", "report", "", { ...runs("a"), ...change }), status }];
  const { message } = diagnoseCronJob({ now: 0, jobs } as unknown as Facts, cronJob as unknown as CronJob);
  expect(message).toContain(`its last run ${text};`);
});
