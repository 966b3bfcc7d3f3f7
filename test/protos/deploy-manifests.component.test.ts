/** Goal: the promises of deploy.proto for manifests and for Wait. This file needs a new process. */
import {
  CONFIGMAPS,
  DEPLOYMENTS,
  type Deployment,
  JOBS,
  type Job,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  PROJECTS,
  type Pod,
  ROLEBINDINGS,
  SECRETS,
  SERVICEACCOUNTS,
  formatTime,
} from "@trireme/api";
import { Status } from "@trireme/proto/google/rpc/status";
import { Result_Outcome as Outcome } from "@trireme/proto/trireme/api/v1/deploy";
import { ApplyFailure } from "@trireme/proto/trireme/api/v1/manifest";
import { idOf, listMembers, projectManifest } from "@trireme/release";
import { afterAll, describe, expect, it } from "vitest";
import { sendTo } from "../../services/apiserver/testing/server-fixture.ts";
import { type Stream, startDeployCluster, until } from "./deploy-fixture.ts";

const { admin, client, clock, server, stop, tenant } = await startDeployCluster();
afterAll(stop);

const manifest = (...items: object[]) =>
  ({ source: { $case: "manifest", value: JSON.stringify({ kind: "List", items }) } }) as const;

function web(image: string, more: object = {}, name = "web") {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name, image }] } };
  const spec = { selector: { matchLabels: labels }, template, ...more };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name }, spec };
}

const deployments = (namespace: string) => client.resource<Deployment>(DEPLOYMENTS, namespace);
const imageIn = async (namespace: string) =>
  (await deployments(namespace).get("web")).spec.template.spec!.containers[0]!.image;
const untilWatching = (stream: Stream) => until(() => stream.progress.at(-1)?.workloads.length === 1);
const membersIn = async (namespace: string) => (await listMembers(client, namespace)).map(idOf).toSorted();

const core = (kind: string, name: string, content: object = {}) => ({
  apiVersion: "v1",
  kind,
  metadata: { name },
  ...content,
});
const within = <T extends { metadata: object }>(namespace: string, object: T): T => ({
  ...object,
  metadata: { ...object.metadata, namespace },
});
const CLAIM = core("PersistentVolumeClaim", "data", {
  spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } },
});

/** Runs the pod with the image `slow` as a container without a probe that exits after 3 s. */
async function exitAfterThreeSeconds(namespace: string): Promise<void> {
  const pods = client.resource<Pod>(PODS, namespace);
  const find = async () => (await pods.list()).items.find(({ spec }) => spec.containers[0]!.image === "slow");
  const { name } = ((await until(find)) as Pod).metadata;
  const report = (ready: boolean, container: object) => {
    const conditions = [
      { type: "Ready", status: ready ? "True" : "False", lastTransitionTime: formatTime(clock.now()) },
    ];
    const containerStatuses = [{ name: "web", image: "slow", imageID: "", ready, ...container }];
    const body = { status: { phase: "Running", conditions, containerStatuses } };
    return pods.patch(name, { type: "merge", subresource: "status", body });
  };
  const startedAt = clock.now();
  await report(true, { restartCount: 0, state: { running: { startedAt: formatTime(startedAt) } } });
  await until(() => clock.now() >= startedAt + 3000);
  const lastState = { terminated: { exitCode: 1 } };
  await report(false, { restartCount: 2, state: { waiting: { reason: "CrashLoopBackOff" } }, lastState });
}

describe.concurrent("a version without a probe that exits after 3 s", () => {
  const releases = {
    deploy: (namespace: string, object: object) => admin.deploy({ namespace, manifest: object }),
    async inline(namespace: string, object: object) {
      await admin.apply(projectManifest(namespace, { objects: [{ ...object }] }));
      await admin.wait(PROJECTS, namespace, { namespace });
    },
  };

  it.each(["deploy", "inline"] as const)("is rolled back, and the old pod stays: %s", async (namespace) => {
    await tenant(namespace);
    const pods = async () => (await client.resource<Pod>(PODS, namespace).list()).items;
    await releases[namespace](namespace, web("one"));
    const old = await pods();
    expect(Object.keys(old[0]!.metadata.labels!).toSorted()).toEqual(["app", "pod-template-hash"]);
    const ended = releases[namespace](namespace, web("slow")).catch((error: unknown) => error);
    await exitAfterThreeSeconds(namespace);
    const problem = {
      message: "web did not start: Exited with code 1",
      fix: "correct the manifest and deploy it again",
    };
    expect(await ended).toMatchObject({ outcome: "rolledBack", problems: [problem] });
    expect(await pods()).toEqual(old);
  });
});

