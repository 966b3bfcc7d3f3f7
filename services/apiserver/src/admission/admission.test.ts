/**
 * Goal: no write bypasses admission. Method: send every kind of write through a pipeline backed by an in-memory store.
 */
import {
  CONFIGMAPS,
  DEPLOYMENTS,
  type KubeObject,
  NAMESPACES,
  PODS,
  PRIORITYCLASSES,
  type Pod,
  RUNTIMECLASSES,
  type Resource,
} from "@trireme/api";
import { reasonOf } from "@trireme/base";
import { DEPENDS_ON } from "@trireme/contracts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { NamedTarget, PatchOptions, Written } from "../request/request.ts";

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

const PRIVILEGED = { securityContext: { privileged: true } };
const LABEL = "pod-security.kubernetes.io/enforce";
const REFUSED =
  'pods "p" is forbidden: violates PodSecurity "baseline:latest": privileged (container "c" must not set securityContext.privileged=true)';

function pod(name: string, container: object = {}, spec: object = {}): KubeObject {
  const containers = [{ name: "c", image: "x:1", ...container }];
  return { apiVersion: "v1", kind: "Pod", metadata: { name }, spec: { containers, ...spec } } as unknown as KubeObject;
}

const at = (resource: unknown, name: string, namespace?: string, subresource?: string): NamedTarget => ({
  resource: resource as Resource,
  namespace,
  name,
  subresource,
});

const create = (object: KubeObject, namespace = "team", caller = ADMIN, dryRun = false): Promise<Written> =>
  fixture.pipeline.create(caller, { resource: PODS as Resource, namespace }, object, { dryRun });

const patch = (target: NamedTarget, body: unknown, type: PatchOptions["type"] = "merge"): Promise<Written> =>
  fixture.pipeline.patch(ADMIN, target, { type, body, fieldManager: "t", force: true });

const labelled = (name: string, labels: Record<string, string>): Promise<KubeObject> =>
  fixture.create({ apiVersion: "v1", kind: "Namespace", metadata: { name, labels } });

const settings = (data: Record<string, string>): Promise<Written> =>
  patch(at(CONFIGMAPS, "trireme-settings", "kube-system"), { data });

describe("a namespace with an enforced level", () => {
  beforeEach(() => labelled("team", { [LABEL]: "baseline" }));

  it("rejects a pod in create, dry run and apply with Kubernetes' message", async () => {
    await expect(create(pod("p", PRIVILEGED))).rejects.toThrow(REFUSED);
    await expect(create(pod("p", PRIVILEGED), "team", ADMIN, true)).rejects.toThrow(REFUSED);
    expect(await create(pod("p", PRIVILEGED), "team", ADMIN, true).catch(reasonOf)).toBe("ViolatesPodSecurity");
    await expect(patch(at(PODS, "p", "team"), pod("p", PRIVILEGED), "apply")).rejects.toThrow(REFUSED);
    expect((await create(pod("p"))).warnings).toEqual([]);
  });

  it("checks updates of images and ephemeral containers, not of metadata", async () => {
    await labelled("later", {});
    await create(pod("p", PRIVILEGED), "later");
    await patch(at(NAMESPACES, "later"), { metadata: { labels: { [LABEL]: "baseline" } } });
    const target = at(PODS, "p", "later");
    await patch(target, { metadata: { labels: { a: "b" } } });
    await patch(at(PODS, "p", "later", "status"), { status: { phase: "Running" } });
    const body = { spec: { containers: [{ name: "c", image: "y:1" }] } };
    await expect(patch(target, body, "strategic")).rejects.toThrow(REFUSED);
    await create(pod("q"), "team");
    const debug = { spec: { ephemeralContainers: [{ name: "d", image: "x:1", ...PRIVILEGED }] } };
    await expect(patch(at(PODS, "q", "team", "ephemeralcontainers"), debug, "strategic")).rejects.toThrow(
      'violates PodSecurity "baseline:latest": privileged (container "d"',
    );
  });

  it("stores a violating workload with a warning", async () => {
    const template = { metadata: { labels: { a: "b" } }, spec: (pod("p", PRIVILEGED) as Pod).spec };
    const spec = { selector: { matchLabels: { a: "b" } }, template };
    const deployment = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "d" }, spec };
    const target = { resource: DEPLOYMENTS as Resource, namespace: "team" };
    const { warnings } = await fixture.pipeline.create(ADMIN, target, deployment, {});
    expect(warnings).toEqual([
      'would violate PodSecurity "baseline:latest": privileged (container "c" must not set securityContext.privileged=true)',
    ]);
    expect((await patch(at(DEPLOYMENTS, "d", "team"), { spec: { replicas: 2 } })).warnings).toEqual([]);
  });

  it("is enforced at other servers as soon as it is acknowledged", async () => {
    const other = await startPipeline(fixture.store);
    // Simulates a stale cache.
    other.cache.stop();
    await patch(at(NAMESPACES, "team"), { metadata: { labels: { [LABEL]: "restricted" } } });
    const target = { resource: PODS as Resource, namespace: "team" };
    await expect(other.pipeline.create(ADMIN, target, pod("p"), {})).rejects.toThrow('"restricted:latest"');
  });
});

