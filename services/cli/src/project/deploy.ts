import { randomUUID } from "node:crypto";
import { chmodSync, statSync, writeFileSync } from "node:fs";
import type { ProjectSpec } from "@trireme/api";
import { type ApiClient, projectStore } from "@trireme/client";
import { type Conversion, type ProjectVersion, isAmong, isExternalVolume, isVolume } from "@trireme/compose";
import {
  DEFAULT_TIMEOUT_MS,
  encodeVersion,
  isRolledOut,
  leavingMembers,
  projectManifest,
  runsAgain,
  submitRelease,
} from "@trireme/release";
import type { Access } from "../access/access.ts";
import { formatManifests } from "../compose/manifests.ts";
import { defaultTarget, pushArchive } from "../images/push-archive.ts";
import type { ImageArchive } from "../machine/images.ts";
import { type Change, applyChanges, describeChange, planChanges } from "../manifests/apply.ts";
import { certificateNote } from "../manifests/certificates.ts";
import type { ManifestObject } from "../manifests/parse.ts";
import { type ResolvedManifest, resolveManifests } from "../manifests/resolve.ts";
import { publishedUrls } from "../manifests/urls.ts";
import { printLine } from "../objects/output.ts";
import { type Progress, progressMode } from "../progress.ts";
import { backupWarnings } from "../volumes/backup-notice.ts";
import { type Fill, type FillOptions, fillVolumes, planFills, withPendingMark } from "./fill.ts";
import { markSavedFolders } from "./folder-backups.ts";
import { checkPodSecurity } from "./host-access.ts";
import { checkSharedMounts } from "./mounts.ts";
import { deletePulled, listPins, removeUnusedPins } from "./pins.ts";
import { isProjectChange, printChanges, printUrls } from "./plan-output.ts";
import { checkPorts } from "./ports.ts";
import { waitForServices } from "./progress/wait.ts";
import { COMPOSE_MANAGER, listMembers } from "./prune.ts";
import { awaitApplied, awaitRelease, reportingInterrupt, submit } from "./release.ts";
import { manifestsOf } from "./source.ts";
import { createFolderVolumes, createNfsVolumes, setFolderModes } from "./storage.ts";

/** The desired state: manifests, a version of a compose project, or both. */
export interface DesiredState {
  readonly manifests: readonly ManifestObject[];
  readonly version?: ProjectVersion | undefined;
  /** The conversion that produced the version. Undefined if it was read from the history. */
  readonly conversion?: Conversion | undefined;
  /** Whether the conversion has only some of the services. The others are left as they are. */
  readonly isPartial?: boolean;
  /** The scope of the release. */
  readonly spec?: ProjectSpec;
}

export interface PlanOptions {
  readonly namespace?: string | undefined;
  /** Whether to delete the volumes that were removed from the compose file. */
  readonly volumes?: boolean | undefined;
  readonly progress: Progress;
}

export interface DeployOptions extends PlanOptions, FillOptions {
  /** How long to wait for the services. Undefined skips the wait. */
  readonly timeoutMs: number | undefined;
  /** The timeout of a release in milliseconds, which also applies if the command does not wait. */
  readonly timeout?: number;
  /** The file to which the request for a release is written instead of the cluster. */
  readonly export?: string | undefined;
  /** Describes the revision in the history. */
  readonly cause: string;
  /** If false, a failed release stays in place. */
  readonly rollback?: boolean | undefined;
}

/** Pushes the images that were built from `images.ts` files. */
export async function pushArchives(
  { client, namespace }: Access,
  archives: readonly ImageArchive[],
  progress: Progress,
): Promise<void> {
  for (const { archive } of archives) {
    await pushArchive(archive, undefined, await defaultTarget(client, () => namespace, progress), () => {});
  }
}

