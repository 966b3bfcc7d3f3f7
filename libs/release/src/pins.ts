/** Resolves the images of a project to fixed versions. */
import { type Api, CONFIGMAPS, type ConfigMap, type KubeObject, podImages, podSpecOf } from "@trireme/api";
import { errorFrom, hasCode, ignoring } from "@trireme/base";
import {
  PULLED,
  type Pin,
  type Place,
  type ProjectVersion,
  type ServiceImage,
  isPin,
  pinsByImage,
  platformMismatch,
  pulledPins,
} from "@trireme/compose";
import { runtimeFailure } from "@trireme/diagnosis";
import {
  EVENT_ACTIONS,
  type InspectRequest,
  type Inspection,
  type ProjectImageList,
  heldImageName,
  projectImageName,
  projectOfImage,
  registryOf,
} from "@trireme/contracts";

/** Number of concurrent inspections, as many as a node pulls at once. */
const PARALLEL = 3;

export interface PinOptions {
  readonly list: ProjectImageList;
  /** Resolves once the result is no longer `pending`. */
  readonly inspect: (request: InspectRequest) => Promise<Inspection>;
  /** By image name. */
  readonly known: ReadonlyMap<string, Pin>;
  /** `always` resolves all tags in their registries again. Overrides the key `pull_policy`. */
  readonly pull?: ServiceImage["pull"] | undefined;
  /** A plan pins nothing. */
  readonly isPlan?: boolean | undefined;
  /** Whether the project builds an image. It may be missing for a plan. */
  readonly isBuilt?: ((image: string) => boolean) | undefined;
}

/** Its message may contain a tenant's text. */
interface ImageProblem {
  readonly id: "image-not-found" | "not-ready" | "wrong-architecture";
  readonly message: string;
  readonly place: Place;
  readonly fix?: string;
}

/** Returns the results of `tri pull` that no apply has used yet. */
export async function readPulled(api: Api, project: string): Promise<Pin[]> {
  return pulledPins(await ignoring("NotFound", api.resource<ConfigMap>(CONFIGMAPS, project).get(PULLED)));
}

/** Discards the results of `tri pull`, once a version has them or its project is removed. */
export async function deletePulled(api: Api, project: string): Promise<void> {
  await ignoring("NotFound", api.resource<ConfigMap>(CONFIGMAPS, project).delete(PULLED));
}

/** Returns the versions that a project has used or pulled. Later ones take precedence. */
export async function knownPins(api: Api, project: string, revisions: readonly { readonly version: ProjectVersion }[]) {
  return pinsByImage(
    revisions.map(({ version }) => version),
    await readPulled(api, project),
  );
}

/** Inspects each image once, and reports all problems together. */
export async function pinImages(services: readonly ServiceImage[], options: PinOptions) {
  const { architectures, images } = options.list;
  const queue = [...Map.groupBy(services, ({ image }) => image).values()];
  const results = new Map<string, Pin | ImageProblem | undefined>();
  const warnings: string[] = [];
  const work = async (): Promise<void> => {
    for (let users = queue.shift(); users !== undefined; users = queue.shift()) {
      const service = users.find(({ pull }) => pull === "always") ?? users[0]!;
      const result = platformProblem(service, architectures) ?? (await inspectImage(service, users, options, warnings));
      results.set(service.image, result);
    }
  };
  await Promise.all(Array.from({ length: PARALLEL }, work));
  const pins = new Map<ServiceImage, Pin>();
  const problems = new Set<ImageProblem>();
  for (const service of services) {
    const result = results.get(service.image);
    if (result === undefined) continue;
    if (!("reference" in result)) {
      problems.add(result);
      continue;
    }
    pins.set(service, result);
    // Any user of the project can push under a public name, which then hides the registry's image.
    const { image, place } = service;
    const project = projectOfImage(result.reference) ?? "";
    const isPushed = !options.isBuilt?.(image) && images.some(({ name }) => name === projectImageName(project, image));
    if (isPushed && service.pull !== "never") {
      const message = `${image} was pushed for this project, and cannot be pulled`;
      const fix = `\`tri image rm ${image} -p ${project}\` returns to the registry; \`pull_policy: never\` keeps it`;
      if (options.isPlan) warnings.push(`${message}; ${fix}`);
      else if ((options.pull ?? service.pull) === "always")
        problems.add({ id: "image-not-found", message, place, fix });
    }
    const problem = platformProblem(service, architectures, result);
    const lacking = architectures.filter((one) => !result.architectures.includes(one));
    if (problem !== undefined) problems.add(problem);
    else if (service.architecture === undefined && lacking.length > 0 && result.reference !== image) {
      const fix = `add \`platform: linux/${architectures.find((one) => !lacking.includes(one))}\` to ${service.key}`;
      warnings.push(`${image} cannot run on the ${lacking.join(" and ")} nodes; ${fix}`);
    }
  }
  return { pins, problems: [...problems], warnings };
}

