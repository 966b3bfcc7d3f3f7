/** Images that the last release has pushed. No pod uses them, so a node that misses them in its list deletes them. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { CONFIGMAPS, type ConfigMap, NAMESPACES, PODS, PUSHEDIMAGES, type Pod, type PushedImage } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { type ApiClient, OLD_IMAGE_LIST } from "@trireme/client";
import { expect } from "vitest";
import { helloImages } from "../../../deploy/images/hello.ts";
import { packImages } from "../../../deploy/images/image.ts";
import { within } from "../process.ts";
import { type OldProject, sh } from "./old-project.ts";

const RUN_AS = { "for-all": "default", own: "pusher", kept: "deleted" };

/** Pushes one image for all namespaces, one for a project, and one for a project that is then deleted. */
export async function pushOldImages(project: OldProject, client: ApiClient, checkout: string): Promise<void> {
  const [hello] = await helloImages();
  for (const [name, namespace] of Object.entries(RUN_AS)) {
    // Its own configuration gives each image blobs that no other one keeps on the nodes.
    const image = { ...hello!, name: `${name}:1`, config: { ...hello!.config, volumes: [`/${name}`] } };
    writeFileSync(join(project.folder, "pushed.tar"), await packImages([image], process.arch));
    const scope = namespace === "default" ? "" : `-n ${namespace}`;
    if (scope !== "") await client.resource(NAMESPACES).create({ metadata: { name: namespace } });
    await sh(project, `tri image push pushed.tar ${scope}`, checkout);
  }
  await client.resource(NAMESPACES).delete("deleted");
  const marks = async () =>
    Object.keys((await readOldList(client))?.data ?? {}).filter((key) => key.endsWith(".deleted"));
  await within(60_000, "the image is marked", async () => expect(await marks()).toHaveLength(1));
}

/** Waits for the migration, and runs each image. */
export async function expectMigratedImages(project: OldProject, client: ApiClient): Promise<void> {
  await expect.poll(() => readOldList(client), { timeout: 180_000, interval: 1000 }).toBeUndefined();
  const { items } = await client.resource<PushedImage>(PUSHEDIMAGES).list();
  const listed = items.map(({ spec }) => (spec.kept ? `kept ${spec.image}` : spec.image));
  const pushed = ["docker.io/library/for-all:1", "pusher.trireme.local/own:1", "kept deleted.trireme.local/kept:1"];
  expect(listed).toEqual(expect.arrayContaining(pushed));
  await sh(project, "tri undo namespace/deleted --yes");
  for (const [name, namespace] of Object.entries(RUN_AS)) {
    const pods = client.resource<Pod>(PODS, namespace);
    await pods.create({ metadata: { name }, spec: { containers: [{ name, image: `${name}:1` }] } });
    await expect
      .poll(async () => (await pods.get(name)).status?.phase, { timeout: 60_000, interval: 500 })
      .toBe("Running");
    await pods.delete(name);
  }
}

function readOldList(client: ApiClient): Promise<ConfigMap | undefined> {
  return ignoring(
    "NotFound",
    client.resource<ConfigMap>(CONFIGMAPS, OLD_IMAGE_LIST.namespace).get(OLD_IMAGE_LIST.name),
  );
}
