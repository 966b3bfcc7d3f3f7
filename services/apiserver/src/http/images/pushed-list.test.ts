/** Goal: no image is lost in a migration, and none passes to another user. Method: two servers over one store. */
import { CONFIGMAPS, type ConfigMap, NAMESPACES, NODES, PUSHEDIMAGES, type PushedImage } from "@trireme/api";
import type { KubeObject, Resource } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { OLD_IMAGE_LIST, oldImagesIn, pushedImageKey } from "@trireme/client";
import { AGENT_LEVEL, COPY_MARK, RESTORED_FROM, controllerUser } from "@trireme/extensions";
import { silentLogger as log } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../../testing/fixture.ts";
import { hostObject } from "../../auth/node/host-records.ts";
import { PushedList } from "./pushed-list.ts";

const [WEB, DB] = ["shop.trireme.local/web:1", "docker.io/library/db:1"];
const [ONE, TWO] = [`sha256:${"1".repeat(64)}`, `sha256:${"2".repeat(64)}`];
const POLL = { timeout: 10_000, interval: 5 };
const CONTROLLER = callerNamed(controllerUser("clone-controller"));

let fixture: Fixture;
let list: PushedList;
let clock: ManualClock;

beforeEach(async () => {
  fixture = await startPipeline();
  clock = new ManualClock(Date.parse("2026-11-22T10:00:00Z"));
  list = new PushedList(fixture.core);
  for (const one of [list, new PushedList(fixture.core)])
    onTestFinished(one.maintain(clock, (ms) => clock.now() - ms, log));
});
afterEach(() => fixture.stop());

const create = (kind: string, object: object, caller = ADMIN): Promise<KubeObject> =>
  fixture.create(
    { apiVersion: kind === "PushedImage" ? "trireme.dev/v1" : "v1", kind, ...object } as KubeObject,
    caller,
  );
const patch = (resource: object, at: { name: string; namespace?: string }, body: object) =>
  fixture.pipeline.patch(ADMIN, { resource: resource as Resource, ...at }, { type: "merge", body });
const objectOf = (image: string) => ({ metadata: { name: pushedImageKey(image) }, spec: { image, digest: ONE } });
const addOldNode = () => create("Node", { metadata: { name: "old", annotations: { [AGENT_LEVEL]: "3" } } });
const upgradeNode = () => patch(NODES, { name: "old" }, { metadata: { annotations: { [AGENT_LEVEL]: "4" } } });

const objects = () =>
  [...fixture.core.objects.cachedIn(PUSHEDIMAGES as Resource)].map((one) => (one as PushedImage).spec);
const oldList = () => fixture.cache.of(CONFIGMAPS).get("kube-system/trireme-images")?.object as ConfigMap | undefined;
/** Returns the images that nodes keep. */
const onNodes = () =>
  [...objects(), ...oldImagesIn(oldList()?.data)].map(({ image, kept }) => (kept ? `kept ${image}` : image));

async function deleteShop(): Promise<void> {
  const target = { resource: NAMESPACES as Resource, name: "shop" };
  await fixture.pipeline.delete(ADMIN, target, {});
  const { object } = await fixture.pipeline.get(ADMIN, target);
  await fixture.pipeline.update(ADMIN, { ...target, subresource: "finalize" }, { ...object, spec: {} }, {});
}

