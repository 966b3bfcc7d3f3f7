/** Goal: a plan shows what the API would do. Method: answer its dry runs from a fake API. */
import { type Api, HOSTNAME_LABEL, type KubeObject, MAX_MANIFEST_OBJECTS, type Pod, podTemplateOf } from "@trireme/api";
import { type ErrorCode, TriremeError } from "@trireme/base";
import { WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it, vi } from "vitest";
import { type Stored, type Write, fakeApi, node, settingsOf } from "../testing/fake-api.ts";
import { NOTHING, converted, fileOf, mounting, objectOf, running } from "../testing/projects.ts";
import { type Change, type Deployed, fileRequest, rollbackRequest } from "./plan.ts";
import {
  applyManifest,
  asApplied,
  planObject,
  planRelease,
  podSecurityProblems,
  readDeployed,
  readOneOffProblems,
} from "./planner.ts";
import { idOf } from "./selection.ts";

/** Returns an API that rejects the writes of the objects in `codes`, by name. */
const rejecting = (codes: Readonly<Record<string, ErrorCode>>, stored: Stored = {}) =>
  fakeApi(stored, ({ body, name }) => {
    if (codes[name]) throw new TriremeError(codes[name], `${name} is refused`);
    return body;
  });

it("warns of a revision that cannot be read, and omits one whose Secret is gone", async () => {
  const revisions = ["broken", "gone"].map((secretName) => ({ secretName, digest: "" }));
  const projects = [{ ...objectOf("Project", "shop", {}), status: { revisions } }];
  const deployed = await readDeployed(fakeApi({ projects, secrets: [objectOf("Secret", "broken")] }).api, "shop");
  expect([deployed.revisions, deployed.warnings]).toEqual([[], [expect.stringMatching(/^broken of shop is skipped/)]]);
});

it("lists the endpoints only for a plan, which does without them if they are forbidden", async () => {
  const listed: string[] = [];
  const deployed = withCompletedTask();
  const { api: cluster } = clusterOf(deployed, { endpointslices: "Forbidden" });
  const resource: Api["resource"] = (name, namespace) => {
    listed.push(name.resource);
    return cluster.resource(name, namespace);
  };
  await readDeployed({ ...cluster, resource }, "shop");
  expect(listed).not.toContain("endpointslices");
  await planRelease({ ...cluster, resource }, requestFor(withTask("b"), deployed));
  expect(listed).toContain("endpointslices");
});

const COPY = "tri-dry-run-replacement";

it.each<[string, string, Record<string, ErrorCode>, string, string | undefined]>([
  ["is accepted", "Service", {}, "unchanged", undefined],
  ["has an immutable change", "Service", { web: "Invalid" }, "replaced", undefined],
  ["is invalid under any name", "Service", { web: "Invalid", [COPY]: "Invalid" }, "configured", "Invalid"],
  ["could not be created again", "Service", { web: "Invalid", [COPY]: "Forbidden" }, "configured", "Forbidden"],
  ["is forbidden", "Service", { web: "Forbidden" }, "configured", "Forbidden"],
  ["would lose its data", "PersistentVolumeClaim", { web: "Invalid" }, "configured", "Invalid"],
])("the plan of an object that %s", async (_, kind, codes, expected, code) => {
  const object = objectOf(kind, "web", {});
  const { api, writes } = rejecting(codes);
  const { after, rejection, result } = await planObject(api, asApplied(object), object);
  expect([result, after, rejection?.code, rejection?.message]).toEqual([
    expected,
    object,
    code,
    code && "web is refused",
  ]);
  expect(writes.every(({ dryRun }) => dryRun)).toBe(true);
});

it("replaces neither a new object nor that of another manager, and does not take an outage for a rejection", async () => {
  const object = objectOf("Service", "web", {});
  const plan = (codes: Record<string, ErrorCode>, before?: KubeObject, other = {}) =>
    planObject(rejecting(codes).api, { ...asApplied(object), ...other }, before);
  expect((await plan({ web: "Invalid" })).result).toBe("created");
  expect((await plan({ web: "Invalid" }, object, { fieldManager: "kubectl" })).result).toBe("configured");
  await expect(plan({ web: "ServiceUnavailable" }, object)).rejects.toThrow("web is refused");
  await expect(plan({ web: "Invalid", [COPY]: "ServiceUnavailable" }, object)).rejects.toThrow(COPY);
});

