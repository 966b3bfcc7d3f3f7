import { expect, it } from "vitest";
import { type NamedState, inState } from "./states/table.ts";
import type { Watched } from "./verdict.ts";
import { LOG_QUERY, dueLogPath, serviceProblem, serviceStatus, withLog } from "./watched.ts";

it.each([
  ["exec /app: exec format error", "wrong-architecture"],
  ["connection refused", "not-ready"],
])("classifies a service whose log ends with %s", (line, id) => {
  const workload = { kind: "Deployment", metadata: { name: "web", namespace: "shop" } };
  const watched = { workload, state: { status: "exited" }, log: [line] };
  expect(serviceProblem(watched as never, false, false).id).toBe(id);
});

function watched(named: NamedState, startMs?: number): Watched {
  const workload = { kind: "Deployment", metadata: { name: "web", namespace: "shop" } };
  return { workload, state: inState({ ready: 0, desired: 1, startMs }, named), isUpdate: true };
}

it.each<[NamedState, string, string]>([
  [{ type: "Ended" }, "must keep running", "must keep running"],
  [{ type: "WaitingForNode", node: "b" }, "start or replace b", "correct the manifest"],
  [{ type: "Probing", port: 80 }, "raise healthcheck.start_period", "correct the manifest"],
  [{ type: "Started" }, "run `tri up` again", "correct the manifest"],
])("advises a compose service and a manifest in the state %j", (named, ...expected) => {
  const fixes = [0, undefined].map((startMs) => serviceProblem(watched(named, startMs), false, false).fix);
  expect(fixes).toEqual(expected.map((part) => expect.stringContaining(part)));
});

it("remembers when the log is due, and when it had new lines", () => {
  const service = watched({ type: "Probing", port: 80, container: { pod: "p", name: "c", hasLog: true } });
  const first = withLog(service, "a", 1_000);
  expect([3_999, 4_000].map((now) => dueLogPath(first, now) !== undefined)).toEqual([false, true]);
  expect(withLog(first, undefined, 2_000).memory).toEqual({ logDueAt: 4_000 });
  expect(withLog(first, "a", 4_000).memory).toEqual({ logDueAt: 7_000 });
  expect(withLog(first, "a\nb", 4_000).memory).toEqual({ logDueAt: 7_000, loggedAt: 4_000 });
});

const CONTAINER = { pod: "p", name: "c", hasLog: true };
const probing = watched({ type: "Probing", port: 80, container: CONTAINER }, 0);

it.each([
  ["c", "spec.template.spec.containers[1].image"],
  ["init", "spec.template.spec.initContainers[0].image"],
  ["other", "metadata.name"],
])("points to the image of the container %s that cannot be pulled", (name, field) => {
  const service = watched({ type: "NoImage", reason: "R", message: "m", container: { ...CONTAINER, name } });
  const spec = {
    template: { spec: { containers: [{ name: "a" }, { name: "c" }], initContainers: [{ name: "init" }] } },
  };
  expect(serviceProblem({ ...service, workload: { ...service.workload, spec } as never }, false, false)).toEqual({
    id: "image-not-found",
    message: "web did not start: R: m",
    kind: "Deployment",
    name: "web",
    field,
  });
});

it.each([
  ["Deployment", [], "web did not start: Started"],
  ["Job", ["a"], "web did not complete: Started\nlast log line: a"],
  ["Deployment", ["a", "b"], "web did not start: Started\nlast log lines:\n  a\n  b"],
])("describes the failure of a %s with the log %j", (kind, log, message) => {
  const service = watched({ type: "Started" });
  expect(serviceProblem({ ...service, workload: { ...service.workload, kind }, log }, false, false).message).toBe(
    message,
  );
});

it("advises `tri why` only while the failed pods exist, and a longer timeout only after it", () => {
  const fixOf = (service: Watched, isLate: boolean, isUndone: boolean) => serviceProblem(service, isLate, isUndone).fix;
  const manifest = watched({ type: "Started" });
  expect(fixOf(manifest, false, false)).toBe(
    "see `tri why web -p shop`; then correct the manifest and deploy it again",
  );
  expect(fixOf(manifest, true, true)).toBe("correct the manifest or raise the timeout, and deploy it again");
  expect(fixOf(probing, true, true)).toContain("raise --timeout");
});

it("shows the first error and the last six lines of a log, without colours or control characters", () => {
  const last = ["1", "2", "3", "4", "5", "no error"];
  const logOf = (...lines: string[]) => withLog(probing, lines.join("\n"), 0).log;
  expect(logOf("start", "FATAL: a", "panic: b", " ", ...last)).toEqual(["FATAL: a", "...", ...last]);
  expect(logOf("start", ...last)).toEqual(last);
  expect(logOf("\u001b[1;31mred\u001b[0m\u0007!", "x".repeat(400))).toEqual(["red !", "x".repeat(300)]);
});

it("reads the log of a failing service at once, and none of a container that has not run", () => {
  const exited = (hasLog: boolean) => watched({ type: "Ended", container: { ...CONTAINER, hasLog } });
  expect(dueLogPath(exited(true), 0)).toBe(`/api/v1/namespaces/shop/pods/p/log?container=c&${LOG_QUERY}`);
  expect([exited(false), probing, watched({ type: "Ended" })].map((one) => dueLogPath(one, 0))).toEqual(Array(3));
  expect(withLog(exited(false), "a", 0)).toEqual(exited(false));
});

it("shows the last line of a log only while a container is not ready", () => {
  const log = ["a", "b"];
  const shared = { name: "web", kind: "Deployment", ready: 0, desired: 1 };
  expect(serviceStatus({ ...probing, log })).toMatchObject({ ...shared, phase: "starting", log: "b" });
  expect(serviceStatus({ ...watched({ type: "Running" }), log })).toEqual({
    ...shared,
    phase: "ready",
    status: "Running",
  });
});
