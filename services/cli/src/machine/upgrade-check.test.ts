import { supervisorCommand } from "@trireme/machine";
import { expect, it } from "vitest";
import { type RunningHost, tooOld } from "./upgrade-check.ts";

const CURRENT = supervisorCommand({ node: "node", bundles: "/b" }, "/spec.json");
const OLD = ["node", "--v8-pool-size=1", "/b/supervisor.mjs", "--spec=/spec.json", "--pid-file=/pid"];

it.each<[string, Omit<RunningHost, "name">, boolean]>([
  ["a supervisor of 0.2.0", { supervisor: OLD }, true],
  ["a build between the releases", { supervisor: CURRENT, gitVersion: "v1.35.0+trireme-0.2.0" }, true],
  ["release 0.3.0", { supervisor: CURRENT, gitVersion: "v1.35.0+trireme-0.3.0" }, false],
  ["release 0.20.0", { gitVersion: "v1.35.0+trireme-0.20.0" }, false],
  ["a supervisor that is being replaced", { supervisor: ["node", "/b/cli.mjs", "server"] }, false],
  ["a host that is down", {}, false],
])("an upgrade is refused only for an older release: %s", (_, host, isOld) => {
  const named = { name: "a", ...host };
  expect(tooOld([named, named, { name: "b" }])).toEqual(isOld ? ["a"] : []);
});