describe("the list of 0.3.0", () => {
  it("receives all writes until each server and node is upgraded, and then becomes objects", async () => {
    const host = hostObject({ name: "s", role: "server", address: "10.0.0.2", hostId: "h" }, 0);
    await create("ConfigMap", { ...host, data: { ...host.data, storageFormat: "4" } });
    await list.add(WEB, ONE);
    await addOldNode();
    await patch(CONFIGMAPS, host.metadata, { data: { storageFormat: "5" } });
    clock.advance(60_000);
    await list.add(DB, ONE);
    await expect(create("PushedImage", objectOf(WEB))).rejects.toThrow('"old" runs a release');
    await expect.poll(() => Object.values(oldList()?.data ?? {}), POLL).toEqual([`${WEB}@${ONE}`, `${DB}@${ONE}`]);
    expect(objects()).toEqual([]);

    const counts = new Set<number>();
    const observer = { onEvent: () => counts.add(new Set(onNodes()).size), onReset() {} };
    for (const resource of [CONFIGMAPS, PUSHEDIMAGES]) fixture.cache.subscribe(resource, observer);
    await upgradeNode();
    await expect.poll(() => (clock.advance(60_000), oldList()), POLL).toBeUndefined();
    expect([[...counts], await list.read()]).toEqual([
      [2],
      new Map([
        [WEB, ONE],
        [DB, ONE],
      ]),
    ]);
  });

  it("keeps a push that arrives during the migration", async () => {
    await create("ConfigMap", {
      metadata: OLD_IMAGE_LIST,
      data: { [pushedImageKey(WEB)]: `${WEB}@${ONE}`, bad: "web" },
    });
    const { pipeline } = fixture;
    const remove = pipeline.delete.bind(pipeline);
    const pushed = Promise.withResolvers<void>();
    vi.spyOn(pipeline, "delete").mockImplementation(async (...request) => {
      pushed.resolve(list.add(WEB, TWO));
      await pushed.promise;
      return remove(...request);
    });
    clock.advance(60_000);
    await pushed.promise;
    await expect.poll(oldList, POLL).toBeUndefined();
    expect(objects()).toEqual([{ image: WEB, digest: TWO }]);
  });

  it("stays until each of its images has an object", async () => {
    await create("ConfigMap", { metadata: OLD_IMAGE_LIST, data: { [pushedImageKey(WEB)]: `${WEB}@${ONE}` } });
    const lostRace = new TriremeError("Conflict", "changed");
    // Once for each server.
    vi.spyOn(fixture.pipeline, "create").mockRejectedValueOnce(lostRace).mockRejectedValueOnce(lostRace);
    clock.advance(60_000);
    await expect.poll(oldList, POLL).toBeUndefined();
    expect(objects()).toEqual([{ image: WEB, digest: ONE }]);
  });

  it("passes on the images that are kept for an undo", async () => {
    const key = pushedImageKey(WEB);
    const data = { [key]: `${WEB}@${ONE}`, [`${key}.deleted`]: `${clock.now()} first` };
    await create("ConfigMap", { metadata: OLD_IMAGE_LIST, data });
    clock.advance(60_000);
    await expect.poll(() => [oldList(), onNodes()], POLL).toEqual([undefined, [`kept ${WEB}`]]);
    await create("Namespace", { metadata: { name: "shop", annotations: { [RESTORED_FROM]: "first" } } });
    await expect.poll(onNodes, POLL).toEqual([WEB]);
  });
});

describe.each(["objects", "the list of 0.3.0"])("an image of a deleted namespace in %s", (format) => {
  beforeEach(async () => void (format === "objects" || (await addOldNode())));

  it.each(["returns to the restored namespace", "is removed for another namespace", "expires"])(
    "%s",
    async (outcome) => {
      const { uid } = (await create("Namespace", { metadata: { name: "shop" } })).metadata;
      await list.add(WEB, ONE);
      await deleteShop();
      await expect.poll(onNodes, POLL).toEqual([`kept ${WEB}`]);
      expect(await list.of("shop")).toEqual([]);
      const isRestored = outcome.startsWith("returns");
      if (outcome === "expires") clock.advance(86_400_000);
      else
        await create("Namespace", {
          metadata: { name: "shop", annotations: isRestored ? { [RESTORED_FROM]: uid } : {} },
        });
      await expect.poll(onNodes, POLL).toEqual(isRestored ? [WEB] : []);
    },
  );
});

it("a copy receives images only under its own name, and loses them with its namespace", async () => {
  const mark = JSON.stringify({ source: "default", name: "shop", uid: "1" });
  await create("Namespace", { metadata: { name: "shop", annotations: { [COPY_MARK]: mark } } }, CONTROLLER);
  await create("PushedImage", objectOf(WEB), CONTROLLER);
  for (const image of [DB, "default.trireme.local/web:1"])
    await expect(create("PushedImage", objectOf(image), CONTROLLER)).rejects.toThrow("only copies");
  await deleteShop();
  await expect.poll(onNodes, POLL).toEqual([]);
});

it("neither the administrator of a namespace nor a node writes an object, and an image has only one", async () => {
  const rbac = "rbac.authorization.k8s.io";
  const roleRef = { apiGroup: rbac, kind: "ClusterRole", name: "cluster-admin" };
  const subjects = [{ apiGroup: rbac, kind: "User", name: "ci" }];
  await create("RoleBinding", { apiVersion: `${rbac}/v1`, metadata: { name: "ci" }, roleRef, subjects });
  for (const caller of [callerNamed("ci"), callerNamed("system:node:n1", "system:nodes")])
    await expect(create("PushedImage", objectOf(WEB), caller)).rejects.toMatchObject({ code: "Forbidden" });
  await expect(create("PushedImage", { ...objectOf(WEB), metadata: { name: "web" } })).rejects.toThrow("must be named");
  for (const spec of [undefined, { image: WEB }, { image: WEB, digest: ONE, kept: {} }])
    await expect(create("PushedImage", { ...objectOf(WEB), spec })).rejects.toMatchObject({ code: "Invalid" });
});

it("limits the names of one namespace", async () => {
  await Promise.all(
    Array.from({ length: 300 }, (_, i) => create("PushedImage", objectOf(`shop.trireme.local/web:${i}`))),
  );
  await expect(list.add("shop.trireme.local/web:new", ONE)).rejects.toThrow("has 300 images");
  for (const name of [WEB, "other.trireme.local/web:new"]) await list.add(name, TWO);
  expect((await list.read()).get(WEB)).toBe(TWO);
});
