import { referenceOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type ArchivedImage, ImageArchive } from "./image-archive.ts";
import { type PushOptions, type PushResult, pushImage } from "./push.ts";

/**
 * Pushes the images in an uncompressed archive and reports each result. `name` renames the image and requires a
 * single-image archive.
 */
export async function pushArchive(
  path: string,
  name: string | undefined,
  options: PushOptions,
  report: (name: string, result: PushResult) => void,
): Promise<void> {
  await withArchivedImages(path, options.nodes, async (images) => {
    for (const { image, name: own } of namedImages(images, name)) report(own, await pushImage(image, own, options));
  });
}

/** Runs `work` with an archive's images, selecting the variants that match the nodes' architecture. */
export async function withArchivedImages<T>(
  path: string,
  nodes: PushOptions["nodes"],
  work: (images: readonly ArchivedImage[]) => Promise<T>,
): Promise<T> {
  const architectures = nodes.flatMap(({ status }) => status?.nodeInfo?.architecture ?? []);
  const archive = await ImageArchive.open(path);
  try {
    return await work(await archive.images([...new Set(architectures)]));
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
