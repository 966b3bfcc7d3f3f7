import { errorFrom, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  type Build,
  type Conversion,
  type ImageInfo,
  type Pin,
  type ProjectVersion,
  type ServiceImage,
  imageInfoOf,
  pinsByImage,
  platformMismatch,
} from "@trireme/compose";
import { runtimeFailure } from "@trireme/diagnosis";
import { type Inspection, projectImageName, projectOfImage } from "@trireme/extensions";
import { shownPlace } from "../compose/read.ts";
import { CliError, type Problem } from "../errors/problem.ts";
import { ImageApi } from "../images/image-api.ts";
import { printable } from "../objects/output.ts";
import type { Progress } from "../progress.ts";
import { buildForProject } from "./build.ts";
import { readPulled } from "./pins.ts";

export interface ImageOptions {
  /** With false, the images that were last built are used. */
  readonly build?: boolean | undefined;
  /** The services to build. Default: all. */
  readonly only?: readonly string[] | undefined;
  /** `always` resolves all tags in their registries again. Overrides the key `pull_policy`. */
  readonly pull?: ServiceImage["pull"] | undefined;
  /** A plan builds and pins nothing. */
  readonly isPlan?: boolean | undefined;
  readonly progress: Progress;
}

export interface ResolvedImages {
  /** By the key of the service. */
  readonly images: ReadonlyMap<string, ImageInfo>;
  readonly stored: Pick<ProjectVersion, "images" | "pins">;
}

/** Number of concurrent inspections, as many as a node pulls at once. */
const PARALLEL = 3;

/** Builds and inspects the images of a project. Throws if one is missing or cannot run on any node. */
export async function resolveImages(
  client: ApiClient,
  draft: Conversion,
  versions: readonly ProjectVersion[],
  options: ImageOptions,
): Promise<ResolvedImages> {
  const { name, builds, inactive } = draft;
  const { build = true, isPlan = false, progress } = options;
  const latest = versions.at(-1);
  const api = new ImageApi(client, name);
  if (isPlan) for (const { service } of builds) progress.note(`the image of ${service} is not built for a plan`);
  if (build && !isPlan) await buildForProject(api, selected(builds, options), progress);
  const known = await knownPins(client, name, versions);
  const isBuilt = (image: string): boolean => builds.some((one) => one.image === image);
  const pins = await inspectImages(api, draft.images, { ...options, known, isBuilt });
  const kept = Object.entries(latest?.pins ?? {}).filter(([service]) => inactive.includes(service));
  const own = [...pins].map(([{ service }, pin]): [string, Pin] => [service, pin]);
  return {
    images: new Map([...pins].map(([{ key }, pin]) => [key, imageInfoOf(pin)])),
    stored: { images: {}, pins: Object.fromEntries([...kept, ...own]) },
  };
}

/** Returns the versions that a project has used or pulled. Later ones take precedence. */
export async function knownPins(
  client: ApiClient,
  project: string,
  versions: readonly ProjectVersion[],
): Promise<Map<string, Pin>> {
  return pinsByImage(versions, await readPulled(client, project));
}

interface InspectOptions extends ImageOptions {
  /** By image name. */
  readonly known: ReadonlyMap<string, Pin>;
  /** Whether the project builds an image. It may be missing for a plan. */
  readonly isBuilt?: (image: string) => boolean;
}

/** Inspects each image once, and reports all problems together. */
export async function inspectImages(
  api: ImageApi,
  services: readonly ServiceImage[],
  options: InspectOptions,
): Promise<Map<ServiceImage, Pin>> {
  const { architectures, images } = await api.list();
  const queue = [...Map.groupBy(services, ({ image }) => image).values()];
  const results = new Map<string, Pin | Problem | undefined>();
  const work = async (): Promise<void> => {
    for (let users = queue.shift(); users !== undefined; users = queue.shift()) {
      const service = users.find(({ pull }) => pull === "always") ?? users[0]!;
      results.set(
        service.image,
        platformProblem(service, architectures) ?? (await inspectImage(api, service, options)),
      );
    }
  };
  await Promise.all(Array.from({ length: PARALLEL }, work));
  const pins = new Map<ServiceImage, Pin>();
  const problems = new Set<Problem>();
  for (const service of services) {
    const result = results.get(service.image);
    if (result === undefined) continue;
    if (!("reference" in result)) {
      problems.add(result);
      continue;
    }
    pins.set(service, result);
    // Any user of the project can push under a public name, which then hides the registry's image.
    const [{ image }, project] = [service, projectOfImage(result.reference) ?? ""];
    const isPushed = !options.isBuilt?.(image) && images.some(({ name }) => name === projectImageName(project, image));
    if (isPushed && service.pull !== "never") {
      const message = `${image} was pushed for this project, and cannot be pulled`;
      const fix = `\`tri image rm ${image} -n ${project}\` returns to the registry; \`pull_policy: never\` keeps it`;
      if (options.isPlan) options.progress.note(`warning: ${message}; ${fix}`);
      else if ((options.pull ?? service.pull) === "always") {
        problems.add({ id: "image-not-found", message, place: shownPlace(service.place), fix });
      }
    }
    const problem = platformProblem(service, architectures, result);
    if (problem !== undefined) problems.add(problem);
    const lacking = architectures.filter((one) => !result.architectures.includes(one));
    if (
      problem === undefined &&
      service.architecture === undefined &&
      lacking.length > 0 &&
      result.reference !== service.image
    ) {
      const fix = `add \`platform: linux/${architectures.find((one) => !lacking.includes(one))}\` to ${service.key}`;
      options.progress.note(`warning: ${service.image} cannot run on the ${lacking.join(" and ")} nodes; ${fix}`);
    }
  }
  if (problems.size > 0) throw new CliError([...problems], { outcome: "nothing was changed" });
  return pins;
}

async function inspectImage(
  api: ImageApi,
  service: ServiceImage,
  options: InspectOptions,
): Promise<Pin | Problem | undefined> {
  const { architecture, image, key } = service;
  const { isPlan, progress } = options;
  const known = options.known.get(image);
  const isUnbuilt = isPlan && options.isBuilt?.(image);
  const pull = isUnbuilt || service.pull === "never" ? "never" : (options.pull ?? service.pull);
  const place = shownPlace(service.place);
  let result: Inspection;
  try {
    const request = { image, pull, architecture, known: known?.reference, dryRun: isPlan };
    result = await api.inspect(request, progress);
  } catch (thrown) {
    if (!hasCode(thrown, "ServiceUnavailable")) throw thrown;
    // No node is available. The previous result still holds for a built-in image, whose reference is its name.
    if (known?.reference === image && pull !== "always") return known;
    const message = `cannot inspect the image ${image} of ${key}: ${errorFrom(thrown).message}`;
    return {
      id: "not-ready",
      message,
      place,
      fix: "a node must read its volumes first: see `tri status`, then try again",
    };
  }
  if (result.status === "unchanged") return known;
  if (result.status === "found") return { ...result.image, image };
  if (isUnbuilt) return undefined;
  const id = runtimeFailure(result.message) === "WrongArchitecture" ? "wrong-architecture" : "image-not-found";
  return { id, message: `the image ${image} of ${key} is not available: ${printable(result.message)}`, place };
}

function platformProblem(service: ServiceImage, nodes: readonly string[], found?: Pin): Problem | undefined {
  const mismatch = platformMismatch(service, nodes, found);
  return mismatch && { id: "wrong-architecture", ...mismatch, place: shownPlace(service.place) };
}

function selected(builds: readonly Build[], { only }: ImageOptions): Build[] {
  return builds.filter(({ service }) => only?.includes(service) ?? true);
}