describe.concurrent("the project of a manifest", () => {
  it("leaves the objects of another manifest as they are, also those of the same name", async () => {
    const { deploy } = await tenant("two");
    const service = core("Service", "web", { spec: { ports: [{ port: 80 }] } });
    await deploy(manifest(web("one"), core("ConfigMap", "unused"), core("Secret", "key"))).ended;
    await admin.apply(web("applied"), { namespace: "two" });
    expect((await deploy(manifest(web("one", {}, "api"), service)).ended).code).toBe("OK");
    const { result } = await deploy(manifest(web("bad", {}, "api"), core("ConfigMap", "added"), CLAIM)).ended;
    expect(result!.outcome).toBe(Outcome.ROLLED_BACK);
    expect((await membersIn("two")).join(" ")).toBe(
      "ConfigMap/unused Deployment/api Deployment/web PersistentVolumeClaim/data Secret/key Service/web",
    );
    expect(await imageIn("two")).toBe("applied");
    await expect(admin.apply(web("two", {}, "api"), { namespace: "two", fieldManager: "kubectl" })).rejects.toThrow(
      "conflict",
    );
  });

  it("releases five manifests that arrive at once", async () => {
    const { deploy } = await tenant("five");
    const names = ["a", "b", "c", "d", "e"];
    const ends = await Promise.all(
      names.map((name) => deploy(manifest(web("one", {}, name), core("ConfigMap", "map"))).ended),
    );
    expect(ends.map(({ code }) => code)).toEqual(names.map(() => "OK"));
    expect(await membersIn("five")).toEqual(["ConfigMap/map", ...names.map((name) => `Deployment/${name}`)]);
  });

  it("keeps all of four old pods during a failed release", async () => {
    const { deploy } = await tenant("four");
    await deploy(manifest(web("one", { replicas: 4 }))).ended;
    const { items } = await client.resource(PODS, "four").list();
    expect((await deploy(manifest(web("bad", { replicas: 4 }))).ended).result!.outcome).toBe(Outcome.ROLLED_BACK);
    expect((await client.resource(PODS, "four").list()).items).toEqual(items);
  });

  it("warns that it replaces the label of another application", async () => {
    const metadata = { name: "map", labels: { "app.kubernetes.io/part-of": "shop" } };
    const { warnings } = await admin.deploy({ manifest: core("ConfigMap", "map", { metadata }), dryRun: true });
    expect(warnings).toEqual([expect.stringContaining('"default" replaces "shop"')]);
  });

  it("never deletes a workload that it has taken over", async () => {
    const { deploy } = await tenant("taken");
    const { uid } = (await deployments("taken").create(web("one") as Deployment)).metadata;
    await deploy(manifest(core("ConfigMap", "map"))).ended;
    const { accepted, code } = await deploy(manifest(core("ConfigMap", "map"), web("bad"))).ended;
    expect([code, accepted!.warnings]).toEqual([
      "FAILED_PRECONDITION",
      [expect.stringContaining("takes this object over")],
    ]);
    await deploy(manifest(web("two"))).ended;
    await admin.rollback({ namespace: "taken", revision: 1 });
    expect((await deployments("taken").get("web")).metadata.uid).toBe(uid);
  });

  it("replaces no workload for another selector or kind", async () => {
    const { deploy } = await tenant("fixed");
    await deploy(manifest(web("one"))).ended;
    const selecting = { ...web("one", {}, "other"), metadata: { name: "web" } };
    expect((await deploy(manifest(selecting)).ended).details).toContain("immutable");
    expect((await deploy(manifest({ ...web("one"), kind: "DaemonSet" })).ended).details).toContain(
      "would delete Deployment/web",
    );
  });

  it("is the namespace of its workloads, and other objects are applied beside it", async () => {
    const objects = [
      within("named", web("one")),
      within("named", core("ServiceAccount", "web")),
      core("Secret", "beside"),
    ];
    await expect(admin.deploy({ manifest: [...objects, web("one")] })).rejects.toThrow("but the project is named");
    const { namespace, warnings } = await admin.deploy({ manifest: objects });
    expect([namespace, warnings.length, await membersIn("named")]).toEqual(["named", 2, ["Deployment/web"]]);
    await client.resource(SERVICEACCOUNTS, "named").get("web");
    await client.resource(SECRETS, "default").get("beside");
  });

  it("gives its caller no rights", async () => {
    const { deploy } = await tenant("limited");
    for (const object of [within("default", core("ConfigMap", "map")), core("ResourceQuota", "quota")])
      expect((await deploy(manifest(web("one"), object)).ended).code).toBe("PERMISSION_DENIED");
    expect((await client.resource(PROJECTS, "limited").list()).items).toEqual([]);
  });

  it("is neither rolled back nor removed by another tenant, or by a user without a role", async () => {
    const namespace = "guarded";
    for (const image of ["one", "two"]) await admin.deploy({ namespace, manifest: web(image) });
    const { remove, rollback } = await tenant("stranger");
    for (const call of [rollback, remove]) expect((await call({ namespace }).ended).code).toBe("PERMISSION_DENIED");
    await client.resource(ROLEBINDINGS, "stranger").delete("edit");
    for (const call of [rollback, remove])
      await until(async () =>
        (await call({ namespace }).ended).details.includes("cannot patch or update any resource"),
      );
    expect(await imageIn(namespace)).toBe("two");
  });

  it("is rolled back once for each request", async () => {
    const namespace = "back";
    await admin.deploy({ namespace, manifest: web("one") });
    await expect(admin.rollback({ namespace })).rejects.toThrow("no earlier good revision");
    await admin.deploy({ namespace, manifest: web("two") });
    const { requestId } = await admin.rollback({ namespace });
    expect(await imageIn(namespace)).toBe("one");
    await admin.deploy({ namespace, manifest: web("three") });
    await admin.rollback({ namespace, requestId });
    expect(await imageIn(namespace)).toBe("three");
  });

  it("is removed with its volumes only on request", async () => {
    const namespace = "removed";
    await expect(admin.remove({ namespace })).rejects.toMatchObject({ code: "NotFound" });
    await admin.deploy({ namespace, manifest: [web("one"), core("Secret", "key"), CLAIM] });
    expect((await admin.remove({ namespace })).warnings).toEqual(["the volume data is kept"]);
    expect(await membersIn(namespace)).toEqual(["PersistentVolumeClaim/data"]);
    await admin.remove({ namespace, deleteVolumes: true });
    expect((await client.resource(PERSISTENTVOLUMECLAIMS, namespace).list()).items).toEqual([]);
  });

  it("keeps a StatefulSet that would delete its claims", async () => {
    const namespace = "owner";
    const spec = { replicas: 0, persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" } };
    await admin.deploy({ namespace, manifest: core("ConfigMap", "map") });
    await admin.deploy({ namespace, manifest: { ...web("one", spec), kind: "StatefulSet" } });
    await admin.rollback({ namespace });
    await expect(admin.remove({ namespace })).rejects.toThrow("StatefulSet/web would delete its claims");
  });
});

describe.concurrent("Deploy", () => {
  it("ends with the outcome of its own request, also after later ones", async () => {
    const { deploy } = await tenant("own");
    const good = await deploy(manifest(web("one"))).ended;
    expect(good).toMatchObject({ code: "OK", result: { outcome: Outcome.SUCCEEDED, revision: 1n } });
    expect(good.accepted).toMatchObject({ namespace: "own", changes: ["deployment.apps/web created (own)"] });
    expect(good.cases.join(" ")).toMatch(/^(progress )*accepted (progress )+result$/);
    expect(good.progress.at(-1)!.workloads).toMatchObject([{ kind: "Deployment", name: "web", ready: 1, desired: 1 }]);
    const bad = await deploy({ requestId: "bad", ...manifest(web("bad")) }).ended;
    expect(bad).toMatchObject({ code: "FAILED_PRECONDITION", details: expect.stringContaining("exec format error") });
    expect(bad.result).toMatchObject({
      outcome: Outcome.ROLLED_BACK,
      problems: [{ id: "wrong-architecture", name: "web" }],
    });
    expect(await imageIn("own")).toBe("one");
    await deploy(manifest(web("three"))).ended;
    const again = await deploy({ requestId: good.accepted!.requestId, ...manifest(web("one")) }).ended;
    expect(again).toMatchObject({ code: "OK", accepted: { changes: [] }, result: good.result });
    expect(await deploy({ requestId: "bad" }).ended).toMatchObject({ code: bad.code, result: bad.result });
    expect((await deploy({ requestId: "bad", ...manifest(web("four")) }).ended).code).toBe("ALREADY_EXISTS");
    expect(await imageIn("own")).toBe("three");
  });

  it("keeps its timeout when it is resumed", async () => {
    const { deploy } = await tenant("slow");
    const first = deploy({ requestId: "a", timeoutSeconds: 1, ...manifest(web("slow")) });
    await untilWatching(first);
    first.cancel();
    const { code, details } = await deploy({ requestId: "a", timeoutSeconds: 600 }).ended;
    expect([code, details]).toEqual(["FAILED_PRECONDITION", "web did not start: Starting; the release stays in place"]);
  });

  it.each([
    ["Succeeded", "OK"],
    ["Failed", "FAILED_PRECONDITION"],
  ])("follows a Job until its pod has %s, as does Wait, and takes over conflicting fields", async (phase, code) => {
    const namespace = phase.toLowerCase();
    const { deploy, wait } = await tenant(namespace);
    const map = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "map" }, data: { a: "1" } };
    await client.resource(CONFIGMAPS, namespace).create({ ...map, data: { a: "0" } } as never);
    const template = { spec: { restartPolicy: "Never", containers: [{ name: "job", image: "job" }] } };
    const spec = { backoffLimit: 0, template, ttlSecondsAfterFinished: 0 };
    const job = { apiVersion: "batch/v1", kind: "Job", metadata: { name: "job" }, spec };
    const untilRunning = (stream: Stream) =>
      until(() => stream.progress.at(-1)?.workloads[0]?.status.includes("running"));
    const deploying = deploy(manifest(map, job));
    await untilRunning(deploying);
    const waiting = wait("batch", "jobs", "job");
    await untilRunning(waiting);
    const pods = client.resource<Pod>(PODS, namespace);
    const { name } = (await pods.list()).items[0]!.metadata;
    await pods.patch(name, { type: "merge", subresource: "status", body: { status: { phase } } });
    expect([(await deploying.ended).code, (await waiting.ended).code]).toEqual([code, code]);
    await until(async () => (await client.resource<Job>(JOBS, namespace).list()).items.length === 0);
  });

  it("writes nothing for a dry run or an invalid request", async () => {
    const { deploy } = await tenant("dry");
    const dry = await deploy({ dryRun: true, ...manifest(web("one")) }).ended;
    expect([dry.code, dry.cases.at(-1), dry.accepted!.changes.length]).toEqual(["OK", "accepted", 1]);
    for (const [request, code] of [
      [manifest(web("one"), web("one", { replicas: -1 }, "other")), "INVALID_ARGUMENT"],
      [{ timeoutSeconds: 0, ...manifest(web("one")) }, "INVALID_ARGUMENT"],
      [{ requestId: "a".repeat(129), ...manifest(web("one")) }, "INVALID_ARGUMENT"],
      [{ namespace: "", source: { $case: "compose", value: {} } as never }, "INVALID_ARGUMENT"],
      [{}, "INVALID_ARGUMENT"],
      [{ requestId: "unknown" }, "NOT_FOUND"],
    ] as const) {
      const { accepted, code: actual } = await deploy(request).ended;
      expect([actual, accepted]).toEqual([code, undefined]);
    }
    for (const resource of [DEPLOYMENTS, PROJECTS, SECRETS])
      expect((await client.resource(resource, "dry").list()).items).toEqual([]);
  });

  it("has the errors of Apply, and the warnings of its objects", async () => {
    const { deploy } = await tenant("detail");
    const { metadata } = await deploy(manifest(web("one"), web("one", { replicas: -1 }, "other"))).ended;
    const { details } = Status.decode(metadata.get("grpc-status-details-bin")[0] as Buffer);
    const { value } = details.find(({ typeUrl }) => typeUrl.endsWith("ApplyFailure"))!;
    expect(ApplyFailure.decode(value).errors).toMatchObject([{ index: 1, object: { name: "other" } }]);
    const spec = { type: "LoadBalancer", loadBalancerIP: "192.0.2.1", ports: [{ port: 8000 }] };
    const service = { apiVersion: "v1", kind: "Service", metadata: { name: "web" }, spec };
    const { accepted } = await deploy({ dryRun: true, ...manifest(service) }).ended;
    expect(accepted!.warnings).toContainEqual(expect.stringMatching(/^service.web: .*spec.loadBalancerIP/));
  });

  it.each(["StatefulSet", "DaemonSet"])("follows a %s, as Wait does", async (kind) => {
    const { deploy, wait } = await tenant(kind.toLowerCase());
    const workload = { ...web("bad"), kind };
    // The node is not ready.
    Object.assign(workload.spec.template.spec, { tolerations: [{ operator: "Exists" }] });
    const ends = [await deploy(manifest(workload)).ended, await wait("apps", `${kind.toLowerCase()}s`, "web").ended];
    for (const { result } of ends)
      expect(result).toMatchObject({ outcome: Outcome.FAILED, problems: [{ id: "wrong-architecture", kind }] });
  });

  it("keeps tenants apart, is audited and counted, and ends when its caller loses the role", async () => {
    const ann = await tenant("ann");
    const bob = await tenant("bob");
    const running = ann.deploy({ requestId: "same", ...manifest(web("slow")) });
    await untilWatching(running);
    expect((await bob.deploy({ requestId: "same", ...manifest(web("one")) }).ended).code).toBe("OK");
    for (const request of [{ requestId: "same" }, { requestId: "unknown" }, manifest(web("one"))])
      expect((await bob.deploy({ namespace: "ann", ...request }).ended).code).toBe("PERMISSION_DENIED");
    await client.resource(ROLEBINDINGS, "ann").delete("edit");
    expect((await running.ended).code).toBe("CANCELLED");
    await until(() => /DeployService\/Deploy.*"ann".*"deployments"/.test(server.auditFiles()));
    expect((await sendTo(server.dir, server.ports.rest, "/metrics")).text).toMatch(
      /^apiserver_request_total.*verb="DEPLOY"/m,
    );
  });
});