it("plans an autoscaled service with its present replicas, and passes on the warnings", async () => {
  const template = { metadata: { annotations: { [WARM_UP_SECONDS]: "6" } } };
  const { api } = fakeApi({}, ({ body, onWarnings }) => {
    onWarnings!('299 - "careful"');
    return body;
  });
  const live = objectOf("Deployment", "web", { template, replicas: 5 });
  const applied = asApplied(objectOf("Deployment", "web", { template }));
  expect(await planObject(api, applied, live)).toMatchObject({ result: "unchanged", warnings: ["careful"] });
  expect((await planObject(api, { ...applied, fieldManager: "kubectl" }, live)).result).toBe("configured");
});

const NAMESPACE = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
const MANIFEST = [objectOf("ConfigMap", "a"), objectOf("ConfigMap", "b"), NAMESPACE].map((one) => asApplied(one));

async function outcomesOf(api: Api, dryRun: boolean, manifest = MANIFEST): Promise<string> {
  return (await applyManifest(api, manifest, dryRun)).map(({ error, result }) => error?.code ?? result ?? "-").join();
}

it.each<[string, boolean, Record<string, ErrorCode>, Stored, string]>([
  ["stops at the first error", false, { a: "Invalid" }, {}, "Invalid,-,created"],
  ["reports each rejection of a dry run", true, { a: "Invalid", b: "Forbidden" }, {}, "Invalid,Forbidden,created"],
  ["ends a dry run at an outage", true, { a: "ServiceUnavailable" }, {}, "ServiceUnavailable,-,created"],
  ["excuses what a new namespace explains", true, { a: "NotFound" }, {}, "created,created,created"],
  ["excuses nothing otherwise", true, { a: "NotFound" }, { namespaces: [NAMESPACE] }, "NotFound,created,unchanged"],
  ["excuses nothing in an apply", false, { a: "NotFound" }, {}, "NotFound,-,created"],
])("an apply of one object after the other %s", async (_, dryRun, codes, stored, expected) => {
  const { api, writes } = rejecting(codes, stored);
  expect(await outcomesOf(api, dryRun)).toBe(expected);
  expect(writes.map((one) => one.dryRun === true)).not.toContain(!dryRun);
});

it("sends a manifest in one request, unless it is empty, too large or refused as a whole", async () => {
  const error = { metadata: {}, reason: "Invalid", message: "no", code: 422, details: { name: "b" } };
  const send = vi.fn<NonNullable<Api["applyManifest"]>>(async () => ({ items: [{ result: "unchanged" }, { error }] }));
  const api = { ...fakeApi().api, applyManifest: send };
  const [, rejected] = await applyManifest(api, MANIFEST, true);
  expect(rejected!.error).toMatchObject({ code: "Invalid", details: error.details, cause: { httpStatus: 422 } });
  expect(await outcomesOf(api, false)).toBe("unchanged,Invalid");
  expect(await outcomesOf(api, false, [])).toBe("");
  const many = Array.from({ length: MAX_MANIFEST_OBJECTS + 1 }, () => MANIFEST[0]!);
  expect(await outcomesOf(api, false, many)).toMatch(/^created,/);
  expect(send.mock.calls.map(([, { dryRun }]) => dryRun)).toEqual(["All", undefined]);
  send.mockRejectedValue(new TriremeError("Forbidden", "no"));
  expect(await outcomesOf(api, false)).toBe("created,created,created");
});

it("checks the rights of the caller before it sends a large manifest", async () => {
  const sizes: number[] = [];
  const api: Api = {
    ...fakeApi().api,
    async applyManifest({ items }) {
      sizes.push(items.length);
      return { items: [] };
    },
  };
  await applyManifest(api, [asApplied(objectOf("Service", "a", { text: "x".repeat(20_000) }))], false);
  expect(sizes).toEqual([0, 1]);
});

