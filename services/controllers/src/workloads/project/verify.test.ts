import type { Pod } from "@trireme/api";
import { SERVES_GATE } from "@trireme/extensions";
import { expect, it } from "vitest";
import {
  BASELINE,
  BROKEN,
  READY,
  live,
  member,
  ofService,
  pod,
  releasing,
  result,
  workload,
} from "../../../testing/project-fixture.ts";
import type { Release } from "./release.ts";
import { type Probed, decideVerify, dueProbes, stamp } from "./verify.ts";

const web = workload("web");
const service = member(
  "Service",
  "web",
  {},
  { spec: { selector: ofService("web").labels, ports: [{ port: 80, targetPort: 80 }] } },
);

function observed(own: Pod, change: Partial<Release> = {}, current = web): Probed {
  const state = releasing([web], { stamps: { "Deployment/web": stamp(web) }, ...change });
  return { ...state, live: live([current, service], own), tracked: [], responses: [], logs: new Map() };
}

it.each([
  ["is as applied", web, "Prune good"],
  ["has another template", workload("web", { hostname: "other" }), "Interrupted"],
  ["was stopped", workload("web", {}, { replicas: 0 }), "Interrupted"],
  ["was created again", { ...web, metadata: { ...web.metadata, uid: "later" } }, "Interrupted"],
  ["was deleted", workload("other"), "Interrupted"],
])("the outcome of a workload that %s", (_, current, expected) => {
  expect(result(decideVerify(observed(pod("web"), {}, current)))).toBe(expected);
});

it("requires a running service to keep running, except in a rollback", () => {
  const terminated = { exitCode: 0, startedAt: "2026-01-01T00:00:00Z", finishedAt: "2026-01-01T00:00:01Z" };
  const ended = pod("web", { ...READY, containerStatuses: [{ name: "c", ready: true, state: { terminated } }] });
  const baseline = { ...BASELINE, running: ["web"] };
  const results = [{ baseline }, {}, { baseline, returnsTo: 1 }].map((one) =>
    result(decideVerify(observed(ended, one))),
  );
  expect(results).toEqual(["Return failed", "Prune good", "Prune good"]);
});

it("excuses a failing service only if a rollback would not change it", () => {
  const baseline = { ...BASELINE, unready: ["web"] };
  const changes = [{ baseline, changed: [] }, { baseline }, { changed: [] }];
  expect(changes.map((one) => result(decideVerify(observed(pod("web", BROKEN), one))))).toEqual([
    "Failed",
    "Return failed",
    "Return failed",
  ]);
});

it("a new leader watches before it applies a timeout that has passed", () => {
  const at = (stepMs: number) => result(decideVerify({ ...observed(pod("web", {})), now: 3_600_000, stepMs }));
  expect([at(29_000), at(30_000)]).toEqual(["Verify", "Return failed"]);
});

/** Probes a pod once a second until something follows. The last of `codes` repeats. */
function probe(own: Pod, codes: readonly (number | undefined)[]): string {
  const endpoints = [{ service: "web", port: 80, host: "shop", path: "/" }];
  let state = observed(own, { baseline: { ...BASELINE, endpoints } });
  const old = { ...own, spec: { containers: [] }, metadata: { ...ofService("web"), name: "old" } };
  state = { ...state, live: { ...state.live, pods: [old, own] } };
  for (let second = 0; second < 100; second++) {
    const status = codes[Math.min(second, codes.length - 1)];
    const responses = dueProbes(state).map((one) => ({ ...one, status: one.pod === old ? 200 : status }));
    const decision = decideVerify({ ...state, responses, stepMs: second * 1000 });
    if (decision.admitted?.includes(own)) return `admitted at ${second}`;
    if (result(decision) !== "Verify") return `${result(decision)} at ${second}`;
    state = { ...state, tracked: decision.tracked };
  }
  return "nothing";
}

it.each([
  ["responds", [404], "good at 0"],
  ["fails, unlike the old one", [500], "failed at 10"],
  ["fails before it stops responding", [500, undefined], "failed at 10"],
  ["fails only while it starts", [502, 502, 200], "good at 2"],
  ["stays unavailable", [503], "failed at 60"],
  ["has another protocol now", [undefined], "good at 20"],
])("a new pod that %s", (_, codes, expected) => {
  expect(probe(pod("web"), codes)).toContain(expected);
  const gated = pod(
    "web",
    { conditions: READY.conditions.slice(1) },
    { readinessGates: [{ conditionType: SERVES_GATE }] },
  );
  expect(probe(gated, codes)).toContain(expected.replace("good", "admitted"));
});

it.each([
  ["itself", "web", "Failed"],
  ["a changed service behind it", "app", "Failed"],
  ["only an unchanged service", "db", "Return failed"],
])("a lasting 503 of a service, if %s writes a volume", (_, writer, expected) => {
  const storage = {
    containers: [{ name: "c", volumeMounts: [{ name: "v" }] }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  };
  const names = ["web", "app", "db"];
  const all = names.map((name) => workload(name, name === writer ? storage : {}, { strategy: { type: "Recreate" } }));
  const stamps = Object.fromEntries(all.map((one) => [one.metadata.uid!, stamp(one)]));
  const baseline = { ...BASELINE, endpoints: [{ service: "web", port: 80, host: "shop", path: "/" }] };
  const state = {
    ...observed(pod("web"), { stamps, baseline, changed: ["web", "app"] }),
    live: live([...all, service], ...names.map((name) => pod(name))),
  };
  const responses = dueProbes(state).map((one) => ({ ...one, status: 503 }));
  const { tracked } = decideVerify({ ...state, responses });
  expect(result(decideVerify({ ...state, responses, tracked, stepMs: 60_000 }))).toBe(expected);
});