describe.concurrent("Wait", () => {
  it("follows the latest generation of a workload", async () => {
    const { deploy, wait } = await tenant("latest");
    await untilWatching(deploy(manifest(web("slow"))));
    const waiting = wait("apps", "deployments", "web");
    await untilWatching(waiting);
    await deploy(manifest(web("one"))).ended;
    expect(await waiting.ended).toMatchObject({ code: "OK", result: { outcome: Outcome.SUCCEEDED } });
    expect((await wait("apps", "deployments", "web", { condition: "Available" }).ended).code).toBe("OK");
    await admin.apply(web("bad"), { namespace: "latest" });
    const failed = await wait("apps", "deployments", "web").ended;
    expect(failed).toMatchObject({ code: "FAILED_PRECONDITION", result: { outcome: Outcome.FAILED } });
  });

  it("sends messages until its timeout", async () => {
    const { deploy, wait } = await tenant("never");
    await deploy(manifest({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "map" } })).ended;
    const { code, details, progress } = await wait("", "configmaps", "map", { condition: "Up", timeoutSeconds: 2 })
      .ended;
    expect([code, details]).toEqual(["FAILED_PRECONDITION", expect.stringContaining("the condition Up is missing")]);
    expect(progress.length).toBeGreaterThanOrEqual(2);
  });

  it("fails for a missing or deleted object, and for a kind without a rollout", async () => {
    const { deploy, wait } = await tenant("gone");
    expect((await wait("apps", "deployments", "web").ended).code).toBe("NOT_FOUND");
    expect((await wait("", "serviceaccounts", "default").ended).code).toBe("INVALID_ARGUMENT");
    const deploying = deploy(manifest(web("slow")));
    await untilWatching(deploying);
    const waits = [{}, { condition: "Up" }].map((options) => wait("apps", "deployments", "web", options));
    await until(() => waits.every(({ progress }) => progress.some((one) => one.message || one.workloads[0])));
    await deployments("gone").delete("web");
    for (const { ended } of waits)
      expect(await ended).toMatchObject({ code: "NOT_FOUND", details: 'Deployment "web" was deleted' });
    expect((await deploying.ended).details).toContain("deleted during the release");
  });
});
