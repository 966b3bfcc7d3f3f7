/**
 * Goal: a new cluster grants the intended permissions. Method: send requests through a pipeline with the default roles.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  CLUSTERROLEBINDINGS,
  CLUSTERROLES,
  type ClusterRole,
  type KubeObject,
  NAMESPACES,
  PODS,
  type Resource,
  SECRETS,
  SELFSUBJECTACCESSREVIEWS,
  SELFSUBJECTRULESREVIEWS,
  SUBJECTACCESSREVIEWS,
} from "@trireme/api";
import { INGRESS_CONTROLLER, NGINX_PREFIX } from "@trireme/contracts";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import { type Attributes, forbiddenMessage } from "../request/policy.ts";
import { ANONYMOUS } from "../request/user.ts";

const admin = callerNamed("admin", "system:masters").user;
const node = callerNamed("system:node:n1", "system:nodes").user;
const scheduler = callerNamed("system:kube-scheduler").user;
const controllers = callerNamed("system:kube-controller-manager").user;
const relay = callerNamed("system:trireme-relay").user;
const dns = callerNamed("system:dns:n1", "system:dns").user;
const balancer = callerNamed("system:trireme-balancer").user;
const unprivileged = callerNamed("mallory").user;
const ann = callerNamed("ann").user;

const GROUP = "rbac.authorization.k8s.io";

/** Parses `<verb> <resource>[.<group>][/<subresource>] [<name>]` into attributes in the `default` namespace. */
function want(text: string, more: Partial<Attributes> = {}): Attributes {
  const [verb = "", path = "", name] = text.split(" ");
  const [full = "", subresource] = path.split("/");
  const dot = full.indexOf(".");
  const [resource, group] = dot === -1 ? [full, ""] : [full.slice(0, dot), full.slice(dot + 1)];
  return { verb, group, resource, subresource, namespace: "default", name, ...more };
}
const lease = (verb: string, namespace: string, name?: string): Attributes =>
  want(`${verb} leases.coordination.k8s.io`, { namespace, name });

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
  const mounts = { volumes: [{ name: "v", secret: { secretName: "mine" } }] };
  const pod = podNamed("p1", { nodeName: "n1" }) as KubeObject & { spec: { containers: object[]; volumes?: object[] } };
  pod.spec.volumes = mounts.volumes;
  pod.spec.containers = [{ name: "c", image: "x:1", envFrom: [{ configMapRef: { name: "settings" } }] }];
  await fixture.create(pod);
  await fixture.create({ ...podNamed("p2", { nodeName: "n2" }) });
  await fixture.create({
    apiVersion: "networking.k8s.io/v1",
    kind: "IngressClass",
    metadata: { name: "own" },
    spec: { controller: INGRESS_CONTROLLER },
  } as KubeObject);
  for (const ingressClassName of ["own", "other"]) {
    await fixture.create({
      apiVersion: "networking.k8s.io/v1",
      kind: "Ingress",
      metadata: {
        name: ingressClassName,
        annotations: { [`${NGINX_PREFIX}auth-secret`]: `users-${ingressClassName}` },
      },
      spec: {
        ingressClassName,
        tls: [{ secretName: `tls-${ingressClassName}` }],
        defaultBackend: { service: { name: "web", port: { number: 80 } } },
      },
    } as KubeObject);
  }
  await bind("edit-ann", "RoleBinding", { kind: "ClusterRole", name: "edit" }, "ann");
});
afterAll(() => fixture.stop());

function bind(name: string, kind: string, roleRef: object, user: string): Promise<KubeObject> {
  const subjects = [{ kind: "User", name: user }];
  return fixture.create({ apiVersion: `${GROUP}/v1`, kind, metadata: { name }, roleRef, subjects } as KubeObject);
}

