/** Goal: a channel grants its author nothing new. Method: send requests through a pipeline with the default roles. */
import { type KubeObject, NOTIFICATIONCHANNELS, type PolicyRule, type Resource } from "@trireme/api";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../testing/fixture.ts";
import { ruleFor } from "../auth/rbac/rules.ts";

const apiGroup = "rbac.authorization.k8s.io";
const TARGET = { resource: NOTIFICATIONCHANNELS as Resource, namespace: "default", name: "ops" };
const CHANNELS = ruleFor("create patch", "trireme.dev", "notificationchannels");

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

/** Returns a user with a role in a namespace. With rules, the role is created. */
async function bound(name: string, namespace: string, rules?: PolicyRule[]) {
  const apiVersion = `${apiGroup}/v1`;
  if (rules) await fixture.create({ apiVersion, kind: "ClusterRole", metadata: { name }, rules } as KubeObject);
  await fixture.create({
    apiVersion,
    kind: "RoleBinding",
    metadata: { name, namespace },
    roleRef: { apiGroup, kind: "ClusterRole", name },
    subjects: [{ apiGroup, kind: "User", name }],
  } as KubeObject);
  return callerNamed(name);
}

function create(caller = ADMIN, { name = "ops", namespace = "default", allNamespaces = false } = {}) {
  const channel = { metadata: { name, namespace }, spec: { secretName: "url", allNamespaces } };
  return fixture.create({ apiVersion: "trireme.dev/v1", kind: "NotificationChannel", ...channel }, caller);
}

it("lets edit manage channels, but not their status", async () => {
  const editor = await bound("edit", "default");
  await create(editor);
  const patch = { type: "merge", body: { status: { error: "" } } } as const;
  await expect(fixture.pipeline.patch(editor, { ...TARGET, subresource: "status" }, patch)).rejects.toThrow(
    "forbidden",
  );
});

it("rejects a user without access to the Secret, also for a test", async () => {
  const user = await bound("channels", "default", [CHANNELS]);
  await expect(create(user)).rejects.toThrow("may not read its Secret");
  await create();
  const patch = { type: "merge", body: { spec: { testID: "a" } } } as const;
  await expect(fixture.pipeline.patch(user, TARGET, patch)).rejects.toThrow("may not read its Secret");
});

it("covers all namespaces only in kube-system, for a user with access to their reports", async () => {
  await expect(create(ADMIN, { allNamespaces: true })).rejects.toThrow("only in the namespace kube-system");
  const ofCluster = { namespace: "kube-system", allNamespaces: true };
  await expect(create(await bound("edit", "kube-system"), ofCluster)).rejects.toThrow("may not list the HealthReports");
  await create(ADMIN, ofCluster);
});

it("bounds the channels of a namespace", async () => {
  for (let i = 0; i < 10; i++) await create(ADMIN, { name: `c${i}` });
  await expect(create()).rejects.toThrow("may have 10 channels");
});