const onHost = (hostNetwork: boolean, result: Change["result"] = "created"): Change => ({
  object: objectOf("Deployment", "web", {
    template: { spec: { hostNetwork, runtimeClassName: "vm", containers: [] } },
  }),
  result,
});
const BASELINE = { "pod-security.enforce": "baseline" };

it.each<[string, Change, Record<string, string> | undefined, number]>([
  ["violates it", onHost(true), BASELINE, 1],
  ["keeps it", onHost(false), BASELINE, 0],
  ["is unchanged", onHost(true, "unchanged"), BASELINE, 0],
  ["is in an exempt project", onHost(true), { ...BASELINE, "pod-security.exempt-namespaces": "shop" }, 0],
  ["has an exempt runtime", onHost(true), { ...BASELINE, "pod-security.exempt-runtime-classes": "vm" }, 0],
  ["is planned without the settings", onHost(true), undefined, 0],
])("the default of Pod Security for a new workload that %s", async (_, change, settings, count) => {
  const problems = await podSecurityProblems(fakeApi(settings && settingsOf(settings)).api, "shop", [change], true);
  const fix = expect.stringContaining("exempt-namespaces");
  const problem = { id: "policy-denied", kind: "Deployment", name: "web", fix };
  expect(problems).toMatchObject(Array.from({ length: count }, () => problem));
});

it("takes only a violation of Pod Security from the dry run of a pod", async () => {
  const after = (error: TriremeError) =>
    podSecurityProblems(fakeApi({}, () => Promise.reject(error)).api, "shop", [onHost(true)], false);
  const details = { causes: [{ reason: "ViolatesPodSecurity", message: "violates it" }] };
  expect(await after(new TriremeError("Forbidden", "", { details }))).toMatchObject([
    { message: "the project shop may not run web: it violates it", fix: expect.stringContaining("kubectl label") },
  ]);
  expect(await after(new TriremeError("Forbidden", "exceeded quota"))).toEqual([]);
  await expect(after(new TriremeError("ServiceUnavailable", "down"))).rejects.toThrow("down");
});

const requestFor = (text: string, deployed: Deployed) =>
  fileRequest(deployed, converted(text), { pins: new Map(), report: "", spec: {} });

function clusterOf({ members }: Deployed, more: Stored = {}, respond?: (write: Write) => unknown) {
  const stored = Object.groupBy([NAMESPACE, ...members], (one) => asApplied(one).resource.resource) as Stored;
  return fakeApi({ ...stored, ...more }, respond);
}

it("plans a new project with its namespace, and ends only at an error that is no rejection", async () => {
  const request = requestFor(fileOf("web: {image: a}"), NOTHING);
  const { api, writes } = rejecting({ web: "Invalid" });
  const { changes, obstacles } = await planRelease(api, request);
  expect(changes.map(({ object }) => object)).toEqual(request.conversion!.objects);
  expect(writes.filter(({ dryRun }) => !dryRun)).toEqual([]);
  expect([new Set(changes.map(({ result }) => result)), obstacles[0]]).toEqual([
    new Set(["created"]),
    expect.stringContaining("web is refused"),
  ]);
  await expect(planRelease(rejecting({ web: "ServiceUnavailable" }).api, request)).rejects.toThrow("web is refused");
});

const withTask = (image: string): string =>
  fileOf(`db: {image: ${image}, volumes: [data:/data]}, job: {image: a, depends_on: [db], x-trireme: {kind: Job}}`);

function withCompletedTask(): Deployed {
  const { revisions, members, ...rest } = running(withTask("a"));
  const status = { conditions: [{ type: "Complete", status: "True" }] };
  return {
    ...rest,
    members: members.map((one) => (one.kind === "Job" ? { ...one, status } : one)),
    revisions: [{ ...revisions[0]!, outcome: "good", completedTasks: ["job"] }],
  };
}

