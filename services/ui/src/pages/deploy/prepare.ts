/** Converts a pasted file for the cluster, with the volumes and images that its project has there. */
import { podSpecOf } from "@trireme/api";
import { ComposeError, type Conversion, canonicalReport, dnsLabel, imageInfoOf } from "@trireme/compose";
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
import { readImages } from "../../api/images.ts";
import { api } from "../../api/operations.ts";
import { list, readSecrets } from "../../api/release.ts";
import { CLASSES, NODES, POLICIES } from "../../model/kinds.ts";
import { type Pasted, convertPasted, loadPasted } from "../../model/pasted-project.ts";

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
  const known = await knownPins(api, name, history);
  const found = await pinImages(images, { ...(await readImages(name, report)), known, isPlan: !pins });
  const [problem] = found.problems;
  if (problem === undefined) return found.pins;
  throw new ComposeError(
    "reference",
    problem.place,
    problem.message,
    problem.fix ?? "correct the name, or push the image",
  );
}
