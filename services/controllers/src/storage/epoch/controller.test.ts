import * as api from "@trireme/api";
import { OUTAGE_MS, recordOf } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { EpochController } from "./controller.ts";

function setUp(data: api.VolumeData = {}) {
  const cluster = new FakeCluster();
  const logs: unknown[] = [];
  const log = Object.create(cluster.context.log, { info: { value: (...line: unknown[]) => logs.push(line) } });
  const controller = new EpochController({ ...cluster.context, log });
  const volume: api.PersistentVolume = {
    metadata: { name: "pv", labels: { [api.HOSTNAME_LABEL]: "home" } },
    spec: { local: { path: "/pv" }, nodeAffinity: {} },
    status: { phase: "Bound", data },
  };
  cluster.put(api.PERSISTENTVOLUMES, volume);
  const report = (name: string, annotations = {}) => cluster.put(api.NODES, { metadata: { name, annotations } });
  const step = () => {
    cluster.deliver();
    return controller.reconcile("pv");
  };
  const record = () => recordOf(cluster.list("persistentvolumes")[0] as api.PersistentVolume);
  return { cluster, controller, logs, report, step, record };
}

it("confirms a new volume once, and logs only the adoption of a newer folder", async () => {
  const { cluster, controller, logs, report, step, record } = setUp();
  await controller.reconcile("gone");
  await step();
  expect(await step()).toBeUndefined();
  expect([record(), cluster.requests.length]).toEqual([{ home: "home", confirmedRevision: 1 }, 1]);
  report("home", { [api.NEWER_FOLDERS]: "pv=3" });
  await step();
  expect([record().epoch, logs]).toEqual([4, [["adopted newer folder", { volume: "pv", epoch: 4 }]]]);
});

it("requeues a waiting volume only while its time limit runs", async () => {
  const { cluster, report, step, record } = setUp({ check: { phase: "Waiting" } });
  report("home");
  report("silent");
  await step();
  expect(await step()).toBeUndefined();
  report("home", { [api.FOLDERS_CHECKED]: "1" });
  await step();
  expect(await step()).toEqual({ requeueAfterMs: 5000 });
  cluster.clock.advance(OUTAGE_MS);
  await step();
  expect(record().check).toBeUndefined();
});

it("queues a volume when it changes, and when a node changes its report or is deleted", () => {
  const { cluster, controller, report } = setUp();
  const keys: string[] = [];
  controller.watch((key) => keys.push(key));
  const queued = (): string => {
    cluster.deliver();
    return keys.splice(0).join();
  };
  expect(queued()).toBe("pv");
  const checked = { [api.FOLDERS_CHECKED]: "1" };
  const reports = [checked, { ...checked, other: "x" }, { ...checked, [api.NEWER_FOLDERS]: "pv=1" }];
  expect(reports.map((one) => report("home", one) && queued())).toEqual(["pv", "", "pv"]);
  cluster.remove(api.NODES, "", "home");
  expect(queued()).toBe("pv");
});
