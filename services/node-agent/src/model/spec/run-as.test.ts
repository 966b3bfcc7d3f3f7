import { expect, it } from "vitest";
import { WARM_UP_SECONDS, commandWithUsers } from "@trireme/contracts";
import {
  checkExecUser,
  hookCommandsOf,
  nonRootError,
  parseImageUser,
  resolveUser,
  runAs,
  userIdError,
} from "./run-as.ts";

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

it.each([
  "",
  "root",
  "0",
  "00",
  "+0",
  "-0",
  "0:0",
  ":1",
  "app",
  "2147483648",
  "4294967296",
  "18446744073709551616",
  "1:4294967296",
  "1:+4294967296",
  "1:-1",
  "65521",
  "065521",
])("does not run an image of the user %j under runAsNonRoot", (text) => {
  const settings = { user: undefined, nonRoot: true };
  const image = parseImageUser(text);
  expect(userIdError(settings, image, [65_521]) ?? nonRootError(settings, image, "c")).toBeDefined();
});

it("accepts the user IDs of Docker, except those of the node's processes", () => {
  const errorOf = (text: string, user?: number) =>
    userIdError({ user, nonRoot: false }, parseImageUser(text), [65_521]);
  for (const text of ["", "app:staff", "2147483647:2147483647", "65532:65521"]) expect(errorOf(text)).toBeUndefined();
  expect(errorOf("+4294967296")).toContain("not in 0 to");
  expect(errorOf("", 65_521)).toContain("reserved");
});

it("resolves the user of an exec as Docker does", () => {
  const of = (text: string) => Object.values(resolveUser(text, "www:x:33:34::/:/bin/sh\n", "log:x:4:a,www\n")).flat();
  expect(["www", "33", "www:log", "7", "7:8", "root"].map((one) => of(one).join())).toEqual([
    "33,34,34,4",
    "33,34,34,4",
    "33,4,4",
    "7,0,0",
    "7,8,8",
    "0,0,0",
  ]);
  for (const text of ["", "ada", "www:ada", "4294967296"]) expect(() => of(text)).toThrow("no user");
});

it("lets no image give a numeric user or group another ID", () => {
  expect(resolveUser("7:8", "7:x:0:0::/:/bin/sh\n", "8:x:0:\n")).toEqual({ uid: 7, gid: 8, additionalGids: [8] });
});

it("lets an exec select its user only where that gives no access to the node", () => {
  const metadata = { name: "a", namespace: "shop", annotations: { [WARM_UP_SECONDS]: "6" } };
  const check =
    (spec: object, uid = 1) =>
    () =>
      checkExecUser({ metadata, spec: { enableServiceLinks: false, containers: [{ name: "a" }], ...spec } }, "a", uid);
  for (const allowed of [check({}), check({ hostPID: true }, 0)]) expect(allowed).not.toThrow();
  for (const spec of [{ hostPID: true }, { securityContext: { runAsNonRoot: true } }, { enableServiceLinks: true }])
    expect(check(spec)).toThrow("another user");
});

it("lets a hook select its user only in a compose service that may run as root", () => {
  const metadata = { name: "a", namespace: "shop", annotations: { [WARM_UP_SECONDS]: "6" } };
  const command = commandWithUsers([
    { user: "root", line: "a" },
    { user: "", line: "b" },
  ]);
  const of = (spec: object) =>
    hookCommandsOf({ metadata, spec: { enableServiceLinks: false, containers: [], ...spec } }, { name: "a" }, command);
  expect(of({})).toEqual([
    { user: "root", args: ["/bin/sh", "-c", "a"] },
    { user: "", args: ["/bin/sh", "-c", "b"] },
  ]);
  for (const spec of [{ securityContext: { runAsNonRoot: true } }, { enableServiceLinks: true }])
    expect(of(spec)).toEqual([{ user: "", args: command }]);
});
