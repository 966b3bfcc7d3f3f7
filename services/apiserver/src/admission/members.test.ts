/** Sends Patroni's requests, and those of a member that has been taken over, with the tokens of three pods. */
import {
  ENDPOINTS,
  type KubeObject,
  type Node,
  PODS,
  type Pod,
  type Resource,
  SECRETS,
  SERVICEACCOUNTS,
  type TokenRequest,
} from "@trireme/api";
import { DEFAULT_AUDIT_POLICY } from "@trireme/api-machinery";
import { systemClock } from "@trireme/base";
import {
  type AuditEvent,
  GENERATION,
  LAST_HOLDER,
  PATRONI_ROLE_LABEL,
  PRIMARY_LABELS,
  REPLICATED_CLAIM,
  SEED,
  controllerUser,
  isMemberHeartbeat,
  isPrimary,
  lastHolderOf,
  scopeLabels,
} from "@trireme/contracts";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import { RequestAudit, objectRefOf } from "../audit/request-audit.ts";
import { checkMemberSource, withMember } from "../auth/members.ts";
import { ClusterReads } from "../registry/admission.ts";
import type { Caller } from "../request/request.ts";
import { guardOf } from "../registry/write-context.ts";

const CONTROLLER = callerNamed(controllerUser("persistent-volume-binder"), "system:masters");
const LOCK = "db-g1";
const at = (resource: unknown, name: string) => ({ resource: resource as Resource, namespace: "default", name });

let fixture: Fixture;
let members: Caller[];
let audited: AuditEvent[];

const patch = async (caller: Caller, resource: unknown, name: string, body: object): Promise<KubeObject> =>
  (await fixture.pipeline.patch(caller, at(resource, name), { type: "strategic", body })).object;
const lead = (caller: Caller, leader: string | null, more = {}) =>
  patch(caller, ENDPOINTS, LOCK, { metadata: { annotations: { leader, ...more } } });
const read = async (resource: unknown, name: string) => (await fixture.pipeline.get(ADMIN, at(resource, name))).object;

async function primaries(): Promise<string[]> {
  const pods = await Promise.all([0, 1, 2].map((ordinal) => read(PODS, `db-${ordinal}`)));
  return pods.filter(isPrimary).map(({ metadata }) => metadata.name);
}

/** Creates a pod as the StatefulSet does, admits it to a generation, and returns the caller of its token. */
async function join(name: string, scope: string | null = LOCK): Promise<Caller> {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true }];
  const metadata = { name, ownerReferences, annotations: { [REPLICATED_CLAIM]: "data" } };
  const spec = { ...(podNamed(name) as Pod).spec, serviceAccountName: "db-standbys" };
  await fixture.create({ ...podNamed(name), metadata, spec } as Pod);
  if (scope) await patch(CONTROLLER, PODS, name, { metadata: { labels: scopeLabels(scope) } });
  const request = { spec: { boundObjectRef: { apiVersion: "v1", kind: "Pod", name } } };
  const target = { ...at(SERVICEACCOUNTS, "db-standbys"), subresource: "token" };
  const { status } = (await fixture.pipeline.create(ADMIN, target, request, {})).object as TokenRequest;
  const user = (await fixture.core.tokens.authenticate(status!.token!)).user!;
  const write = (event: AuditEvent): void => void audited.push(event);
  const sink = { server: "s", clock: systemClock, policy: () => DEFAULT_AUDIT_POLICY, write };
  return {
    user,
    userAgent: "Patroni",
    audit(verb, of) {
      const audit = Object.assign(new RequestAudit(sink, { uri: "/", sourceIp: "", userAgent: "" }, verb), { user });
      audit.received(verb, objectRefOf(of));
      return audit;
    },
  };
}

beforeEach(async () => {
  fixture = await startPipeline();
  members = [];
  audited = [];
  await fixture.create({ apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "db-standbys" } });
  for (const [name, labels] of Object.entries({ [LOCK]: scopeLabels(LOCK), "db-g1-sync": scopeLabels(LOCK), db: {} }))
    await fixture.create({ apiVersion: "v1", kind: "Endpoints", metadata: { name, labels } }, CONTROLLER);
  for (const ordinal of [0, 1, 2]) members.push(await join(`db-${ordinal}`));
});
afterEach(() => fixture.stop());

