import { TriremeError } from "@trireme/base";
import { type ApiClient, listPushedImages } from "@trireme/client";
import { referenceOf } from "@trireme/contracts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import type { Progress } from "../../shared/progress.ts";
import { ImageApi } from "./image-api.ts";
import { type ArchivedImage, ImageArchive } from "./image-archive.ts";
import { type PushResult, architecturesOf, pushImage, readNodes } from "./push.ts";

/** Receives images for one namespace, or for all. */
export interface PushTarget {
  /** Undefined if all namespaces may use the images. */
  readonly namespace: string | undefined;
  readonly architectures: readonly string[];
  push(image: ArchivedImage, name: string): Promise<PushResult>;
}

export async function projectTarget(client: ApiClient, namespace: string, progress: Progress): Promise<PushTarget> {
  const api = new ImageApi(client, namespace);
  const { architectures } = await api.list();
  return { namespace, architectures, push: (image, name) => api.push(image, [name], progress) };
}

/** Returns the whole cluster for an administrator, and the caller's project for other users. */
export async function defaultTarget(client: ApiClient, project: () => string, progress: Progress): Promise<PushTarget> {
  if (!(await isImageAdministrator(client))) return projectTarget(client, project(), progress);
  const nodes = await readNodes(client);
  const push = (image: ArchivedImage, name: string) => pushImage(image, name, { client, nodes, progress });
  return { namespace: undefined, architectures: architecturesOf(nodes), push };
}

/** Whether the caller may read the list of all pushed images. */
export async function isImageAdministrator(client: ApiClient): Promise<boolean> {
  return (await ignoreForbidden(listPushedImages(client))) !== undefined;
}

/**
 * Pushes the images in an uncompressed archive and reports each result. `name` renames the image and requires a
 * single-image archive.
 */
export async function pushArchive(
  path: string,
  name: string | undefined,
  target: Omit<PushTarget, "namespace">,
  report: (name: string, result: PushResult) => void,
): Promise<void> {
  const { architectures } = target;
  if (architectures.length === 0) throw new TriremeError("ServiceUnavailable", "cannot push: the cluster has no nodes");
  const archive = await ImageArchive.open(path);
  try {
    const images = await archive.images(architectures);
    for (const { image, name: own } of namedImages(images, name)) report(own, await target.push(image, own));
  } finally {
    await archive.close();
  }
}

/** Returns the full names of the images in an uncompressed archive. Throws unless they are for this machine and named. */
export async function namesInArchive(path: string): Promise<string[]> {
  const archive = await ImageArchive.open(path);
  try {
    const images = await archive.images([process.arch === "x64" ? "amd64" : process.arch]);
    const names = images.flatMap((image) => image.names.map(referenceOf));
    if (names.length > 0) return names;
    throw new TriremeError("Invalid", "the images in the archive have no names: use tri image push --name");
  } finally {
    await archive.close();
  }
}

/** Returns the images to push, each with its name. `name` overrides the name in the archive. */
function namedImages(
  images: readonly ArchivedImage[],
  name: string | undefined,
): readonly { readonly image: ArchivedImage; readonly name: string }[] {
  if (name === undefined) {
    const named = images.flatMap((image) => image.names.map((own) => ({ image, name: own })));
    if (named.length > 0) return named;
    throw new TriremeError("Invalid", "the images in the archive have no names: use --name");
  }
  const [image, ...others] = images;
  if (image !== undefined && others.length === 0) return [{ image, name }];
  throw new TriremeError("Invalid", `the archive has ${images.length} images: --name requires exactly one`);
}
