/** Goal: no image passes to another user. Method: two servers over one store. */
import { NAMESPACES, PUSHEDIMAGES, type PushedImage } from "@trireme/api";
import type { KubeObject, Resource } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { pushedImageKey } from "@trireme/client";
import { COPY_MARK, RESTORED_FROM, controllerUser } from "@trireme/contracts";
import { silentLogger as log } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../../testing/fixture.ts";
import { PushedList } from "./pushed-list.ts";

const WEB = "shop.trireme.local/web:1";
const DB = "docker.io/library/db:1";
const ONE = `sha256:${"1".repeat(64)}`;
const TWO = `sha256:${"2".repeat(64)}`;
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
const objectOf = (image: string) => ({ metadata: { name: pushedImageKey(image) }, spec: { image, digest: ONE } });

const objects = () =>
  [...fixture.core.objects.cachedIn(PUSHEDIMAGES as Resource)].map((one) => (one as PushedImage).spec);
/** Returns the images that nodes keep. */
const onNodes = () => objects().map(({ image, kept }) => (kept ? `kept ${image}` : image));

async function deleteShop(): Promise<void> {
  const target = { resource: NAMESPACES as Resource, name: "shop" };
  await fixture.pipeline.delete(ADMIN, target, {});
  const { object } = await fixture.pipeline.get(ADMIN, target);
  await fixture.pipeline.update(ADMIN, { ...target, subresource: "finalize" }, { ...object, spec: {} }, {});
}

describe("an image of a deleted namespace", () => {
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

it("keeps an image that is pushed again while it expires", async () => {
  await create("Namespace", { metadata: { name: "shop" } });
  await list.add(WEB, ONE);
  await deleteShop();
  await expect.poll(onNodes, POLL).toEqual([`kept ${WEB}`]);
  const { pipeline } = fixture;
  const remove = pipeline.delete.bind(pipeline);
  const deletions = vi.spyOn(pipeline, "delete").mockImplementation(async (...request) => {
    await list.add(WEB, TWO);
    return remove(...request);
  });
  clock.advance(86_400_000);
  await expect.poll(() => deletions.mock.settledResults[0]?.value, POLL).toMatchObject({ code: "Conflict" });
  await expect.poll(objects, POLL).toMatchObject([{ image: WEB, digest: TWO }]);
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
