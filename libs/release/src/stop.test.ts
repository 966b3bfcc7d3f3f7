import type { Api, KubeObject, Pod } from "@trireme/api";
import { DEPENDS_ON, ON_SUCCESS, STOPPED } from "@trireme/contracts";
import { expect, it } from "vitest";
import { delaysStop, restartEnded, startWorkloads, stopWorkloads } from "./stop.ts";

function workload(name: string, { needs = "", isStopped = false, kind = "Deployment" } = {}) {
  const annotations = needs ? { [DEPENDS_ON]: `${needs}=started` } : {};
  const spec = {
    replicas: isStopped ? 0 : 1,
    selector: { matchLabels: { app: name } },
    template: { metadata: { annotations }, spec: { containers: [] } },
  };
  const metadata = { name, namespace: "shop", annotations: isStopped ? { [STOPPED]: "1" } : {} };
  const apiVersion = kind === "CronJob" ? "batch/v1" : "apps/v1";
  return { object: { apiVersion, kind, metadata, spec, status: { active: [{ name: `${name}-1` }] } } as KubeObject };
}

function recorder(pods: readonly Pod[] = []) {
  const calls: string[] = [];
  const resource = ({ resource: plural }: { resource: string }) => ({
    patch: async (name: string) => {
      calls.push(`patch ${name}`);
      return workload(name, { kind: plural === "cronjobs" ? "CronJob" : "Deployment" }).object;
    },
    list: async ({ labelSelector }: { labelSelector: string }) => {
      calls.push(`list ${labelSelector}`);
      return { items: pods };
    },
    delete: async (name: string) => calls.push(`delete ${plural} ${name}`),
  });
  return { calls, client: { resource } as unknown as Api };
}

const options = { sleep: async () => {} };

it("stops a service once its dependents have ended, and the current run of a scheduled one", async () => {
  const { calls, client } = recorder();
  await stopWorkloads(client, [workload("db"), workload("web", { needs: "db" })], options);
  await stopWorkloads(client, [workload("cron", { kind: "CronJob" })], options);
  expect(calls.join()).toBe(
    "patch web,list app=web,patch db,list app=db,patch cron,delete jobs cron-1,list job-name in (cron-1)",
  );
});

it("names the pods that do not end", async () => {
  const { client } = recorder([{ metadata: { name: "web-1", ownerReferences: [{ controller: true }] } } as Pod]);
  await expect(stopWorkloads(client, [workload("web")], options)).rejects.toThrow("web-1 still running");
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
  const pod = (name: string, state: object): unknown => ({
    metadata: { name, annotations: { [`${ON_SUCCESS}c`]: "stop" }, ownerReferences: [{ controller: true }] },
    status: { containerStatuses: [{ name: "c", state }] },
  });
  const pods = [pod("running", { running: {} }), pod("ended", { terminated: { exitCode: 0 } })] as Pod[];
  const { calls, client } = recorder(pods);
  await restartEnded(client, "shop", ["web"]);
  expect(calls.slice(1)).toEqual(["delete pods ended"]);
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