describe("namespace labels", () => {
  it("are validated", async () => {
    const wrong = `metadata.labels[${LABEL}]: Invalid value: "strict": must be one of privileged, baseline, restricted`;
    await expect(labelled("a", { [LABEL]: "strict" })).rejects.toThrow(`Namespace "a" is invalid: ${wrong}`);
    await labelled("a", {});
    await expect(patch(at(NAMESPACES, "a"), { metadata: { labels: { [LABEL]: "strict" } } })).rejects.toThrow(wrong);
  });

  it("return warnings for pods that violate a new level", async () => {
    await labelled("a", {});
    for (const name of ["p2", "p1", "p3"]) await create(pod(name, PRIVILEGED), "a");
    await create(pod("net", {}, { hostNetwork: true }), "a");
    const { warnings } = await patch(at(NAMESPACES, "a"), { metadata: { labels: { [LABEL]: "baseline" } } });
    expect(warnings).toEqual([
      'existing pods in namespace "a" violate the new PodSecurity enforce level "baseline:latest"',
      "net: host namespaces",
      "p1 (and 2 other pods): privileged",
    ]);
    const relaxed = await patch(at(NAMESPACES, "a"), { metadata: { labels: { [LABEL]: "privileged" } } });
    expect(relaxed.warnings).toEqual([]);
  });
});

describe("cluster settings", () => {
  it("warn at baseline by default, except in system namespaces", async () => {
    expect((await create(pod("p", PRIVILEGED), "default")).warnings).toEqual([
      'would violate PodSecurity "baseline:latest": privileged (container "c" must not set securityContext.privileged=true)',
    ]);
    expect((await create(pod("p", PRIVILEGED), "kube-system")).warnings).toEqual([]);
    await settings({ "pod-security.warn": "privileged" });
    expect((await create(pod("q", PRIVILEGED), "default")).warnings).toEqual([]);
  });

  it("enforce a level in all namespaces, with exemptions", async () => {
    await labelled("free", {});
    await settings({
      "pod-security.enforce": "baseline",
      "pod-security.exempt-namespaces": "free",
      "pod-security.exempt-usernames": "ops",
    });
    await expect(create(pod("p", PRIVILEGED), "default")).rejects.toThrow(REFUSED);
    await create(pod("p", PRIVILEGED), "free");
    await create(pod("p", PRIVILEGED), "default", callerNamed("ops", "system:masters"));
    await create(pod("p", PRIVILEGED), "kube-system");
    const { name, namespace } = { name: "trireme-settings", namespace: "kube-system" };
    await fixture.pipeline.delete(ADMIN, at(CONFIGMAPS, name, namespace), {});
    await create(pod("q", PRIVILEGED), "default");
  });

  it("are validated in create and patch", async () => {
    const wrong = 'data[pod-security.enforce]: Invalid value: "all": must be privileged, baseline or restricted';
    await expect(settings({ "pod-security.enforce": "all" })).rejects.toThrow(
      `ConfigMap "trireme-settings" is invalid: ${wrong}`,
    );
    const target = at(CONFIGMAPS, "trireme-settings", "kube-system");
    const { object } = await fixture.pipeline.get(ADMIN, target);
    expect(object.metadata.annotations?.["kubernetes.io/description"]).toContain("pods.pids-limit: Maximum number");
    await fixture.pipeline.delete(ADMIN, target, {});
    const data = { "pod-security.enforce": "all" };
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: target.name }, data };
    await expect(fixture.pipeline.create(ADMIN, target, body, {})).rejects.toThrow(wrong);
  });
});

