import { DEPENDS_ON, WARM_UP_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { type Dependents, type ServiceState, serviceState } from "./service-state.ts";
import { type Watched, evaluate, failedServices, isBusy, timeoutOf } from "./verdict.ts";
import { dueLogPath } from "./watched.ts";

const workload = { metadata: { name: "web" } };

describe("the verdict", () => {
  const probing: ServiceState = { phase: "starting", status: "", ready: 0, desired: 1, isProbing: true, startMs: 0 };
  const crashing: ServiceState = {
    ...probing,
    phase: "failing",
    isProbing: false,
    failure: { id: "not-ready", graceMs: 25_000 },
  };
  const ready: ServiceState = { ...probing, phase: "ready", isProbing: false };

  /** Returns the second at which `service` fails. `step` changes the services before each check. */
  function failsAt(service: Watched, others: Watched[] = [], step = (_second: number): void => {}): number {
    for (let second = 0; second < 1_000; second++) {
      step(second);
      if (failedServices([service, ...others], second * 1000).includes(service)) return second;
    }
    return Infinity;
  }

  it.each([
    ["an update that never listens", { workload, state: probing, isUpdate: true }, 60],
    ["a first start", { workload, state: probing, isUpdate: false }, 120],
    ["a start period", { workload, state: { ...probing, startMs: 400_000 }, isUpdate: true }, 400],
    ["a manifest", { workload, state: { ...probing, startMs: undefined }, isUpdate: true }, Infinity],
    ["an update that crashes", { workload, state: crashing, isUpdate: true }, 25],
  ])("%s", (_, service, second) => expect(failsAt(service)).toBe(second));

  it("gives a migration time while it logs, and its clients time after it", () => {
    const database: Watched = { workload, state: { ...probing, writesAlone: true }, isUpdate: true };
    const migrate = (second: number): void => {
      database.loggedAt = second * 1000;
      expect(isBusy(database, second * 1000)).toBe(second <= 200);
      if (second === 200) Object.assign(database, { state: ready });
    };
    expect(failsAt({ workload, state: probing, isUpdate: true }, [database], migrate)).toBe(259);
  });

  const service = (name: string, state: ServiceState, more: Partial<Watched> = {}, needs = ""): Watched => {
    const spec = { template: { metadata: { annotations: { [DEPENDS_ON]: needs } } } };
    const deployment = { metadata: { name }, spec };
    return { workload: deployment, state, isUpdate: true, ...more };
  };
  const missing = { ...crashing, failure: { id: "image-not-found", graceMs: 0 } } as const;
  const running = { ...ready, phase: "waiting", isRunningJob: true } as const;
  const ran = service("migrate", ready, { hasRun: true });

  it("names the cause before the services that depend on it", () => {
    const services = [service("web", missing, {}, "db"), service("slow", probing), service("db", missing)];
    const { verdict } = evaluate(services, 0, { elapsedMs: 2, timeoutMs: 1, settleMs: 0 });
    expect(verdict).toMatchObject({
      failed: ["db", "slow", "web"].map((name) => ({ workload: { metadata: { name } } })),
    });
  });

  it.each([
    ["a service that starts", {}, [service("web", probing)], "failed"],
    ["a service that starts, if it was broken before", { wasBroken: true }, [service("web", probing)], "wait"],
    ["a service that starts after a task", {}, [ran, service("web", probing)], "wait"],
    ["a service that is ready after a task", {}, [ran, service("web", ready)], "failed"],
    ["a task that runs", {}, [service("migrate", running)], "wait"],
    ["a task that depends on it", {}, [service("migrate", running, {}, "worker")], "failed"],
  ])("on a failed worker beside %s", (_, more, others, type) => {
    const wait = { elapsedMs: 0, timeoutMs: 300_000, settleMs: 0 };
    expect(evaluate([service("worker", missing, more), ...others], 0, wait).verdict.type).toBe(type);
  });

  it("objects to a rollback that would interrupt a task after the timeout", () => {
    const { verdict } = evaluate([service("migrate", running)], 0, { elapsedMs: 2, timeoutMs: 1, settleMs: 0 });
    expect(verdict).toMatchObject({ objection: "migrate may still be migrating its data" });
  });

  it("extends the default timeout for a long start period, but not a shorter one", () => {
    const services = [{ workload, state: { ...probing, startMs: 600_000 }, isUpdate: true }];
    expect([300_000, 30_000].map((ms) => timeoutOf(services, ms))).toEqual([660_000, 30_000]);
  });
});

it.each([
  ["db=started", "failed"],
  ["other=started", "wait"],
])("a crashing database beside a service that logs and depends on %s", (dependsOn, type) => {
  const base = { status: "", ready: 0, desired: 1, startMs: 0, writesAlone: true };
  const spec = { template: { metadata: { annotations: { [DEPENDS_ON]: dependsOn } } } };
  const client = { ...workload, spec };
  const failure = { id: "not-ready", graceMs: 25_000 } as const;
  const services: Watched[] = [
    {
      workload: { metadata: { name: "db" } },
      state: { ...base, phase: "failing", failure },
      isUpdate: true,
      failingSince: 0,
    },
    { workload: client, state: { ...base, phase: "starting", isProbing: true }, isUpdate: true, loggedAt: 30_000 },
  ];
  expect(evaluate(services, 30_000, { elapsedMs: 30_000, timeoutMs: 300_000, settleMs: 0 }).verdict.type).toBe(type);
});

it.each([
  [3_000, 3_300],
  [Infinity, 6 * 3_600],
])("starts the timeout again after a standby has copied for %d s", (copySeconds, expected) => {
  let services: Watched[] = [{ workload } as Watched];
  let second = 0;
  for (; ; second += 100) {
    const state = { phase: "waiting", status: "", ready: 1, desired: 3, isCopying: second <= copySeconds } as const;
    const wait = { elapsedMs: second * 1000, timeoutMs: 300_000, settleMs: 0 };
    const result = evaluate([{ ...services[0]!, state }], second * 1000, wait);
    if (result.verdict.type === "failed") break;
    ({ services } = result);
  }
  expect(second).toBe(expected + 100);
});

describe("a compose service that crashes", () => {
  const template = { metadata: { annotations: { [WARM_UP_SECONDS]: "6" } } };
  const set = { kind: "StatefulSet", metadata: { name: "web", uid: "web" }, spec: { replicas: 1, template } };
  /** The seconds at which Docker's backoff starts a program that exits at once. */
  const STARTS = [0, 0.3, 0.8, 1.5, 2.6, 4.5, 8, 15, 28, 54, 105, 165];

  function stateAfter(restartCount: number, state: object, isServer: boolean, times = {}): ServiceState {
    const containerStatuses = [
      { name: "c", restartCount, state, lastState: { terminated: { exitCode: 1, ...times } } },
    ];
    const metadata = {
      name: "p",
      namespace: "shop",
      annotations: { [WARM_UP_SECONDS]: "6" },
      ownerReferences: [set.metadata],
    };
    const pod = { metadata, spec: { containers: [] }, status: { containerStatuses } };
    return serviceState(set, { pods: [pod], replicaSets: [] } as unknown as Dependents, { isServer });
  }

  /** Observes it once a second, beside a database that is ready from second `upAt`. */
  function failureOf(stateAt: (second: number) => ServiceState, upAt: number) {
    let services: Watched[] = [];
    for (let second = 0; ; second++) {
      const now = second * 1000;
      const database: ServiceState = { phase: second < upAt ? "starting" : "ready", status: "", ready: 0, desired: 1 };
      const web = { ...services[0], workload: set, isUpdate: true, state: stateAt(second) };
      const db = { ...services[1], workload: { metadata: { name: "db" } }, isUpdate: true, state: database };
      const result = evaluate([web, db], now, { elapsedMs: now, timeoutMs: 300_000, settleMs: 0 });
      ({ services } = result);
      if (result.verdict.type === "failed")
        return { second, status: services[0]!.state.status, log: dueLogPath(web, now) };
    }
  }

  it.each([
    ["fails soon if it ran before, and nothing else starts", true, 0, 4],
    ["has more time on a first start", false, 0, 28],
    ["has more time after its database has started", true, 7, 28],
    ["does not fail during a backoff, since its database may be up by now", true, 10, 54],
    ["gets an attempt after a slow database, however long its backoff is", false, 60, 105],
  ])("%s", (_, isServer, upAt, expected) => {
    const waiting = { waiting: { reason: "CrashLoopBackOff" } };
    const restartsAt = (second: number): number => STARTS.findLastIndex((at) => at <= second);
    expect(failureOf((second) => stateAfter(restartsAt(second), waiting, isServer), upAt).second).toBe(expected);
  });

  it("does not fail soon if its file has a longer monitor", () => {
    const patient = { ...set, spec: { template: { metadata: { annotations: { [WARM_UP_SECONDS]: "10" } } } } };
    expect(serviceState(patient, { pods: [], replicaSets: [] }, { isServer: true }).failsFast).toBe(false);
  });

  it("fails at its second exit if each run is long", () => {
    const times = { startedAt: "2027-01-01T00:00:00Z", finishedAt: "2027-01-01T00:00:30Z" };
    expect(failureOf((second) => stateAfter(Math.floor(second / 30), { running: {} }, true, times), 0).second).toBe(60);
  });

  it("fails with the code and the log of an exit that no observation shows", () => {
    expect(failureOf((second) => stateAfter(Math.floor(second / 12), { running: {} }, true), 0)).toEqual({
      second: 36,
      status: "Exited with code 1",
      log: expect.stringContaining("previous=true"),
    });
  });
});
