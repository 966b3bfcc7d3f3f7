/** From a compose file to the request for its release, for the command line and the apiserver. */
import {
  type Api,
  NAMESPACES,
  type Namespace,
  PROJECTCLONES,
  type ProjectClone,
  type ProjectSpec,
  STORAGECLASSES,
  type StorageClass,
  jsonEqual,
} from "@trireme/api";
import { ProblemError, ignoring } from "@trireme/base";
import {
  type Conversion,
  type ConvertOptions,
  type Pin,
  type ServiceImage,
  canonicalReport,
  imageInfoOf,
  isPin,
  serviceName,
} from "@trireme/compose";
import { type CopyMark, adaptedToCopy, copyMarkOf, unconfirmedCopy } from "@trireme/contracts";
import { type Deployed, type ReleaseRequest, fileRequest } from "../plan.ts";
import { readDeployed, readMembers } from "../planner.ts";
import { checksumKeyOf } from "../revisions.ts";
import { withoutSkipped } from "../selection.ts";
import type { ProjectStore } from "../store.ts";
import { restrictedLike } from "./restrictions.ts";
import { type FindMachine, mayCreate, readStorage, storageOfCopy } from "./storage.ts";

/** The reads that need only the name of a project, so that they can run while its files are converted. */
export interface Destination {
  readonly store: ProjectStore;
  readonly deployed: Deployed;
  readonly copy: CopyMark | undefined;
  readonly classes: ConvertOptions["classes"];
}

export interface Preparation {
  /** The conversion without a cluster, which has validated the files and lists their images. */
  readonly draft: Conversion;
  /** Converts the same files again, with what has been read from the cluster. */
  readonly convert: (known: Omit<ConvertOptions, "target">) => Conversion;
  /** Returns the versions of the images of the services that are applied. */
  readonly resolveImages: (applied: Conversion) => Promise<ReadonlyMap<ServiceImage, Pin>>;
  readonly findMachine?: FindMachine;
  readonly spec: ProjectSpec;
  /** A random text, which becomes the checksum key of a project that has none. */
  readonly newKey: string;
  readonly reuseVolume?: readonly string[] | undefined;
  readonly switchVolumes?: readonly string[] | undefined;
  readonly note: (text: string) => void;
}

export async function readDestination(api: Api, store: ProjectStore): Promise<Destination> {
  const [deployed, copy, classes] = await Promise.all([
    readDeployed(api, store.name, store),
    readCopyMark(api, store.name),
    ignoring("Forbidden", api.resource<StorageClass>(STORAGECLASSES).list()),
  ]);
  return { store, deployed, copy, classes: classes?.items };
}

/** Returns the request, and the conversion with its skipped services. Changes no object of the project. */
export async function prepareRequest(
  api: Api,
  { classes, copy, deployed, store }: Destination,
  { convert, draft, findMachine, newKey, note, resolveImages, reuseVolume, spec, switchVolumes = [] }: Preparation,
): Promise<{ readonly request: ReleaseRequest; readonly whole: Conversion }> {
  if (copy) await requireConfirmed(api, copy);
  if (copy) note(`${draft.name} is a temporary copy of ${copy.source}, whose users have access to it`);
  const { skipServices: skipped = [] } = spec;
  const latest = deployed.revisions.at(-1)?.version;
  const pins = await resolveImages(withoutSkipped(draft, skipped));
  // Skipped services keep their images and their volumes.
  const images = draft.images.flatMap((image) => {
    const pin = skipped.includes(image.service) ? latest?.pins?.[image.service] : pins.get(image);
    return pins.has(image) || isPin(pin) ? [[image.key, imageInfoOf(pin!)] as const] : [];
  });
  // A build or a pull may have taken minutes.
  const isRecent =
    draft.builds.length === 0 && [...pins].every(([one, pin]) => jsonEqual(pin, latest?.pins?.[one.service]));
  const current = isRecent ? deployed : { ...deployed, ...(await readMembers(api, draft.name)) };
  const storage = {
    ...(await readStorage(api, draft, current, findMachine)),
    kept: skipped,
    reuse: reuseVolume,
    switched: [...switchVolumes, ...skipped].map(serviceName),
  };
  const checksumKey = checksumKeyOf(deployed.revisions) ?? newKey;
  const known = { images: new Map(images), classes, checksumKey };
  const converted = convert({ ...known, storage: copy ? storageOfCopy(storage) : storage });
  // Admission would change these objects only after the plan has reported conflicts with the original.
  const { objects, notes } = copy
    ? adaptedToCopy(copy, await restrictedLike(api, copy.source, converted.objects, note))
    : { ...converted, notes: [] };
  for (const text of notes) note(text);
  const whole = { ...converted, objects };
  const report = (await store.sha256(canonicalReport(whole))).slice(0, 16);
  return { request: fileRequest(current, whole, { checksumKey, pins, report, spec }), whole };
}

/** Returns undefined unless the project is a copy. A user loses the right to read it while it is removed. */
export async function readCopyMark(api: Api, project: string): Promise<CopyMark | undefined> {
  return copyMarkOf(await ignoring(["Forbidden", "NotFound"], api.resource<Namespace>(NAMESPACES).get(project)));
}

/** Throws if admission would reject an administrator's release. By then, the copy would have got its images. */
async function requireConfirmed(api: Api, mark: CopyMark): Promise<void> {
  const clone = api.resource<ProjectClone>(PROJECTCLONES, mark.source).get(mark.name);
  const problem = unconfirmedCopy(mark, await ignoring(["Forbidden", "NotFound"], clone));
  if (problem !== undefined && (await mayCreate(api, NAMESPACES)))
    throw new ProblemError("Conflict", [{ id: "conflict", ...problem }], [problem.message]);
}
