import { expect, it } from "vitest";
import { messageInFile, probeFailure } from "./foreign-text.ts";

it.each([
  ["Liveness probe failed: context deadline exceeded", "liveness", "Timeout"],
  ["Readiness probe failed: HTTP probe failed with statuscode: 500", "readiness", "HttpStatus"],
  ["Startup probe failed: connection refused", "startup", undefined],
])("classifies %s", (message, probe, reason) => {
  expect(probeFailure(message)).toEqual({ probe, reason });
});

it.each([
  ["FailedMount", 'MountVolume.SetUp failed for volume "data" : no room', 'Cannot mount "data": no room'],
  ["FailedScheduling", "pod has unbound immediate PersistentVolumeClaims", "pod has unbound immediate volumes"],
  [
    "FailedScheduling",
    "1 node(s) didn't match PersistentVolume's node affinity",
    "1 node(s) didn't have the pod's volume",
  ],
  [
    "FailedScheduling",
    "1 node(s) had untolerated taint(s), 1 node(s) were unschedulable",
    "1 node(s) were down, unhealthy or reserved, 1 node(s) were cordoned",
  ],
  [
    "FailedScheduling",
    "2 node(s) didn't match Pod's node affinity/selector, 1 node(s) didn't match pod anti-affinity rules",
    "2 node(s) didn't match the pod's placement, 1 node(s) had a pod that excludes this one",
  ],
])("words %s without the kinds of Kubernetes: %s", (reason, message, expected) => {
  expect(messageInFile({ reason, message })).toBe(expected);
});