it.each([
  ["a", true, "unchanged"],
  ["b", true, "replaced"],
  ["a", false, undefined],
  ["b", false, "created"],
])("plans a completed task whose database gets the image %s, if its Job exists: %s", async (image, exists, result) => {
  const deployed = withCompletedTask();
  const { api } = clusterOf(deployed, exists ? {} : { jobs: [] });
  const { changes } = await planRelease(api, requestFor(withTask(image), deployed));
  expect(changes.find(({ object }) => idOf(object) === "Job/job")?.result).toBe(result);
});

it("writes nothing, and has the problems of its request and of a node that is down", async () => {
  const deployed = withCompletedTask();
  const { labels } = podTemplateOf(deployed.members.find(({ kind }) => kind === "StatefulSet")!)!.metadata!;
  const spec = { nodeName: "b", ...mounting("data") };
  const lost = objectOf("Pod", "db", spec, { labels, ownerReferences: [{ controller: true }] });
  const status = { conditions: [{ type: "Ready", status: "False", reason: "NodeNotReady" }] };
  const { api, writes } = clusterOf(deployed, { pods: [{ ...lost, status }] });
  const problemsOf = async (image: string, change = {}) => {
    const request = {
      ...requestFor(withTask(image), deployed),
      problems: [{ id: "conflict", message: "" }],
      ...change,
    };
    return (await planRelease(api, request)).problems.map(({ id }) => id).join();
  };
  expect(await problemsOf("b")).toMatch(/^conflict,node-down/);
  expect(await problemsOf("a", { recreated: ["db"] })).toBe("conflict,node-down");
  const others = [problemsOf("a"), problemsOf("b", { isOneOff: true }), problemsOf("b", { spec: { rollbackTo: 1 } })];
  expect(await Promise.all(others)).toEqual(["conflict", "conflict", "conflict"]);
  expect(writes.filter(({ dryRun }) => !dryRun)).toEqual([]);
});

it.each<[string, Stored[string], boolean]>([
  ["was shut down", [node("b", false)], true],
  ["was removed", [], true],
  ["is ready", [node("b")], false],
  ["may not be read", "Forbidden", false],
])("a plan and a one-off pod name the node of a volume that %s", async (_, nodes, isNamed) => {
  const deployed = withCompletedTask();
  const { labels } = podTemplateOf(deployed.members.find(({ kind }) => kind === "StatefulSet")!)!.metadata!;
  const waiting = objectOf("Pod", "db", mounting("data"), { labels, ownerReferences: [{ controller: true }] });
  const status = { conditions: [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }] };
  const { api } = clusterOf(deployed, {
    nodes,
    pods: [{ ...waiting, status }],
    persistentvolumeclaims: deployed.claims.map((one) => ({ ...one, spec: { ...one.spec, volumeName: "pv" } })),
    persistentvolumes: [{ metadata: { name: "pv", labels: { [HOSTNAME_LABEL]: "b" } }, spec: { nodeAffinity: {} } }],
  });
  const { problems } = await planRelease(api, requestFor(withTask("b"), deployed));
  const oneOff = await readOneOffProblems(api, "shop", [], objectOf("Pod", "run", mounting("data")) as Pod);
  const expected = isNamed ? expect.stringContaining("node b, which is down") : undefined;
  expect([problems[0]?.message, oneOff[0]?.message]).toEqual([expected, expected]);
});

it("plans no run of a completed task in a rollback", async () => {
  const deployed = withCompletedTask();
  const { api } = clusterOf(deployed, { jobs: [], deployments: [], statefulsets: [] });
  const { changes } = await planRelease(api, rollbackRequest(deployed, 1));
  expect(changes.map(({ object }) => object.kind)).not.toContain("Job");
});

it.each([
  ["b", settingsOf({ "backup.peers": "off" }), true],
  ["b", settingsOf({ "backup.repository": "/backups" }), false],
  ["b", {}, false],
  ["a", settingsOf({ "backup.peers": "off" }), false],
])("warns of the image %s only if it is new, and backups are known to be off: %#", async (image, settings, warns) => {
  const deployed = withCompletedTask();
  const plan = await planRelease(clusterOf(deployed, settings).api, requestFor(withTask(image), deployed));
  expect(plan.cautions.some((text) => text.startsWith("backups are off"))).toBe(warns);
});
