/**
 * Goal: each controller has exactly the permissions it needs (attack A34). Method: authorize a fixed list of requests
 * for each ServiceAccount against the default roles.
 */
import { CONFIGMAPS, type Resource } from "@trireme/api";
import { CONTROLLER_ACCOUNTS, type ControllerAccount, controllerUser } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Fixture, callerNamed, startPipeline } from "../../testing/fixture.ts";
import { impersonated, impersonationRights } from "../auth/impersonation.ts";
import type { Attributes } from "../request/policy.ts";

/** Requests that each account may make, written as `<verb> <resource>[.<group>][/<subresource>] [@<namespace>]`. */
const WORK: Readonly<Record<ControllerAccount, readonly string[]>> = {
  "acme-controller": ["create secrets", "get secrets", "update secrets"],
  "attachdetach-controller": ["create volumeattachments.storage.k8s.io", "update nodes/status"],
  "backup-controller": ["create projectbackups.trireme.dev", "update projectbackups.trireme.dev/status"],
  // Admission limits these to copies.
  "clone-controller": [
    ...["configmaps", "jobs.batch", "persistentvolumes", "pods/exec", "services"].map((one) => `create ${one}`),
    ...["persistentvolumeclaims", "rolebindings.rbac.authorization.k8s.io", "secrets"].flatMap((one) => [
      `create ${one}`,
      `delete ${one}`,
    ]),
    "delete jobs.batch",
    "delete pods",
    "get pods/proxy",
    "get secrets",
    "list pods",
    "list secrets",
    "patch deployments.apps",
    "patch jobs.batch",
    "patch persistentvolumeclaims",
    "patch persistentvolumes",
    "update secrets",
    ...["create", "list", "patch"].map((verb) => `${verb} pushedimages.trireme.dev`),
  ],
  "cluster-dns-controller": ["create services @kube-system", "update endpointslices.discovery.k8s.io @kube-system"],
  "clusterrole-aggregation-controller": [
    "update clusterroles.rbac.authorization.k8s.io",
    "escalate clusterroles.rbac.authorization.k8s.io",
  ],
  "cronjob-controller": ["create jobs.batch", "delete jobs.batch", "patch jobs.batch", "update cronjobs.batch/status"],
  "daemon-set-controller": [
    "create pods",
    "delete pods",
    "patch pods",
    "update daemonsets.apps/status",
    "create controllerrevisions.apps",
  ],
  "dependency-controller": ["patch pods", "patch pods/status"],
  "deployment-controller": [
    "create replicasets.apps",
    "update replicasets.apps",
    "delete replicasets.apps",
    "update deployments.apps/status",
    "patch deployments.apps",
  ],
  "disruption-controller": ["update poddisruptionbudgets.policy/status"],
  "endpoint-controller": ["create endpoints", "delete endpoints", "update endpoints"],
  "endpointslice-controller": [
    "create endpointslices.discovery.k8s.io",
    "update endpointslices.discovery.k8s.io",
    "update endpointslices.discovery.k8s.io @kube-system",
  ],
  "ephemeral-volume-controller": ["create persistentvolumeclaims"],
  "generic-garbage-collector": [
    "delete pods",
    "patch pods",
    "delete secrets",
    "delete widgets.example.com",
    "get secrets",
    "delete jobs.batch",
    "delete replicasets.apps",
    "patch deployments.apps",
    "patch nodes",
    "patch nodes/status",
    "delete nodes",
    "patch persistentvolumes",
    "patch persistentvolumeclaims",
    "delete rolebindings.rbac.authorization.k8s.io",
    "patch pods/status",
  ],
  "health-controller": ["create healthreports.trireme.dev", "update healthreports.trireme.dev", "get pods/proxy"],
  "horizontal-pod-autoscaler": ["update deployments.apps/scale", "update horizontalpodautoscalers.autoscaling/status"],
  "ingress-controller": [
    "create services @kube-system",
    "update endpointslices.discovery.k8s.io @kube-system",
    "update ingresses.networking.k8s.io/status",
    "get secrets",
  ],
  "job-controller": ["create pods", "delete pods", "patch pods", "update jobs.batch/status", "delete jobs.batch"],
  "members-controller": ["create secrets", "create serviceaccounts", "create poddisruptionbudgets.policy"],
  "monitoring-controller": ["create services @kube-system", "update endpointslices.discovery.k8s.io @kube-system"],
  "namespace-controller": [
    "delete pods",
    "delete secrets",
    "get secrets",
    "list secrets",
    "list pods",
    "delete widgets.example.com",
    "delete jobs.batch",
    "delete replicasets.apps",
    "delete nodes",
    "delete rolebindings.rbac.authorization.k8s.io",
    "update namespaces/finalize",
  ],
  "node-controller": ["patch nodes", "patch nodes/status", "patch pods/status", "delete pods"],
  "node-recovery-controller": [
    "delete nodes",
    "delete pods",
    "list pods",
    "patch pods",
    "create pods/eviction",
    "patch nodes",
    "patch persistentvolumes",
    "create projectrestores.trireme.dev",
    "patch persistentvolumeclaims",
    "list secrets @kube-system",
  ],
  "notification-controller": ["update notificationchannels.trireme.dev/status", "get secrets"],
  "persistent-volume-binder": [
    "create persistentvolumes",
    "patch persistentvolumes",
    "create persistentvolumeclaims",
    "delete persistentvolumeclaims",
    "patch persistentvolumeclaims",
    "update persistentvolumeclaims/status",
    "create pods",
    "list pods",
    "patch pods",
    "delete pods",
    "create endpoints",
    "update endpoints",
    "delete endpoints",
  ],
  "project-controller": [
    "create projectbackups.trireme.dev",
    "create projectrestores.trireme.dev",
    "update projects.trireme.dev/status",
    "patch persistentvolumes",
    "patch pods/status",
  ],
  "replicaset-controller": ["create pods", "delete pods", "patch pods", "update replicasets.apps/status"],
  "replication-controller": ["create pods", "delete pods", "patch pods", "update replicationcontrollers/status"],
  "resourcequota-controller": ["update resourcequotas/status"],
  "restore-controller": ["patch persistentvolumeclaims", "update projectrestores.trireme.dev/status"],
  "root-ca-cert-publisher": ["create configmaps"],
  "service-account-controller": ["create serviceaccounts"],
  "service-controller": ["update services/status"],
  "statefulset-controller": [
    "create pods",
    "delete pods",
    "patch pods",
    "update statefulsets.apps/status",
    "create controllerrevisions.apps",
    "create persistentvolumeclaims",
    "patch persistentvolumeclaims",
  ],
  "tokens-controller": ["create serviceaccounts/token", "update secrets", "get secrets", "delete secrets"],
};

