/** Converts a pasted file for the cluster, with the volumes and images that its project has there. */
import { podSpecOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { ComposeError, type Conversion, canonicalReport, dnsLabel, imageInfoOf } from "@trireme/compose";
import { IMAGE_API_PATH, type InspectRequest, type Inspection, type ProjectImageList } from "@trireme/contracts";
import {
  type ReleaseRequest,
  type Revision,
  WEB_CODEC,
  checksumKeyOf,
  fileRequest,
  keptServices,
  knownPins,
  pinImages,
  readDeployed,
} from "@trireme/release";
import { can } from "../../api/access.ts";
import { request } from "../../api/http.ts";
import { api } from "../../api/operations.ts";
import { list, readSecrets } from "../../api/release.ts";
import { CLASSES, NODES, POLICIES } from "../../model/kinds.ts";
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
  const deployed = await readDeployed(api, name);
  const { claims, members, revisions } = deployed;
  const kept = pasted.removeOrphans ? [] : keptServices(deployed, draft);
  const pins = await resolveImages(draft, revisions, options);
  const workloads = members.filter(podSpecOf);
  const policies = await list(POLICIES, name);
  const hasOneNode = (await can({ verb: "list", kind: NODES })) && (await list(NODES, undefined)).length === 1;
  const checksumKey = checksumKeyOf(revisions) ?? (await WEB_CODEC.sha256(name + KEY_SEED));
  const conversion = convertPasted(project, location.hostname, {
    checksumKey,
    images: new Map([...pins].map(([{ key }, pin]) => [key, imageInfoOf(pin)])),
    storage: { claims, workloads, policies, kept, switched: kept, hasOneNode },
    classes: (await can({ verb: "list", kind: CLASSES })) ? await list(CLASSES, undefined) : undefined,
  });
  options.report("Checking the objects");
  const report = (await WEB_CODEC.sha256(canonicalReport(conversion))).slice(0, 16);
  const spec = { cause: "web interface", skipServices: kept, removeOrphans: pasted.removeOrphans === true };
  return fileRequest(deployed, conversion, { checksumKey, pins, report, spec });
}

/** A tag keeps the version that the project has used or pulled, unless its `pull_policy` is `always`. */
async function resolveImages(
  { name, images }: Conversion,
  history: readonly Revision[],
  { pins, report }: PlanOptions,
) {
  const post = <T>(operation: string, body?: InspectRequest): Promise<T> =>
    request(`${IMAGE_API_PATH}/${operation}`, {
      method: "POST",
      query: { namespace: name },
      body,
      timeoutMs: INSPECT_REQUEST_MS,
    });
  const inspect = async (body: InspectRequest): Promise<Inspection> => {
    report(`Inspecting ${body.image}`);
    for (const deadline = performance.now() + INSPECT_MS; performance.now() < deadline;) {
      const result = await post<Inspection>("inspect", body);
      if (result.status !== "pending") return result;
      report(`${body.image}: ${result.message}`);
    }
    throw new TriremeError("Timeout", `timed out pulling ${body.image}`);
  };
  const known = await knownPins(api, name, history);
  const found = await pinImages(images, { known, inspect, isPlan: !pins, list: await post<ProjectImageList>("list") });
  const [problem] = found.problems;
  if (problem === undefined) return found.pins;
  throw new ComposeError(
    "reference",
    problem.place,
    problem.message,
    problem.fix ?? "correct the name, or push the image",
  );
}
