/** Goal: the promises of deploy.proto for projects. This file needs a new process. */
import { promisify } from "node:util";
import { PROJECTS, type Project } from "@trireme/api";
import { Compose, Result_Outcome as Outcome } from "@trireme/proto/trireme/api/v1/deploy";
import type { WhyRequest, WhyResponse } from "@trireme/proto/trireme/api/v1/manifest";
import { idOf, listMembers } from "@trireme/release";
import { afterAll, describe, expect, it, vi } from "vitest";
import { ProjectImages } from "../../services/apiserver/src/http/images/project-images.ts";
import { run } from "../guards/cluster.ts";
import { startDeployCluster, until } from "./deploy-fixture.ts";

const { admin, client, manifests, stop, tenant } = await startDeployCluster();
afterAll(stop);

// An agent would inspect the images.
const pulled = Promise.withResolvers<void>();
vi.spyOn(ProjectImages.prototype, "inspect").mockImplementation(async (_, { image }) => {
  if (image === "large") await pulled.promise;
  return { status: "found", image: { reference: image, architectures: [], config: {} } };
});

function compose(IMAGE: string, variables: Record<string, string> = { IMAGE }) {
  const value = Compose.fromPartial({ file: "services: {web: {image: $IMAGE}}", variables });
  return { source: { $case: "compose", value } } as const;
}

const MAP = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "map" } };
const projects = (name: string) => client.resource<Project>(PROJECTS, name);

describe.concurrent("Deploy", () => {
  it("ends with the outcome of its own request, also after a rollback and after later requests", async () => {
    const { deploy, wait } = await tenant("shop");
    const requests = ["one", "bad", "one", "two"].map((image, i) => ({ requestId: `${i}`, ...compose(image) }));
    const ends = [];
    for (const request of requests) {
      const end = await deploy(request).ended;
      expect(await wait("trireme.dev", "projects", "shop").ended).toMatchObject({ code: end.code, result: end.result });
      ends.push(end);
    }
    expect(ends.map(({ code, result }) => [code, result?.outcome, result?.revision])).toEqual([
      ["OK", Outcome.SUCCEEDED, 1n],
      ["FAILED_PRECONDITION", Outcome.ROLLED_BACK, 2n],
      ["OK", Outcome.SUCCEEDED, 1n],
      ["OK", Outcome.SUCCEEDED, 3n],
    ]);
    expect(ends[0]!.accepted!.changes).toContainEqual(expect.stringMatching(/^web: new/));
    expect(ends[0]!.progress.at(-1)!.workloads).toMatchObject([{ namespace: "shop", name: "web", ready: 1 }]);
    expect(ends[1]!.details).toMatch(/^web did not start: .*exec format error.*rolled back to revision 1/);
    for (const [i, { code, result }] of ends.entries()) {
      for (const request of [requests[i]!, { requestId: `${i}` }])
        expect(await deploy(request).ended).toMatchObject({ code, result, accepted: { changes: [] } });
    }
    for (const source of [compose("two").source, { $case: "manifest", value: JSON.stringify(MAP) } as const])
      expect((await deploy({ requestId: "0", source }).ended).code).toBe("ALREADY_EXISTS");
    expect((await projects("shop").get("shop")).metadata.generation).toBe(4);
  });

  it("takes the project's name from the file unless the request has one, and returns its URLs", async () => {
    const file = "services: {web: {image: one, build: ., x-trireme: {host: alpha.test, port: 80}}}";
    const named = { file: `name: alpha\n${file}` };
    await expect(admin.deploy({ compose: { file } })).rejects.toThrow("namespace: Required value");
    expect(await admin.deploy({ compose: named, namespace: "beta", dryRun: true })).toMatchObject({
      namespace: "beta",
    });
    const urls = [expect.stringMatching(/^https?:..alpha.test.$/)];
    expect(await admin.deploy({ compose: named })).toMatchObject({ namespace: "alpha", urls });
  });

  it("shares a project with a manifest, and neither deletes the objects of the other", async () => {
    const { deploy } = await tenant("mixed");
    const members = async () => (await listMembers(client, "mixed")).map(idOf).toSorted();
    await deploy(compose("one")).ended;
    const expected = [...(await members()), "ConfigMap/map"].toSorted();
    await admin.deploy({ namespace: "mixed", manifest: MAP });
    expect(await members()).toEqual(expected);
    expect((await deploy(compose("two")).ended).code).toBe("OK");
    expect(await members()).toEqual(expected);
  });

  it("continues without its client, and is superseded by a later request or a deletion", async () => {
    const { deploy, wait } = await tenant("later");
    const first = deploy({ requestId: "a", ...compose("", { IMAGE: "slow", A: "1" }) });
    await until(() => first.accepted);
    first.cancel();
    const resumed = deploy({ requestId: "a", ...compose("", { A: "1", IMAGE: "slow" }) });
    await until(() => resumed.progress.at(-1)?.workloads.length === 1);
    const released = wait("trireme.dev", "projects", "later", { condition: "Released" });
    expect((await deploy(compose("one")).ended).code).toBe("OK");
    expect((await released.ended).code).toBe("OK");
    for (const { ended } of [resumed, deploy({ requestId: "a" })])
      expect(await ended).toMatchObject({ code: "ABORTED", result: { outcome: Outcome.SUPERSEDED } });
    const last = deploy(compose("slow"));
    await until(() => last.accepted);
    await projects("later").delete("later");
    expect(await last.ended).toMatchObject({ code: "ABORTED", details: "the project later was deleted" });
  });

  it("sends progress without workloads while an image is resolved, and writes nothing in a dry run", async () => {
    const { deploy } = await tenant("pull");
    const stream = deploy({ dryRun: true, ...compose("large") });
    await until(() => stream.cases.includes("progress"));
    pulled.resolve();
    const { code, cases, progress } = await stream.ended;
    expect([code, cases.at(-1), progress.flatMap(({ workloads }) => workloads)]).toEqual(["OK", "accepted", []]);
    expect((await projects("pull").list()).items).toEqual([]);
  });

  it("leaves a failed first release in place, which Why explains as the command line does", async () => {
    const { deploy } = await tenant("first");
    expect((await deploy(compose("bad")).ended).result).toMatchObject({ outcome: Outcome.FAILED, revision: 1n });
    const resource = { group: "trireme.dev", version: "v1", resource: "projects" };
    const why = promisify<WhyRequest, WhyResponse>(manifests.why.bind(manifests));
    const { diagnosis } = await why({ object: { resource, namespace: "first", name: "first" } });
    expect(diagnosis).toMatchObject({ healthy: false, causes: [{ object: "deployment/web" }] });
    expect(diagnosis!.details[0]).toContain("exec format error");
    expect(JSON.parse(await run("tri why project/first -n first -o json"))).toMatchObject([diagnosis]);
    await deploy(compose("one")).ended;
    const repaired = await why({ object: { resource, namespace: "first", name: "first" } });
    expect(repaired.diagnosis).toMatchObject({ healthy: true, message: "is released: revision 2 is running" });
  });
});
