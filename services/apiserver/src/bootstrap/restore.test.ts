import {
  CLUSTERROLES,
  INGRESSCLASSES,
  type KubeObject,
  ROLEBINDINGS,
  type Resource,
  SERVICES,
  STORAGECLASSES,
  type StorageClass,
  isDefaultClass,
} from "@trireme/api";
import { ManualClock, sleep } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";
import { restoreDefaults } from "./restore.ts";

const LOCAL_PATH = { resource: STORAGECLASSES as Resource, name: "local-path" };
const clock = new ManualClock(0);
let fixture: Fixture;
let stop: () => void;

beforeEach(async () => {
  fixture = await startPipeline();
  stop = restoreDefaults({ ...fixture, serviceCidr: "10.96.0.0/16" }, clock, silentLogger);
});

afterEach(async () => {
  stop();
  await fixture.stop();
});

/** Polls `read`, and advances the clock by a second before each call. */
const soon = (read: () => Promise<unknown>) =>
  expect.poll(
    () => {
      clock.advance(1000);
      return read();
    },
    { timeout: 5000 },
  );

async function classes(): Promise<string[]> {
  const { items } = await fixture.pipeline.list(ADMIN, { resource: LOCAL_PATH.resource }, {});
  return items
    .map(({ object }) => object as StorageClass)
    .map((one) => `${one.metadata.name} ${one.provisioner}${isDefaultClass(one) ? " default" : ""}`);
}

it.each([
  [STORAGECLASSES, undefined, "local-path"],
  [INGRESSCLASSES, undefined, "trireme"],
  [CLUSTERROLES, undefined, "system:auth-delegator"],
  [ROLEBINDINGS, "kube-system", "extension-apiserver-authentication-reader"],
  [SERVICES, "default", "kubernetes"],
])("restores a deleted built-in object: %$", async (resource, namespace, name) => {
  const target = { resource: resource as Resource, namespace, name };
  const annotations = async () => (await fixture.pipeline.get(ADMIN, target)).object.metadata.annotations;
  const before = await annotations();
  await fixture.pipeline.delete(ADMIN, target, {});
  await soon(annotations).toEqual(before);
});

it("hands local-path to an add-on and takes it back, while the built-in provisioner remains the default", async () => {
  const setProvisioner = (provisioner: string) =>
    fixture.pipeline.patch(ADMIN, LOCAL_PATH, { type: "merge", body: { provisioner } });
  const fallback = "trireme-local-path trireme.dev/local-path default";
  await setProvisioner("rancher.io/local-path");
  await soon(classes).toEqual(["local-path rancher.io/local-path", fallback]);
  await expect(setProvisioner("example.com/other")).rejects.toThrow("updates to provisioner are forbidden");
  await fixture.pipeline.delete(ADMIN, LOCAL_PATH, {});
  await soon(classes).toEqual([
    "local-path trireme.dev/local-path default",
    "trireme-local-path trireme.dev/local-path",
  ]);
});

it("keeps a class that a client has deleted and created again as its default", async () => {
  await fixture.pipeline.delete(ADMIN, LOCAL_PATH, {});
  clock.advance(999);
  const metadata = { name: "local-path", annotations: { "storageclass.kubernetes.io/is-default-class": "true" } };
  await fixture.pipeline.create(
    ADMIN,
    { resource: LOCAL_PATH.resource },
    { metadata, provisioner: "a.io/b" } as KubeObject,
    {},
  );
  await soon(classes).toEqual(["local-path a.io/b default", "trireme-local-path trireme.dev/local-path"]);
});

it("keeps what an administrator has removed from a default role", async () => {
  const role = { resource: CLUSTERROLES as Resource, name: "system:auth-delegator" };
  await fixture.pipeline.patch(ADMIN, role, { type: "merge", body: { rules: null } });
  await fixture.pipeline.delete(ADMIN, LOCAL_PATH, {});
  await soon(classes).toHaveLength(1);
  await sleep(100);
  expect((await fixture.pipeline.get(ADMIN, role)).object).not.toHaveProperty("rules");
});

it("retries a failed create", async () => {
  const create = vi.spyOn(fixture.pipeline, "create").mockRejectedValueOnce(new Error("no leader"));
  await fixture.pipeline.delete(ADMIN, { resource: INGRESSCLASSES as Resource, name: "trireme" }, {});
  await soon(async () => create.mock.calls.length).toBe(2);
});