it("stamps the holder, and moves the primary's label in the transaction of the lock", async () => {
  const subsets = [{ addresses: [{ ip: "10.0.0.1" }], ports: [{ port: 5432 }] }];
  const annotations = { leader: "db-0", [LAST_HOLDER]: "db-2" };
  const taken = await patch(members[0]!, ENDPOINTS, LOCK, { metadata: { annotations, labels: { a: "b" } }, subsets });
  expect(taken).not.toHaveProperty("subsets");
  expect(taken.metadata.labels).toEqual(scopeLabels(LOCK));
  expect(taken.metadata.annotations).toEqual({ leader: "db-0", [LAST_HOLDER]: "db-0" });
  const { resourceVersion } = (await lead(members[1]!, "db-1")).metadata;
  expect(await primaries()).toEqual(["db-1"]);
  for (const name of ["db-0", "db-1"]) expect((await read(PODS, name)).metadata).toMatchObject({ resourceVersion });
  expect(lastHolderOf(await lead(members[1]!, null, { [LAST_HOLDER]: null }))).toBe("db-1");
  expect(await primaries()).toEqual([]);
});

it("labels one pod if all members write the lock at once, and the successor of the holder's pod", async () => {
  await Promise.all(members.map((one, ordinal) => lead(one, `db-${ordinal}`)));
  const holder = lastHolderOf(await read(ENDPOINTS, LOCK))!;
  expect(await primaries()).toEqual([holder]);
  await fixture.pipeline.delete(ADMIN, at(PODS, holder), {});
  const successor = await join(holder);
  await expect(lead(members[Number(holder.at(-1))]!, holder, { renewTime: "1" })).rejects.toThrow("no longer a member");
  await lead(successor, holder, { renewTime: "2" });
  expect(await primaries()).toEqual([holder]);
});

it("lets no member renew or take a lock from before a restore of the cluster's state", async () => {
  await lead(members[0]!, "db-0");
  const restored = vi.spyOn(ClusterReads.prototype, "revision", "get").mockReturnValue(2e9);
  onTestFinished(() => restored.mockRestore());
  for (const ordinal of [0, 1])
    await expect(lead(members[ordinal]!, `db-${ordinal}`, { ttl: "1" })).rejects.toThrow("from before the restore");
  await lead(CONTROLLER, null, { [LAST_HOLDER]: null });
  await lead(members[1]!, "db-1");
  expect(await primaries()).toEqual(["db-1"]);
});

it("lets a member take the lock only for itself, and answers a lost race with a conflict", async () => {
  const { resourceVersion } = (await read(ENDPOINTS, LOCK)).metadata;
  await lead(members[0]!, "db-0");
  for (const leader of ["db-2", "db-0", null])
    await expect(lead(members[1]!, leader, { ttl: "1" })).rejects.toThrow("only take the lock for itself");
  const late = patch(members[1]!, ENDPOINTS, LOCK, { metadata: { resourceVersion, annotations: { leader: "db-1" } } });
  await expect(late).rejects.toMatchObject({ code: "Conflict" });
  for (const outsider of [await join("db-3", "db-g0"), await join("db-4", null)])
    await expect(lead(outsider, "db-3")).rejects.toThrow("cannot patch");
  await expect(lead(ADMIN, "db-1")).rejects.toThrow("only the cluster can set or change the holder");
  expect(await primaries()).toEqual(["db-0"]);
});

it("gives a member only Patroni's requests, whatever is bound to its account", async () => {
  const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" };
  const subjects = [{ kind: "ServiceAccount", name: "db-standbys", namespace: "default" }];
  const binding = { apiVersion: "rbac.authorization.k8s.io/v1", kind: "RoleBinding", metadata: { name: "b" } };
  await fixture.create({ ...binding, roleRef, subjects } as KubeObject);
  const allows = (text: string): boolean => {
    const [verb = "", path = "", labelSelector] = text.split(" ");
    const [resource = "", name, subresource] = path.split("/");
    const request = { verb, group: "", resource, name, subresource, namespace: "default", labelSelector };
    return fixture.core.authorizer.authorize(members[0]!.user, request).allowed;
  };
  const needed = [
    "list pods trireme.dev/scope=db-g1",
    "watch endpoints a=b,trireme.dev/scope=db-g1",
    "patch pods/db-0",
    "get endpoints/db-g1",
    "patch endpoints/db-g1-config",
    "get endpoints/kubernetes",
  ];
  const others = [
    "list pods",
    "list pods trireme.dev/scope=db-g10",
    "patch pods/db-1",
    "patch pods/db-0/status",
    "patch endpoints/db",
    "patch endpoints/kubernetes",
    "create endpoints",
    "delete endpoints/db-g1",
    "delete pods/db-0",
    "create services",
    "get secrets/db-standbys",
  ];
  expect([...needed, ...others].filter(allows)).toEqual(needed);
  expect(fixture.core.authorizer.rulesOf(members[0]!.user, "default").rules).toEqual([]);
});

