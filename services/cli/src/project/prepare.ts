import { randomUUID } from "node:crypto";
import { jsonEqual } from "@trireme/api";
import { imageInfoOf, isPin } from "@trireme/compose";
import { adaptedToCopy } from "@trireme/extensions";
import {
  checksumKeyOf,
  skippedServices,
  fileRequest,
  keptServices,
  readMembers,
  undeclaredNote,
  withoutSkipped,
} from "@trireme/release";
import type { Access } from "../access/access.ts";
import { readCopyMark, requireConfirmed, storageOfCopy } from "../clones/copies.ts";
import { announceAccess } from "../compose/announce.ts";
import type { ComposeOptions } from "../compose/read.ts";
import { printReportIfNew, reportDigest } from "../compose/report.ts";
import { conversionTarget } from "../local/api.ts";
import type { DesiredState } from "./deploy.ts";
import { readProjectState } from "./history.ts";
import { claimOrigin, readCommit } from "./origin.ts";
import { type ImageOptions, resolveImages } from "./images.ts";
import { readStoredSecrets } from "./secrets.ts";
import type { Source } from "./source.ts";
import { type StorageOptions, readClasses, readMountedFolders, readStorage } from "./storage.ts";

export interface PrepareOptions extends ComposeOptions, ImageOptions, StorageOptions {
  readonly removeOrphans?: boolean | undefined;
}

/** Returns the desired state of the files on this cluster, and prints the report. Changes no running project. */
export async function prepareDeploy(access: Access, files: Source, options: PrepareOptions): Promise<DesiredState> {
  const { manifests, projectName: name } = files;
  if (name === undefined) return { manifests };
  const inputs = Promise.all([readStoredSecrets(access, name), readMountedFolders(access)]);
  // The server answers while the files are converted. An error is thrown below, after those that explain more.
  const state = Promise.all([
    readProjectState(access.client, name),
    readCopyMark(access.client, name),
    readClasses(access.client),
  ]);
  state.catch(() => undefined);
  const source = files.inCluster(...(await inputs));
  const { machineAddress, target } = conversionTarget(access);
  // The first conversion validates the files and lists their images.
  const draft = source.convert(target)!;
  announceAccess(draft);
  const [[deployed, copy, classes], commit] = await Promise.all([state, readCommit(draft.directory)]);
  if (copy) await requireConfirmed(access.client, copy);
  if (copy) options.progress.note(`${draft.name} is a temporary copy of ${copy.source}, whose users have access to it`);
  const origins = claimOrigin(deployed.project, deployed.members, draft);
  const latest = deployed.revisions.at(-1)?.version;
  const undeclared = options.removeOrphans ? [] : keptServices(deployed, draft);
  for (const service of undeclared) options.progress.note(undeclaredNote(service));
  const unselected = skippedServices(draft, source.selected);
  const skipped = [...unselected, ...undeclared];
  const pins = await resolveImages(access.client, withoutSkipped(draft, skipped), deployed.revisions, options);
  // Skipped services keep their images and their volumes.
  const images = draft.images.flatMap((image) => {
    const pin = skipped.includes(image.service) ? latest?.pins?.[image.service] : pins.get(image);
    return pins.has(image) || isPin(pin) ? [[image.key, imageInfoOf(pin!)] as const] : [];
  });
  // A build or a pull may have taken minutes.
  const isRecent =
    draft.builds.length === 0 && [...pins].every(([one, pin]) => jsonEqual(pin, latest?.pins?.[one.service]));
  const current = isRecent ? deployed : { ...deployed, ...(await readMembers(access.client, draft.name)) };
  const switchVolumes = [...(options.switchVolumes ?? []), ...skipped];
  const hasNamedVolumes = draft.volumes.some(({ origin }) => origin && "dockerVolume" in origin);
  const hasExports = draft.volumes.some(({ nfs }) => nfs);
  const storage = await readStorage(access, draft.name, current, {
    ...options,
    hasExports,
    hasNamedVolumes,
    switchVolumes,
    kept: skipped,
  });
  const checksumKey = checksumKeyOf(deployed.revisions) ?? randomUUID();
  const known = { images: new Map(images), classes, checksumKey, machineAddress };
  const converted = source.convert(target, { ...known, storage: copy ? storageOfCopy(storage) : storage })!;
  // Admission would change these objects only after the plan has reported conflicts with the original.
  const { objects, notes } = copy ? adaptedToCopy(copy, converted.objects) : { ...converted, notes: [] };
  for (const note of notes) options.progress.note(note);
  const whole = { ...converted, objects };
  printReportIfNew(whole, latest?.report, options);
  const removeOrphans = options.removeOrphans === true;
  const spec = {
    cause: "apply",
    origins,
    skipServices: skipped,
    removeOrphans,
    ...commit,
  };
  const request = fileRequest(current, whole, { checksumKey, pins, report: reportDigest(whole), spec });
  return { manifests, request, isPartial: unselected.length > 0 };
}