/** Returns the changes that bring the cluster to the desired state, or throws if a check fails. Changes no service. */
export async function planDeploy(
  access: Access,
  { manifests, version, conversion, spec = {} }: DesiredState,
  options: PlanOptions,
): Promise<Change[]> {
  const { client } = access;
  checkSharedMounts(access, manifests, conversion, options.progress);
  const converted = version === undefined ? [] : manifestsOf(conversion ?? version, conversion);
  const namespace = options.namespace ?? version?.name ?? access.namespace;
  const resolved = (await resolveManifests(client, [...converted, ...manifests], namespace)).map((one, i) =>
    i < converted.length
      ? {
          ...one,
          fieldManager: COMPOSE_MANAGER,
          isCreateOnly: one.resource.kind === "Namespace",
          isReplaceable: one.resource.namespaced && !isVolume(one),
        }
      : one,
  );
  const members = version === undefined ? [] : await listMembers(client, version.name);
  const desired = resolved.map(({ object }) => object);
  const leaving =
    version === undefined
      ? []
      : leavingMembers(
          members.map(({ object }) => object),
          version,
          spec,
        );
  const deletions = members.flatMap((member): Change[] => {
    if (!leaving.includes(member.object) || isAmong(member, desired) || isExternalVolume(member, desired)) return [];
    if (!isVolume(member) || options.volumes)
      return [{ manifest: { ...member, place: namespace }, result: "deleted", before: member.object }];
    options.progress.note(`volume ${member.object.metadata.name} is no longer used; apply --volumes deletes it`);
    return [];
  });
  const planned = (await planChanges(client, resolved)).map((one): Change =>
    one.manifest.isReplaceable && one.before && runsAgain(one.before, desired) ? { ...one, result: "replaced" } : one,
  );
  const changes = [...deletions, ...planned];
  if (version !== undefined) await checkPodSecurity(client, changes, version.name);
  await checkPorts(access, changes, version !== undefined);
  return changes;
}

/** Applies manifests, requests the release of a project, and waits for the services of both. Throws if they fail. */
export async function deploy(access: Access, desired: DesiredState, options: DeployOptions): Promise<void> {
  const { client } = access;
  const { version } = desired;
  const { progress, timeoutMs } = options;
  const changes = await planDeploy(access, desired, options);
  let plan = version && { ...desired, version, changes };
  if (plan !== undefined) {
    const fills = await planFills(client, plan.version.name, plan, options);
    plan = { ...plan, spec: { ...plan.spec, changes: await printChanges(client, plan.version.name, changes) } };
    await provideVolumes(client, plan, fills, progress);
    if (options.export !== undefined) return exportRelease(client, plan, options.export, specFor(plan, options));
  }
  const others = changes.filter((one) => !isProjectChange(one));
  const applied = resultsOf(await applyChanges(client, others, (change) => printLine(describeChange(change))));
  const released = plan === undefined ? [] : await release(access, plan, options);
  if (timeoutMs === undefined) return;

  const live = [...released, ...applied];
  const urls = await publishedUrls(access, live, progress);
  await waitForServices(client, applied, {
    timeoutMs,
    settleMs: 0,
    urlsOf: urls.of,
    outcome: "the objects are applied",
  });
  printUrls(await urls.confirmed(), live, urls.of);
  const note = await certificateNote(
    client,
    live.map(({ object }) => object),
  );
  if (note !== undefined) progress.note(note);
  const withData = live.filter(({ resource }) => ["PersistentVolumeClaim", "StatefulSet"].includes(resource.kind));
  const namespaces = withData.map(({ object }) => object.metadata.namespace);
  for (const line of await backupWarnings(client, namespaces)) progress.note(line);
}

/** A version of a project, and the changes that it needs. */
interface Plan extends DesiredState {
  readonly version: ProjectVersion;
  readonly changes: readonly Change[];
}

const resultsOf = (changes: readonly Change[]): ResolvedManifest[] =>
  changes.flatMap(({ manifest, after }) => (after === undefined ? [] : { ...manifest, object: after }));