describe("a pod's priority", () => {
  it("is set from its class", async () => {
    const priorityOf = async (name: string, spec: object): Promise<unknown> =>
      ((await create(pod(name, {}, spec), "default")).object as Pod).spec.priority;
    expect(await priorityOf("a", {})).toBe(0);
    expect(await priorityOf("b", { priorityClassName: "system-node-critical" })).toBe(2_000_001_000);
    await expect(priorityOf("c", { priorityClassName: "gold" })).rejects.toThrow(
      'pods "c" is forbidden: no PriorityClass with name gold was found',
    );
    await expect(priorityOf("c", { priority: 10 })).rejects.toThrow(
      'pods "c" is forbidden: the integer value of priority (10) must not be provided in pod spec; priority admission controller computed 0 from the given PriorityClass name',
    );
    await expect(priorityOf("c", { preemptionPolicy: "Never" })).rejects.toThrow("PreemptionPolicy (Never)");
  });

  it("comes from classes of users and a single default class", async () => {
    const classNamed = (name: string, value: number, more: object = {}): Promise<KubeObject> =>
      fixture.create({
        apiVersion: "scheduling.k8s.io/v1",
        kind: "PriorityClass",
        metadata: { name },
        value,
        ...more,
      } as KubeObject);
    await classNamed("gold", 1000, { preemptionPolicy: "Never" });
    await classNamed("usual", 10, { globalDefault: true });
    await expect(classNamed("other", 20, { globalDefault: true })).rejects.toThrow(
      "PriorityClass usual is already marked as default. Only one default can exist",
    );
    const { object: gold } = await create(pod("a", {}, { priorityClassName: "gold" }), "default");
    expect((gold as Pod).spec).toMatchObject({ priority: 1000, preemptionPolicy: "Never" });
    const { object: usual } = await create(pod("b"), "default");
    expect((usual as Pod).spec).toMatchObject({ priorityClassName: "usual", priority: 10 });
    await expect(patch(at(PRIORITYCLASSES, "gold"), { value: 2 })).rejects.toThrow(
      "value: Forbidden: may not be changed in an update.",
    );
    await expect(classNamed("system-mine", 1)).rejects.toThrow("reserved for system use only");
    await expect(classNamed("top", 1_000_000_001)).rejects.toThrow("maximum allowed value");
    const system = at(PRIORITYCLASSES, "system-node-critical");
    await expect(fixture.pipeline.delete(ADMIN, system, {})).rejects.toThrow("cannot be deleted");
  });

  it("is kept in updates", async () => {
    const { object } = await create(podNamed("p"), "default");
    const { priority: _, preemptionPolicy: _p, ...spec } = (object as Pod).spec;
    const target = at(PODS, "p", "default");
    const metadata = { name: "p", labels: { a: "b" } };
    const { object: after } = await fixture.pipeline.update(ADMIN, target, { ...object, metadata, spec }, {});
    expect((after as Pod).spec.priority).toBe(0);
    await expect(patch(target, { spec: { priority: 7 } })).rejects.toThrow("spec.priority differs");
  });
});

describe("a RuntimeClass", () => {
  const runtimeClass = (name: string, rest: object): KubeObject =>
    ({
      apiVersion: "node.k8s.io/v1",
      kind: "RuntimeClass",
      metadata: { name },
      handler: "kata",
      ...rest,
    }) as KubeObject;

  it("adds overhead, node selector and tolerations to its pods", async () => {
    const podFixed = { memory: "120Mi" };
    const toleration = { key: "vm", operator: "Exists" };
    const scheduling = { nodeSelector: { vm: "yes" }, tolerations: [toleration] };
    await fixture.create(runtimeClass("vm", { overhead: { podFixed }, scheduling }));
    const { object } = await create(pod("p", {}, { runtimeClassName: "vm", nodeSelector: { a: "b" } }), "default");
    expect(object).toMatchObject({ spec: { overhead: podFixed, nodeSelector: { a: "b", vm: "yes" } } });
    expect((object as Pod).spec.tolerations).toContainEqual(toleration);
    await expect(
      create(pod("q", {}, { runtimeClassName: "vm", nodeSelector: { vm: "no" } }), "default"),
    ).rejects.toThrow("conflict: runtimeClass.scheduling.nodeSelector[vm] = yes; pod.spec.nodeSelector[vm] = no");
    await expect(
      create(pod("q", {}, { runtimeClassName: "vm", overhead: { memory: "1Mi" } }), "default"),
    ).rejects.toThrow("pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead");
  });

  it("must exist when its pods are created", async () => {
    await fixture.create(runtimeClass("short-lived", {}));
    const spec = { runtimeClassName: "short-lived" };
    await create(pod("p1", {}, spec), "default");
    await fixture.pipeline.delete(ADMIN, at(RUNTIMECLASSES, "short-lived"), {});
    await expect(create(pod("p2", {}, spec), "default")).rejects.toThrow('RuntimeClass "short-lived" not found');
  });

  it("has an immutable handler", async () => {
    const { metadata } = await fixture.create(runtimeClass("vm", {}));
    await expect(patch(at(RUNTIMECLASSES, metadata.name), { handler: "runc" })).rejects.toThrow("field is immutable");
  });
});

