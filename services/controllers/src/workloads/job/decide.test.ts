import type { Job, JobSpec, JobStatus, Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { decideJob } from "./decide.ts";
import { INDEX_KEY, formatIndexes, parseIndexes } from "./indexes.ts";
import { TRACKING_FINALIZER } from "./tracking.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");
const LABELS = { "batch.kubernetes.io/controller-uid": "job-1" };

function job(spec: Partial<JobSpec> = {}, status: JobStatus = {}): Job {
  return {
    metadata: { name: "work", namespace: "default", uid: "job-1" },
    spec: {
      parallelism: 1,
      completions: 1,
      backoffLimit: 2,
      selector: { matchLabels: LABELS },
      template: { metadata: { labels: LABELS }, spec: { restartPolicy: "Never", containers: [{ name: "c" }] } },
      ...spec,
    },
    status,
  };
}

interface Shape {
  ago?: number;
  deleting?: boolean;
  index?: number;
  restarts?: number;
}

function pod(name: string, phase: string, { ago = 0, deleting = false, index, restarts = 0 }: Shape = {}): Pod {
  const finishedAt = new Date(NOW - ago * 1000).toISOString();
  const state =
    phase === "Succeeded" || phase === "Failed" ? { state: { terminated: { exitCode: 0, finishedAt } } } : {};
  return {
    metadata: {
      name,
      namespace: "default",
      uid: `uid-${name}`,
      labels: LABELS,
      finalizers: "state" in state ? [] : [TRACKING_FINALIZER],
      ...(index === undefined ? {} : { annotations: { [INDEX_KEY]: String(index) } }),
      ownerReferences: [{ apiVersion: "batch/v1", kind: "Job", name: "work", uid: "job-1", controller: true }],
      ...(deleting ? { deletionTimestamp: "2026-11-22T10:00:00Z" } : {}),
    },
    spec: { containers: [] },
    status: {
      phase,
      containerStatuses: [{ name: "c", ready: false, restartCount: restarts, image: "", imageID: "", ...state }],
    },
  };
}

const decide = (of: Job, pods: Pod[] = [], now = NOW) =>
  decideJob({ job: of, pods, isLost: () => false, cutoff: (ms) => now - ms }, now);
const created = (of: Job, pods: Pod[] = []): number =>
  decide(of, pods).actions.filter(({ type }) => type === "create").length;
const conditionsOf = ({ status }: { status: JobStatus }): string[] =>
  (status.conditions ?? []).map((one) => `${one.type}=${one.status} ${one.reason}`);

