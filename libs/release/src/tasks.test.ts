import { DEPENDS_ON, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { type Dependents, serviceState } from "./service-state.ts";
import { isAwaited, runsAgain } from "./tasks.ts";
import { type Watched, isSettled } from "./verdict.ts";

const job = (claimName: string, type?: string) => ({
  kind: "Job",
  metadata: { name: "migrate", uid: "migrate" },
  spec: { template: { spec: { volumes: [{ persistentVolumeClaim: { claimName } }] } } },
  status: { conditions: [{ type, status: "True" }] },
});
const web = (dependsOn: string) => ({
  kind: "Deployment",
  metadata: { name: "web" },
  spec: { template: { metadata: { annotations: { [DEPENDS_ON]: dependsOn } } } },
});

describe("a running Job", () => {
  const pod = {
    metadata: { name: "p", ownerReferences: [{ uid: "migrate" }] },
    spec: { containers: [{ name: "migrate" }] },
    status: { conditions: [{ type: "Ready", status: "True" }] },
  };
  const running = (dependsOn: string): Watched => {
    const dependents = { pods: [pod], replicaSets: [] } as unknown as Dependents;
    const state = serviceState(job("data"), dependents, { isAwaited: isAwaited(job("data"), [web(dependsOn)]) });
    return { workload: job("data"), state, isUpdate: false, memory: { unreadyAt: 0 } };
  };

  it("holds up the release only if a service awaits its completion", () => {
    const phases = ["migrate=completed", "migrate=started", "other=completed"].map((one) => running(one).state.phase);
    expect(phases).toEqual(["waiting", "ready", "ready"]);
  });

  it("must otherwise stay up as long as other services", () => {
    expect([3_000, 6_000].map((now) => isSettled(running(""), now, 2_000))).toEqual([false, true]);
  });
});

it.each([
  ["an awaited task with a folder of the machine", job("sql", "Complete"), "migrate=completed", true],
  ["one that still runs", job("sql"), "migrate=completed", false],
  ["one with a volume", job("data", "Complete"), "migrate=completed", false],
  ["a task that nothing awaits", job("sql", "Complete"), "", false],
  ["a task that has failed", job("data", "Failed"), "", true],
])("runsAgain: %s", (_, task, dependsOn, result) => {
  const folder = { metadata: { name: "sql", annotations: { [VOLUME_ANNOTATIONS.folder]: "/shop/sql" } } };
  expect(runsAgain(task, [task, web(dependsOn), folder, { metadata: { name: "data" } }])).toBe(result);
});