function specFor(plan: Plan, options: DeployOptions) {
  return {
    ...plan.spec,
    requestID: `tri-${randomUUID()}`,
    cause: options.cause,
    timeoutSeconds: Math.max(1, Math.ceil((options.timeoutMs ?? options.timeout ?? DEFAULT_TIMEOUT_MS) / 1000)),
    onFailure: options.rollback === false ? "Keep" : "RollBack",
    deleteVolumes: plan.changes.flatMap(({ manifest, result }) =>
      result === "deleted" && isVolume(manifest) ? manifest.object.metadata.uid! : [],
    ),
  };
}

async function exportRelease(
  client: ApiClient,
  { version, manifests }: Plan,
  file: string,
  spec: ProjectSpec,
): Promise<void> {
  const { source, secrets } = await encodeVersion(projectStore(client, version.name), version);
  // A patch keeps the fields that it omits.
  const project = projectManifest(version.name, { ...spec, source, suspend: false });
  const others = manifests.map(({ object }) => ({
    ...object,
    metadata: { namespace: version.name, ...object.metadata },
  }));
  // The mode of a write applies only to a new file.
  if (statSync(file, { throwIfNoEntry: false })?.isFile()) chmodSync(file, 0o600);
  writeFileSync(file, formatManifests([...others, ...secrets, project], "yaml"), { mode: 0o600 });
  printLine(`nothing is released yet: apply ${file}, which contains the secrets of the project`);
}

/** Returns the project's objects once its release has succeeded or, without a wait, once they are applied. */
async function release(access: Access, plan: Plan, options: DeployOptions): Promise<ResolvedManifest[]> {
  const { client } = access;
  const { changes, conversion, version } = plan;
  const { name } = version;
  const spec = specFor(plan, options);
  const objects = resultsOf(changes.filter(isProjectChange));
  const pins = await listPins(client, name);
  const submitted = await submit(() => submitRelease(projectStore(client, name), version, spec));
  if (conversion !== undefined && !plan.isPartial) await deletePulled(client, name);
  await reportingInterrupt(`the release continues in the cluster; see \`tri get project -n ${name}\``, async () => {
    const applied = await awaitApplied(client, submitted);
    const hasFailed = Boolean(applied.status?.problems?.length);
    if (options.timeoutMs === undefined && !hasFailed) return;
    // Only the JSON form of the progress has URLs.
    const urls =
      progressMode() === "json" && !hasFailed ? await publishedUrls(access, objects, options.progress) : undefined;
    const urlsOf = (service: string): string[] =>
      objects.flatMap(({ object }) =>
        urls && isRolledOut(object) && object.metadata.name === service ? urls.of(object) : [],
      );
    await awaitRelease(client, submitted, applied, objects, urlsOf);
    if (conversion !== undefined) await setFolderModes(client, conversion);
  });
  await removeUnusedPins(client, name, pins);
  return objects;
}

/** Creates the namespace and the new volumes of a plan, and fills them before their pods start. */
export async function provideVolumes(
  client: ApiClient,
  { version, changes, conversion }: Plan,
  fills: readonly Fill[],
  progress: Progress,
): Promise<void> {
  const create = (kind: string): Promise<Change[]> =>
    applyChanges(
      client,
      changes
        .filter(({ manifest, result }) => manifest.resource.kind === kind && result === "created")
        .map((one) => withPendingMark(one, fills)),
      () => {},
    );
  await create("Namespace");
  if (conversion !== undefined) await createFolderVolumes(client, conversion);
  if (conversion !== undefined) await createNfsVolumes(client, conversion);
  await create("PersistentVolumeClaim");
  // A service that is not applied may be the one that writes a folder.
  if (conversion !== undefined) await markSavedFolders(client, { ...conversion, objects: version.objects });
  await fillVolumes(fills, changes, progress);
}
