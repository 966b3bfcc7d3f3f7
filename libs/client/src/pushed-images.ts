/** Reads and writes the list of pushed images. */
import { createHash } from "node:crypto";
import { PUSHEDIMAGES, type PushedImage, type PushedImageSpec } from "@trireme/api";
import { hasCode, ignoring } from "@trireme/base";
import type { ApiObject, ResourceRef } from "./types.ts";

/** The part of an ApiClient that these functions use. */
export interface ImageListClient {
  resource(resource: ResourceRef): {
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

/** Returns all pushed images, including the kept ones. Throws Forbidden for a tenant. */
export async function listPushedImages(client: ImageListClient): Promise<PushedImageSpec[]> {
  const { items } = await client.resource(PUSHEDIMAGES).list();
  return items.map((one) => (one as PushedImage).spec);
}

/** Whether the API lists an image now. */
export async function isPushedImage(client: ImageListClient, image: string): Promise<boolean> {
  return (await ignoring("NotFound", client.resource(PUSHEDIMAGES).get(pushedImageKey(image)))) !== undefined;
}

/** Lists an image, or gives its name another digest. Idempotent. */
export async function addPushedImage(client: ImageListClient, image: string, digest: string): Promise<void> {
  const name = pushedImageKey(image);
  const spec = { image, digest };
  const objects = client.resource(PUSHEDIMAGES);
  try {
    await objects.create({ metadata: { name }, spec } as PushedImage);
  } catch (thrown) {
    if (!hasCode(thrown, "AlreadyExists")) throw thrown;
    await objects.patch(name, { type: "merge", body: { spec: { ...spec, kept: null, spare: null } } });
  }
}

/** Removes an image from the list, if it is there. Nodes then delete it. */
export async function removePushedImage(client: ImageListClient, image: string): Promise<void> {
  await ignoring("NotFound", client.resource(PUSHEDIMAGES).delete(pushedImageKey(image)));
}
