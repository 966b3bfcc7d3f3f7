import { DEPENDS_ON } from "@trireme/extensions";
import { describe, expect, it } from "vitest";
import type { ServiceState } from "./service-state.ts";
import { type Watched, evaluate, failedServices, isBusy, timeoutOf } from "./verdict.ts";

const workload = { metadata: { name: "web" } };

describe("the verdict", () => {
  const probing: ServiceState = { phase: "starting", status: "", ready: 0, desired: 1, isProbing: true, startMs: 0 };
  const crashing: ServiceState = {
    ...probing,
    phase: "failing",
    isProbing: false,
    failure: { id: "not-ready", graceMs: 25_000, isCrash: true },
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
    ["an update that crashes", { workload, state: crashing, isUpdate: true }, 0],
    ["a first start that crashes", { workload, state: crashing, isUpdate: false }, 25],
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

  it("waits for the other services before it reports one that was broken before", () => {
    const web = { workload, state: probing, isUpdate: true };
    const start = (second: number): void => void (web.state = second < 50 ? probing : ready);
    const broken = (): Watched => ({ workload, state: crashing, isUpdate: true, wasBroken: true });
    expect(failsAt(broken(), [web], start)).toBe(74);
    expect(failsAt(broken(), [{ workload, state: { ...ready, phase: "waiting" }, isUpdate: true }])).toBe(25);
    expect(failsAt(broken(), [{ workload, state: crashing, isUpdate: true }])).toBe(Infinity);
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