describe("the default policy", () => {
  it.each([
    ["admin has all permissions", admin, want("delete secrets x"), true],
    ["a user without roles has none", unprivileged, want("get pods x"), false],
    ["anonymous has none", ANONYMOUS, want("get pods x"), false],
    [
      "every user may review its own access",
      unprivileged,
      want("create selfsubjectaccessreviews.authorization.k8s.io"),
      true,
    ],
    [
      "not every user may review the access of others",
      unprivileged,
      want("create subjectaccessreviews.authorization.k8s.io"),
      false,
    ],
    ["a group name is not a user name", callerNamed("system:masters").user, want("get pods x"), false],

    ["a node watches its pods", node, want("watch pods", { nodeName: "n1" }), true],
    ["a node cannot watch other pods", node, want("watch pods", { nodeName: "n2" }), false],
    ["a node cannot list all pods", node, want("list pods"), false],
    ["a node cannot create pods", node, want("create pods"), false],
    ["a node updates pod status", node, want("patch pods/status x"), true],
    ["a node cannot update pods", node, want("patch pods x"), false],
    ["a node cannot bind pods", node, want("create pods/binding x"), false],
    ["a node cannot exec into pods", node, want("create pods/exec x"), false],
    ["a node reads a Secret of its pod", node, want("get secrets mine"), true],
    ["a node watches a Secret of its pod", node, want("watch secrets mine"), true],
    ["a node cannot read other Secrets", node, want("get secrets other"), false],
    ["a node reads the certificate of an Ingress that it serves", node, want("watch secrets tls-own"), true],
    ["a node reads the users of an Ingress that it serves", node, want("watch secrets users-own"), true],
    [
      "a node reads a shared certificate",
      node,
      want("get secrets acme-wildcard.a.test", { namespace: "kube-system" }),
      true,
    ],
    [
      "a node cannot read the ACME account",
      node,
      want("get secrets acme-account", { namespace: "kube-system" }),
      false,
    ],
    ["a node cannot read the users of other classes", node, want("get secrets users-other"), false],
    ["a node cannot read certificates of other classes", node, want("get secrets tls-other"), false],
    [
      "a node cannot read a Secret of the same name in another namespace",
      node,
      want("get secrets mine", { namespace: "kube-system" }),
      false,
    ],
    [
      "another node cannot read it",
      callerNamed("system:node:n2", "system:nodes").user,
      want("get secrets mine"),
      false,
    ],
    ["a node cannot list Secrets", node, want("list secrets"), false],
    ["a node reads a ConfigMap of its pod", node, want("get configmaps settings"), true],
    ["a node cannot read other ConfigMaps", node, want("get configmaps other"), false],
    ["a node cannot update Secrets", node, want("update secrets mine"), false],
    [
      "a node creates tokens for the ServiceAccounts of its pods",
      node,
      want("create serviceaccounts/token default"),
      true,
    ],
    ["a node cannot create other tokens", node, want("create serviceaccounts/token robot"), false],
    ["a node updates itself", node, want("patch nodes/status n1", { namespace: undefined }), true],
    ["a node cannot update other nodes", node, want("patch nodes/status n2", { namespace: undefined }), false],
    ["a node creates nodes", node, want("create nodes", { namespace: undefined }), true],
    ["a node cannot delete nodes", node, want("delete nodes n1", { namespace: undefined }), false],
    ["a node renews its Lease", node, lease("update", "kube-node-lease", "n1"), true],
    ["a node cannot renew other Leases", node, lease("update", "kube-node-lease", "n2"), false],
    ["a node cannot update election Leases", node, lease("update", "kube-system", "n1"), false],
    ["a node cannot create bindings", node, want(`create rolebindings.${GROUP}`), false],
    ["a node needs the group of nodes", callerNamed("system:node:n1").user, want("get pods x"), false],

    ["the scheduler binds pods", scheduler, want("create pods/binding x"), true],
    ["the scheduler cannot read Secrets", scheduler, want("get secrets x"), false],
    ["the scheduler cannot create pods", scheduler, want("create pods"), false],
    ["the scheduler updates its election Lease", scheduler, lease("update", "kube-system", "trireme-scheduler"), true],
    [
      "the scheduler cannot update other election Leases",
      scheduler,
      lease("update", "kube-system", "trireme-controllers"),
      false,
    ],
    ["the controller manager watches all kinds", controllers, want("watch widgets.example.com"), true],
    ["the controller manager creates events", controllers, want("create events"), true],
    ["the controller manager cannot create pods", controllers, want("create pods"), false],
    ["the controller manager cannot delete pods", controllers, want("delete pods x"), false],
    ["the controller manager cannot exec into pods", controllers, want("create pods/exec x"), false],
    ["the controller manager cannot create roles", controllers, want(`create clusterroles.${GROUP}`), false],
    ["a second scheduler updates its election Lease", scheduler, lease("update", "any", "kube-scheduler"), true],
    ["the scheduler deletes pods for preemption", scheduler, want("delete pods x"), true],
    ["the scheduler cannot update volumes", scheduler, want("patch persistentvolumes x"), false],
    ["the scheduler patches claims", scheduler, want("patch persistentvolumeclaims x"), true],
    ["the scheduler cannot list Secrets", scheduler, want("list secrets"), false],
    ["DNS cannot list pods", dns, want("list pods"), false],
    ["DNS cannot update Services", dns, want("update services x"), false],
    ["the balancer cannot update nodes", balancer, want("patch nodes x", { namespace: undefined }), false],
    ["the relay cannot create other objects", relay, want("create configmaps"), false],
    ["a node reads the stream key", node, lease("get", "kube-system", "trireme-relay"), true],
    ["a node replaces the stream key", node, lease("update", "kube-system", "trireme-relay"), false],
    ["DNS reads the stream key", dns, lease("get", "kube-system", "trireme-relay"), true],
    ["the relay updates its election Lease", relay, lease("update", "kube-system", "trireme-relay"), true],
    ["the relay cannot list pods", relay, want("list pods"), false],
    ["DNS watches Services", dns, want("watch services"), true],
    ["DNS cannot list ConfigMaps", dns, want("list configmaps"), false],
    ["the balancer lists nodes", balancer, want("list nodes", { namespace: undefined }), true],
    ["the balancer cannot list pods", balancer, want("list pods"), false],

    ["edit creates pods", ann, want("create pods"), true],
    ["edit reads Secrets", ann, want("get secrets x"), true],
    ["edit includes view", ann, want("get configmaps x"), true],
    ["edit reads logs", ann, want("get pods/log x"), true],
    ["edit cannot update status", ann, want("patch pods/status x"), false],
    ["edit cannot create bindings", ann, want(`create rolebindings.${GROUP}`), false],
    ["edit applies in its namespace", ann, want("create pods", { namespace: "kube-system" }), false],
    ["edit does not apply in other namespaces", ann, want("list pods", { namespace: undefined }), false],
    ["edit reads its namespace", ann, want("get namespaces default"), true],
    ["edit cannot list nodes", ann, want("list nodes", { namespace: undefined }), false],
  ])("%s", async (_, user, attributes, allowed) => {
    expect((await fixture.pipeline.access.decide(user, attributes)).allowed).toBe(allowed);
  });

  it("allows discovery to authenticated users and metrics to monitoring", async () => {
    const may = async (user: typeof admin, path: string): Promise<boolean> =>
      (await fixture.pipeline.access.decidePath(user, "get", path)).allowed;
    expect(await Promise.all(["/livez", "/api"].map((path) => may(ANONYMOUS, path)))).toEqual([true, false]);
    expect(
      await Promise.all(["/openapi/v3", "/apis/apps/v1", "/metrics"].map((path) => may(unprivileged, path))),
    ).toEqual([true, true, false]);
    expect(await may(callerNamed("prometheus", "system:monitoring").user, "/metrics")).toBe(true);
    expect(await may(admin, "/metrics")).toBe(true);
  });

  it("resolves aggregated roles", async () => {
    const role = (await fixture.pipeline.get(ADMIN, { resource: CLUSTERROLES as Resource, name: "edit" }))
      .object as ClusterRole;
    expect(role.metadata.labels).toEqual({
      "kubernetes.io/bootstrapping": "rbac-defaults",
      [`${GROUP}/aggregate-to-admin`]: "true",
    });
    expect(role.aggregationRule).toEqual({
      clusterRoleSelectors: [{ matchLabels: { [`${GROUP}/aggregate-to-edit`]: "true" } }],
    });
    expect(role.rules!.some((rule) => rule.resources?.includes("pods/log"))).toBe(true);
  });

  it("uses Kubernetes' messages", () => {
    expect(forbiddenMessage(unprivileged, want("patch pods/status x"))).toBe(
      'pods "x" is forbidden: User "mallory" cannot patch resource "pods/status" in API group "" in the namespace "default"',
    );
    expect(forbiddenMessage(unprivileged, { verb: "list", group: "apps", resource: "deployments" })).toBe(
      'deployments.apps is forbidden: User "mallory" cannot list resource "deployments" in API group "apps" at the cluster scope',
    );
    expect(
      forbiddenMessage(node, want("get secrets x"), "no relationship found between node 'n1' and this object"),
    ).toBe(
      'secrets "x" is forbidden: User "system:node:n1" cannot get resource "secrets" in API group "" in the namespace "default": ' +
        "no relationship found between node 'n1' and this object",
    );
  });
});

