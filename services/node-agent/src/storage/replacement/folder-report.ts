/** Reports, in annotations of the Node, the folders that the records of their volumes do not account for. */
import { join } from "node:path";
import { NODES, type Node, type PersistentVolume } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import {
  FOLDERS_CHECKED,
  MAX_SET_ASIDE,
  NEWER_FOLDERS,
  ORPHANED_FOLDERS,
  SET_ASIDE,
  classifyFolder,
  formatNewerFolders,
  hasCheckedFolders,
  isConfirmed,
  parseLostPeriod,
} from "@trireme/contracts";
import type { Informer } from "@trireme/controller";
import { workspacePath } from "../volumes/claims.ts";
import { readStamp, stampedVolumes } from "../volumes/stamps.ts";
import { volumesWithWorkspaces } from "./kept-folders.ts";
import { OLD, entriesOf, find } from "./workspace.ts";

interface ReportOptions {
  readonly localPathRoot: string;
  readonly client: ApiClient;
  readonly informer: Pick<Informer<PersistentVolume>, "list" | "revision">;
}

/** Writes only if the report has changed. The cache of volumes must have synced. */
export async function reportFolders(
  { client, informer, localPathRoot: root }: ReportOptions,
  own: Node,
): Promise<void> {
  const { annotations = {}, name: node } = own.metadata;
  const { revision } = informer;
  const views = new Map(informer.list().map((volume) => [volume.metadata.name, { volume, revision }]));
  const newer = new Map<string, number>();
  for (const name of await stampedVolumes(root)) {
    const view = views.get(name);
    const stamp = await readStamp(root, name);
    const isNewer = view && stamp && classifyFolder(view, node, stamp).type === "Newer";
    if (isNewer && (await find(join(root, name)))) newer.set(name, stamp.epoch);
  }
  const isAwaited = !hasCheckedFolders(own, revision) && ![...views.values()].every(isConfirmed);
  const report = Object.entries({
    [SET_ASIDE]: (await announcedFolders(root)).join(","),
    [NEWER_FOLDERS]: formatNewerFolders(newer),
    [ORPHANED_FOLDERS]: (await orphanedFolders(root, informer.list())).join(","),
    ...(isAwaited && { [FOLDERS_CHECKED]: String(revision) }),
  });
  if (report.every(([key, value]) => value === (annotations[key] ?? ""))) return;
  const body = { metadata: { annotations: Object.fromEntries(report.map(([key, value]) => [key, value || null])) } };
  await client.resource(NODES).patch(node, { type: "merge", body });
}

/** Returns `VOLUME/ID` of the folders with writes that no person has discarded. */
async function announcedFolders(root: string): Promise<string[]> {
  const found = [];
  for (const volume of await volumesWithWorkspaces(root)) {
    for (const id of (await entriesOf(workspacePath(root, volume, ""))).filter(parseLostPeriod))
      if (await find(join(workspacePath(root, volume, id), OLD))) found.push(`${volume}/${id}`);
  }
  return found.toSorted().slice(0, MAX_SET_ASIDE);
}

/** Returns the folders that a pod has used, and that no volume names. */
async function orphanedFolders(root: string, volumes: readonly PersistentVolume[]): Promise<string[]> {
  const named = new Set(
    volumes.flatMap(({ metadata, spec }) => [join(root, metadata.name), (spec.local ?? spec.hostPath)?.path]),
  );
  const found = [];
  for (const name of await stampedVolumes(root)) {
    const path = join(root, name);
    if (!named.has(path) && (await find(path))) found.push(name);
  }
  return found.toSorted().slice(0, MAX_SET_ASIDE);
}
