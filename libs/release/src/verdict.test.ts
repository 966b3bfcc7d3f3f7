import { type KubeObject, resourceForKind } from "@trireme/api";
import { describe, expect, it } from "vitest";
import type { Change } from "../manifests/apply.ts";
import { stagesOf } from "./deletions.ts";
import { expectationsOf } from "./progress/expectations.ts";
import { type Revision, previousRevision } from "./releases/history.ts";
import type { ServiceState } from "./progress/service-state.ts";
import { type Watched, failedServices, isBusy, timeoutOf } from "./progress/verdict.ts";

describe("the deletions that follow a release", () => {
  const workload = (kind: string, name: string, mount?: "ro" | "rw"): KubeObject => {
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    const containers = [{ volumeMounts: mount && [{ name: "v", readOnly: mount === "ro" }] }];
    return {
      apiVersion: "apps/v1",
      kind,
      metadata: { name },
      spec: { template: { spec: { containers, volumes } } },
    } as KubeObject;
  };
  const service = (name: string, type: string): KubeObject =>
    ({ apiVersion: "v1", kind: "Service", metadata: { name }, spec: { type } }) as KubeObject;
  const change = (object: KubeObject, result: Change["result"]): Change =>
    ({
      manifest: { object, resource: resourceForKind(object.apiVersion!, object.kind!), place: "" },
      result,
    }) as Change;

  it.each([
    ["an unrelated service", workload("Deployment", "a"), workload("Deployment", "b"), true],
    ["a renamed database", workload("StatefulSet", "a", "rw"), workload("StatefulSet", "b", "rw"), false],
    ["a reader that becomes a Deployment", workload("StatefulSet", "a", "ro"), workload("Deployment", "a", "ro"), true],
    ["a service that gets a volume", workload("Deployment", "a"), workload("StatefulSet", "a", "rw"), false],
    ["a name", service("a", "ClusterIP"), service("b", "LoadBalancer"), true],
    ["a published port", service("a", "LoadBalancer"), service("b", "LoadBalancer"), false],
  ])("%s", (_, leaving, arriving, isLate) => {
    const changes = [change(leaving, "deleted"), change(arriving, "created")];
    const { cleanup, rollout } = stagesOf(changes, true);
    expect([cleanup.length, rollout.length]).toEqual(isLate ? [1, 1] : [0, 2]);
    expect(stagesOf(changes, false).rollout).toHaveLength(2);
  });
});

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
    ["an update that never listens", { state: probing, isUpdate: true }, 60],
    ["a first start", { state: probing, isUpdate: false }, 120],
    ["a start period", { state: { ...probing, startMs: 400_000 }, isUpdate: true }, 400],
    ["a manifest", { state: { ...probing, startMs: undefined }, isUpdate: true }, Infinity],
    ["an update that crashes", { state: crashing, isUpdate: true }, 0],
    ["a first start that crashes", { state: crashing, isUpdate: false }, 25],
  ])("%s", (_, service, second) => expect(failsAt(service)).toBe(second));

  it("gives a migration time while it logs, and its clients time after it", () => {
    const database: Watched = { state: { ...probing, writesAlone: true }, isUpdate: true };
    const migrate = (second: number): void => {
      database.loggedAt = second * 1000;
      expect(isBusy(database, second * 1000)).toBe(second <= 200);
      if (second === 200) database.state = ready;
    };
    expect(failsAt({ state: probing, isUpdate: true }, [database], migrate)).toBe(259);
  });

  it("waits for the other services before it reports one that was broken before", () => {
    const web: Watched = { state: probing, isUpdate: true };
    const start = (second: number): void => void (web.state = second < 50 ? probing : ready);
    const broken = (): Watched => ({ state: crashing, isUpdate: true, wasBroken: true });
    expect(failsAt(broken(), [web], start)).toBe(74);
    expect(failsAt(broken(), [{ state: { ...ready, phase: "waiting" }, isUpdate: true }])).toBe(25);
    expect(failsAt(broken(), [{ state: crashing, isUpdate: true }])).toBe(Infinity);
  });

  it("extends the default timeout for a long start period, but not a shorter one", () => {
    const services = [{ state: { ...probing, startMs: 600_000 }, isUpdate: true }];
    expect([300_000, 30_000].map((ms) => timeoutOf(services, ms))).toEqual([660_000, 30_000]);
  });
});

describe("expectationsOf", () => {
  const workload = (name: string, replicas = 1) => ({ kind: "Deployment", metadata: { name }, spec: { replicas } });
  const resource = resourceForKind("apps/v1", "Deployment");
  const objects = ["worker", "seed", "crashed", "retried"].map((name) => workload(name));
  const changes = objects.map((object, i) => ({
    manifest: { object, resource },
    before: object,
    result: i < 2 ? "configured" : "unchanged",
  })) as unknown as Change[];
  const application = { name: "app", objects, inactive: [], images: {} };
  const state = (phase: string, status: string) => ({ phase, status }) as ServiceState;
  const previous = new Map([
    ["worker", state("ready", "Running")],
    ["seed", state("ready", "Completed")],
    ["crashed", state("failing", "")],
    ["retried", state("failing", "")],
  ]);
  const good = { application: { ...application, objects: [workload("crashed"), workload("retried", 2)] } };

  it("requires a running service to keep running, except in a rollback", () => {
    expect(expectationsOf({ application, changes, conversion: {} }, previous, undefined).servers).toEqual(["worker"]);
    expect(expectationsOf({ application, changes }, previous, undefined).servers).toEqual([]);
  });

  it("excuses a failing service only if a rollback would not change it", () => {
    expect(expectationsOf({ application, changes }, previous, good as unknown as Revision).broken).toEqual(["crashed"]);
  });
});

it("a rollback skips failed revisions, and those that equal the latest", () => {
  const history = ["a good", "b good", "c failed", "b good"].map((text, i) => {
    const [web, outcome] = text.split(" ");
    return { revision: i + 1, outcome, application: { objects: [], images: { web } } } as unknown as Revision;
  });
  expect([4, 3].map((length) => previousRevision(history.slice(0, length))?.revision)).toEqual([1, 2]);
});
