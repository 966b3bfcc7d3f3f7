import { readFileSync } from "node:fs";
import { statusOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { errorFromStatus } from "@trireme/client";
import { programError } from "@trireme/system";
import { expect, it } from "vitest";
import { painter } from "../colour.ts";
import { CATALOGUE } from "./catalogue.ts";
import { problemsOf } from "./classify.ts";
import { renderProblem } from "./render.ts";

it.each([
  ["ctr failed: write /x: no space left on device", "disk-full", undefined],
  ["listen EADDRINUSE: address already in use 127.0.0.1:8080", "port-in-use", "127.0.0.1:8080"],
  ["EACCES: permission denied, mkdir '/var/lib/trireme/host'", "needs-root", undefined],
  ["EACCES: permission denied, open 'a.yaml'", "permission-denied", undefined],
  ["failed to run nft: spawn nft ENOENT", "missing-program", "nft"],
  ["socket hang up", "unavailable", undefined],
  ["assertion failed: a; see b", "unexpected", undefined],
  ["x is not a function", "unexpected", undefined],
])("classifies %j", (message, id, place) => {
  expect(problemsOf(new Error(message))).toEqual([{ id, message, place }]);
});

it.each([
  ["a:6443: certificate has expired", "certificate-expired", "a:6443"],
  ["a:6443: timeout; b:6443: timeout", "server-unreachable", "a:6443, b:6443"],
])("classifies an unreachable server: %j", (message, id, place) => {
  const error = new TriremeError("ServiceUnavailable", message, { reason: "ServerUnreachable" });
  expect(problemsOf(error)).toEqual([{ id, message, place }]);
});

it("distinguishes failures of the server and of system calls from its own", () => {
  expect(problemsOf(errorFromStatus({ message: "container is not running" }, 500))[0]?.id).toBe("server-failed");
  const busy = Object.assign(new Error("EBUSY: resource busy"), { syscall: "rmdir", path: "/a" });
  expect(problemsOf(busy)).toMatchObject([{ id: "system-call-failed", place: "/a" }]);
});

it("advises `tri up` if a server on loopback is unreachable", () => {
  expect(problemsOf(new Error("connect ECONNREFUSED 127.0.0.1:9"))[0]?.fix).toContain("`tri up`");
});

it("advises `tri user add` to the user of another project", () => {
  const user = "system:serviceaccount:trireme-users:user.staging.ci.73990d13";
  const denied = (project: string) =>
    problemsOf(new Error(`User "${user}" cannot get resource "pods" in API group "" in the namespace "${project}"`))[0];
  expect(denied("shop")).toMatchObject({
    message: "ci is a user of the project staging, and not of shop",
    fix: expect.stringContaining("`tri user add ci --project shop`"),
  });
  for (const project of ["staging", "kube-system"]) expect(denied(project)?.fix).toBeUndefined();
});

it("separates the fix from the message, also after the API has carried the error", () => {
  const error = new TriremeError("Invalid", "no start; run 2 of 3", { fix: "read a.log" });
  const status = statusOf(error);
  expect([status.message, status.details?.causes]).toEqual(["no start; run 2 of 3; read a.log", undefined]);
  for (const one of [error, errorFromStatus(status, 422)]) {
    expect(problemsOf(one, "tri up")).toEqual([
      { id: "invalid-request", message: "no start; run 2 of 3", fix: "read a.log", place: "tri up" },
    ]);
  }
});

it("recognizes the failure of a program by its reason", () => {
  const result = { code: 1, stdout: "", stderr: "no such image", isTruncated: false, hasTimedOut: false };
  expect(problemsOf(programError("docker save", result))[0]?.id).toBe("program-failed");
});

it("marks a token in a long line, and prints no escape sequences of the file", () => {
  const text = `${"a".repeat(5000)}\u001b wrong: ${"b".repeat(5000)}`;
  const place = { file: "f", line: 1, column: 5003, text };
  const [, , source = "", marker = ""] = renderProblem({ id: "yaml-syntax", message: "m", place }, painter({})).split(
    "\n",
  );
  expect(source.slice(marker.indexOf("^") - 2, marker.length)).toBe("\uFFFD wrong");
  expect(source.length).toBeLessThan(120);
});

it.each([
  [true, {}, true],
  [true, { NO_COLOR: "" }, true],
  [true, { NO_COLOR: "1" }, false],
  [true, { TERM: "dumb" }, false],
  [false, {}, false],
])("colour with terminal %s and environment %j: %s", (isTTY, env, isColoured) => {
  expect(painter({ isTTY }, env)("red", "x") !== "x").toBe(isColoured);
});

it("has the error of the script tri in the catalogue", () => {
  const script = readFileSync(new URL("../../../../../tri", import.meta.url), "utf8");
  expect(script).toContain(`error[setup-failed]: ${CATALOGUE["setup-failed"].title}`);
});
