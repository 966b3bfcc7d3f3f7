/** Plans the requests that have no compose file. Runs in a child process, since it decodes the project's history. */
import { randomUUID } from "node:crypto";
import type { Api, KubeObject, ProjectSpec, Secret } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type ProjectVersion, describeNextRuns, isConverted, isExternalVolume } from "@trireme/compose";
import {
  type Difference,
  type Plan,
  asMember,
  checkRollbackImages,
  decodeVersion,
  defaultRollback,
  encodeVersion,
  idOf,
  isClaim,
  listVersionSecrets,
  manifestRequest,
  ownerOf,
  ownsClaims,
  planRelease,
  readDeployed,
  removalOf,
  rollbackRequest,
  selectedObjects,
  specOf,
  storeOf,
} from "@trireme/release";
import type { Reads } from "./reads.ts";
import { refuse } from "./wording.ts";

/** The lines for the caller, and the objects that request a release. */
export interface PlannedRequest {
  readonly changes: string[];
  readonly warnings: string[];
  readonly spec: ProjectSpec;
  /** Those of the version. */
  readonly secrets: readonly Secret[];
  /** Set if the running release must end first. The request is then planned again. */
  readonly mustWait?: boolean | undefined;
}

/** Returns the Secrets of a version. Throws BadRequest if the controller could not read them. */
export async function encodeChecked(api: Api, version: ProjectVersion) {
  const store = storeOf(api, version.name);
  const { source, secrets } = await encodeVersion(store, version);
  const decoded = await decodeVersion(store, secrets, source);
  if (typeof decoded === "string") throw new TriremeError("BadRequest", `the project cannot be released: ${decoded}`);
  return { source, secrets };
}

export interface Members {
  readonly members: readonly KubeObject[];
  /** The spec of a release that has not ended. */
  readonly running: ProjectSpec | undefined;
}

/** Whether `objects` include all that a running release applies, so that none of it is left without an outcome. */
async function covers(api: Api, name: string, objects: readonly KubeObject[], running: ProjectSpec): Promise<boolean> {
  const store = storeOf(api, name);
  const version = running.source && (await decodeVersion(store, await listVersionSecrets(store), running.source));
  if (typeof version !== "object") return false;
  const applied = selectedObjects(version.objects, running.skipServices ?? []).filter((one) => ownerOf(one));
  const ids = new Set(objects.map(idOf));
  return applied.length > 0 && applied.every((one) => ids.has(idOf(one)));
}

/** The server has validated the objects, and describes their changes. */
export async function planMembers(
  api: Api,
  name: string,
  { members: objects, running }: Members,
): Promise<PlannedRequest> {
  if (running !== undefined && !(await covers(api, name, objects, running)))
    return { changes: [], warnings: [], spec: {}, secrets: [], mustWait: true };
  const deployed = await readDeployed(api, name);
  const { problems, spec, version } = manifestRequest(deployed, name, objects, randomUUID());
  refuse(problems);
  const { source, secrets } = await encodeChecked(api, version);
  const origins = deployed.project?.spec.origins ?? [];
  return { changes: [], warnings: [...deployed.warnings], spec: { ...spec, origins, source }, secrets };
}

/** Returns the lines of a plan, with the next run of each scheduled service that changes. */
export function linesOf({ changes }: Plan, differences: readonly Difference[]): string[] {
  const changed = changes.filter(({ result }) => result !== "unchanged");
  return [...differences, ...describeNextRuns(changed, Date.now())].map(({ subject, text }) => `${subject}: ${text}`);
}

/** `revision` is 0 for the previous good one. Throws NotFound if there is no such revision. */
export async function planRollback(
  api: Api,
  reads: Reads,
  { namespace: name, rollbackTo: revision, dryRun }: { namespace: string; rollbackTo: number; dryRun: boolean },
): Promise<PlannedRequest> {
  const deployed = await readDeployed(api, name);
  const target = revision || defaultRollback(deployed.revisions)?.revision;
  if (target === undefined) throw new TriremeError("NotFound", `${name} has no earlier good revision`);
  const plan = await planRelease(api, rollbackRequest(deployed, target));
  refuse(plan.obstacles.map((message) => ({ id: "conflict", message })));
  const list = await reads.listImages();
  const images = await checkRollbackImages(plan, { list, inspect: (one) => reads.inspect(one), isPlan: dryRun });
  refuse(images.problems);
  const { source, secrets } = await encodeChecked(api, plan.version);
  return {
    changes: linesOf(plan, plan.differences),
    warnings: [...plan.cautions, ...images.warnings],
    spec: { ...specOf(plan, randomUUID()), source, onFailure: "Keep" },
    secrets,
  };
}

/** Throws NotFound if there is no such project. */
export async function planRemoval(api: Api, name: string, deletesVolumes: boolean): Promise<PlannedRequest> {
  const { claims, members, project, revisions } = await readDeployed(api, name);
  const released = members.filter((object) => isConverted({ object }));
  if (project === undefined && released.length === 0)
    throw new TriremeError("NotFound", `there is no project "${name}"`);
  const latest = revisions.at(-1)?.version.objects ?? [];
  const volumes = released.filter((one) => isClaim(one) && !isExternalVolume(asMember(one), latest));
  const deleteVolumes = deletesVolumes ? volumes.map(({ metadata }) => metadata.uid!) : [];
  const spec = { origins: project?.spec.origins ?? [], cause: "down", suspend: true, remove: true, deleteVolumes };
  const { removed } = removalOf(members, spec);
  const owners = removed.filter(ownsClaims);
  if (!deletesVolumes && owners.length > 0) {
    const fix = "set persistentVolumeClaimRetentionPolicy.whenDeleted to Retain, or request the deletion of volumes";
    refuse(owners.map((one) => ({ id: "data-at-risk", message: `${idOf(one)} would delete its claims`, fix })));
  }
  const kept = claims.filter(({ metadata }) => !deleteVolumes.includes(metadata.uid!) && !metadata.ownerReferences);
  return {
    changes: removed.map((one) => `${idOf(one)}: removed`),
    warnings: kept.map(({ metadata }) => `the volume ${metadata.name} is kept`),
    spec,
    secrets: [],
  };
}
