import type { Api, KubeObject, Pod } from "@trireme/api";
import { DEPENDS_ON, ON_SUCCESS, RESTARTS_WITH, STOPPED } from "@trireme/contracts";
import { expect, it } from "vitest";
import { delaysStop, restartEnded, startWorkloads, stopOrder, stopWorkloads, withRestartedDependents } from "./stop.ts";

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

it("stops a cycle at once, after the services that depend on it", () => {
  const all = [workload("a", { needs: "b" }), workload("b", { needs: "a" }), workload("web", { needs: "a" })];
  expect(stopOrder(all)).toEqual([[all[2]], [all[0], all[1]]]);
});

it("orders the longest chain that a tenant's quota allows, without stalling the controllers", () => {
  const chain = Array.from({ length: 900 }, (_, i) => {
    return workload(`s${i}`, { needs: Array.from({ length: 256 }, (__, k) => `s${i + k + 1}`).join() });
  });
  expect(stopOrder(chain).map((group) => chain.indexOf(group[0]!))).toEqual([...chain.keys()]);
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

const namesOf = (some: readonly { object: KubeObject }[]): string =>
  some.map(({ object }) => object.metadata.name).join();

it("waits for the pods that have yet to end until the timeout, and then says where to look", async () => {
  const podIn = (phase: string) => ({
    metadata: { name: phase, ownerReferences: [{ controller: true }] },
    status: { phase },
  });
  const { calls, client } = recorder([podIn("Running"), podIn("Succeeded")] as Pod[]);
  await expect(stopWorkloads(client, [workload("db")], { ...options, timeoutMs: 500 })).rejects.toMatchObject({
    problems: [{ message: "db has not stopped yet: Running still running", fix: "see `tri why db -p shop`" }],
  });
  expect(calls.filter((one) => one.startsWith("list"))).toHaveLength(3);
});

it("returns the named services and the dependencies that it has started, and patches no running one", async () => {
  const all = [workload("db", { needs: "disk", isStopped: true }), workload("disk")];
  const { calls, client } = recorder();
  expect(namesOf(await startWorkloads(client, [workload("web", { needs: "db" })], all))).toBe("db,web");
  await restartEnded(client, "shop", []);
  expect(calls).toEqual(["patch db"]);
});

it("stops a cycle at once, and sees no dependency in another project", () => {
  const cycle = [workload("a", { needs: "b" }), workload("b", { needs: "a" }), workload("c", { needs: "a" })];
  expect(stopOrder(cycle).map(namesOf)).toEqual(["c", "a,b"]);
  const foreign = workload("db");
  foreign.object.metadata.namespace = "blog";
  expect(stopOrder([workload("web", { needs: "db" }), foreign]).map(namesOf)).toEqual(["web,db"]);
});

it("restarts the dependents with `restart: true` after their dependencies, and no others", () => {
  const all = [workload("front", { needs: "web" }), workload("web", { needs: "db" }), workload("job", { needs: "db" })];
  all[0]!.object.metadata.annotations = { [RESTARTS_WITH]: "db,web" };
  all[1]!.object.metadata.annotations = { [RESTARTS_WITH]: "db" };
  expect(namesOf(withRestartedDependents([workload("db")], all))).toBe("db,web,front");
});

it("reports each stop and start, and returns a problem instead of waiting for a node that is down", async () => {
  const lines: string[] = [];
  const report = (line: string) => lines.push(line);
  const metadata = { name: "p", ownerReferences: [{ controller: true }] };
  const status = { conditions: [{ type: "Ready", status: "False", reason: "NodeNotReady" }] };
  const lost = { metadata, spec: { nodeName: "b" }, status } as unknown as Pod;
  expect(await stopWorkloads(recorder([lost]).client, [workload("db")], { ...options, report })).toMatchObject([
    { id: "node-down", message: "db may still run: node b is down, and has not confirmed the end of its pod" },
  ]);
  expect(await stopWorkloads(recorder().client, [workload("web")], { ...options, report })).toEqual([]);
  await startWorkloads(recorder().client, [workload("web", { isStopped: true }), workload("db")], [], report);
  expect(lines).toEqual(["web: stopped", "web: started"]);
});
