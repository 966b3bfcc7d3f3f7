import { type Pod, WARM_UP_SECONDS } from "@trireme/api";
import { NAME_LABEL } from "@trireme/contracts";
import type { Remedy } from "@trireme/scheduling";
import { expect, it } from "vitest";
import { fixOf, obstacleOf } from "./remedies.ts";

const marks = { labels: { [NAME_LABEL]: "web" }, annotations: { [WARM_UP_SECONDS]: "6" } };
const pod: Pod = { metadata: { name: "web-1", namespace: "shop", ...marks }, spec: { containers: [] } };
const requirement = { key: "kubernetes.io/hostname", operator: "In", values: ["typo"] };

it.each([
  [{ type: "releaseClaim", claim: "data", pods: ["shop/web-0"] }, "tri delete pod web-0 -p shop"],
  [{ type: "moveVolume", claim: "data" }, "tri volume move data --to node1 -p shop"],
  [{ type: "labelNode", requirement }, "tri apply -f compose.yaml"],
] as [Remedy, string][])("words %j in the terms of a compose file", (remedy, command) => {
  expect(fixOf({ now: 0 }, pod, "node1", remedy).command).toBe(command);
  expect(obstacleOf("node1", remedy)).not.toContain("claim");
});

it.each([
  ["node.kubernetes.io/disk-pressure", "node1 takes no new pods (disk-pressure)"],
  ["team", "node1 has the taint team:NoSchedule"],
])("calls %s a taint only if a user has set it", (key, obstacle) => {
  expect(obstacleOf("node1", { type: "tolerate", taint: { key, effect: "NoSchedule" } })).toBe(obstacle);
});