describe("the node graph", () => {
  it("follows creations and deletions of pods", async () => {
    const may = async (name: string): Promise<boolean> =>
      (await fixture.pipeline.access.decide(node, want(`get secrets ${name}`))).allowed;
    const pod = (name: string): KubeObject =>
      ({
        ...podNamed(name, { nodeName: "n1" }),
        spec: { nodeName: "n1", containers: [{ name: "c", image: "x" }], imagePullSecrets: [{ name: "pull" }] },
      }) as KubeObject;
    expect(await may("pull")).toBe(false);
    await fixture.create(pod("a"));
    await fixture.create(pod("b"));
    expect(await may("pull")).toBe(true);
    const gone = (name: string): Promise<unknown> =>
      fixture.pipeline.delete(
        ADMIN,
        { resource: PODS as Resource, namespace: "default", name },
        { gracePeriodSeconds: 0 },
      );
    await gone("a");
    expect(await may("pull")).toBe(true);
    await gone("b");
    await expect.poll(() => may("pull")).toBe(false);
  });
});

describe("a user that writes roles", () => {
  const eve = callerNamed("eve");
  const role = (name: string, ...rules: object[]): KubeObject =>
    ({ apiVersion: `${GROUP}/v1`, kind: "Role", metadata: { name }, rules }) as KubeObject;
  const rule = (verbs: string[], resources: string[], more: object = {}): object => ({
    verbs,
    apiGroups: [""],
    resources,
    ...more,
  });
  const binding = (name: string, to: string, kind = "ClusterRole"): KubeObject =>
    ({
      apiVersion: `${GROUP}/v1`,
      kind: "RoleBinding",
      metadata: { name },
      roleRef: { kind, name: to },
      subjects: [{ kind: "User", name: "eve" }],
    }) as KubeObject;

  beforeAll(async () => {
    await bind("admin-eve", "RoleBinding", { kind: "ClusterRole", name: "admin" }, "eve");
  });

  it("can only grant its own permissions", async () => {
    await fixture.create(
      role("reader", rule(["get", "list"], ["pods"]), rule(["get"], ["secrets"], { resourceNames: ["x"] })),
      eve,
    );
    await expect(
      fixture.create(role("more", rule(["get", "patch"], ["nodes"]), rule(["list"], ["nodes"])), eve),
    ).rejects.toThrow(
      'roles.rbac.authorization.k8s.io "more" is forbidden: user "eve" (groups=["system:authenticated"]) is attempting to grant ' +
        'RBAC permissions not currently held:\n{APIGroups:[""], Resources:["nodes"], Verbs:["get" "patch" "list"]}',
    );
    await expect(fixture.create(role("all", rule(["*"], ["pods"])), eve)).rejects.toThrow("not currently held");
  });

  it("can only bind roles with its own permissions", async () => {
    await fixture.create(binding("edit-for-me", "edit"), eve);
    await fixture.create(binding("reader-for-me", "reader", "Role"), eve);
    await expect(fixture.create(binding("root", "cluster-admin"), eve)).rejects.toThrow(
      'rolebindings.rbac.authorization.k8s.io "root" is forbidden: user "eve"',
    );
    await expect(fixture.create(binding("unheard", "of"), eve)).rejects.toThrow(
      'clusterroles.rbac.authorization.k8s.io "of" not found',
    );
  });

  it("may change other fields, and roles with the verbs escalate and bind", async () => {
    await fixture.create(role("nodes", rule(["list"], ["nodes"])));
    const label = { type: "merge", body: { metadata: { labels: { a: "b" } } } } as const;
    const { ROLES } = await import("@trireme/api");
    const at = { resource: ROLES as Resource, namespace: "default", name: "nodes" };
    await fixture.pipeline.patch(eve, at, label);
    const grow = { type: "merge", body: { rules: [rule(["list", "get"], ["nodes"])] } } as const;
    await expect(fixture.pipeline.patch(eve, at, grow)).rejects.toThrow("attempting to grant");
    const special = { verbs: ["escalate", "bind"], apiGroups: [GROUP], resources: ["roles", "clusterroles"] };
    await fixture.create(role("special", special));
    await fixture.create(binding("special-eve", "special", "Role"));
    await fixture.pipeline.patch(eve, at, grow);
    await fixture.create(binding("nodes-for-me", "nodes", "Role"), eve);
  });

  it("needs all permissions for an aggregation rule", async () => {
    const gatherer = {
      apiVersion: `${GROUP}/v1`,
      kind: "ClusterRole",
      metadata: { name: "g" },
      aggregationRule: { clusterRoleSelectors: [{}] },
    };
    await bindEverywhere("maker", [{ verbs: ["*"], apiGroups: [GROUP], resources: ["clusterroles"] }], "max");
    // As in Kubernetes, the `escalate` verb on roles is sufficient.
    await fixture.create(gatherer as KubeObject, callerNamed("max"));
    await bindEverywhere("creator", [{ verbs: ["create"], apiGroups: [GROUP], resources: ["clusterroles"] }], "moe");
    const other = { ...gatherer, metadata: { name: "h" } } as KubeObject;
    await expect(fixture.create(other, callerNamed("moe"))).rejects.toThrow(
      "must have cluster-admin privileges to use an aggregationRule",
    );
  });
});

