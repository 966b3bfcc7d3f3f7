import { randomUUID } from "node:crypto";
import {
  BUILT_IN,
  type KubeObject,
  NAMESPACES,
  PODS,
  PERSISTENTVOLUMECLAIMS,
  type Pod,
  type ProjectSpec,
  RESOURCES,
  podSpecOf,
} from "@trireme/api";
import { type ApiClient, discoverResources } from "@trireme/client";
import { type Conversion, isAmong, isConverted, isExternalVolume, isVolume } from "@trireme/compose";
import { MOVE_LEASE } from "@trireme/contracts";
import {
  asApplied,
  deletePulled,
  listMembers,
  removalProblems,
  serviceNames,
  storeOf,
  undeclaredMembers,
  undeclaredNote,
  undeclaredServices,
  writeSpec,
} from "@trireme/release";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { removeCopy } from "../clones/copies.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { type Deletion, deleteTargets } from "../../kubectl/objects/delete.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { type Target, nameOf } from "../../kubectl/objects/resolve.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { createProgress } from "../../shared/progress.ts";
import { interruptible } from "../../shared/interrupt.ts";
import { claimOrigin } from "./origin.ts";
import { follow, locatedProblem, submit } from "./release.ts";
import { deleteFolderVolumes, describeKept } from "./storage.ts";

const objectsOf = (targets: readonly Target[]): KubeObject[] => targets.map(({ object }) => object);

/**
 * Has the controller remove a project, as `docker compose down` does. Then deletes what needs the caller's own rights:
 * the Project, the PersistentVolumes of its folders, and its namespace if that is empty.
 */
export async function removeProject(
  client: ApiClient,
  conversion: Conversion,
  deletion: Deletion,
  { removeOrphans, volumes }: { readonly removeOrphans?: boolean; readonly volumes?: boolean },
): Promise<void> {
  const { name, objects } = conversion;
  if (deletion.propagationPolicy === "Orphan")
    throw cliError("usage", "a project cannot be removed without its pods", { fix: "omit --cascade" });
  if (await removeCopy(client, name, deletion.dryRun)) return;
  const { note } = createProgress();
  const { projects } = storeOf(client, name);
  const project = await ignoreNotFound(projects.get(name));
  const members = (await listMembers(client, name))
    .map((one) => asApplied(one))
    .filter((one) => (isConverted(one) || isAmong(one, objects)) && !isExternalVolume(one, objects));
  if (members.length === 0 && project === undefined) return note(`there is no project "${name}"`);
  const origins = claimOrigin(project, objectsOf(members), conversion);
  const undeclared = removeOrphans ? [] : undeclaredMembers(members, conversion);
  const own = members.filter((one) => !undeclared.includes(one));
  const kept = volumes ? [] : own.filter(isVolume);
  const targets = own.filter((one) => !kept.includes(one));
  const claims = objectsOf(targets.filter(isVolume));
  const skipServices = undeclaredServices(undeclared, conversion);
  const { items: pods } = await client.resource<Pod>(PODS, name).list();
  const blocked = removalProblems({ members: objectsOf(targets), pods }).map((one) => locatedProblem(one, []));
  if (blocked.length > 0) throw new CliError(blocked, { outcome: "nothing was removed" });
  // The controller does not know the objects that kubectl has applied from `tri compose convert`.
  const foreign = targets.filter((one) => !isConverted(one) && !isVolume(one));
  await deleteTargets(client, foreign, { ...deletion, propagationPolicy: "Foreground" });
  const spec = { origins, skipServices, deleteVolumes: claims.map(({ metadata }) => metadata.uid!) };
  const isDone = !deletion.dryRun && (await requestRemoval(client, name, spec, objectsOf(targets), deletion));
  const removed = targets.filter((one) => !foreign.includes(one));
  const suffix = deletion.dryRun ? " (dry run)" : "";
  for (const service of serviceNames(objectsOf(removed)).toSorted()) printLine(`${service}: removed${suffix}`);
  for (const { metadata } of claims) printLine(`volume ${metadata.name}: deleted${suffix}`);
  for (const service of skipServices) note(undeclaredNote(service));
  for (const { metadata } of objectsOf(undeclared.filter(isVolume)))
    note(`volume ${metadata.name} may be that of another file, and is kept; --remove-orphans --volumes deletes it`);
  for (const { object } of kept) note(describeKept(object));
  if (!isDone) return;
  if (claims.length > 0) note(`if this was a mistake, run \`tri undo -p ${name}\` before the next \`tri up\``);
  await deleteFolderVolumes(client, name, claims);
  if (skipServices.length > 0) return;
  const current = await projects.get(name);
  if (!current.spec.remove)
    throw cliError("conflict", `${name} was applied again while it was removed`, {
      fix: "run `tri down` or `tri up` again",
    });
  await deletePulled(client, name);
  // Keep the Project while volumes remain: it records which folder deployed them.
  if (kept.length + undeclared.length === 0) await ignoreNotFound(projects.delete(name));
  if (kept.length > 0 || name === "default" || name.startsWith("kube-")) return;
  const request = client.resource<KubeObject>(NAMESPACES).get(name);
  const [object, other] = await Promise.all([ignoreNotFound(request), findOtherContent(client, name)]);
  if (other !== undefined) note(`project ${name} is kept: ${other}`);
  else if (object !== undefined) {
    await deleteTargets(client, [{ resource: NAMESPACES, object }], deletion, () => `project ${name}: removed`);
  }
}

/** Removes the pods and the ports of a project, and keeps its volumes. */
export async function removeServices(client: ApiClient, name: string, objects: readonly KubeObject[]): Promise<void> {
  const project = await ignoreNotFound(storeOf(client, name).projects.get(name));
  await requestRemoval(client, name, { origins: project?.spec.origins ?? [] }, objects, {});
}

/** Returns whether the removal has ended, which it has unless the caller does not wait. Throws if it fails. */
async function requestRemoval(
  client: ApiClient,
  name: string,
  scope: ProjectSpec,
  objects: readonly KubeObject[],
  { deadline, wait = true }: Partial<Deletion>,
): Promise<boolean> {
  // Services may stop one after the other.
  const seconds = objects.reduce((sum, one) => sum + Number(podSpecOf(one)?.terminationGracePeriodSeconds ?? 0), 300);
  const request = { cause: "down", requestID: `tri-${randomUUID()}`, timeoutSeconds: Math.min(seconds, 86_400) };
  const submitted = await submit(() =>
    writeSpec(storeOf(client, name), { ...scope, ...request, suspend: true, remove: true }),
  );
  const {
    phase,
    message: outcome = "",
    problems = [],
  } = (
    await interruptible("the removal continues in the cluster", () => follow(client, submitted, () => !wait, deadline))
  ).status!;
  if (phase === "Failed")
    throw new CliError(
      problems.map((one) => locatedProblem(one, [])),
      { outcome },
    );
  return phase === "Removed";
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
  "ProjectRestore",
  "serviceaccount/default",
  "configmap/kube-root-ca.crt",
  `lease.coordination.k8s.io/${MOVE_LEASE}`,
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
