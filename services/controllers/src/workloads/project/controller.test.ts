import { CONFIGMAPS, type KubeObject, PODS, PROJECTS, type Project, formatTime } from "@trireme/api";
import { CRASHES_FORMAT, hostRecordName } from "@trireme/pki";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { READY, entry, pod, releasing } from "../../../testing/project-fixture.ts";
import { type ActorHost, ProjectController } from "./controller.ts";

it("records a crash only once all servers can read it", async () => {
  const cluster = new FakeCluster();
  const ago = (seconds: number): string => formatTime(cluster.clock.now() - 1000 * seconds);
  // Between releases, the actor of a project has no work.
  const host = { system: { spawn: () => ({ send() {} }) } } as unknown as ActorHost;
  const client = Object.assign(cluster.context.client, { as: () => cluster.context.client });
  const controller = new ProjectController({ ...cluster.context, client }, host);
  const { project } = releasing([], { step: "Done" });
  const status = { ...project.status, phase: "Succeeded", revisions: [{ ...entry(1, "good"), time: ago(60) }] };
  const metadata = { ...project.metadata, name: "shop", namespace: "shop" };
  cluster.put(PROJECTS, { ...project, metadata, status } as KubeObject);
  const lastState = { terminated: { exitCode: 1, startedAt: ago(20), finishedAt: ago(5) } };
  const container = { name: "c", ready: true, restartCount: 2, state: { running: { startedAt: ago(5) } }, lastState };
  const created = { namespace: "shop", creationTimestamp: ago(50) };
  cluster.put(PODS, pod("web", { ...READY, containerStatuses: [container] }, {}, created));
  const crashedWith = async (format: number) => {
    const data = { role: "server", storageFormat: String(format) };
    cluster.put(CONFIGMAPS, { metadata: { name: hostRecordName("s1"), namespace: "kube-system" }, data } as KubeObject);
    cluster.deliver();
    await controller.reconcile("shop");
    return (cluster.list("projects")[0] as Project).status?.revisions?.[0]?.crashed;
  };
  expect(await crashedWith(CRASHES_FORMAT - 1)).toBeUndefined();
  expect(await crashedWith(CRASHES_FORMAT)).toEqual(["web"]);
});
