import type { Pod } from "@trireme/api";
import { ON_FAILURE, STOPPED, WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { objectOf } from "../testing/projects.ts";
import {
  WATCH_MANAGER,
  hasEnded,
  keptReplicas,
  resumePatch,
  startPatch,
  stopPatch,
  watchManagersOf,
} from "./overrides.ts";

const saved = (value: string | null) => ({ annotations: { [STOPPED]: value } });
const selecting = (value: string | null) => ({ template: { spec: { nodeSelector: { [STOPPED]: value } } } });
const template = { metadata: { annotations: { [WARM_UP_SECONDS]: "6" } } };

it.each([
  ["Deployment", { replicas: 3 }, "3", { replicas: 0 }, { replicas: 3 }],
  ["StatefulSet", {}, "1", { replicas: 0 }, { replicas: 1 }],
  ["CronJob", {}, "1", { suspend: true }, { suspend: false }],
  ["Job", {}, "1", { suspend: true }, { suspend: false }],
  ["DaemonSet", {}, "1", selecting("true"), selecting(null)],
])("stops a %s once, and starts it as it was", (kind, spec, count, stopped, started) => {
  const before = objectOf(kind, "web", spec);
  const after = objectOf(kind, "web", stopped, saved(count));
  expect([stopPatch(before), stopPatch(after)]).toEqual([{ metadata: saved(count), spec: stopped }, undefined]);
  expect([startPatch(after), startPatch(before)]).toEqual([{ metadata: saved(null), spec: started }, undefined]);
});

it("does not stop a Job that has ended", () => {
  const status = { conditions: [{ type: "Complete", status: "True" }] };
  expect(stopPatch({ ...objectOf("Job", "a", {}), status } as Pod)).toBeUndefined();
});

it.each([
  ["12", 0, 12],
  ["1234567", 0, 1],
  ["-2", 0, 1],
  ["2x", 0, 1],
  ["2", 5, undefined],
])("starts a service with the saved number %s and %d replicas with %s", (count, replicas, expected) => {
  expect(startPatch(objectOf("Deployment", "web", { replicas }, saved(count)))).toMatchObject({
    spec: { replicas: expected },
  });
});

it.each([
  ["a stopped service with autoscale", { replicas: 0 }, saved("3"), { template }, { replicas: 3 }],
  ["a stopped service with a number in its file", { replicas: 0 }, saved("3"), { template, replicas: 2 }, {}],
  ["a service with autoscale and no replica", { replicas: 0 }, {}, { template }, { replicas: 1 }],
  ["a service with autoscale that runs", { replicas: 2 }, {}, { template }, undefined],
  ["a service without replicas in its file", { replicas: 0 }, {}, { template, replicas: 0 }, undefined],
])("an apply resumes %s", (_, live, metadata, applied, spec) => {
  const patch = resumePatch(objectOf("Deployment", "web", live, metadata), objectOf("Deployment", "web", applied));
  expect(patch).toEqual(spec && { metadata: saved(null), spec });
});

it.each([
  [{ template }, 4],
  [{ template, replicas: 2 }, undefined],
  [{ template: {} }, undefined],
])("keeps the replicas only of a compose service whose file has no number: %#", (spec, expected) => {
  const live = objectOf("Deployment", "web", { replicas: 4 });
  expect(keptReplicas(live, objectOf("Deployment", "web", spec))).toBe(expected);
});

it("finds the field managers of `tri watch`", () => {
  const managedFields = [{}, { manager: "kubectl" }, { manager: `${WATCH_MANAGER}web` }];
  expect(watchManagersOf(objectOf("Deployment", "web", {}, { managedFields }))).toEqual([`${WATCH_MANAGER}web`]);
  expect(watchManagersOf(objectOf("Deployment", "web"))).toEqual([]);
});

it.each([
  ["has exited for good", {}, { terminated: { exitCode: 1 } }, true],
  ["runs", {}, { running: {} }, false],
  ["has no state", {}, undefined, false],
  ["is being deleted", { deletionTimestamp: "t" }, { terminated: { exitCode: 1 } }, false],
  ["has no controller", { ownerReferences: [] }, { terminated: { exitCode: 1 } }, false],
])("whether a pod that %s is started again", (_, change, state, expected) => {
  const metadata = { ownerReferences: [{ controller: true }], annotations: { [`${ON_FAILURE}c`]: "stop" }, ...change };
  const containerStatuses = [{ name: "other" }, { name: "c", restartCount: 0, state }];
  expect(hasEnded({ metadata, status: { containerStatuses } } as unknown as Pod)).toBe(expected);
  expect(hasEnded({ metadata } as unknown as Pod)).toBe(false);
});