describe("a Job", () => {
  it("runs as many pods as parallelism allows and completions require", () => {
    expect(created(job())).toBe(1);
    expect(created(job({ parallelism: 3, completions: 5 }))).toBe(3);
    const two = [pod("a", "Succeeded"), pod("b", "Succeeded")];
    expect(created(job({ parallelism: 3, completions: 4 }), [...two, pod("c", "Running")])).toBe(1);
    expect(created(job({ parallelism: 0 }))).toBe(0);
  });

  it("adopts a matching orphan, and releases a pod that no longer matches", () => {
    const selecting = job({ selector: { matchLabels: LABELS } });
    const orphan = pod("a", "Running");
    delete orphan.metadata.ownerReferences;
    expect(decide(selecting, [orphan]).actions).toEqual([{ type: "adopt", pod: orphan }]);
    const relabelled = pod("a", "Running");
    relabelled.metadata.labels = { app: "other" };
    expect(decide(selecting, [relabelled]).actions).toMatchObject([{ type: "release", pod: relabelled }]);
  });

  it("deletes surplus pods after parallelism was reduced", () => {
    const { actions } = decide(job({ parallelism: 1, completions: 5 }), [pod("a", "Running"), pod("b", "Pending")]);
    expect(actions).toMatchObject([{ type: "untrack" }, { type: "delete", pod: { metadata: { name: "b" } } }]);
  });

  it.each<JobStatus>([{ startTime: "2026-11-22T09:00:00Z" }, {}])(
    "keeps its start time during deletion: %j",
    (status) => {
      const deleted = job({}, status);
      deleted.metadata.deletionTimestamp = "2026-11-22T10:00:00Z";
      expect(decide(deleted).status.startTime).toBe(status.startTime);
    },
  );

  it("is complete once enough pods have succeeded", () => {
    const done = decide(job(), [pod("a", "Succeeded")]);
    expect(conditionsOf(done)).toEqual([
      "SuccessCriteriaMet=True CompletionsReached",
      "Complete=True CompletionsReached",
    ]);
    expect(done.status).toMatchObject({ succeeded: 1, completionTime: "2026-11-22T10:00:00Z" });
    expect(done.actions).toEqual([]);
    expect(decide({ ...job(), status: done.status }, [pod("a", "Succeeded")], NOW + 1e6).status).toEqual(done.status);
  });

  it("without completions is a work queue: complete once one pod has succeeded and all have finished", () => {
    const { completions: _, ...spec } = job({ parallelism: 2 }).spec;
    const queue = { ...job(), spec };
    expect(created(queue)).toBe(2);
    expect(decide(queue, [pod("a", "Succeeded"), pod("b", "Running")]).actions).toEqual([]);
    expect(conditionsOf(decide(queue, [pod("a", "Succeeded"), pod("b", "Failed")]))).toContain(
      "Complete=True CompletionsReached",
    );
  });

  it("backs off after failures, and fails beyond the backoff limit", () => {
    expect(decide(job(), [pod("a", "Failed", { ago: 4 })])).toMatchObject({ actions: [], requeueAfterMs: 6_000 });
    expect(created(job(), [pod("a", "Failed", { ago: 11 })])).toBe(1);
    const two = [pod("a", "Failed", { ago: 40 }), pod("b", "Failed", { ago: 5 })];
    expect(decide(job(), two)).toMatchObject({ actions: [], requeueAfterMs: 15_000 });
    const failed = decide(job(), [...two, pod("c", "Failed")]);
    expect(conditionsOf(failed)).toEqual([
      "FailureTarget=True BackoffLimitExceeded",
      "Failed=True BackoffLimitExceeded",
    ]);
    expect(failed.status.failed).toBe(3);
  });

  it("counts container restarts towards the backoff limit", () => {
    const template = { spec: { restartPolicy: "OnFailure", containers: [{ name: "c" }] } };
    expect(conditionsOf(decide(job({ template }), [pod("a", "Running", { restarts: 1 })]))).toEqual([]);
    const failing = decide(job({ template }), [pod("a", "Running", { restarts: 2 })]);
    expect(conditionsOf(failing)).toEqual(["FailureTarget=True BackoffLimitExceeded"]);
    expect(failing.actions).toEqual([]);
    expect(decide(job({ template }, failing.status), [pod("a", "Running")]).actions).toMatchObject([
      { type: "delete" },
    ]);
    const going = [pod("a", "Running", { restarts: 2, deleting: true })];
    const status = failing.status;
    expect(conditionsOf(decide({ ...job({ template }), status }, going))).toHaveLength(1);
    expect(conditionsOf(decide({ ...job({ template }), status }, []))).toContain("Failed=True BackoffLimitExceeded");
  });

  it("fails at its deadline, and requeues for it", () => {
    const status = { startTime: "2026-11-22T09:59:50Z" };
    expect(decide(job({ activeDeadlineSeconds: 15 }, status), [pod("a", "Running")]).requeueAfterMs).toBe(5_000);
    const late = decide(job({ activeDeadlineSeconds: 10 }, status), [pod("a", "Running")]);
    expect(conditionsOf(late)).toEqual(["FailureTarget=True DeadlineExceeded"]);
    expect(conditionsOf(decide(job({ activeDeadlineSeconds: 2n ** 63n - 1n }, status)))).toEqual([]);
  });

  it("deletes its pods while suspended and restarts afterwards", () => {
    const paused = decide(job({ suspend: true }, { startTime: "2026-11-22T09:00:00Z" }), [pod("a", "Running")]);
    expect(paused.actions).toMatchObject([{ type: "untrack" }, { type: "delete" }]);
    expect(conditionsOf(paused)).toEqual(["Suspended=True JobSuspended"]);
    expect(paused.status.startTime).toBeUndefined();
    const resumed = decide({ ...job(), status: paused.status });
    expect(conditionsOf(resumed)).toEqual(["Suspended=False JobResumed"]);
    expect(resumed.status.startTime).toBe("2026-11-22T10:00:00Z");
  });

  it("is deleted after ttlSecondsAfterFinished", () => {
    const { status } = decide(job(), [pod("a", "Succeeded")]);
    const finished = job({ ttlSecondsAfterFinished: 30 }, status);
    expect(decide(finished, [], NOW + 10_000)).toMatchObject({ actions: [], requeueAfterMs: 20_000 });
    expect(decide(finished, [], NOW + 30_000).actions).toEqual([{ type: "expire" }]);
  });

  it("keeps its counts after pods were deleted", () => {
    const { status } = decide(job({ completions: 3 }), [pod("a", "Succeeded"), pod("b", "Failed")]);
    expect(decide(job({ completions: 3 }, status)).status).toMatchObject({ succeeded: 1, failed: 1 });
  });

  it("that is indexed creates each index that neither succeeded nor runs", () => {
    const spec: Partial<JobSpec> = { completionMode: "Indexed", completions: 5, parallelism: 3 };
    const pods = [
      pod("a", "Succeeded", { index: 0 }),
      pod("b", "Running", { index: 2 }),
      pod("c", "Failed", { index: 1, ago: 60 }),
    ];
    const { actions, status } = decide(job(spec), pods);
    expect(actions).toEqual([
      { type: "create", index: 1 },
      { type: "create", index: 3 },
    ]);
    expect(status).toMatchObject({ completedIndexes: "0", succeeded: 1 });
    expect(decide(job(spec, { completedIndexes: "0-4" })).status.succeeded).toBe(5);
  });

  it("managed by another controller still expires", () => {
    const { status } = decide(job(), [pod("a", "Succeeded")]);
    const external = job({ managedBy: "example.com/queue", ttlSecondsAfterFinished: 0 }, status);
    expect(decide(external).actions).toEqual([{ type: "expire" }]);
  });

  it("that is indexed deletes duplicates and the indexes that a scale-down has removed", () => {
    const scaled = job({ completionMode: "Indexed", completions: 3, parallelism: 3 }, { completedIndexes: "4" });
    const pods = [
      pod("a", "Running", { index: 0 }),
      pod("b", "Pending", { index: 0 }),
      pod("c", "Running", { index: 3 }),
    ];
    const { actions, status } = decide(scaled, pods);
    expect(actions.flatMap((one) => (one.type === "delete" ? [one.pod.metadata.name] : []))).toEqual(["c", "b"]);
    expect(status.succeeded).toBeUndefined();
  });

  it("adds the finalizer to running pods that lack it", () => {
    const adopted = pod("a", "Running");
    delete adopted.metadata.finalizers;
    expect(decide(job(), [adopted]).actions).toEqual([{ type: "track", pod: adopted }]);
  });

  it("managed by another controller is ignored", () => {
    expect(decide(job({ managedBy: "example.com/queue" }))).toEqual({ actions: [], status: {} });
  });
});