it("keeps only Patroni's report of a member's write to its pod", async () => {
  const old = await read(PODS, "db-0");
  const metadata = { annotations: { status: "{}", [SEED]: "true" }, labels: PRIMARY_LABELS, finalizers: ["a/b"] };
  const spec = { containers: [{ name: "c", image: "evil" }] };
  const reported = await patch(members[0]!, PODS, "db-0", { metadata, spec });
  expect(isMemberHeartbeat(reported, old)).toBe(true);
  const role = { annotations: { status: "[]" }, labels: { [PATRONI_ROLE_LABEL]: "replica" } };
  const next = await patch(members[0]!, PODS, "db-0", { metadata: role });
  expect([next.metadata, isMemberHeartbeat(next, reported)]).toMatchObject([role, false]);
});

it.each([
  { labels: PRIMARY_LABELS },
  { labels: scopeLabels("db-g2") },
  { annotations: { [GENERATION]: "g2" } },
  { annotations: { [SEED]: "true" } },
])("rejects %j from an administrator, in a new pod, an update and a status", async (metadata) => {
  const refusal = "only the cluster can set or change";
  await expect(fixture.create({ ...podNamed("p"), metadata: { name: "p", ...metadata } })).rejects.toThrow(refusal);
  await expect(patch(ADMIN, PODS, "db-1", { metadata })).rejects.toThrow(refusal);
  const status = { ...at(PODS, "db-1"), subresource: "status" };
  await expect(fixture.pipeline.patch(ADMIN, status, { type: "merge", body: { metadata } })).rejects.toThrow(refusal);
});

it("keeps the members' Secret until all of them stop", async () => {
  for (const name of ["db-standbys", "other-standbys"])
    await fixture.create({ apiVersion: "v1", kind: "Secret", metadata: { name } });
  const remove = (resource: unknown, name: string) => fixture.pipeline.delete(ADMIN, at(resource, name), {});
  await remove(SECRETS, "other-standbys");
  for (const ordinal of [0, 1, 2]) {
    await expect(remove(SECRETS, "db-standbys")).rejects.toThrow("run `tri stop db` first");
    await remove(PODS, `db-${ordinal}`);
  }
  await remove(SECRETS, "db-standbys");
});

it("audits changes of the primary, and keeps heartbeats out of the audit log and the history", async () => {
  await lead(members[0]!, "db-0");
  await lead(members[0]!, "db-0", { renewTime: "1" });
  await patch(members[0]!, PODS, "db-0", { metadata: { annotations: { status: "{}" } } });
  await patch(members[0]!, ENDPOINTS, "db-g1-sync", { metadata: { annotations: { leader: "db-0" } } });
  await lead(members[0]!, null);
  await lead(members[2]!, "db-2");
  expect(audited.map(({ annotations }) => annotations?.["trireme.dev/primary"])).toEqual(["db-0", "", "db-2"]);
  // The history omits the writes to an owned pod that have no author.
  expect(guardOf({ caller: members[0], at: at(PODS, "db-0") } as never).author).toBeUndefined();
});

it.each(["db-g1-config", "db-g1-failover"])("audits the keys that a member changes in %s", async (name) => {
  const metadata = { name, labels: scopeLabels(LOCK) };
  await fixture.create({ apiVersion: "v1", kind: "Endpoints", metadata }, CONTROLLER);
  for (const annotations of [{ config: "{}", history: "[]" }, { config: "{}" }, { config: null }])
    await patch(members[0]!, ENDPOINTS, name, { metadata: { annotations } });
  expect(audited.map(({ annotations }) => annotations?.["trireme.dev/changed"])).toEqual(["config,history", "config"]);
});

it("accepts a member's token from the pod range of its node only", async () => {
  const node = { metadata: { name: "node" }, spec: { podCIDR: "10.244.1.0/24" } } as Node;
  const { member } = withMember(members[0]!.user, await read(PODS, "db-0"), () => node);
  expect(() => checkMemberSource(member!, "10.244.1.7", undefined)).not.toThrow();
  expect(() => checkMemberSource(member!, "10.244.2.7", undefined)).toThrow("only from its node, not from 10.244.2.7");
});

it("does not evict a member from a node that is not ready", async () => {
  const { tolerations } = ((await read(PODS, "db-0")) as Pod).spec;
  expect(tolerations!.map(({ tolerationSeconds }) => tolerationSeconds)).toEqual([undefined, undefined]);
});
