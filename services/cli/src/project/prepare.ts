import { randomUUID } from "node:crypto";
import { imageInfoOf, isPin } from "@trireme/compose";
import { confined, ingressHostsOf } from "@trireme/extensions";
import {
  checksumKeyOf,
  skippedServices,
  undeclaredConflict,
  undeclaredNote,
  undeclaredServices,
  versionOf,
  withoutSkipped,
} from "@trireme/release";
import type { Access } from "../access/access.ts";
import { readCopyMark, requireConfirmed, storageOfCopy } from "../clones/copies.ts";
import { announceAccess } from "../compose/announce.ts";
import type { ComposeOptions } from "../compose/read.ts";
import { printReportIfNew, reportDigest } from "../compose/report.ts";
import { localClusterOf } from "../local/api.ts";
import type { DesiredState } from "./deploy.ts";
import { readHistory } from "./history.ts";
import { claimOrigin } from "./origin.ts";
import { rejectProblems } from "./release.ts";
import { type ImageOptions, resolveImages } from "./images.ts";
import { readStoredSecrets } from "./secrets.ts";
import type { Source } from "./source.ts";
import { type StorageOptions, readClasses, readMountedFolders, readStorage } from "./storage.ts";
import { listMembers } from "./prune.ts";

export interface PrepareOptions extends ComposeOptions, ImageOptions, StorageOptions {
  readonly removeOrphans?: boolean | undefined;
}

/** Returns the desired state of the files on this cluster, and prints the report. Changes no running project. */
export async function prepareDeploy(access: Access, files: Source, options: PrepareOptions): Promise<DesiredState> {
  const source = files.projectName
    ? files.inCluster(await readStoredSecrets(access, files.projectName), await readMountedFolders(access))
    : files;
  const { manifests } = source;
  const target = localClusterOf(access) === undefined ? "trireme" : "local";
  // The first conversion validates the files and lists their images.
  const draft = source.convert(target);
  if (draft === undefined) return { manifests };
  announceAccess(draft);
  const [all, record, copy] = await Promise.all([
    listMembers(access.client, draft.name),
    readHistory(access.client, draft.name),
    readCopyMark(access.client, draft.name),
  ]);
  if (copy) await requireConfirmed(access.client, copy);
  if (copy) options.progress.note(`${draft.name} is a temporary copy of ${copy.source}, whose users have access to it`);
  const origins = claimOrigin(
    record.project,
    all.map(({ object }) => object),
    draft,
  );
  const versions = record.revisions.map(({ version }) => version);
  const members = options.removeOrphans ? [] : all;
  const undeclared = undeclaredServices(members, draft);
  for (const service of undeclared) options.progress.note(undeclaredNote(service));
  const unselected = skippedServices(draft, source.selected);
  const skipped = [...unselected, ...undeclared];
  const { images, stored } = await resolveImages(access.client, withoutSkipped(draft, skipped), versions, options);
  // Skipped services keep their images and their volumes.
  const kept = draft.images.flatMap(({ key, service }) => {
    const pin = stored.pins?.[service];
    return skipped.includes(service) && isPin(pin) ? [[key, imageInfoOf(pin)] as const] : [];
  });
  const switchVolumes = [...(options.switchVolumes ?? []), ...skipped];
  const hasNamedVolumes = draft.volumes.some(({ origin }) => origin && "dockerVolume" in origin);
  const hasExports = draft.volumes.some(({ nfs }) => nfs);
  const storage = await readStorage(access, draft.name, {
    ...options,
    hasExports,
    hasNamedVolumes,
    switchVolumes,
    kept: skipped,
  });
  const classes = await readClasses(access.client);
  const checksumKey = checksumKeyOf(record.revisions) ?? randomUUID();
  const known = { images: new Map([...kept, ...images]), classes, checksumKey };
  const converted = source.convert(target, { ...known, storage: copy ? storageOfCopy(storage) : storage })!;
  // Admission would make the same changes, after the plan has reported conflicts with the original.
  const objects = converted.objects.map((one) => (copy ? confined(copy, one.kind, one) : one));
  const whole = { ...converted, objects };
  const latest = versions.at(-1);
  printReportIfNew(whole, latest?.report, options);
  const conversion = withoutSkipped(whole, skipped);
  rejectProblems([undeclaredConflict(members, conversion) ?? []].flat());
  // Only the caller's own files may request a host. The skipped services come from the history.
  const hosts = ingressHostsOf(conversion.objects);
  return {
    manifests,
    conversion,
    isPartial: unselected.length > 0,
    spec: { hosts, origins, skipServices: skipped, removeOrphans: options.removeOrphans === true },
    version: { ...versionOf(whole, skipped, latest), ...stored, checksumKey, report: reportDigest(whole) },
  };
}
