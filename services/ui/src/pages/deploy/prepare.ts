/** Converts a pasted file for the cluster, with the volumes and images that its project has there. */
import { type ConfigMap, podSpecOf } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import {
  ComposeError,
  type Conversion,
  PULLED,
  type Pin,
  type ServiceImage,
  canonicalReport,
  dnsLabel,
  imageInfoOf,
  pinsByImage,
  platformMismatch,
  pulledPins,
} from "@trireme/compose";
import { IMAGE_API_PATH, type InspectRequest, type Inspection, type ProjectImageList } from "@trireme/extensions";
import {
  type ReleaseRequest,
  type Revision,
  WEB_CODEC,
  checksumKeyOf,
  fileRequest,
  keptServices,
} from "@trireme/release";
import { can } from "../../api/access.ts";
import { request } from "../../api/http.ts";
import { list, readDeployed, readSecrets } from "../../api/release.ts";
import { CLASSES, CONFIGMAPS, POLICIES, pathOf } from "../../model/kinds.ts";
import { type Pasted, convertPasted, loadPasted } from "../../model/pasted-project.ts";

/** Longer than the timeout of an apiserver, whose error is the more precise one. */
const INSPECT_REQUEST_MS = 70_000;
/** Maximum duration of an inspection, which may pull the image. */
const INSPECT_MS = 3_600_000;

/** A release must equal the plan that was reviewed, so the first key of a project is derived from this. */
const KEY_SEED = crypto.randomUUID();

interface PlanOptions {
  /** Whether to keep the present versions of pushed images, as a deployment must. */
  readonly pins: boolean;
  readonly report: (step: string) => void;
}

/** Changes no object. Throws a ComposeError for a mistake in the file. */
export async function preparePasted(pasted: Pasted, options: PlanOptions): Promise<ReleaseRequest> {
  const name = dnsLabel(pasted.project);
  options.report("Reading the project");
  const project = loadPasted(pasted, await readSecrets(name));
  // The first conversion validates the file and lists its images.
  const draft = convertPasted(project, location.hostname);
  const deployed = await readDeployed(name);
  const { claims, members, revisions } = deployed;
  const kept = pasted.removeOrphans ? [] : keptServices(deployed, draft);
  const pins = await pinImages(draft, revisions, options);
  const [workloads, policies] = [members.filter(podSpecOf), await list(POLICIES, name)];
  const checksumKey = checksumKeyOf(revisions) ?? (await WEB_CODEC.sha256(name + KEY_SEED));
  const conversion = convertPasted(project, location.hostname, {
    checksumKey,
    images: new Map([...pins].map(([{ key }, pin]) => [key, imageInfoOf(pin)])),
    storage: { claims, workloads, policies, kept, switched: kept },
    classes: (await can({ verb: "list", kind: CLASSES })) ? await list(CLASSES, undefined) : undefined,
  });
  options.report("Checking the objects");
  const report = (await WEB_CODEC.sha256(canonicalReport(conversion))).slice(0, 16);
  const spec = { cause: "web interface", skipServices: kept, removeOrphans: pasted.removeOrphans === true };
  return fileRequest(deployed, conversion, { checksumKey, pins, report, spec });
}

/** A tag keeps the version that the project has used or pulled, unless its `pull_policy` is `always`. */
async function pinImages(
  { name, images }: Conversion,
  history: readonly Revision[],
  { pins, report }: PlanOptions,
): Promise<Map<ServiceImage, Pin>> {
  const post = <T>(operation: string, body?: InspectRequest): Promise<T> =>
    request(`${IMAGE_API_PATH}/${operation}`, {
      method: "POST",
      query: { namespace: name },
      body,
      timeoutMs: INSPECT_REQUEST_MS,
    });
  const pulled = await ignoring("NotFound", request<ConfigMap>(pathOf(CONFIGMAPS, name, PULLED)));
  const known = pinsByImage(
    history.map(({ version }) => version),
    pulledPins(pulled),
  );
  const { architectures } = await post<ProjectImageList>("list");
  const checkPlatform = (service: ServiceImage, pin?: Pin): void => {
    const { message, fix = "use another image" } = platformMismatch(service, architectures, pin) ?? {};
    if (message !== undefined) throw new ComposeError("value", service.place, message, fix);
  };
  const inspect = async ({ image, key, pull, architecture, place }: ServiceImage): Promise<Pin> => {
    const body = { image, pull, architecture, known: known.get(image)?.reference, dryRun: !pins };
    const deadline = performance.now() + INSPECT_MS;
    report(`Inspecting ${image}`);
    while (performance.now() < deadline) {
      const result = await post<Inspection>("inspect", body);
      if (result.status === "unchanged") return known.get(image)!;
      if (result.status === "found") return { ...result.image, image };
      if (result.status === "missing") {
        throw new ComposeError(
          "reference",
          place,
          `the image ${image} of ${key} is not available: ${result.message}`,
          "correct the name, or push the image",
        );
      }
      report(`${image}: ${result.message}`);
    }
    throw new TriremeError("Timeout", `timed out pulling ${image}`);
  };
  for (const service of images) checkPlatform(service);
  const found = new Map<string, Pin>();
  for (const [image, users] of Map.groupBy(images, (one) => one.image)) {
    found.set(image, await inspect(users.find(({ pull }) => pull === "always") ?? users[0]!));
    for (const service of users) checkPlatform(service, found.get(image));
  }
  return new Map(images.map((service) => [service, found.get(service.image)!]));
}