async function bindEverywhere(name: string, rules: object[], user: string): Promise<void> {
  await fixture.create({ apiVersion: `${GROUP}/v1`, kind: "ClusterRole", metadata: { name }, rules } as KubeObject);
  await bind(name, "ClusterRoleBinding", { kind: "ClusterRole", name }, user);
}

describe("impersonation", () => {
  it("requires a permission for each part of the user", async () => {
    const as = (user: string, ...groups: string[]): Promise<unknown> =>
      fixture.pipeline.access.impersonate(callerNamed("ann"), { name: user, groups });
    await expect(as("admin", "system:masters")).rejects.toThrow(
      'users "admin" is forbidden: User "ann" cannot impersonate resource "users" in API group "" at the cluster scope',
    );
    // The `edit` role allows impersonating ServiceAccounts in the namespace where it is bound.
    expect(await as("system:serviceaccount:default:robot")).toMatchObject({
      user: { groups: ["system:serviceaccounts", "system:serviceaccounts:default", "system:authenticated"] },
    });
    await expect(as("system:serviceaccount:kube-system:robot")).rejects.toThrow("cannot impersonate");
    await expect(as("system:serviceaccount:default:robot", "system:masters")).rejects.toThrow(
      'groups "system:masters" is forbidden',
    );
  });
});

