/** The owners of backups, and the access of nodes to them. */
import { type Namespace, type PersistentVolume, RESTORE_SOURCE, VOLUME_NAMESPACE, parseTime } from "@trireme/api";
import type { ClusterSettings } from "../settings/settings.ts";
import { namespaceIdentity } from "./deleted-volumes.ts";
import { nodesOfVolume } from "./replacement.ts";

/** The path below which an agent serves the repositories that it holds for other nodes. */
export const REPOSITORIES_PATH = "/repositories/";
/** The apiserver's route for the password of the repository in the parameter `path`. */
export const REPOSITORY_PASSWORD_PATH = "/trireme/v1/repository-password";
/** The apiserver's route for the {@link OffSiteAccess} of the NAMESPACE/CLAIM in the parameter `claim`. */
export const OFF_SITE_PATH = "/trireme/v1/off-site-access";

/** The access to one repository in the backup directory or bucket, through the gateway of the server that issued it. */
export interface OffSiteAccess {
  readonly port: number;
  readonly token: string;
  readonly path: string;
  readonly password: string;
}

/** Tags of restic snapshots. Those that end with "=" have a value. */
export const SNAPSHOT_TAGS = {
  project: "project=",
  bytes: "bytes=",
  /** The id of the first upload of the same backup, by which it is listed. */
  copyOf: "copy-of=",
  draft: "draft",
  /** A draft that is the copy of a volume with `max_loss`. */
  fresh: "fresh",
  scheduled: "scheduled",
} as const;

export function tagValue(tags: readonly string[], prefix: string): string | undefined {
  return tags.find((tag) => tag.startsWith(prefix))?.slice(prefix.length);
}

export function hasBackups(settings: ClusterSettings): boolean {
  return settings["backup.peers"] === "on" || settings["backup.repository"] !== "";
}

export interface BackupOwner {
  /** NAMESPACE/CLAIM. */
  readonly claim: string;
  /** The {@link namespaceIdentity}. */
  readonly project: string;
  /** The time since which the project has had its name. */
  readonly since: number;
  /** A NAMESPACE/CLAIM whose backups, of any project, an administrator has granted. */
  readonly granted: string | undefined;
  /** Another NAMESPACE/CLAIM whose backups may be restored, as far as they are of the same project. */
  readonly sibling?: string | undefined;
}

/** Returns the name of a claim that may restore the backups of `claim`. `id` is alphanumeric. */
export const backupReaderName = (claim: string, id: string): string => `tri-backup-${id}.${claim}`;

/** Returns the NAMESPACE/CLAIM behind a {@link backupReaderName}. */
export function siblingOf({ claimRef }: PersistentVolume["spec"]): string | undefined {
  const name = /^tri-backup-\w+\.(.+)/.exec(claimRef?.name ?? "")?.[1];
  return name && `${claimRef?.namespace}/${name}`;
}

export type FindNamespace = (name: string) => Namespace | undefined;

/** Returns undefined for a volume without a claim. The name in its `claimRef` may be another project's by now. */
export function backupOwnerOf(
  { metadata, spec, status }: PersistentVolume,
  find: FindNamespace,
): BackupOwner | undefined {
  const namespace = find(spec.claimRef?.namespace ?? "");
  if (namespace === undefined || !spec.claimRef?.uid) return undefined;
  if (status?.phase === "Released" || status?.phase === "Failed") return undefined;
  const project = namespaceIdentity(namespace);
  const { [RESTORE_SOURCE]: source = "", [VOLUME_NAMESPACE]: recorded } = metadata.annotations ?? {};
  // An undo creates the namespace again, so its volume can be older.
  const created = [namespace.metadata, ...(recorded === project ? [metadata] : [])];
  return {
    claim: `${spec.claimRef.namespace}/${spec.claimRef.name}`,
    project,
    since: Math.min(...created.map(({ creationTimestamp = "" }) => parseTime(creationTimestamp) ?? Infinity)),
    granted: hasNames(source, 2) ? source : undefined,
    sibling: siblingOf(spec),
  };
}

/** Whether a snapshot in a directory or bucket, where all projects of one name share a repository, is the owner's. */
export function ownsSnapshot(
  owner: BackupOwner,
  { at, tags }: { readonly at: number; readonly tags: readonly string[] },
): boolean {
  const project = tagValue(tags, SNAPSHOT_TAGS.project);
  return project === undefined ? at >= owner.since : project === owner.project;
}

/** Returns the path of the owner's repository on other nodes. */
export function peerPathOf({ claim, project }: BackupOwner): string {
  return `${claim}/${project}`;
}

export function isPeerPath(path: string): boolean {
  return hasNames(path, 3);
}

export function mayRestoreFrom(owner: BackupOwner, path: string): boolean {
  if (owner.sibling !== undefined && path === peerPathOf({ ...owner, claim: owner.sibling })) return true;
  return path === peerPathOf(owner) || (owner.granted !== undefined && path.startsWith(`${owner.granted}/`));
}

/** Returns the owners of the volumes that a node has or is about to receive. */
export function ownersOnNode(node: string, volumes: readonly PersistentVolume[], find: FindNamespace): BackupOwner[] {
  return volumes.flatMap((volume) => (nodesOfVolume(volume).includes(node) ? (backupOwnerOf(volume, find) ?? []) : []));
}

function hasNames(path: string, count: number): boolean {
  const names = path.split("/");
  return names.length === count && names.every((name) => /^[a-z0-9][a-z0-9.-]{0,252}$/.test(name));
}