/** Sensitive requests that must be denied unless `WORK` lists them for the controller. */
const NEVER = [
  "create secrets",
  "create pods/exec",
  "create pods/binding",
  "impersonate serviceaccounts",
  "create rolebindings.rbac.authorization.k8s.io",
  "create clusterrolebindings.rbac.authorization.k8s.io",
  "bind clusterroles.rbac.authorization.k8s.io",
  "update leases.coordination.k8s.io @kube-system",
  "update projects.trireme.dev",
  "create nodes",
  "create services",
];
/** Accounts that may use some verbs on every resource. */
const ANY_RESOURCE: Partial<Record<ControllerAccount, RegExp>> = {
  "generic-garbage-collector": /^(?:delete|get|patch) /,
  "namespace-controller": /^(?:delete|get|list) /,
};

const ALL = [...new Set([...NEVER, ...Object.values(WORK).flat()])].toSorted();

function attributesOf(text: string): Attributes {
  const [verb = "", path = "", at = "@default"] = text.split(" ");
  const [full = "", subresource] = path.split("/");
  const [resource = "", ...group] = full.split(".");
  return { verb, resource, group: group.join("."), subresource, namespace: at.slice(1), name: "x" };
}

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
});
afterAll(() => fixture.stop());

describe("the ServiceAccount of each controller", () => {
  it.each(CONTROLLER_ACCOUNTS)("%s has exactly its permissions", async (account) => {
    const user = impersonated({ name: controllerUser(account), groups: [] });
    const may: string[] = [];
    for (const text of ALL)
      if ((await fixture.pipeline.access.decide(user, attributesOf(text))).allowed) may.push(text);
    // Cluster-wide permissions include kube-system.
    const everywhere = ALL.filter((text) => WORK[account].includes(text.replace(" @kube-system", "")));
    const byVerb = Object.values(WORK).flatMap((all) => all.filter((text) => ANY_RESOURCE[account]?.test(text)));
    expect(may).toEqual([...new Set([...WORK[account], ...everywhere, ...byVerb])].toSorted());
  });

  it("can only be impersonated by the controller manager", async () => {
    const { user } = callerNamed("system:kube-controller-manager");
    const mayActAs = async (as: { name: string; groups?: string[] }): Promise<boolean> => {
      const rights = impersonationRights({ groups: [], ...as });
      const all = await Promise.all(rights.map((want) => fixture.pipeline.access.decide(user, want)));
      return all.every(({ allowed }) => allowed);
    };
    for (const account of CONTROLLER_ACCOUNTS) expect(await mayActAs({ name: controllerUser(account) })).toBe(true);
    const others = [
      { name: "system:serviceaccount:kube-system:default" },
      { name: "system:serviceaccount:default:deployment-controller" },
      { name: "admin" },
      { name: "system:kube-scheduler" },
      { name: "system:node:n1" },
      { name: controllerUser("deployment-controller"), groups: ["system:masters"] },
    ];
    for (const other of others) expect([other, await mayActAs(other)]).toEqual([other, false]);
  });

  it("uses the fence of the impersonating process", async () => {
    const fence = { election: "controllers", revision: 1 };
    const target = { resource: CONFIGMAPS as Resource, namespace: "default" };
    const map = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "fenced" } };
    const process = { ...callerNamed("system:kube-controller-manager"), fence };
    const account = { name: controllerUser("root-ca-cert-publisher"), groups: [] };
    const acting = await fixture.pipeline.access.impersonate(process, account);
    // The process's fencing token is stale.
    await expect(fixture.pipeline.create(acting, target, map, {})).rejects.toMatchObject({ code: "Fenced" });
    const direct = { user: impersonated(account), fence };
    await expect(fixture.pipeline.create(direct, target, map, {})).rejects.toThrow("may not use the fence");
    const admin = { ...callerNamed("admin", "system:masters"), fence };
    const posing = await fixture.pipeline.access.impersonate(admin, {
      name: "system:kube-controller-manager",
      groups: [],
    });
    await expect(fixture.pipeline.create(posing, target, map, {})).rejects.toThrow("may not use the fence");
  });
});
