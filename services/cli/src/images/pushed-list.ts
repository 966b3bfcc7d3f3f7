import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import { TriremeError, hasCode } from "@trireme/base";
import { type ApiClient, pushedImageKey } from "@trireme/client";
import { PUSHED_IMAGES_CONFIGMAP, pushedImages, referenceOf } from "@trireme/extensions";
import { ignoreNotFound } from "../access/access.ts";

const { name: LIST, namespace } = PUSHED_IMAGES_CONFIGMAP;

/** Returns the digests of all pushed images by full name. */
export async function listPushedImages(client: ApiClient): Promise<ReadonlyMap<string, string>> {
  const list = await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, namespace).get(LIST));
  return pushedImages(list?.data);
}

/** Registers an image in the ConfigMap that nodes use to resolve pushed images. `name` must be fully qualified. */
export async function addPushedImage(client: ApiClient, name: string, digest: string): Promise<void> {
  const data = { [pushedImageKey(name)]: `${name}@${digest}` };
  const resource = client.resource<ConfigMap>(CONFIGMAPS, namespace);
  const patch = () => resource.patch(LIST, { type: "merge", body: { data } });
  try {
    await patch();
  } catch (thrown) {
    if (!hasCode(thrown, "NotFound")) throw thrown;
    // Fall back to patching, since a concurrent push may have just created the ConfigMap.
    await resource.create({ metadata: { name: LIST, namespace }, data }).catch(patch);
  }
}

/** Removes an image from the list. Nodes then delete it. Throws NotFound. */
export async function removePushedImage(client: ApiClient, image: string): Promise<void> {
  const name = referenceOf(image);
  if (!(await listPushedImages(client)).has(name)) {
    throw new TriremeError("NotFound", `${image} was not pushed`, { fix: "see `tri image ls`" });
  }
  const body = { data: { [pushedImageKey(name)]: null } };
  await client.resource<ConfigMap>(CONFIGMAPS, namespace).patch(LIST, { type: "merge", body });
}
