import { expect, it } from "vitest";
import { type NamedState, inState } from "./states/table.ts";
import type { Watched } from "./verdict.ts";
import { dueLogPath, serviceProblem, withLog } from "./watched.ts";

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
