import { AssertionError } from "@trireme/base";
import { DEPENDS_ON, WARM_UP_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { type Dependents, serviceState } from "./service-state.ts";
import { DEFAULT_TIMEOUT_MS } from "./states/grace-periods.ts";
import { type NamedState, type ServiceState, type Traits, inState } from "./states/table.ts";
import { type Watched, applyGracePeriods, evaluate, isBusy, timeoutOf } from "./verdict.ts";
import { dueLogPath } from "./watched.ts";

const workload = { metadata: { name: "web" } };
const WAIT = { elapsedMs: 0, timeoutMs: 300_000, settleMs: 0 };

const composeState = (named: NamedState, traits: Partial<Traits> = {}): ServiceState =>
  inState({ ready: 0, desired: 1, startMs: 0, ...traits }, named);
const probing = composeState({ type: "Probing", port: undefined });
const crashing = composeState({ type: "BackingOff", exitCode: 1, cause: "" });
const ready = composeState({ type: "Running" });
const stopping = (stopMs: number): ServiceState => composeState({ type: "WaitingForOldPod", stopMs });

describe("the verdict", () => {
  /** Returns the second at which `service` fails. `step` changes each other service before each check. */
  function failsAt(service: Watched, others: Watched[] = [], step = (one: Watched, _second: number) => one): number {
    let services = [service, ...others];
    for (let second = 0; second < 1_000; second++) {
      const observed = services.map((one, i) => (i === 0 ? one : step(one, second)));
      const result = applyGracePeriods(observed, second * 1000);
      ({ services } = result);
      if (result.failing.includes(services[0]!)) return second;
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
    const migrate = (earlier: Watched, second: number): Watched => {
      const one = { ...earlier, memory: { ...earlier.memory, loggedAt: second * 1000 } };
      expect(isBusy(one, second * 1000)).toBe(second <= 200);
      return second === 200 ? { ...one, state: ready } : one;
    };
    expect(failsAt({ workload, state: probing, isUpdate: true }, [database], migrate)).toBe(259);
  });

  it("counts the only writer of a volume as busy for 15 s after a log line", () => {
    const writer = { workload, state: { ...probing, writesAlone: true }, isUpdate: true, memory: { loggedAt: 1_000 } };
    expect([15_999, 16_000].map((now) => isBusy(writer, now))).toEqual([true, false]);
    expect(isBusy({ ...writer, state: probing }, 1_000)).toBe(false);
    expect(isBusy({ ...writer, memory: { loggedAt: 1_000, failingSince: 0 } }, 1_000)).toBe(false);
  });

  it.each([
    [60_000, Infinity],
    [61_000, 25],
  ])("beside an old pod that may take %d ms to stop, a crash fails at second %d", (stopMs, second) => {
    const other = { workload, state: stopping(stopMs), isUpdate: true };
    expect(failsAt({ workload, state: crashing, isUpdate: true }, [other])).toBe(second);
  });

  it("extends the timeout by the longest grace period that it has seen", () => {
    let services: Watched[] = [];
    for (const state of [stopping(90_000), stopping(10_000), probing])
      ({ services } = evaluate([{ ...services[0], workload, state, isUpdate: true }], 0, WAIT));
    expect(timeoutOf(services, 300_000)).toBe(390_000);
  });

  it.each([
    ["Waiting for the old pod to stop", 59_000, stopping(90_000)],
    ["Waiting for the old pod to stop (1 min)", 60_000, stopping(90_000)],
    ["db-1 copies the primary (0 min)", 0, composeState({ type: "CopyingPrimary", pod: "db-1" })],
    ["Started, not healthy yet", 60_000, probing],
  ])("shows %s after %d ms", (status, elapsedMs, state) => {
    const { services } = evaluate([{ workload, state, isUpdate: true }], 0, { ...WAIT, elapsedMs });
    expect(services[0]!.state.status).toBe(status);
  });

  it("times out after five minutes by default", () => {
    const services = [{ workload, state: composeState({ type: "Started" }), isUpdate: true }];
    const at = (elapsedMs: number) => evaluate(services, 0, { ...WAIT, elapsedMs, timeoutMs: DEFAULT_TIMEOUT_MS });
    expect([at(300_000).verdict.type, at(300_001).verdict.type]).toEqual(["wait", "failed"]);
  });

  it("does not change its input", () => {
    const observed = Object.freeze({ workload, state: crashing, isUpdate: true, memory: Object.freeze({}) });
    expect(evaluate([observed], 5, WAIT).services[0]!.memory).toMatchObject({ failingSince: 5, unreadyAt: 5 });
  });

  it("asserts that each observation has a later time and a new state", () => {
    const early = { workload, state: probing, isUpdate: true, memory: { unreadyAt: 2 } };
    expect(() => evaluate([early], 1, WAIT)).toThrow(AssertionError);
    const blocked = composeState({ type: "Blocked", covered: probing });
    expect(() => evaluate([{ ...early, state: blocked }], 2, WAIT)).toThrow(AssertionError);
  });

  const service = (name: string, state: ServiceState, more: Partial<Watched> = {}, needs = ""): Watched => {
    const spec = { template: { metadata: { annotations: { [DEPENDS_ON]: needs } } } };
    const deployment = { metadata: { name }, spec };
    return { workload: deployment, state, isUpdate: true, ...more };
  };
  const missing = composeState({ type: "WrongArchitecture", reason: "", message: "" });
  const running = composeState({ type: "TaskRunning", job: "migrate", namespace: "shop" });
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
    expect(evaluate([service("worker", missing, more), ...others], 0, WAIT).verdict.type).toBe(type);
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
  const spec = { template: { metadata: { annotations: { [DEPENDS_ON]: dependsOn } } } };
  const client = { ...workload, spec };
  const services: Watched[] = [
    {
      workload: { metadata: { name: "db" } },
      state: { ...crashing, writesAlone: true },
      isUpdate: true,
      memory: { failingSince: 0 },
    },
    { workload: client, state: { ...probing, writesAlone: true }, isUpdate: true, memory: { loggedAt: 30_000 } },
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
    const state = composeState(second <= copySeconds ? { type: "CopyingPrimary", pod: "db-1" } : { type: "Started" });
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
      const database = second < upAt ? composeState({ type: "Started" }) : ready;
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