describe("access reviews", () => {
  const send = async (caller: typeof ADMIN, resource: unknown, spec: object): Promise<unknown> => {
    const { object } = await fixture.pipeline.create(caller, { resource: resource as Resource }, { spec }, {});
    return (object as KubeObject & { status: unknown }).status;
  };
  const pods = { resourceAttributes: { verb: "create", resource: "pods", namespace: "default" } };

  it("return the user's own identity and access", async () => {
    expect(await send(callerNamed("ann"), SELFSUBJECTACCESSREVIEWS, pods)).toEqual({ allowed: true });
    expect(await send(callerNamed("mallory"), SELFSUBJECTACCESSREVIEWS, pods)).toEqual({ allowed: false });
    const path = { nonResourceAttributes: { verb: "get", path: "/metrics" } };
    expect(await send(callerNamed("ann"), SELFSUBJECTACCESSREVIEWS, path)).toEqual({ allowed: false });
    await expect(send(ADMIN, SELFSUBJECTACCESSREVIEWS, {})).rejects.toMatchObject({ code: "Invalid" });
  });

  it("return the access of others to authorized users", async () => {
    const others = { ...pods, user: "ann" };
    expect(await send(ADMIN, SUBJECTACCESSREVIEWS, others)).toEqual({ allowed: true });
    await expect(send(callerNamed("ann"), SUBJECTACCESSREVIEWS, others)).rejects.toThrow("cannot create resource");
  });

  it("list the rules of a user", async () => {
    const status = (await send(callerNamed("ann"), SELFSUBJECTRULESREVIEWS, { namespace: "default" })) as {
      resourceRules: { resources: string[] }[];
      nonResourceRules: { nonResourceURLs: string[] }[];
      incomplete: boolean;
    };
    expect(status.resourceRules.some(({ resources }) => resources.includes("pods/exec"))).toBe(true);
    expect(status.nonResourceRules.some(({ nonResourceURLs }) => nonResourceURLs.includes("/apis"))).toBe(true);
    expect(status.incomplete).toBe(false);
    expect(await send(ADMIN, SELFSUBJECTRULESREVIEWS, { namespace: "default" })).toMatchObject({
      resourceRules: [{ verbs: ["*"], apiGroups: ["*"], resources: ["*"] }],
    });
  });

  it("can only be created", async () => {
    const list = fixture.pipeline.list(ADMIN, { resource: SELFSUBJECTACCESSREVIEWS as Resource }, {});
    await expect(list).rejects.toMatchObject({ code: "MethodNotAllowed" });
  });
});

