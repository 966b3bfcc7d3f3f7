import type { ApiClient } from "@trireme/client";
import type { Conversion, ImageInfo } from "@trireme/compose";
import { readNodes } from "../images/push.ts";
import type { Progress } from "../progress.ts";
import { buildImage, findBuilder } from "./build.ts";
import { type Application, readHistory } from "./history.ts";

export interface ImageOptions {
  /** With false, the images that were last built are used. */
  readonly build?: boolean | undefined;
  /** The services to build. Default: all. */
  readonly only?: readonly string[] | undefined;
  /** A plan builds nothing. */
  readonly isPlan?: boolean | undefined;
  readonly progress: Progress;
}

export interface ResolvedImages {
  /** By the key of the service. */
  readonly images: ReadonlyMap<string, ImageInfo>;
  readonly built: Application["images"];
}

/** Builds and inspects the images of a project. */
export async function resolveImages(
  client: ApiClient,
  draft: Conversion,
  { build = true, only, isPlan = false, progress }: ImageOptions,
): Promise<ResolvedImages> {
  const { name, builds, inactive } = draft;
  const previous = Object.entries((await readHistory(client, name)).at(-1)?.application.images ?? {});
  const services = new Set([...inactive, ...builds.map(({ service }) => service)]);
  const built = Object.fromEntries(previous.filter(([service]) => services.has(service)));
  if (isPlan) for (const { service } of builds) progress.note(`the image of ${service} is not built for a plan`);
  else if (build && builds[0] !== undefined) {
    const builder = await findBuilder(builds[0]);
    const push = { client, nodes: await readNodes(client), progress };
    for (const one of builds.filter(({ service }) => only?.includes(service) ?? true)) {
      built[one.service] = await progress.step(`build ${one.service} with ${builder}`, () =>
        buildImage(builder, name, one, push),
      );
    }
  }
  const renamed = new Map(builds.map(({ service, image }) => [image, built[service]]));
  const images = new Map<string, ImageInfo>();
  for (const { key, image } of draft.images) {
    const reference = renamed.get(image);
    if (reference === undefined) continue;
    images.set(key, { reference, volumes: [], ports: [], user: "", healthcheck: undefined, architectures: [] });
  }
  return { images, built };
}