describe("other fields that clients cannot set", () => {
  it.each<[string, object, string]>([
    ["a runtime class", { runtimeClassName: "kata" }, 'pod rejected: RuntimeClass "kata" not found'],
    ["overhead", { overhead: { cpu: "1" } }, "pod rejected: Pod Overhead set without corresponding RuntimeClass"],
    ["ephemeral containers", { ephemeralContainers: [{ name: "e", image: "x" }] }, "cannot be set on create"],
  ])("reject %s", async (_, spec, message) => {
    await expect(create(pod("p", {}, spec), "default")).rejects.toThrow(message);
  });

  it("set a pod's AppArmor profile from annotations at creation", async () => {
    const key = "container.apparmor.security.beta.kubernetes.io/c";
    const annotated = pod("p");
    annotated.metadata.annotations = { [key]: "localhost/strict" };
    const { object } = await create(annotated, "default");
    const profile = { type: "Localhost", localhostProfile: "strict" };
    expect((object as Pod).spec.containers[0]?.securityContext?.appArmorProfile).toEqual(profile);
    annotated.metadata.annotations = { [key]: "none" };
    await expect(create(annotated, "default")).rejects.toThrow("invalid AppArmor profile name");
  });

  it("warn of unsupported fields", async () => {
    const { warnings } = await create(pod("p", {}, { os: { name: "windows" } }), "default");
    expect(warnings).toEqual([
      "spec.os.name: stored, not enforced by this release (no node runs Windows, and the pod will not start)",
    ]);
  });
});

describe("start dependencies", () => {
  const dependent = (value: string, spec = {}): Promise<Written> =>
    create({ ...pod("p", {}, spec), metadata: { name: "p", annotations: { [DEPENDS_ON]: value } } }, "default");

  it("add a scheduling gate", async () => {
    const { object } = await dependent("db=healthy", { schedulingGates: [{ name: "own" }] });
    expect((object as Pod).spec.schedulingGates).toEqual([{ name: "own" }, { name: DEPENDS_ON }]);
  });

  it("replace the init containers that wait on other clusters", async () => {
    const initContainers = ["depends-on-db", "own"].map((name) => ({ name, image: "i" }));
    const { object } = await dependent("db=healthy", { initContainers });
    expect((object as Pod).spec.initContainers).toMatchObject([{ name: "own" }]);
  });

  it("are rejected if malformed", async () => {
    await expect(dependent("db=well")).rejects.toThrow("must be a list such as");
  });
});

describe("a pod", () => {
  it("keeps the default tolerations if an update replaces the list", async () => {
    const { object } = await create(pod("p"), "default");
    const own = { key: "a", operator: "Exists" };
    const updated = await patch(at(PODS, "p", "default"), { spec: { tolerations: [own] } });
    expect((updated.object as Pod).spec.tolerations).toEqual([own, ...(object as Pod).spec.tolerations!]);
  });

  it("has a grace period of one second instead of a negative one", async () => {
    const spec = { terminationGracePeriodSeconds: -1 };
    const expected = { object: { spec: { terminationGracePeriodSeconds: 1 } } };
    expect(await create(pod("p", {}, spec), "default")).toMatchObject(expected);
    expect(await patch(at(PODS, "p", "default"), { spec })).toMatchObject(expected);
  });
});

it("admin access to devices requires a label on the namespace", async () => {
  const spec = { devices: { requests: [{ name: "a", exactly: { deviceClassName: "gpu", adminAccess: true } }] } };
  const createIn = (namespace: string, kind: string, content: object): Promise<KubeObject> =>
    fixture.create({ apiVersion: "resource.k8s.io/v1", kind, metadata: { name: "c", namespace }, ...content });
  await labelled("admins", { "resource.kubernetes.io/admin-access": "true" });
  for (const [kind, content] of Object.entries({
    ResourceClaim: { spec },
    ResourceClaimTemplate: { spec: { spec } },
  })) {
    await expect(createIn("default", kind, content)).rejects.toThrow("requests[0].adminAccess: Forbidden");
    await createIn("admins", kind, content);
  }
});
