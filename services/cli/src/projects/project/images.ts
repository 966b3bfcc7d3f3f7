import type { ApiClient } from "@trireme/client";
import type { Conversion, Pin, ServiceImage } from "@trireme/compose";
import { pinnedImageName } from "@trireme/contracts";
import { type PinOptions, type Revision, knownPins, pinImages } from "@trireme/release";
import { shownPlace } from "../../shared/compose/read.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { ImageApi } from "../images/image-api.ts";
import { printable } from "../../kubectl/objects/output.ts";
import { type Progress, timed } from "../../shared/progress.ts";
import { inspectAsRunning } from "../move/old-images.ts";
import type { DockerContainer } from "../volumes/docker.ts";
import { buildForProject } from "./build.ts";

/** A plan builds nothing. */
export interface ImageOptions extends Pick<PinOptions, "pull" | "isPlan"> {
  /** With false, the images that were last built are used. */
  readonly build?: boolean | undefined;
  /** The services to build. Default: all. */
  readonly only?: readonly string[] | undefined;
  /** The exact reference for each image name. With it, nothing is built. */
  readonly promoted?: ReadonlyMap<string, string> | undefined;
  readonly progress: Progress;
}

/**
 * Builds and inspects the images of a project. Throws if one is missing or cannot run on any node. The builds take
 * longest, so they start after all other images are resolved.
 */
export async function resolveImages(
  client: ApiClient,
  { name, builds, images }: Pick<Conversion, "name" | "builds" | "images">,
  revisions: readonly Pick<Revision, "version">[],
  { build = true, isPlan, only, progress, promoted, pull }: ImageOptions,
  old: readonly DockerContainer[] = [],
): Promise<Map<ServiceImage, Pin>> {
  const api = new ImageApi(client, name);
  const due = isPlan || !build || promoted ? [] : builds.filter(({ service }) => only?.includes(service) ?? true);
  const [known, list] = await Promise.all([knownPins(client, name, revisions), api.list()]);
  const isBuilt = (image: string): boolean => builds.some((one) => one.image === image);
  const pin = async (services: readonly ServiceImage[]): Promise<Map<ServiceImage, Pin>> => {
    const { pins, problems, warnings } = await pinImages(services, {
      isPlan,
      pull,
      known,
      list,
      inspect(request) {
        if (promoted)
          return api.inspect({ ...request, image: promoted.get(request.image)!, known: undefined }, progress);
        const running = old.find(({ image }) => image === request.image && !isBuilt(image) && pull !== "always");
        return running ? inspectAsRunning(api, request, running, progress) : api.inspect(request, progress);
      },
      isBuilt,
    });
    for (const warning of warnings) progress.note(`warning: ${printable(warning)}`);
    if (problems.length === 0) return pins;
    const located = problems.map((one) => ({ ...one, message: printable(one.message), place: shownPlace(one.place) }));
    throw new CliError(located, { outcome: "nothing was changed" });
  };
  const isDue = ({ image }: ServiceImage): boolean => due.some((one) => one.image === image);
  const others = await timed(progress, "resolve images", () => pin(images.filter((one) => !isDue(one))));
  const digests = await buildForProject(api, due, list.architectures, progress);
  const built = await timed(progress, "inspect built images", () => pin(images.filter(isDue)));
  for (const [{ image }, { reference }] of built) {
    if (reference === pinnedImageName(name, image, digests.get(image)!)) continue;
    throw cliError("conflict", `another push has replaced the image ${image} since its build`, {
      fix: "run this command again if it should prevail",
    });
  }
  return new Map([...others, ...built]);
}
