import { expect, it } from "vitest";
import { parseImageUser, runAs } from "./run-as.ts";

it.each([
  ["", {}, ":"],
  ["app", {}, "app:"],
  ["1000", {}, "1000:"],
  ["1000:2000", {}, "1000:2000"],
  ["app:staff", {}, ":"],
  ["app:staff", { runAsGroup: 5 }, "app:5"],
  ["", { runAsGroup: 5 }, "0:5"],
  ["1000:2000", { runAsUser: 0 }, "0:"],
])("runs an image of the user %j with %j as %s", (user, securityContext, expected) => {
  const container = { name: "c", securityContext };
  const pod = { metadata: { name: "p" }, spec: { containers: [container] } };
  const { runAsUser, runAsUsername, runAsGroup } = runAs(pod, container, parseImageUser(user));
  expect(`${runAsUsername ?? runAsUser?.value ?? ""}:${runAsGroup?.value ?? ""}`).toBe(expected);
});
