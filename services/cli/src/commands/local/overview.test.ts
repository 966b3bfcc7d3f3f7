import type { HealthReport } from "@trireme/api";
import { expect, it } from "vitest";
import { formatMachines, formatProjects } from "./overview.ts";

it("lists each project with its worst state, its requests and its first URLs", () => {
  const report = (name: string, ...states: string[]): HealthReport => ({
    metadata: { name },
    applications: states.map((state) => ({ name, state, since: "" })),
  });
  const reports = [report("kube-system"), report("shop", "Healthy", "Down"), report("wiki", "Stopped")];
  expect(formatProjects(reports, (name) => (name === "shop" ? ["a", "a", "b", "c", "d"] : [])).split("\n")).toEqual([
    "PROJECT   STATUS    URL",
    "shop      Down      a, b, c and 1 more",
    "wiki      Stopped",
    "",
  ]);
  const web = { namespace: "shop", name: "web", requestsPerSecond: [4, 6, null], errorsPerSecond: [0, 1, null] };
  expect(
    formatProjects(reports, () => [], [{ ...web, arrivalsPerSecond: [], latencyMs: [], p95Ms: [] }]).split("\n"),
  ).toEqual([
    "PROJECT   STATUS    REQUESTS   ERRORS   URL",
    "shop      Down      300/min    10.0%",
    "wiki      Stopped   -          -",
    "",
  ]);
});

it("names the machines, and of many only those with a remark", () => {
  const machines = (length: number, remark: string) =>
    Array.from({ length }, (_, i) => ({ name: `m${i}`, remarks: [i === 1 && remark] }));
  expect(formatMachines(machines(3, "leader"), machines(200, "stopped"), ["api", "a"])).toBe(
    "servers   m0, m1 (leader), m2\nnodes     m1 (stopped), 199 more\napi       a\n",
  );
});