it("formats and parses indexes", () => {
  expect(formatIndexes(new Set([7, 1, 2, 3, 5, 6]))).toBe("1-3,5-7");
  expect(formatIndexes(new Set([4, 5]))).toBe("4,5");
  expect([...parseIndexes("1-3,5-9999999999,x", 6)]).toEqual([1, 2, 3, 5]);
});

describe("the policies of a Job", () => {
  const failedWith = (name: string, exitCode: number, index?: number): Pod => {
    const one = pod(name, "Failed", { ago: 1e4, ...(index === undefined ? {} : { index }) });
    one.status!.containerStatuses![0]!.state!.terminated!.exitCode = exitCode;
    return one;
  };
  const rules = [
    { action: "FailJob", onExitCodes: { containerName: "c", operator: "In", values: [42] } },
    { action: "Ignore", onPodConditions: [{ type: "DisruptionTarget", status: "True" }] },
  ];

  it("fail it for an exit code, and ignore disrupted pods", () => {
    const strict = job({ backoffLimit: 0, podFailurePolicy: { rules } });
    expect(decide(strict, [failedWith("a", 42)]).status.conditions).toMatchObject([
      {
        type: "FailureTarget",
        reason: "PodFailurePolicy",
        message: "Container c for pod default/a failed with exit code 42 matching FailJob rule at index 0",
      },
      { type: "Failed" },
    ]);
    const evicted = failedWith("a", 137);
    evicted.status!.conditions = [{ type: "DisruptionTarget", status: "True" }];
    expect([created(strict, [evicted]), decide(strict, [evicted]).status.failed]).toEqual([1, undefined]);
    expect(conditionsOf(decide(strict, [failedWith("a", 1)]))[0]).toBe("FailureTarget=True BackoffLimitExceeded");
  });

  it("limit the failures of each index, which do not delay others", () => {
    const indexed = { completionMode: "Indexed", parallelism: 3, completions: 3, backoffLimitPerIndex: 1 } as const;
    const perIndex = job({ ...indexed, backoffLimit: 100 });
    const failures = [failedWith("a", 1, 0), failedWith("b", 1, 0), pod("c", "Failed", { index: 1 })];
    expect(decide(perIndex, failures)).toMatchObject({
      actions: [{ type: "create", index: 2 }],
      status: { failedIndexes: "0", failed: 3 },
      requeueAfterMs: 10_000,
    });
    const rest = [pod("d", "Succeeded", { index: 1 }), pod("e", "Succeeded", { index: 2 })];
    expect(conditionsOf(decide(perIndex, [...failures, ...rest])).at(-1)).toBe("Failed=True FailedIndexes");
    const limited = job({ ...indexed, backoffLimit: 100, maxFailedIndexes: 0 });
    expect(conditionsOf(decide(limited, failures))[0]).toBe("FailureTarget=True MaxFailedIndexesExceeded");
  });

  it("complete it early once enough indexes have succeeded", () => {
    const leader = { rules: [{ succeededIndexes: "0,2-3", succeededCount: 2 }] };
    const early = job({ completionMode: "Indexed", parallelism: 5, completions: 5, successPolicy: leader });
    const others = [pod("a", "Succeeded", { index: 1 }), pod("b", "Succeeded", { index: 2 })];
    expect(conditionsOf(decide(early, others))).toEqual([]);
    const decision = decide(early, [...others, pod("c", "Succeeded", { index: 0 }), pod("d", "Running", { index: 3 })]);
    expect(conditionsOf(decision)).toEqual(["SuccessCriteriaMet=True SuccessPolicy"]);
    const { actions } = decide({ ...early, status: decision.status }, [pod("d", "Running", { index: 3 })]);
    expect(actions).toMatchObject([{ type: "untrack" }, { type: "delete", pod: { metadata: { name: "d" } } }]);
    const done = decide({ ...early, status: decision.status }, others);
    expect(conditionsOf(done).at(-1)).toBe("Complete=True SuccessPolicy");
  });
});
