import {
  CONFIGMAPS,
  type KubeObject,
  NAMESPACES,
  RESOURCEQUOTAS,
  type Resource,
  SERVICES,
  inWriteOrder,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { STORE_BUDGET } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { Caller } from "../request/request.ts";
import { type ManifestCall, ManifestError, planManifest } from "./plan.ts";

let api: Fixture;
beforeAll(async () => {
  api = await startPipeline();
});
afterAll(() => api.stop());

const RBAC = "rbac.authorization.k8s.io";
const ADMISSION = "admissionregistration.k8s.io/v1";

/** `id` is `NAME` or `NAMESPACE/NAME`. */
function object(apiVersion: string, kind: string, id: string, rest: object = {}, metadata: object = {}): KubeObject {
  const [name, namespace] = id.split("/").toReversed();
  return { apiVersion, kind, metadata: { name, ...(namespace && { namespace }), ...metadata }, ...rest } as KubeObject;
}
const namespace = (name: string, labels = {}) => object("v1", "Namespace", name, {}, { labels });
const configMap = (id: string, data = {}) => object("v1", "ConfigMap", id, { data });
const pod = (id: string, spec = {}) =>
  object("v1", "Pod", id, { spec: { ...(podNamed("") as KubeObject & { spec: object }).spec, ...spec } });
const nodePort = (name: string, port: number) =>
  object("v1", "Service", name, { spec: { type: "NodePort", ports: [{ port: 80, nodePort: port }] } });
const role = (id: string, verbs: string[], resources: string[], group = "") =>
  object(`${RBAC}/v1`, "Role", id, { rules: [{ apiGroups: [group], verbs, resources }] });
const binding = (id: string, roleName: string, ...users: string[]) =>
  object(`${RBAC}/v1`, "RoleBinding", id, {
    roleRef: { apiGroup: RBAC, kind: "Role", name: roleName },
    subjects: users.map((name) => ({ kind: "User", name })),
  });
const widget = (group: string, spec: object) => object(`${group}/v1`, "Widget", "w", { spec });
function definition(group: string, properties: object, rule = "true", plural = "widgets"): KubeObject {
  const spec = { type: "object", properties, "x-kubernetes-validations": [{ rule }] };
  const schema = { openAPIV3Schema: { type: "object", properties: { spec } } };
  const versions = [{ name: "v1", served: true, storage: true, schema }];
  return object("apiextensions.k8s.io/v1", "CustomResourceDefinition", `${plural}.${group}`, {
    spec: { group, scope: "Namespaced", names: { kind: "Widget", plural }, versions },
  });
}

function plan(objects: KubeObject[], caller: Caller = ADMIN, call: Partial<ManifestCall> = {}, options = {}) {
  return planManifest(api.pipeline, { caller, buffer() {}, throwIfCancelled() {}, ...call }, objects, options);
}
const apply = async (...args: Parameters<typeof plan>) => (await plan(...args)).write();

async function failureOf(work: Promise<unknown>) {
  const thrown = await work.then(
    () => expect.fail("the manifest was accepted"),
    (error: unknown) => error,
  );
  if (!(thrown instanceof ManifestError)) throw thrown;
  const errors = thrown.errors.map(({ index, error }) => `${index} ${error.code}: ${error.message}`);
  return { errors, written: thrown.written.map(({ target }) => target.name) };
}

/** Returns the errors of a manifest that must leave the store as it is. */
async function rejected(...args: Parameters<typeof plan>): Promise<string[]> {
  const revision = await api.store.readRevision();
  const { errors, written } = await failureOf(apply(...args));
  expect([written, await api.store.readRevision()]).toEqual([[], revision]);
  return errors;
}
const matching = (...patterns: RegExp[]) => patterns.map((one) => expect.stringMatching(one));

describe("validation", () => {
  it("reports each invalid object in a new namespace", async () => {
    const restricted = namespace("new", { "pod-security.kubernetes.io/enforce": "restricted" });
    const objects = [configMap("new/good"), pod("new/root"), configMap("new/bad", { "a b": "" }), restricted];
    expect(await rejected(objects)).toEqual(matching(/^1 Forbidden.*violates PodSecurity/, /^2 Invalid.*a b/));
  });

  it("writes the prerequisites first, and shows their effects in the plan", async () => {
    const limits = [{ type: "Container", default: { cpu: "1" } }];
    const { changes, write } = await plan([
      pod("order/own", { serviceAccountName: "robot", priorityClassName: "high" }),
      pod("order/plain"),
      object("v1", "ServiceAccount", "order/robot"),
      object("v1", "LimitRange", "order/limits", { spec: { limits } }),
      object("scheduling.k8s.io/v1", "PriorityClass", "high", { value: 7 }),
      namespace("order"),
    ]);
    const spec = { priority: 7, containers: [{ resources: { limits: { cpu: "1" } } }] };
    expect(changes[0]).toMatchObject({ result: "created", after: { spec } });
    expect(changes[0]!.after!.metadata).not.toHaveProperty("resourceVersion");
    expect((await write())[0]).toMatchObject({ result: "created", after: { spec } });
  });

  it("orders the kinds as documented, and other objects as the manifest does", () => {
    const kinds = [
      ["v1", "Namespace"],
      ["apiextensions.k8s.io/v1", "CustomResourceDefinition"],
      ["scheduling.k8s.io/v1", "PriorityClass"],
      ["node.k8s.io/v1", "RuntimeClass"],
      ["storage.k8s.io/v1", "StorageClass"],
      ["networking.k8s.io/v1", "IngressClass"],
      ["v1", "LimitRange"],
      ["v1", "ServiceAccount"],
      [`${RBAC}/v1`, "ClusterRole"],
      [`${RBAC}/v1`, "Role"],
      [ADMISSION, "MutatingAdmissionPolicy"],
      [ADMISSION, "ValidatingAdmissionPolicy"],
      ["example.com/v1", "Namespace"],
      [ADMISSION, "MutatingWebhookConfiguration"],
    ].map(([apiVersion, kind]) => object(apiVersion!, kind!, "x"));
    const ordered = inWriteOrder([...kinds.toReversed(), configMap("x")]).map(([, one]) => one);
    expect(ordered).toEqual(kinds.toSpliced(-1, 0, configMap("x")));
  });

  it("checks a custom resource by the schema, rules and defaults of a new definition", async () => {
    const crd = definition("new.io", { size: { type: "integer", default: 3 } }, "self.size < 10");
    expect(await rejected([widget("new.io", { size: "x" }), crd])).toEqual(matching(/^0 .*spec.size/));
    expect(await rejected([widget("new.io", { size: 10 }), crd])).toEqual(matching(/^0 Invalid.*self.size < 10/));
    const { changes, write } = await plan([widget("new.io", {}), crd]);
    for (const [change] of [changes, await write()]) expect(change!.after).toMatchObject({ spec: { size: 3 } });
  });

  it("checks a custom resource by a changed definition", async () => {
    const size = { type: "integer" };
    const color = { type: "string" };
    await apply([definition("old.io", { size }), widget("old.io", { size: 5 })]);
    const stricter = definition("old.io", { size }, "self.size < 5");
    expect(await rejected([widget("old.io", { size: 6 }), stricter])).toEqual(matching(/^0 Invalid/));
    const [change] = await apply([widget("old.io", { color: "red" }), definition("old.io", { size, color })]);
    expect(change).toMatchObject({ result: "configured", after: { spec: { color: "red" } } });
  });

  it("is invisible to others", async () => {
    const revision = await api.store.readRevision();
    await plan([namespace("unseen"), definition("unseen.io", {}), widget("unseen.io", {}), nodePort("unseen", 30100)]);
    expect(await api.store.readRevision()).toBe(revision);
    expect(api.cache.of(NAMESPACES).get("unseen")).toBeUndefined();
    expect(await rejected([configMap("unseen/a"), widget("unseen.io", {})])).toEqual(
      matching(/^0 NotFound/, /^1 BadRequest: no matches for kind "Widget"/),
    );
    await apply([nodePort("other", 30100)]);
  });

  it("finds a node port that the cluster or the manifest uses", async () => {
    await apply([nodePort("holder", 30200)]);
    expect(await rejected([nodePort("a", 30200), nodePort("b", 30201), nodePort("c", 30201)])).toEqual(
      matching(/^0 Invalid.*already allocated/, /^2 Invalid.*already allocated/),
    );
    const [, taker] = await apply([nodePort("holder", 30202), nodePort("taker", 30200)]);
    expect(taker!.target.resource).toBe(SERVICES);
  });

  it("sums the usage of a quota over the objects", async () => {
    const hard = { configmaps: "2" };
    await apply([namespace("quota"), object("v1", "ResourceQuota", "quota/q", { spec: { hard } })]);
    const target = { resource: RESOURCEQUOTAS as Resource, namespace: "quota", name: "q", subresource: "status" };
    await api.pipeline.patch(ADMIN, target, { type: "merge", body: { status: { hard, used: { configmaps: "0" } } } });
    const maps = ["a", "b", "c"].map((name) => configMap(`quota/${name}`));
    expect(await rejected(maps)).toEqual(matching(/^2 Forbidden.*exceeded quota/));
    await apply(maps.slice(0, 2));
  });

  it("rejects an object that the store would not take", async () => {
    const large = object("v1", "Pod", "large", { spec: { containers: [{ name: "c", image: "x".repeat(1_500_000) }] } });
    expect(await rejected([configMap("small"), large])).toEqual(matching(/^1 RequestEntityTooLarge/));
  });

  it("accepts an object twice only with the same content", async () => {
    const results = await apply([configMap("twice"), configMap("default/twice")]);
    expect(results.map(({ result }) => result)).toEqual(["created", "unchanged"]);
    expect(await rejected([configMap("twice", { a: "1" }), configMap("twice", { b: "2" })])).toEqual(
      matching(/^1 BadRequest.*twice, with different content \(see object 1\)/),
    );
  });

  it("ends after a rejected namespace, after 100 errors, and after an error of the server", async () => {
    expect(await rejected([configMap("Bad/a"), namespace("Bad"), namespace("Worse")])).toEqual(matching(/^1 /, /^2 /));
    expect(await rejected(Array.from({ length: 101 }, (_, i) => configMap(`none/c${i}`)))).toHaveLength(100);
    const buffer = (): never => {
      throw new TriremeError("TooManyRequests", "no memory");
    };
    expect(await rejected([configMap("a"), configMap("b")], ADMIN, { buffer })).toEqual(matching(/^0 TooMany/));
  });

  it("rejects the objects of an aggregated API", async () => {
    const service = { namespace: "default", name: "server" };
    const spec = { group: "far.io", version: "v1", service, groupPriorityMinimum: 1, versionPriority: 1 };
    await apply([object("apiregistration.k8s.io/v1", "APIService", "v1.far.io", { spec })]);
    await expect(plan([widget("far.io", {})])).rejects.toMatchObject({ code: "MethodNotAllowed" });
  });
});

describe("authorization", () => {
  const amy = callerNamed("amy");
  const secret = (name: string, stringData: object) => object("v1", "Secret", `rights/${name}`, { stringData });
  beforeAll(() =>
    apply([
      namespace("rights"),
      role("rights/secrets", ["patch", "create"], ["secrets"]),
      role("rights/maps", ["patch"], ["configmaps"]),
      role("rights/rbac", ["patch", "create", "bind"], ["roles", "rolebindings"], RBAC),
      role("rights/no-bind", ["patch", "create"], ["roles", "rolebindings"], RBAC),
      role("rights/pods", ["patch", "create"], ["pods"]),
      ...["secrets", "maps", "rbac"].map((name) => binding(`rights/${name}`, name, "amy")),
      binding("rights/bob", "no-bind", "bob"),
      configMap("rights/old"),
      secret("old", { password: "stored" }),
    ]),
  );

  it("needs patch, and create for a new object", async () => {
    const objects = [configMap("rights/old", { a: "1" }), configMap("rights/new"), pod("rights/p")];
    expect(await rejected(objects, amy)).toEqual(matching(/^1 .*cannot create/, /^2 .*cannot patch/));
  });

  it("returns no stored state to a caller without get", async () => {
    const objects = [secret("old", { other: "x" }), secret("new", {})];
    const { changes, write } = await plan(objects, amy, {}, { fieldManager: "amy" });
    for (const [old, created] of [changes, await write()]) {
      expect(old).toMatchObject({ result: "configured", before: undefined, after: undefined });
      expect(created!.after).toBeDefined();
    }
  });

  it("grants nothing through a binding of the manifest", async () => {
    const objects = [binding("rights/more", "pods", "amy"), pod("rights/p")];
    expect(await rejected(objects, amy)).toEqual(matching(/^1 .*cannot patch/));
  });

  it("checks a binding against the role of the manifest", async () => {
    const bob = callerNamed("bob");
    await apply([binding("rights/own", "own", "eve"), role("rights/own", ["patch"], ["roles"], RBAC)], bob);
    expect(await rejected([binding("rights/x", "x", "bob"), role("rights/x", ["get"], ["secrets"])], bob)).toEqual(
      matching(/^0 NotFound/, /^1 .*not currently held/),
    );
  });

  it("fails halfway if the manifest takes a right from the caller", async () => {
    const objects = [binding("rights/maps", "maps"), configMap("rights/old", { a: "2" })];
    expect(await failureOf(apply(objects, amy))).toEqual({ written: ["maps"], errors: matching(/^1 Forbidden/) });
  });
});

describe("a failed write", () => {
  const exists = (id: string): boolean => api.cache.of(CONFIGMAPS).get(id) !== undefined;

  it("follows a concurrent change, stops the apply, and can be repeated", async () => {
    const objects = [configMap("race/a"), configMap("raced", { key: "mine" }), configMap("race/c"), namespace("race")];
    const { write } = await plan(objects);
    await api.create(configMap("raced", { key: "theirs" }));
    expect(await failureOf(write())).toEqual({ written: ["race", "a"], errors: matching(/^1 Conflict/) });
    expect([exists("race/a"), exists("race/c")]).toEqual([true, false]);
    const results = await apply(objects, ADMIN, {}, { force: true });
    expect(results.map(({ result }) => result)).toEqual(["unchanged", "configured", "created", "unchanged"]);
  });

  it("follows a quota that has come into force", async () => {
    const hard = { configmaps: "0" };
    await apply([namespace("slow"), object("v1", "ResourceQuota", "slow/q", { spec: { hard } })]);
    const { write } = await plan([configMap("slow/a")]);
    const target = { resource: RESOURCEQUOTAS as Resource, namespace: "slow", name: "q", subresource: "status" };
    await api.pipeline.patch(ADMIN, target, { type: "merge", body: { status: { hard } } });
    expect(await failureOf(write())).toEqual({ written: [], errors: matching(/^0 Forbidden.*exceeded quota/) });
  });

  it("follows a webhook that accepts only dry runs, but none of the same manifest", async () => {
    const webhook = {
      name: "down.example.com",
      clientConfig: { service: { namespace: "default", name: "down" } },
      rules: [{ operations: ["CREATE"], apiGroups: [""], apiVersions: ["v1"], resources: ["configmaps"] }],
      matchConditions: [{ name: "real", expression: "!request.dryRun && request.namespace == 'hooked'" }],
      sideEffects: "None",
      admissionReviewVersions: ["v1"],
    };
    const configuration = object(ADMISSION, "ValidatingWebhookConfiguration", "down", { webhooks: [webhook] });
    await apply([configuration, namespace("hooked"), configMap("hooked/a")]);
    const failure = await failureOf(apply([configMap("unhooked"), configMap("hooked/b")]));
    expect(failure).toEqual({ written: ["unhooked"], errors: matching(/^1 InternalError.*failed calling webhook/) });
  });

  it("follows the sum of a store budget", async () => {
    const annotations = { [STORE_BUDGET]: "100Ki", "trireme.dev/grants": "{}" };
    await apply([object("v1", "Namespace", "budget", {}, { annotations })]);
    const maps = ["a", "b"].map((name) => configMap(`budget/${name}`, { data: "x".repeat(60_000) }));
    expect(await failureOf(apply(maps))).toEqual({ written: ["a"], errors: matching(/^1 Forbidden.*store budget/) });
  });

  it("follows the end of the call", async () => {
    const throwIfCancelled = (): void => {
      if (exists("default/first")) throw new TriremeError("Timeout", "call deadline exceeded");
    };
    const failure = await failureOf(apply([configMap("first"), configMap("late")], ADMIN, { throwIfCancelled }));
    expect([failure, exists("default/late")]).toEqual([{ written: ["first"], errors: matching(/^1 Timeout/) }, false]);
  });

  it("follows the loss of the store", async () => {
    const { write } = await plan([configMap("lost")]);
    await api.store.close();
    expect(await failureOf(write())).toEqual({ written: [], errors: matching(/^0 ServiceUnavailable/) });
  });
});
