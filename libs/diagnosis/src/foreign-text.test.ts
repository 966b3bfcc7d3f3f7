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
    "1 node(s) didn't match volume's node affinity",
  ],
])("words %s without the kinds of Kubernetes: %s", (reason, message, expected) => {
  expect(messageInFile({ reason, message })).toBe(expected);
});