describe("a binding", () => {
  it("takes effect at all servers as soon as it is acknowledged", async () => {
    const other = await startPipeline(fixture.store);
    for (let i = 0; i < 10; i++) {
      const resource = SECRETS as Resource;
      const user = callerNamed(`user${i}`).user;
      const attributes = want("get secrets x");
      expect((await other.pipeline.access.decide(user, attributes)).allowed).toBe(false);
      await bind(`b${i}`, "RoleBinding", { kind: "ClusterRole", name: "edit" }, `user${i}`);
      expect((await other.pipeline.access.decide(user, attributes)).allowed, resource.resource).toBe(true);
    }
    other.cache.stop();
  });

  it("to a missing role grants nothing and is reported", async () => {
    await bind("lost", "RoleBinding", { kind: "Role", name: "missing" }, "lou");
    expect(await fixture.pipeline.access.decide(callerNamed("lou").user, want("get pods x"))).toEqual({
      allowed: false,
      reason: 'RBAC: role.rbac.authorization.k8s.io "missing" not found',
    });
  });
});

describe("default roles of an older cluster", () => {
  it("get new permissions, and keep changes and opted-out objects", async () => {
    const cluster = await startPipeline();
    const write = (resource: unknown, name: string, body: object): Promise<unknown> =>
      cluster.pipeline.patch(ADMIN, { resource: resource as Resource, name }, { type: "merge", body });
    const extra = { verbs: ["get"], apiGroups: ["example.com"], resources: ["widgets"] };
    await write(CLUSTERROLES, "system:trireme-dns", { rules: [extra] });
    const untouched = { [`rbac.authorization.kubernetes.io/autoupdate`]: "false" };
    await write(CLUSTERROLES, "system:basic-user", { rules: [], metadata: { annotations: untouched } });
    await write(CLUSTERROLEBINDINGS, "system:discovery", { subjects: [] });
    const after = await startPipeline(cluster.store);
    const rulesOf = async (name: string): Promise<unknown[]> =>
      ((await after.pipeline.get(ADMIN, { resource: CLUSTERROLES as Resource, name })).object as ClusterRole).rules ??
      [];
    const [first, ...added] = await rulesOf("system:trireme-dns");
    expect(first).toEqual(extra);
    expect(added).toContainEqual(expect.objectContaining({ resources: ["endpointslices"] }));
    expect(await rulesOf("system:basic-user")).toEqual([]);
    expect((await after.pipeline.access.decidePath(ann, "get", "/apis")).allowed).toBe(true);
    const { revision } = after.cache;
    const third = await startPipeline(cluster.store);
    expect(third.cache.revision).toBe(revision);
    for (const one of [after, third]) one.cache.stop();
    await cluster.stop();
  });
});

it("namespaces are authorized in themselves", async () => {
  const target = { resource: NAMESPACES as Resource, name: "default" };
  await fixture.pipeline.get(callerNamed("ann"), target);
  await expect(fixture.pipeline.get(callerNamed("ann"), { ...target, name: "kube-system" })).rejects.toThrow(
    'namespaces "kube-system" is forbidden: User "ann" cannot get resource "namespaces" in API group "" in the namespace "kube-system"',
  );
});
