/** Goal: the promises of deploy.proto for manifests and for Wait. This file needs a new process. */
import {
  CONFIGMAPS,
  DEPLOYMENTS,
  type Deployment,
  JOBS,
  type Job,
  LEASES,
  PODS,
  type Pod,
  ROLEBINDINGS,
} from "@trireme/api";
import { Status } from "@trireme/proto/google/rpc/status";
import { Result_Outcome as Outcome } from "@trireme/proto/trireme/api/v1/deploy";
import { ApplyFailure } from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, describe, expect, it } from "vitest";
import { sendTo } from "../../services/apiserver/testing/server-fixture.ts";
import { type Stream, startDeployCluster, until } from "./deploy-fixture.ts";

const { client, server, stop, tenant } = await startDeployCluster();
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

describe.concurrent("Deploy", () => {
  it("ends with the outcome of its own request, also after later ones", async () => {
    const { deploy } = await tenant("own");
    const good = await deploy(manifest(web("one"))).ended;
    expect(good).toMatchObject({ code: "OK", result: { outcome: Outcome.SUCCEEDED, revision: 0n } });
    expect(good.accepted).toMatchObject({ namespace: "own", changes: ["deployment.apps/web created (own)"] });
    expect(good.cases.join(" ")).toMatch(/^(progress )*accepted (progress )+result$/);
    expect(good.progress.at(-1)!.workloads).toMatchObject([{ kind: "Deployment", name: "web", ready: 1, desired: 1 }]);
    const bad = await deploy({ requestId: "bad", ...manifest(web("bad")) }).ended;
    expect(bad).toMatchObject({ code: "FAILED_PRECONDITION", details: expect.stringContaining("exec format error") });
    expect(bad.result).toMatchObject({
      outcome: Outcome.FAILED,
      problems: [{ id: "wrong-architecture", name: "web" }],
    });
    expect(await imageIn("own")).toBe("bad");
    await deploy(manifest(web("three"))).ended;
    const again = await deploy({ requestId: good.accepted!.requestId, ...manifest(web("one")) }).ended;
    expect(again).toMatchObject({ code: "OK", accepted: { changes: [] }, result: good.result });
    expect(await deploy({ requestId: "bad" }).ended).toMatchObject({ code: bad.code, result: bad.result });
    expect((await deploy({ requestId: "bad", ...manifest(web("four")) }).ended).code).toBe("ALREADY_EXISTS");
    expect(await imageIn("own")).toBe("three");
  });

  it("is superseded by a change of its template or its replicas, but not by an autoscaler", async () => {
    const { deploy } = await tenant("later");
    const scale = (replicas: number) =>
      deployments("later").patch("web", { type: "merge", body: { spec: { replicas } } });
    const first = deploy(manifest(web("slow")));
    await untilWatching(first);
    await scale(2);
    await until(() => first.progress.at(-1)!.workloads[0]!.desired === 2);
    const second = deploy(manifest(web("slow", { replicas: 3, paused: false })));
    await untilWatching(second);
    await scale(1);
    expect(await second.ended).toMatchObject({ code: "ABORTED", result: { outcome: Outcome.SUPERSEDED } });
    expect(first.result).toBeUndefined();
    await deploy(manifest(web("two"))).ended;
    expect(await first.ended).toMatchObject({ code: "ABORTED", details: expect.stringContaining("web was changed") });
  });

  it("keeps its timeout when it is resumed", async () => {
    const { deploy } = await tenant("slow");
    const first = deploy({ requestId: "a", timeoutSeconds: 1, ...manifest(web("slow")) });
    await untilWatching(first);
    first.cancel();
    const { code, details } = await deploy({ requestId: "a", timeoutSeconds: 600 }).ended;
    expect([code, details]).toEqual(["FAILED_PRECONDITION", "web did not start: Starting; the rollout has timed out"]);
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
    const job = { apiVersion: "batch/v1", kind: "Job", metadata: { name: "job" }, spec: { backoffLimit: 0, template } };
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
    const { metadata } = await client.resource<Job>(JOBS, namespace).get("job");
    expect([metadata.annotations, metadata.managedFields!.map((one) => one.manager)]).toEqual([
      undefined,
      expect.arrayContaining(["tri"]),
    ]);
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
    for (const resource of [DEPLOYMENTS, LEASES])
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
    await deploy(manifest(web("bad"))).ended;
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
    expect((await deploying.ended).code).toBe("ABORTED");
  });
});
