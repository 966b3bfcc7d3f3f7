/** The paths of this machine that a project needs in the container of the driver docker. */
import type { Conversion, Storage } from "@trireme/compose";
import type { Access } from "../../shared/access/access.ts";
import { type Mounts, checkMounts, hostPathsIn, readShares } from "../../lab/docker/shares.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import type { ManifestObject } from "../../kubectl/manifests/parse.ts";
import type { Progress } from "../../shared/progress.ts";
import type { Source } from "./source.ts";
import { printNote } from "../../kubectl/objects/output.ts";

function mountsOf(manifests: readonly ManifestObject[], conversion: Conversion | undefined): Mounts {
  return {
    binds: conversion?.volumes.flatMap(({ folder }) => (folder && !folder.isBorrowed ? folder.path : [])) ?? [],
    hostPaths: hostPathsIn([manifests.map(({ object }) => object), conversion?.objects]),
  };
}

export const NEW_LOCAL_STORAGE: Storage = {
  claims: [],
  workloads: [],
  machine: { node: undefined, canShare: true },
  canMountNfs: true,
};

/** Returns the mounts that the files have on a new local cluster. */
export function expectedMounts({ convert, manifests, projectFolder }: Source): Mounts {
  return { ...mountsOf(manifests, convert("local", { storage: NEW_LOCAL_STORAGE })), project: projectFolder };
}

/** Throws if the cluster is in a container that lacks the folder of a bind mount. */
export function checkSharedMounts(
  access: Access,
  manifests: readonly ManifestObject[],
  conversion: Conversion | undefined,
  progress: Progress,
): void {
  const plan = localClusterOf(access);
  if (plan?.shape.driver === "docker") checkMounts(readShares(plan), mountsOf(manifests, conversion), progress.note);
}

/** Like {@link checkSharedMounts}, for one path. */
export function checkSharedFolder(access: Access, path: string | undefined): void {
  const plan = localClusterOf(access);
  if (path && plan?.shape.driver === "docker")
    checkMounts(readShares(plan), { binds: [path], hostPaths: [] }, printNote);
}
