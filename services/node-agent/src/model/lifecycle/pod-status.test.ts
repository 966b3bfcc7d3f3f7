import type { Container, Pod, PodStatus } from "@trireme/api";
import { PORTS_CLOSED, WARM_UP_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import type { ContainerFact, PodFacts, SandboxFact } from "../facts.ts";
import { LISTEN_TIMEOUT_MS } from "./listening.ts";
import { podStatus } from "./pod-status.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");
const sandbox = { id: "s0", attempt: 0, ready: true, ip: "10.244.0.2", createdAt: NOW };
const hooked: Container = { name: "c", image: "img:1", lifecycle: { postStart: { exec: { command: ["x"] } } } };

function fact(change: Partial<ContainerFact> = {}): ContainerFact {
  return {
    id: `${change.name ?? "c"}-${change.attempt ?? 0}`,
    name: "c",
    attempt: 0,
    sandboxId: "s0",
    state: "running",
    createdAt: NOW,
    startedAt: NOW,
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

function statusOf(
  spec: Partial<Pod["spec"]>,
  containers: ContainerFact[],
  change: Partial<Omit<PodFacts, "pod">> & { sandboxes?: SandboxFact[] } = {},
  last?: PodStatus,
  annotations = {},
): PodStatus {
  const pod: Pod = {
    metadata: { name: "p", namespace: "ns", uid: "u", annotations },
    spec: { containers: [{ name: "c", image: "img:1" }], ...spec },
  };
  const facts = {
    pod,
    gone: false,
    runtime: { uid: "u", namespace: "ns", name: "p", sandboxes: change.sandboxes ?? [sandbox], containers },
    prepared: true,
    images: {},
    failures: {},
    probes: {},
    hooks: {},
    killing: {},
    drain: undefined,
    acceptedAt: NOW - 5000,
    endingSince: 0,
    finalized: false,
    ended: undefined,
    endedAt: 0,
    ...change,
  };
  return podStatus(facts, { name: "n1", address: "10.0.0.1" }, last, NOW);
}

const conditionOf = (status: PodStatus, type: string) => status.conditions?.find((c) => c.type === type);

describe("podStatus", () => {
  it("sets the start time to when the node accepted the pod", () => {
    expect(statusOf({}, []).startTime).toBe("2026-11-22T09:59:55Z");
  });

  it("reports a container as waiting until its postStart hook is done", () => {
    const spec = { containers: [hooked] };
    const waits = statusOf(spec, [fact()], { hooks: { "c-0": "running" } });
    expect(waits).toMatchObject({
      phase: "Pending",
      containerStatuses: [{ ready: false, started: false, state: { waiting: { reason: "ContainerCreating" } } }],
    });
    expect(conditionOf(waits, "Ready")?.status).toBe("False");
    const failed = statusOf(spec, [fact()], { hooks: { "c-0": "failed" } });
    expect(failed.containerStatuses?.[0]?.state?.waiting?.reason).toBe("PostStartHookError");
    const done = statusOf(spec, [fact()], { hooks: { "c-0": "done" } });
    expect(done).toMatchObject({ phase: "Running", containerStatuses: [{ ready: true, started: true }] });
  });

  it("reports a terminal phase after the sidecars exited", () => {
    const spec = { initContainers: [{ name: "side", image: "img:1", restartPolicy: "Always" }] };
    const main = fact({ state: "exited", finishedAt: NOW });
    const ended = { phase: "Failed", reason: "DeadlineExceeded", message: "too long" } as const;
    const running = { phase: "Running" };
    const ending = statusOf(spec, [main, fact({ name: "side" })], { ended }, running);
    expect(ending).toMatchObject({ phase: "Running" });
    expect(ending.reason).toBeUndefined();
    const over = statusOf(spec, [main, fact({ name: "side", state: "exited" })], { ended }, running);
    expect(over).toMatchObject({ phase: "Failed", reason: "DeadlineExceeded", message: "too long" });
    expect(conditionOf(over, "Ready")).toMatchObject({ status: "False", reason: "PodFailed" });
  });

  it("keeps the address of a pod without sandbox", () => {
    const sandboxes = [{ ...sandbox, ready: false, ip: "" }];
    expect(statusOf({}, [], { sandboxes }, { podIP: "10.244.0.9" }).podIP).toBe("10.244.0.9");
  });

  it("reports false readiness gates like kubelet", () => {
    const readinessGates = [{ conditionType: "a/b" }];
    expect(conditionOf(statusOf({ readinessGates }, [fact()]), "Ready")).toMatchObject({
      status: "False",
      reason: "ReadinessGatesNotReady",
      message: 'corresponding condition of pod readiness gate "a/b" does not exist.',
    });
  });

  it("reports CrashLoopBackOff like kubelet", () => {
    const crashed = fact({ state: "exited", exitCode: 1, finishedAt: NOW, crashStep: 2, attempt: 2 });
    expect(statusOf({}, [crashed]).containerStatuses?.[0]).toMatchObject({
      restartCount: 2,
      lastState: { terminated: { exitCode: 1, reason: "Error" } },
      state: {
        waiting: {
          reason: "CrashLoopBackOff",
          message: "back-off 20s restarting failed container=c pod=p_ns(u)",
        },
      },
    });
  });
});

it("keeps the restart count of a container that the runtime has lost", () => {
  const lost = statusOf({}, [], {}, statusOf({}, [fact({ attempt: 2 })]));
  expect(lost.containerStatuses).toMatchObject([
    { restartCount: 2, lastState: { terminated: { reason: "ContainerStatusUnknown" } } },
  ]);
  expect(statusOf({}, [], {}, lost)).toEqual(lost);
});

it("keeps a deleted pod ready until its probe fails, unlike one that a shutdown of the node ends", () => {
  const readyOf = (ready: boolean, change: Partial<Omit<PodFacts, "pod">>) =>
    conditionOf(statusOf({}, [fact()], { probes: { "c-0": { started: true, ready } }, ...change }), "Ready")?.status;
  expect(readyOf(true, { endingSince: NOW })).toBe("True");
  expect(readyOf(false, { endingSince: NOW })).toBe("False");
  expect(readyOf(true, { ended: { phase: "Failed", graceSeconds: 5 } })).toBe("False");
});

it("a compose service without a probe is ready at once, and reports closed ports for a limited time", () => {
  const spec = { containers: [{ name: "c", ports: [{ containerPort: 80 }] }] };
  const compose = { [WARM_UP_SECONDS]: "6" };
  const starting = statusOf(spec, [fact()], {}, undefined, compose);
  expect(["Ready", PORTS_CLOSED].map((type) => conditionOf(starting, type)?.status)).toEqual(["True", "True"]);
  const probes = { "c-0": { started: true, ready: true, listens: true } };
  const others = [
    statusOf(spec, [fact()], { probes }, starting, compose),
    statusOf(spec, [fact({ startedAt: NOW - LISTEN_TIMEOUT_MS })], {}, starting, compose),
    statusOf({}, [fact()], {}, undefined, compose),
    statusOf(spec, [fact()]),
  ];
  expect(others.flatMap((status) => conditionOf(status, PORTS_CLOSED) ?? [])).toEqual([]);
});
