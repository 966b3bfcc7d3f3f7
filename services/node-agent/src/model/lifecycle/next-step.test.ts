import { COMPLETED, type Container, type Pod } from "@trireme/api";
import { ON_FAILURE, ON_SUCCESS, WARM_UP_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { restartOf } from "./crash-delay.ts";
import type { ContainerFact, PodFacts, SandboxFact } from "../facts.ts";
import { emptyRuntimePod } from "../facts.ts";
import type { Step } from "../step.ts";
import { pullPolicyOf } from "../containers.ts";
import { nextStep } from "./next-step.ts";

const NOW = 1_000_000;
const present = { state: "present", ref: "sha256:1" } as const;

function pod(spec: Partial<Pod["spec"]> = {}, metadata: Partial<Pod["metadata"]> = {}): Pod {
  return {
    metadata: { name: "p", namespace: "default", uid: "u", ...metadata },
    spec: { containers: [{ name: "c", image: "img:1" }], ...spec },
  };
}

function container(change: Partial<ContainerFact> = {}): ContainerFact {
  return {
    id: `${change.name ?? "c"}-${change.attempt ?? 0}`,
    name: "c",
    attempt: 0,
    sandboxId: "s0",
    state: "running",
    createdAt: NOW - 5000,
    startedAt: NOW - 5000,
    finishedAt: 0,
    exitCode: 0,
    reason: "",
    message: "",
    image: "img:1",
    imageRef: "sha256:1",
    crashStep: 0,
    ...change,
  };
}

const exited = (change: Partial<ContainerFact> = {}): ContainerFact =>
  container({ state: "exited", finishedAt: NOW, exitCode: 1, ...change });

const sandbox = (change: Partial<SandboxFact> = {}): SandboxFact => ({
  id: "s0",
  attempt: 0,
  ready: true,
  ip: "10.244.0.2",
  createdAt: NOW - 6000,
  ...change,
});

function facts(change: Partial<PodFacts> & { containers?: ContainerFact[]; sandboxes?: SandboxFact[] } = {}): PodFacts {
  const { containers = [], sandboxes = [sandbox()], ...rest } = change;
  return {
    pod: pod(),
    gone: false,
    runtime: { ...emptyRuntimePod("u", "default", "p"), sandboxes, containers },
    prepared: true,
    images: { "img:1": present },
    failures: {},
    probes: {},
    hooks: {},
    killing: {},
    drain: undefined,
    acceptedAt: NOW - 60_000,
    endingSince: 0,
    finalized: false,
    ended: undefined,
    endedAt: 0,
    ...rest,
  };
}

/** Formats a step with its most important fields. */
function format(step: Step): string {
  switch (step.type) {
    case "startContainer":
      return `start ${step.name}#${step.attempt} crash ${step.crashStep}`;
    case "createSandbox":
      return `sandbox#${step.attempt}`;
    case "kill":
      return `kill ${step.containers.map((c) => c.id).join()} ${step.graceSeconds}s`;
    case "wait":
      return Number.isFinite(step.until) ? `wait ${step.until - NOW}` : "wait";
    case "stopSandbox":
    case "removeSandbox":
    case "removeContainer":
      return `${step.type} ${step.id}`;
    case "end":
      return `end ${step.end.phase}${step.end.reason === undefined ? "" : ` ${step.end.reason}`}`;
    default:
      return step.type;
  }
}

const claimed = { volumes: [{ name: "v", persistentVolumeClaim: { claimName: "c" } }] };
const deleted = { deletionTimestamp: "t", deletionGracePeriodSeconds: 5 };
const withInit = pod({ initContainers: [{ name: "i", image: "img:1" }] });
const sidecar: Container = { name: "i", image: "img:1", restartPolicy: "Always" };
const withSidecars = pod({ restartPolicy: "Never", initContainers: [sidecar, { ...sidecar, name: "j" }] });
const terminated = { pod: withSidecars, ended: { phase: "Succeeded" }, endedAt: NOW } as const;
const evicted = { ended: { phase: "Failed" as const, reason: "Evicted" }, sandboxes: [sandbox({ ready: false })] };
const brief = pod({ activeDeadlineSeconds: 5 });
const expired = { pod: brief, ended: { phase: "Failed", reason: "DeadlineExceeded" }, endedAt: NOW } as const;
const withEphemeral = pod({
  initContainers: [{ name: "i", image: "img:1" }],
  ephemeralContainers: [{ name: "debug", image: "img:1" }],
});
const hook = { postStart: { exec: { command: ["true"] } } };
const withHook = pod({
  containers: [
    { name: "c", image: "img:1", lifecycle: hook },
    { name: "d", image: "img:1" },
  ],
});
const reported = {
  name: "c",
  containerID: "containerd://c-0",
  state: { running: {} },
  ready: true,
  restartCount: 0,
  image: "",
  imageID: "",
};

describe("nextStep", () => {
  it.each<[string, PodFacts, string]>([
    [
      "evicted: stops its containers within the node's grace period",
      facts({
        ended: { phase: "Failed", reason: "Evicted", graceSeconds: 1 },
        endedAt: NOW,
        containers: [container()],
      }),
      "kill c-0 1s",
    ],
    ["evicted: removes its containers", facts({ ...evicted, containers: [exited()] }), "removeSandbox s0"],
    ["evicted: removes its volumes", facts({ ...evicted, sandboxes: [] }), "discard"],
    ["evicted, without files", facts({ ...evicted, sandboxes: [], prepared: false }), "release"],
    ["another image, running", facts({ containers: [container({ image: "img:0" })] }), "kill c-0 30s"],
    [
      "another image of a sidecar, running",
      facts({
        pod: pod({ initContainers: [sidecar] }),
        containers: [container(), container({ name: "i", image: "x" })],
      }),
      "kill i-0 30s",
    ],
    [
      "another image of an init container, running",
      facts({ pod: withInit, containers: [container({ name: "i", image: "img:0" })] }),
      "wait",
    ],
    [
      "another image, stopped by the agent: starts whatever the policy",
      facts({
        pod: pod({ restartPolicy: "Never" }),
        containers: [exited({ image: "img:0" })],
        killing: { "c-0": NOW },
      }),
      "start c#1 crash 0",
    ],
    [
      "another image, exited by itself: the policy decides",
      facts({ pod: pod({ restartPolicy: "Never" }), containers: [exited({ image: "img:0" })] }),
      "end Failed",
    ],
    [
      "another image after crashes: no backoff",
      facts({ containers: [exited({ image: "img:0", crashStep: 3 })] }),
      "start c#1 crash 0",
    ],
    ["an unprepared pod", facts({ prepared: false }), "prepare"],
    ["no sandbox", facts({ sandboxes: [] }), "sandbox#0"],
    ["a dead sandbox", facts({ sandboxes: [sandbox({ ready: false })] }), "sandbox#1"],
    [
      "a dead sandbox with a running container",
      facts({ sandboxes: [sandbox({ ready: false })], containers: [container()] }),
      "kill c-0 30s",
    ],
    ["an unknown image", facts({ images: {} }), "pullImage"],
    ["an image that is being pulled", facts({ images: { "img:1": { state: "pulling" } } }), "wait"],
    [
      "a failed pull",
      facts({
        images: {
          "img:1": {
            state: "failed",
            reason: "ErrImagePull",
            message: "",
            failures: 1,
            failedAt: NOW - 9000,
            retryAt: NOW + 7,
          },
        },
      }),
      "wait 7",
    ],
    [
      "a failed pull after its backoff",
      facts({
        images: {
          "img:1": {
            state: "failed",
            reason: "ErrImagePull",
            message: "",
            failures: 1,
            failedAt: NOW - 9000,
            retryAt: NOW,
          },
        },
      }),
      "pullImage",
    ],
    [
      "a replaced sandbox stays while the image is looked up",
      facts({
        sandboxes: [sandbox({ id: "s1" }), sandbox({ ready: false })],
        images: { "img:1": { state: "pulling" } },
      }),
      "wait",
    ],
    ...[6000, 120_000].map((ageMs): [string, PodFacts, string] => [
      `the sandbox of a power cut, ${ageMs} ms after its replacement`,
      facts({
        sandboxes: [sandbox({ id: "s1", createdAt: NOW - ageMs }), sandbox({ ready: false })],
        containers: [container({ attempt: 1, sandboxId: "s1" }), exited({ reason: "Unknown" })],
      }),
      ageMs < 120_000 ? "wait 114000" : "removeSandbox s0",
    ]),
    ["a present image", facts(), "start c#0 crash 0"],
    ["created but not started", facts({ containers: [container({ state: "created" })] }), "start c#0 crash 0"],
    ["running", facts({ containers: [container()] }), "wait"],
    ["first crash: no backoff", facts({ containers: [exited()] }), "start c#1 crash 1"],
    ["second crash: backoff of 10 s", facts({ containers: [exited({ attempt: 1, crashStep: 1 })] }), "wait 10000"],
    [
      "second crash, 10 s ago",
      facts({ containers: [exited({ crashStep: 1, finishedAt: NOW - 10_000 })] }),
      "start c#1 crash 2",
    ],
    [
      "backoff of a failed step",
      facts({ failures: { c: { reason: "", message: "", failures: 1, retryAt: NOW + 200 } } }),
      "wait 200",
    ],
    ["Never, exit 1", facts({ pod: pod({ restartPolicy: "Never" }), containers: [exited()] }), "end Failed"],
    [
      "OnFailure, exit 0",
      facts({ pod: pod({ restartPolicy: "OnFailure" }), containers: [exited({ exitCode: 0 })] }),
      "end Succeeded",
    ],
    [
      "OnFailure, exit 1",
      facts({ pod: pod({ restartPolicy: "OnFailure" }), containers: [exited()] }),
      "start c#1 crash 1",
    ],
    [
      "terminated: releases its address",
      facts({ ended: { phase: "Failed" }, containers: [exited()] }),
      "stopSandbox s0",
    ],
    [
      "terminated, without sandbox",
      facts({ ended: { phase: "Failed" }, sandboxes: [sandbox({ ready: false })] }),
      "release",
    ],
    ["terminated and released", { ...facts({ ended: { phase: "Failed" }, sandboxes: [] }), released: true }, "wait"],
    [
      "liveness failed",
      facts({ containers: [container()], probes: { "c-0": { started: true, ready: true, failed: "liveness" } } }),
      "kill c-0 30s",
    ],
    [
      "liveness failed, kill in progress",
      facts({
        containers: [container()],
        killing: { "c-0": NOW },
        probes: { "c-0": { started: true, ready: true, failed: "liveness" } },
      }),
      "wait",
    ],
    ["init first", facts({ pod: withInit }), "start i#0 crash 0"],
    ["init running", facts({ pod: withInit, containers: [container({ name: "i" })] }), "wait"],
    ["init done", facts({ pod: withInit, containers: [exited({ name: "i", exitCode: 0 })] }), "start c#0 crash 0"],
    ["init failed", facts({ pod: withInit, containers: [exited({ name: "i" })] }), "start i#1 crash 1"],
    [
      "init failed, no restart",
      facts({
        pod: { ...withInit, spec: { ...withInit.spec, restartPolicy: "Never" } },
        containers: [exited({ name: "i" })],
      }),
      "end Failed",
    ],
    [
      "sidecar running",
      facts({ pod: pod({ initContainers: [sidecar] }), containers: [container({ name: "i" })] }),
      "start c#0 crash 0",
    ],
    [
      "sidecar exited",
      facts({ pod: pod({ initContainers: [sidecar] }), containers: [container(), exited({ name: "i", exitCode: 0 })] }),
      "start i#1 crash 1",
    ],
    [
      "sidecar before its startup probe succeeded",
      facts({
        pod: pod({ initContainers: [{ ...sidecar, startupProbe: {} }] }),
        containers: [container({ name: "i" })],
        probes: { "i-0": { started: false, ready: false } },
      }),
      "wait",
    ],
    [
      "sidecars start in order",
      facts({
        pod: pod({ initContainers: [sidecar, { ...sidecar, name: "j" }] }),
        containers: [container({ name: "i" })],
      }),
      "start j#0 crash 0",
    ],
    [
      "sidecar exited while an init container is running",
      facts({
        pod: pod({ initContainers: [sidecar, { name: "j", image: "img:1" }] }),
        containers: [container({ name: "j" }), exited({ name: "i", exitCode: 0 })],
      }),
      "start i#1 crash 1",
    ],
    [
      "containers completed, sidecar running",
      facts({ pod: withSidecars, containers: [container({ name: "i" }), exited({ exitCode: 0 })] }),
      "end Succeeded",
    ],
    [
      "terminated: stops the last sidecar first",
      facts({
        ...terminated,
        containers: [container({ name: "i" }), container({ name: "j" }), exited({ exitCode: 0 })],
      }),
      "kill j-0 30s",
    ],
    [
      "terminated: stops sidecars one by one",
      facts({ ...terminated, containers: [container({ name: "i" }), exited({ name: "j" }), exited({ exitCode: 0 })] }),
      "kill i-0 30s",
    ],
    [
      "terminated: minimum grace period of a sidecar",
      facts({ ...terminated, endedAt: NOW - 40_000, containers: [container({ name: "i" }), exited({ exitCode: 0 })] }),
      "kill i-0 2s",
    ],
    ["past its active deadline", facts({ pod: brief, containers: [container()] }), "end Failed DeadlineExceeded"],
    [
      "before its active deadline",
      facts({ pod: brief, acceptedAt: NOW - 1000, containers: [container()] }),
      "wait 4000",
    ],
    [
      "past its active deadline, without containers",
      facts({ pod: brief, prepared: false, sandboxes: [] }),
      "end Failed DeadlineExceeded",
    ],
    [
      "past its active deadline: stops all containers",
      facts({ ...expired, containers: [container()] }),
      "kill c-0 30s",
    ],
    ["running, before its postStart hook", facts({ pod: withHook, containers: [container()] }), "postStart"],
    [
      "postStart hook running",
      facts({ pod: withHook, containers: [container()], hooks: { "c-0": "running" } }),
      "wait",
    ],
    [
      "postStart hook done",
      facts({ pod: withHook, containers: [container()], hooks: { "c-0": "done" } }),
      "start d#0 crash 0",
    ],
    [
      "postStart hook failed",
      facts({ pod: withHook, containers: [container()], hooks: { "c-0": "failed" } }),
      "kill c-0 30s",
    ],
    [
      "postStart hook done before a restart of the agent",
      facts({ pod: { ...withHook, status: { containerStatuses: [reported] } }, containers: [container()] }),
      "start d#0 crash 0",
    ],
    [
      "grace period of the probe",
      facts({
        pod: pod({ containers: [{ name: "c", image: "img:1", startupProbe: { terminationGracePeriodSeconds: 3 } }] }),
        containers: [container()],
        probes: { "c-0": { started: false, ready: false, failed: "startup" } },
      }),
      "kill c-0 3s",
    ],
    ["an ephemeral container during initialization", facts({ pod: withEphemeral }), "start debug#0 crash 0"],
    [
      "an ephemeral container runs once",
      facts({ pod: withEphemeral, containers: [exited({ name: "debug" }), container({ name: "i" })] }),
      "wait",
    ],
    [
      "an ephemeral container is not restarted in a new sandbox",
      facts({
        pod: withEphemeral,
        containers: [exited({ name: "debug", sandboxId: "old" }), container({ name: "i" })],
      }),
      "wait",
    ],
    [
      "containers completed, ephemeral container running",
      facts({
        pod: { ...withEphemeral, spec: { ...withEphemeral.spec, restartPolicy: "Never" } },
        containers: [container({ name: "debug" }), exited({ exitCode: 0 }), exited({ name: "i", exitCode: 0 })],
      }),
      "end Succeeded",
    ],
    [
      "a pull that never ends lets no instances accumulate",
      facts({
        containers: [container({ attempt: 3 }), ...[2, 1, 0].map((attempt) => exited({ attempt }))],
        images: { "other:1": { state: "pulling" } },
      }),
      "removeContainer c-1",
    ],
    [
      "removes all but the last two instances",
      facts({ containers: [container({ attempt: 2 }), exited({ attempt: 1 }), exited({ attempt: 0 })] }),
      "removeContainer c-0",
    ],
    ["deleted, not drained", facts({ pod: pod({}, deleted), containers: [container()], drain: "due" }), "drain"],
    ["deleted, draining", facts({ pod: pod({}, deleted), containers: [container()], drain: "waiting" }), "wait"],
    [
      "deleted: stops containers",
      facts({ pod: pod({}, deleted), containers: [container()], endingSince: NOW }),
      "kill c-0 5s",
    ],
    [
      "deleted: stop in progress",
      facts({ pod: pod({}, deleted), containers: [container()], endingSince: NOW, killing: { "c-0": NOW + 5000 } }),
      "wait",
    ],
    [
      "deleted again with a shorter grace period",
      facts({
        pod: pod({}, { ...deleted, deletionGracePeriodSeconds: 1 }),
        containers: [container()],
        endingSince: NOW,
        killing: { "c-0": NOW + 5000 },
      }),
      "kill c-0 1s",
    ],
    [
      "deleted: stops the containers before the sidecars",
      facts({
        pod: { ...withSidecars, metadata: { ...withSidecars.metadata, ...deleted } },
        containers: [container(), container({ name: "i" })],
        endingSince: NOW,
      }),
      "kill c-0 5s",
    ],
    [
      "deleted: stops the sidecars within the remaining grace period",
      facts({
        pod: { ...withSidecars, metadata: { ...withSidecars.metadata, ...deleted } },
        containers: [exited(), container({ name: "i" })],
        endingSince: NOW - 2000,
      }),
      "kill i-0 3s",
    ],
    [
      "forced deletion: stops all containers",
      facts({
        pod: { ...withSidecars, metadata: { ...withSidecars.metadata, ...deleted, deletionGracePeriodSeconds: 0 } },
        containers: [container(), container({ name: "i" })],
        endingSince: NOW,
      }),
      "kill c-0,i-0 0s",
    ],
    ["deleted, containers exited", facts({ pod: pod({}, deleted), containers: [exited()] }), "stopSandbox s0"],
    ["deleted, sandbox stopped", facts({ pod: pod({}, deleted), sandboxes: [sandbox({ ready: false })] }), "finalize"],
    [
      "deleted, API object removed",
      facts({ pod: pod({}, deleted), sandboxes: [sandbox({ ready: false })], finalized: true }),
      "removeSandbox s0",
    ],
    ["deleted, with a claim", facts({ pod: pod(claimed, deleted), sandboxes: [] }), "unmount"],
    ["deleted, unmounted", facts({ pod: pod(claimed, deleted), sandboxes: [], unmounted: true }), "finalize"],
    ["completed, with a claim", facts({ pod: pod(claimed), sandboxes: [], ended: { phase: "Succeeded" } }), "unmount"],
    ["deleted, without sandbox", facts({ pod: pod({}, deleted), sandboxes: [], finalized: true }), "cleanUp"],
    ["deleted before its start", facts({ pod: pod({}, deleted), sandboxes: [], prepared: false }), "finalize"],
    [
      "an orphan",
      facts({ pod: undefined, gone: true, finalized: true, endingSince: NOW, containers: [container()] }),
      "kill c-0 1s",
    ],
  ])("%s", (_, given, expected) => {
    expect(format(nextStep(given, NOW))).toBe(expected);
  });
});

describe("crash delays", () => {
  const service = pod({}, { annotations: { [WARM_UP_SECONDS]: "6" } });

  it.each([
    ["Kubernetes' backoff for a manifest", pod(), [0, 10, 20, 40, 300], 600_000],
    ["Docker's backoff for a compose service", service, [0, 0.2, 0.4, 0.8, 60], 10_000],
  ])("follow %s", (_, one, seconds, resetMs) => {
    const after = (crashStep: number, ranMs: number) =>
      restartOf({ pod: one }, one.spec.containers[0]!, exited({ crashStep, startedAt: NOW - ranMs }), NOW);
    expect([0, 1, 2, 3, 50].map((step) => (after(step, resetMs - 1).at - NOW) / 1000)).toEqual(seconds);
    expect(after(4, resetMs)).toEqual({ at: NOW, step: 1 });
  });

  it("do not count from an exit in the future", () => {
    const now = NOW - 40 * 86_400_000;
    expect(restartOf({ pod: undefined }, { name: "c", image: "img:1" }, exited({}), now).at).toBe(now);
  });
});

describe("pullPolicyOf", () => {
  it.each([
    ["nginx", "Always"],
    ["nginx:latest", "Always"],
    ["nginx:1", "IfNotPresent"],
    ["host:5000/nginx", "Always"],
    [`nginx@sha256:${"a".repeat(64)}`, "IfNotPresent"],
  ])("%s: %s", (image, policy) => {
    expect(pullPolicyOf({ image })).toBe(policy);
  });
});

it.each<[string, object, number]>([
  ["was running", { containerID: "containerd://c-2", restartCount: 2 }, 3],
  ["is already reported as lost", { lastState: { terminated: { exitCode: 137 } }, restartCount: 2 }, 3],
  ["never existed", { restartCount: 0 }, 0],
])("counts the start of a container that is not in the runtime and %s", (_, reported, attempt) => {
  const status = { containerStatuses: [{ name: "c", ...reported }] };
  expect(nextStep(facts({ pod: { ...pod(), status } as Pod }), NOW)).toMatchObject({ type: "startContainer", attempt });
});

describe("a container that stays ended after success", () => {
  const task = pod({}, { annotations: { [`${ON_SUCCESS}c`]: "complete" } });
  const done = exited({ exitCode: 0 });
  const status = {
    name: "c",
    image: "",
    imageID: "",
    ready: true,
    restartCount: 0,
    state: { terminated: { exitCode: 0 } },
  };
  const completed = { ...task, status: { containerStatuses: [status] } };
  const rebooted = [sandbox({ id: "s1", attempt: 1 })];

  it.each([
    ["waits, and keeps its pod", { containers: [done] }, "wait"],
    ["restarts after a failure", { containers: [exited()] }, "startContainer"],
    ["restarts if a probe has killed it", { containers: [done], killing: { "c-0": NOW } }, "startContainer"],
    ["restarts if it stopped with its sandbox", { containers: [done], sandboxes: rebooted }, "startContainer"],
    ["does not run again after a reboot", { pod: completed, sandboxes: rebooted }, "wait"],
    ["does not run in a replacement", { pod: pod({}, { annotations: { [COMPLETED]: "true" } }) }, "wait"],
  ])("%s", (_, change, type) => expect(nextStep(facts({ pod: task, ...change }), NOW).type).toBe(type));
});

it.each([
  ["an error", { containers: [exited({ exitCode: 1 })] }, "wait"],
  ["an error that follows a reboot", { containers: [exited({ exitCode: 1, attempt: 1 })] }, "startContainer"],
  ["a signal", { containers: [exited({ exitCode: 137 })] }, "startContainer"],
  ["a kill by the agent", { containers: [exited({ exitCode: 1 })], killing: { "c-0": NOW } }, "startContainer"],
])("a container without a restart policy, after %s", (_, change, type) => {
  const once = pod({}, { annotations: { [`${ON_FAILURE}c`]: "stop" } });
  expect(nextStep(facts({ pod: once, ...change }), NOW).type).toBe(type);
});

it.each([
  ["its first error", { exitCode: 1, attempt: 0 }, "startContainer"],
  ["the error after its first restart", { exitCode: 1, attempt: 1 }, "startContainer"],
  ["the error after its second restart", { exitCode: 1, attempt: 2 }, "wait"],
  ["a signal after its second restart", { exitCode: 137, attempt: 2 }, "startContainer"],
])("a container that may restart twice, after %s", (_, exit, type) => {
  const twice = pod({}, { annotations: { [`${ON_FAILURE}c`]: "2" } });
  expect(nextStep(facts({ pod: twice, containers: [exited(exit)] }), NOW).type).toBe(type);
});

it("treats a container and an image named constructor like any other", () => {
  const stepFor = (name: string, images: PodFacts["images"]) =>
    JSON.stringify(nextStep(facts({ pod: pod({ containers: [{ name, image: name }] }), images }), NOW)).replaceAll(
      name,
      "",
    );
  expect(stepFor("constructor", {})).toBe(stepFor("other", {}));
  expect(stepFor("constructor", { constructor: present })).toBe(stepFor("other", { other: present }));
});
