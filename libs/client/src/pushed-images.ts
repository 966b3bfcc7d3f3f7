/**
 * Reads and writes the list of pushed images. Release 0.3.0 reads only a ConfigMap. While that exists, it receives all
 * writes, and its entries override the objects. Apiservers move the entries to objects once all members are upgraded.
 */
import { createHash } from "node:crypto";
import {
  CONFIGMAPS,
  type ConfigMap,
  PUSHEDIMAGES,
  type PushedImage,
  type PushedImageSpec,
  formatTime,
} from "@trireme/api";
import { hasCode, ignoring } from "@trireme/base";
import type { ApiObject, ResourceRef } from "./types.ts";

/** The ConfigMap of 0.3.0. Its entries are `KEY: IMAGE@DIGEST`, and `KEY.deleted: MILLISECONDS UID` for `kept`. */
export const OLD_IMAGE_LIST = { namespace: "kube-system", name: "trireme-images" } as const;

/** The part of an ApiClient that these functions use. */
export interface ImageListClient {
  resource(
    resource: ResourceRef,
    namespace?: string,
  ): {
    get(name: string): Promise<ApiObject>;
    list(): Promise<{ readonly items: readonly ApiObject[] }>;
    create(object: ApiObject): Promise<unknown>;
    patch(name: string, options: { type: "merge"; body: object }): Promise<unknown>;
    delete(name: string): Promise<unknown>;
  };
}

/** Returns the name of an image's object. `image` is a full name, such as `docker.io/library/shop:1`. */
export function pushedImageKey(image: string): string {
  return createHash("sha256").update(image).digest("hex").slice(0, 32);
}

/** Returns the images in the data of {@link OLD_IMAGE_LIST}. Ignores malformed entries. */
export function oldImagesIn(data: ConfigMap["data"] = {}): PushedImageSpec[] {
  return Object.entries(data).flatMap(([key, value]) => {
    const [, image, digest] = /^([^@]+)@(sha256:[0-9a-f]{64})$/.exec(value) ?? [];
    const [, time, namespaceUID] = /^(\d{1,14}) (.+)$/.exec(data[`${key}.deleted`] ?? "") ?? [];
    const kept = namespaceUID && { kept: { since: formatTime(Number(time)), namespaceUID } };
    return image && digest ? [{ image, digest, ...kept }] : [];
  });
}

/** Returns the merge patch for the data of {@link OLD_IMAGE_LIST} that sets an image, or without `spec` removes it. */
export function oldEntriesOf(image: string, spec?: PushedImageSpec): Record<string, string | null> {
  const key = pushedImageKey(image);
  return {
    [key]: spec ? `${image}@${spec.digest}` : null,
    [`${key}.deleted`]: spec?.kept ? `${Date.parse(spec.kept.since)} ${spec.kept.namespaceUID}` : null,
  };
}

const oldListOf = (client: ImageListClient) => client.resource(CONFIGMAPS, OLD_IMAGE_LIST.namespace);

/** Readers call this before they read the objects. Otherwise they could miss an image that moves meanwhile. */
async function readOldImages(client: ImageListClient): Promise<PushedImageSpec[]> {
  const list = await ignoring("NotFound", oldListOf(client).get(OLD_IMAGE_LIST.name));
  return oldImagesIn((list as ConfigMap | undefined)?.data);
}

/** Returns all pushed images, including the kept ones. Throws Forbidden for a tenant. */
export async function listPushedImages(client: ImageListClient): Promise<PushedImageSpec[]> {
  const old = await readOldImages(client);
  // A server of 0.3.0 does not serve the kind.
  const objects = await ignoring("NotFound", client.resource(PUSHEDIMAGES).list());
  const all = [...(objects?.items ?? []).map((one) => (one as PushedImage).spec), ...old];
  return [...new Map(all.map((spec) => [spec.image, spec])).values()];
}

/** Whether the API lists an image now. */
export async function isPushedImage(client: ImageListClient, image: string): Promise<boolean> {
  if ((await readOldImages(client)).some((one) => one.image === image)) return true;
  return (await ignoring("NotFound", client.resource(PUSHEDIMAGES).get(pushedImageKey(image)))) !== undefined;
}

/** Lists an image, or gives its name another digest. Idempotent. */
export async function addPushedImage(client: ImageListClient, image: string, digest: string): Promise<void> {
  const [name, spec] = [pushedImageKey(image), { image, digest }];
  const [objects, oldList] = [client.resource(PUSHEDIMAGES), oldListOf(client)];
  const patchOld = () =>
    oldList.patch(OLD_IMAGE_LIST.name, { type: "merge", body: { data: oldEntriesOf(image, spec) } });
  if (await ignoring("NotFound", patchOld())) return;
  try {
    await objects.create({ metadata: { name }, spec } as PushedImage);
  } catch (thrown) {
    if (hasCode(thrown, "AlreadyExists")) {
      return void (await objects.patch(name, { type: "merge", body: { spec: { ...spec, kept: null } } }));
    }
    // This server, or another member, is of 0.3.0.
    if (!hasCode(thrown, ["NotFound", "Conflict"])) throw thrown;
    const list: ConfigMap = { metadata: OLD_IMAGE_LIST, data: { [name]: `${image}@${digest}` } };
    if (!(await ignoring("AlreadyExists", oldList.create(list)))) await patchOld();
  }
}

/** Removes an image from the list, if it is there. Nodes then delete it. */
export async function removePushedImage(client: ImageListClient, image: string): Promise<void> {
  const body = { data: oldEntriesOf(image) };
  await ignoring("NotFound", oldListOf(client).patch(OLD_IMAGE_LIST.name, { type: "merge", body }));
  await ignoring("NotFound", client.resource(PUSHEDIMAGES).delete(pushedImageKey(image)));
}
