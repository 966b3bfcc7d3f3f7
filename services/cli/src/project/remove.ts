import {
  BUILT_IN,
  type KubeObject,
  NAMESPACES,
  PERSISTENTVOLUMECLAIMS,
  PROJECTS,
  RESOURCES,
  SECRETS,
} from "@trireme/api";
import { type ApiClient, discoverResources, projectStore } from "@trireme/client";
import { type Conversion, isAmong, isConverted, isExternalVolume, isVolume } from "@trireme/compose";
import { listVersionSecrets, stopOrder, undeclaredMembers, undeclaredNote, undeclaredServices } from "@trireme/release";
import { ignoreNotFound } from "../access/access.ts";
import { removeCopy } from "../clones/copies.ts";
import { type Deletion, deleteTargets } from "../objects/delete.ts";
import { type Target, nameOf } from "../objects/resolve.ts";
import { ignoreForbidden } from "../objects/scope.ts";
import { createProgress } from "../progress.ts";
import { removeCopyPods } from "../volumes/copy-pod.ts";
import { randomUUID } from "node:crypto";
import { claimOrigin } from "./origin.ts";
import { deletePulled } from "./pins.ts";
import { suspendProject } from "./release.ts";
import { listMembers } from "./prune.ts";
import { deleteFolderVolumes, keepClaim } from "./storage.ts";
import { podSpecOf } from "../volumes/mounts.ts";
import { cliError } from "../errors/problem.ts";

/**
 * Removes a project with its history, as `docker compose down` does. Also deletes its namespace if it is then
 * empty.
 */
export async function removeProject(
  client: ApiClient,
  conversion: Conversion,
  deletion: Deletion,
  { removeOrphans, volumes }: { readonly removeOrphans?: boolean; readonly volumes?: boolean },
): Promise<void> {
  const { name, objects } = conversion;
  if (await removeCopy(client, name, deletion.dryRun)) return;
  const progress = createProgress();
  const store = projectStore(client, name);
  const list = async (): Promise<Target[]> =>
    (await listMembers(client, name)).filter(
      (one) => (isConverted(one) || isAmong(one, objects)) && !isExternalVolume(one, objects),
    );
  // Throws if the caller has no access to the project, in which case it only appears to be empty.
  const project = await ignoreNotFound(store.projects.get(name));
  const found = await list();
  if (found.length === 0 && project === undefined) return progress.note(`there is no project "${name}"`);
  const origins = claimOrigin(
    project,
    found.map(({ object }) => object),
    conversion,
  );
  // A release that is under way would create members again.
  if (project !== undefined && !deletion.dryRun)
    await suspendProject(client, name, { origins, cause: "down", requestID: `tri-${randomUUID()}` });
  const members = await list();
  const secrets = await listVersionSecrets(store);
  const undeclared = removeOrphans ? [] : undeclaredMembers(members, conversion);
  const own = members.filter((one) => !undeclared.includes(one));
  const kept = volumes ? [] : own.filter(isVolume);
  const targets = own.filter((one) => !kept.includes(one));
  // Delete in the foreground, or the next `up` could start a second database on the same volume.
  const propagationPolicy = deletion.propagationPolicy === "Orphan" ? "Orphan" : "Foreground";
  for (const { object } of deletion.dryRun ? [] : targets.filter(isVolume))
    await removeCopyPods(client, name, object.metadata.name);
  // Delete dependents first: a service may still use its dependencies while it stops.
  const workloads = targets.filter(({ object }) => podSpecOf(object) !== undefined);
  const dependents = stopOrder(workloads).slice(0, -1);
  for (const group of [...dependents, targets.filter((one) => !dependents.flat().includes(one))])
    await deleteTargets(client, group, { ...deletion, propagationPolicy });
  const remaining = undeclaredServices(undeclared, conversion);
  for (const service of remaining) progress.note(undeclaredNote(service));
  for (const { metadata } of undeclared.filter(isVolume).map(({ object }) => object))
    progress.note(
      `volume ${metadata.name} may be that of another file, and is kept; --remove-orphans --volumes deletes it`,
    );
  for (const { object } of kept) progress.note(await keepClaim(client, object, Boolean(deletion.dryRun)));
  if (deletion.dryRun) return;
  if (targets.some(isVolume)) progress.note("if this was a mistake, run `tri undo` before the next `tri up`");
  await deleteFolderVolumes(
    client,
    name,
    targets.filter(isVolume).map(({ object }) => object),
  );
  if (remaining.length > 0) return;
  const current = await ignoreNotFound(store.projects.get(name));
  if (current !== undefined && !current.spec.suspend)
    throw cliError("conflict", `${name} was applied again while it was removed`, {
      fix: "run `tri down` or `tri up` again",
    });
  for (const { metadata } of secrets)
    await ignoreNotFound(client.resource<KubeObject>(SECRETS, name).delete(metadata.name));
  await deletePulled(client, name);
  // Keep the Project while volumes or services remain: it records which folder deployed them.
  if (current !== undefined && kept.length + undeclared.length === 0)
    await ignoreNotFound(client.resource<KubeObject>(PROJECTS, name).delete(name));
  if (kept.length > 0 || name === "default" || name.startsWith("kube-")) return;
  const request = client.resource<KubeObject>(NAMESPACES).get(name);
  const [object, other] = await Promise.all([ignoreNotFound(request), findOtherContent(client, name)]);
  if (other !== undefined) progress.note(`namespace ${name} is kept: ${other}`);
  else if (object !== undefined) await deleteTargets(client, [{ resource: NAMESPACES, object }], deletion);
}

/** Leaves out claims, volumes and the namespaces that have claims, and prints a line for each. */
export async function withoutVolumes(client: ApiClient, targets: readonly Target[]): Promise<Target[]> {
  const others: Target[] = [];
  for (const target of targets) {
    const { kind } = target.resource;
    const claims = client.resource<KubeObject>(PERSISTENTVOLUMECLAIMS, target.object.metadata.name);
    const hasClaims = kind === "Namespace" && (await claims.list()).items.length > 0;
    if (hasClaims || isVolume(target) || kind === "PersistentVolume")
      createProgress().note(`${nameOf(target)} is kept with its data; --volumes deletes it`);
    else others.push(target);
  }
  return others;
}

/** Kinds and objects that the cluster creates by itself. */
const AUTOMATIC = new Set([
  "Event",
  "Endpoints",
  "HealthReport",
  "PodMetrics",
  "ProjectBackup",
  "serviceaccount/default",
  "configmap/kube-root-ca.crt",
]);

/** Returns why a namespace may hold objects of a user, or undefined if it holds none. */
async function findOtherContent(client: ApiClient, namespace: string): Promise<string | undefined> {
  const custom = (await discoverResources(client)).filter(({ group }) => !BUILT_IN.groups.has(group));
  for (const resource of [...RESOURCES, ...custom].filter(
    ({ namespaced, kind }) => namespaced && !AUTOMATIC.has(kind),
  )) {
    // A custom resource may have been deleted since the discovery.
    const listed = ignoreNotFound(client.resource<KubeObject>(resource, namespace).list());
    const items = await ignoreForbidden(listed.then((list) => list?.items ?? []));
    if (items === undefined) return "only an administrator can delete it";
    const found = items
      .map((object): Target => ({ resource, object }))
      .find((one) => {
        const { ownerReferences = [], deletionTimestamp } = one.object.metadata;
        return ownerReferences.length === 0 && deletionTimestamp === undefined && !AUTOMATIC.has(nameOf(one));
      });
    if (found !== undefined) return `it contains ${nameOf(found)}`;
  }
  return undefined;
}