/**
 * Checks that the nodes can get the images to which a rollback returns, since a service may stop before its new pod
 * starts. Unless it is a plan, this also ends their time as spare images, so that no node deletes them meanwhile.
 */
export async function checkRollbackImages(
  { deployed, version }: { deployed: { readonly members: readonly KubeObject[] }; version: ProjectVersion },
  { inspect, isPlan, list }: Pick<PinOptions, "inspect" | "isPlan" | "list">,
) {
  // A rollback runs no task.
  const imagesOf = (objects: readonly KubeObject[]): string[] =>
    objects.flatMap((one) => (one.kind === "Job" ? [] : podImages({ spec: podSpecOf(one) })));
  const running = imagesOf(deployed.members);
  const needed = new Set(imagesOf(version.objects).filter((image) => !running.includes(image)));
  const problems: { readonly id: "image-not-found"; readonly message: string; readonly fix: string }[] = [];
  const warnings: string[] = [];
  for (const [service, pin] of Object.entries(version.pins ?? {})) {
    if (!isPin(pin) || !needed.delete(pin.reference)) continue;
    const { image, reference } = pin;
    const isHeld = list.images.some(({ name, spare }) => name === heldImageName(version.name, reference) && !spare);
    const subject = `the image ${image} of ${service}`;
    const refuse = (reason: string): void => {
      const fix = "return to another revision, or deploy that version again from its files";
      problems.push({ id: "image-not-found", message: `${subject} is not available: ${reason}`, fix });
    };
    try {
      const result = await inspect({ image: reference, pull: "missing", dryRun: isPlan === true || isHeld });
      if (result.status === "missing") refuse(result.message);
    } catch (thrown) {
      // All nodes hold this image, so one that fails must not block the way back.
      if (isHeld) warnings.push(`cannot check ${subject}: ${errorFrom(thrown).message}`);
      else if (hasCode(thrown, "ServiceUnavailable")) refuse(errorFrom(thrown).message);
      else throw thrown;
    }
  }
  return { problems, warnings };
}

async function inspectImage(
  service: ServiceImage,
  users: readonly ServiceImage[],
  options: PinOptions,
  warnings: string[],
): Promise<Pin | ImageProblem | undefined> {
  const { architecture, image, key, place } = service;
  const known = options.known.get(image);
  const isUnbuilt = options.isPlan && options.isBuilt?.(image);
  const pull = isUnbuilt || service.pull === "never" ? "never" : (options.pull ?? service.pull);
  const containers = users.map((user) => user.service);
  let result: Inspection;
  try {
    const request = { image, pull, architecture, known: known?.reference, dryRun: options.isPlan, containers };
    result = await options.inspect(request);
  } catch (thrown) {
    if (!hasCode(thrown, "ServiceUnavailable")) throw thrown;
    // No node is available. The previous result still holds for a built-in image, whose reference is its name.
    if (known?.reference === image && pull !== "always") return known;
    const message = `cannot inspect the image ${image} of ${key}: ${errorFrom(thrown).message}`;
    const fix = "a node must read its volumes first: see `tri status`, then try again";
    return { id: "not-ready", message, place, fix };
  }
  if ("notHeld" in result)
    warnings.push(`a failover may need the registry, since the nodes cannot copy ${image}: ${result.notHeld}`);
  if (result.status === "unchanged") return known;
  if (result.status === "found") return { ...result.image, image };
  if (isUnbuilt) return undefined;
  const id = runtimeFailure(result.message) === "WrongArchitecture" ? "wrong-architecture" : "image-not-found";
  const fix = pullFix(registryOf(image), result.action);
  const message = `the image ${image} of ${key} is not available: ${result.message}`;
  return { id, message, place, ...(fix && { fix }) };
}

function pullFix(registry: string, action: string | undefined): string | undefined {
  const login = `run \`tri login ${registry} -u USER\``;
  switch (action) {
    case EVENT_ACTIONS.authenticate:
      return `if the name is right, ${login}`;
    case EVENT_ACTIONS.awaitRateLimit:
      return `${login} unless the project has a login, or try again later`;
    case EVENT_ACTIONS.trustRegistry:
      return "correct the registry's certificate, or have an administrator change images.registries with `tri cluster set`";
    default:
      return undefined;
  }
}

function platformProblem(service: ServiceImage, nodes: readonly string[], found?: Pin): ImageProblem | undefined {
  const mismatch = platformMismatch(service, nodes, found);
  return mismatch && { id: "wrong-architecture", ...mismatch, place: service.place };
}
