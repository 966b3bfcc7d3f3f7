import type { KubeObject, Pod } from "@trireme/api";
import { DEPENDS_ON, ON_SUCCESS, STOPPED } from "@trireme/extensions";
import { expect, it } from "vitest";
import { type WorkloadClient, delaysStop, restartEnded, startWorkloads, stopWorkloads } from "./stop.ts";

function workload(name: string, { needs = "", isStopped = false, kind = "Deployment" } = {}) {
  const annotations = needs ? { [DEPENDS_ON]: `${needs}=started` } : {};
  const spec = { replicas: isStopped ? 0 : 1, template: { metadata: { annotations }, spec: { containers: [] } } };
  const metadata = { name, namespace: "shop", annotations: isStopped ? { [STOPPED]: "1" } : {} };
  return { object: { kind, metadata, spec, status: { active: [{ name: `${name}-1` }] } } as KubeObject };
}

function recorder() {
  const calls: string[] = [];
  const client: WorkloadClient<{ object: KubeObject }> = {
    patch: async ({ object }) => (calls.push(`patch ${object.metadata.name}`), object),
    listPods: async () => [],
    delete: async (kind, _, name) => calls.push(`delete ${kind} ${name}`),
    waitUntilStopped: async ({ object }) => void calls.push(await Promise.resolve(`ended ${object.metadata.name}`)),
    report: () => {},
  };
  return { calls, client };
}

it("stops a service once its dependents have ended, and the current run of a scheduled one", async () => {
  const { calls, client } = recorder();
  await stopWorkloads(client, [workload("db"), workload("web", { needs: "db" })]);
  await stopWorkloads(client, [workload("cron", { kind: "CronJob" })]);
  expect(calls.join()).toBe("patch web,ended web,patch db,ended db,patch cron,delete Job cron-1,ended cron");
});

it("starts the dependencies of a service first, and no other", async () => {
  const { calls, client } = recorder();
  const all = [
    workload("web", { needs: "db", isStopped: true }),
    ...["db", "other"].map((name) => workload(name, { isStopped: true })),
  ];
  await startWorkloads(client, all.slice(0, 1), all);
  expect(calls).toEqual(["patch db", "patch web"]);
});

it("replaces the pods that have ended, and no running one", async () => {
  const { calls, client } = recorder();
  const pod = (name: string, state: object): unknown => ({
    metadata: { name, annotations: { [`${ON_SUCCESS}c`]: "stop" }, ownerReferences: [{ controller: true }] },
    status: { containerStatuses: [{ name: "c", state }] },
  });
  const pods = [pod("running", { running: {} }), pod("ended", { terminated: { exitCode: 0 } })] as Pod[];
  await restartEnded({ ...client, listPods: async () => pods }, "shop", ["web"]);
  expect(calls).toEqual(["delete Pod ended"]);
});

it("waits only for the unfinished pods of a controller", () => {
  const pod = (phase: string, controller: boolean) =>
    ({ metadata: { ownerReferences: [{ controller }] }, status: { phase } }) as Pod;
  expect([pod("Running", true), pod("Failed", true), pod("Running", false)].map(delaysStop)).toEqual([
    true,
    false,
    false,
  ]);
});
