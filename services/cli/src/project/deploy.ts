import { type Conversion, isVolume, orphansOf } from "@trireme/compose";
import type { Access } from "../access/access.ts";
import { defaultTarget, pushArchive } from "../images/push-archive.ts";
import type { ImageArchive } from "../machine/images.ts";
import { type Change, applyChanges, describeChange, planChanges } from "../manifests/apply.ts";
import type { ManifestObject } from "../manifests/parse.ts";
import { resolveManifests } from "../manifests/resolve.ts";
import { certificateNote } from "../manifests/certificates.ts";
import { publishedUrls } from "../manifests/urls.ts";
import { printLine } from "../objects/output.ts";
import type { Progress } from "../progress.ts";
import { projectIdentity } from "../users/project-identity.ts";
import { removeImages } from "./build.ts";
import { type Fill, type FillOptions, fillVolumes, planFills } from "./fill.ts";
import { stagesOf } from "./deletions.ts";
import { type Expectations, expectationsOf } from "./progress/expectations.ts";
import { markSavedFolders } from "./folder-backups.ts";
import { type ProjectVersion, type Revision, recordRevision } from "./releases/history.ts";
import { withCurrentVolumes } from "./releases/old-revisions.ts";
import { checkSharedMounts } from "./mounts.ts";
import { resetOverrides } from "./overrides.ts";
import { isProjectChange, printChanges, printUrls } from "./plan-output.ts";
import { checkPodSecurity } from "./host-access.ts";
import { deletePulled, removeUnusedPins } from "./releases/pins.ts";
import { checkPorts } from "./ports.ts";
import { COMPOSE_MANAGER, listMembers, pruneVersions } from "./prune.ts";
import { lastGoodRevision, restartEnded, runRelease } from "./release.ts";
import { checkHostAccess } from "./releases/revision.ts";
import { checkRecoveryData } from "./releases/rollback-data.ts";
import { ownerOf } from "./selection.ts";
import { manifestsOf } from "./source.ts";
import { createFolderVolumes } from "./storage.ts";
import { withRepeatedTasks } from "./tasks.ts";
import { readStates, waitForServices } from "./progress/wait.ts";
import { backupWarnings } from "../volumes/backup-notice.ts";
import { checkUrls, workingUrls } from "./progress/http-errors.ts";

/** The desired state: manifests, a compose application, or both. */
export interface DesiredState {
  readonly manifests: readonly ManifestObject[];
  readonly application?: ProjectVersion | undefined;
  /** The conversion that produced the application. Undefined if it was read from the history. */
  readonly conversion?: Conversion | undefined;
  /** Whether the conversion has only some of the services. The others are left as they are. */
  readonly isPartial?: boolean;
}

export interface PlanOptions {
  readonly namespace?: string | undefined;
  /** Whether to delete the volumes that were removed from the compose file. */
  readonly volumes?: boolean | undefined;
  /** Set if the changes are only shown. */
  readonly dryRun?: unknown;
  readonly progress: Progress;
}

export interface DeployOptions extends PlanOptions, FillOptions {
  /** How long to wait for the services. Undefined skips the wait. */
  readonly timeoutMs: number | undefined;
  /** Describes the revision in the history. */
  readonly cause: string;
  /** If false, a failed release stays in place. */
  readonly rollback?: boolean | undefined;
  /** Set for the return from a failed release, which prints no URLs. */
  readonly isRecovery?: boolean;
}

/** How long services must stay ready. Most misconfigured programs exit within this time. */
const SETTLE_MS = 2_000;
/** A short timeout for a release does not apply to the return from it. */
const MIN_ROLLBACK_MS = 120_000;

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
  { manifests, application, conversion, isPartial }: DesiredState,
  options: PlanOptions,
): Promise<Change[]> {
  const { client } = access;
  checkSharedMounts(access, manifests, conversion, options.progress);
  const converted = application === undefined ? [] : manifestsOf(conversion ?? application, conversion);
  const namespace = options.namespace ?? application?.name ?? access.namespace;
  // The project's users can write its history, so it is applied with no more than their permissions.
  const isFromHistory = application !== undefined && conversion === undefined && !options.dryRun;
  const asUser = isFromHistory ? await projectIdentity(client, application.name) : undefined;
  const resolved = (await resolveManifests(client, [...converted, ...manifests], namespace)).map((one, i) =>
    i < converted.length
      ? {
          ...one,
          asUser,
          fieldManager: COMPOSE_MANAGER,
          isCreateOnly: one.resource.kind === "Namespace",
          isReplaceable: one.resource.namespaced && !isVolume(one),
        }
      : one,
  );
  const deletions: Change[] = [];
  if (application !== undefined) {
    const desired = resolved.map(({ object }) => object);
    const { inactive } = conversion ?? application;
    for (const orphan of orphansOf(await listMembers(client, application.name), desired, inactive)) {
      // A volume, config or secret may belong to a service that is not applied.
      if (isPartial && ownerOf(orphan.object) === undefined) continue;
      if (isVolume(orphan) && !options.volumes) {
        options.progress.note(`volume ${orphan.object.metadata.name} is no longer used; apply --volumes deletes it`);
      } else
        deletions.push({ manifest: { ...orphan, place: application.name }, result: "deleted", before: orphan.object });
    }
  }
  const planned = await planChanges(client, resolved);
  const changes = [...deletions, ...(conversion === undefined ? planned : withRepeatedTasks(planned))];
  if (application !== undefined) await checkPodSecurity(client, changes, application.name);
  await checkPorts(access, changes, application !== undefined);
  return changes;
}

/** Applies the desired state and waits for its services. If they fail, returns to the last good revision and throws. */
export async function deploy(access: Access, stack: DesiredState, options: DeployOptions): Promise<void> {
  const { application } = stack;
  const changes = await planDeploy(access, stack, options);
  if (application !== undefined) return deployProject(access, { ...stack, application, changes }, options);
  await awaitServices(access, await apply(access.client, changes), options, { settleMs: 0 });
}

/** A stack with a compose application, and the changes that it needs. */
interface Plan extends DesiredState {
  readonly application: ProjectVersion;
  readonly changes: readonly Change[];
}

async function deployProject(access: Access, plan: Plan, options: DeployOptions): Promise<void> {
  const { client } = access;
  const { application, changes, conversion } = plan;
  const { cause, progress, timeoutMs } = options;
  const { name } = application;
  const { rollout, cleanup } = stagesOf(changes, timeoutMs !== undefined);
  const fills = await planFills(client, name, plan, options);
  await printChanges(client, name, changes);

  await provideVolumes(client, plan, fills, progress);

  const lastGood = await lastGoodRevision(client, name);
  const good = lastGood && withCurrentVolumes(lastGood, application);
  const existing = changes.flatMap(({ before, manifest }) => (before === undefined ? [] : manifest));
  const previous = await readStates(client, existing);
  const working =
    timeoutMs === undefined || conversion === undefined ? [] : await workingUrls(access, changes, progress);
  // The revision is stored before the rollout, so that an interrupted one can be rolled back.
  const expired = await recordRevision(client, application, cause, progress);
  const rollOut = async (fallback?: Revision): Promise<void> => {
    const applied = await apply(client, rollout);
    await resetOverrides(client, applied);
    const unchanged = changes.filter(
      ({ manifest, result }) => result === "unchanged" && manifest.resource.group === "apps",
    );
    await restartEnded(
      client,
      name,
      unchanged.map(({ manifest }) => manifest.object.metadata.name),
    );
    await awaitServices(access, applied, options, {
      settleMs: SETTLE_MS,
      working,
      ...expectationsOf(plan, previous, fallback),
    });
  };
  await removeImages(client, name, expired);
  if (conversion !== undefined && !plan.isPartial) await deletePulled(client, name);
  if (timeoutMs === undefined) await rollOut();
  else {
    const check = (revision: Revision): void => checkRecovery(changes, revision);
    const returnTo = (revision: Revision): Promise<void> => recover(access, revision, timeoutMs, progress);
    const recovery = options.rollback === false ? undefined : { check, returnTo };
    await runRelease(client, { application, good, recovery }, rollOut);
  }

  // A failure from here on does not undo the release.
  await apply(client, cleanup);
  await pruneVersions(client, name, application.objects);
  await removeUnusedPins(client, name, application);
}

/** Creates the namespace and the new volumes of a plan, and fills them. */
export async function provideVolumes(
  client: Access["client"],
  { application, changes, conversion }: Plan,
  fills: readonly Fill[],
  progress: Progress,
): Promise<void> {
  const { namespaces, claims } = stagesOf(changes, false);
  await apply(client, namespaces);
  if (conversion !== undefined) await createFolderVolumes(client, conversion);
  await apply(client, claims);
  // A service that is not applied may be the one that writes a folder.
  if (conversion !== undefined) await markSavedFolders(client, { ...conversion, objects: application.objects });
  await fillVolumes(fills, changes, progress);
}

/** Applies changes, and prints those that the summary of the project does not cover. */
function apply(client: Access["client"], changes: readonly Change[]): Promise<Change[]> {
  return applyChanges(client, changes, (change) => {
    if (!isProjectChange(change)) printLine(describeChange(change));
  });
}

/** Throws if the return from the failed `changes` to a revision needs a person's decision. */
function checkRecovery(changes: readonly Change[], revision: Revision): void {
  const previous = changes.flatMap(({ before }) => before ?? []);
  checkHostAccess(previous, revision);
  checkRecoveryData(changes, revision);
}

function recover(access: Access, target: Revision, timeoutMs: number, progress: Progress): Promise<void> {
  const stack = { manifests: [], application: target.application };
  return deploy(access, stack, {
    progress,
    timeoutMs: Math.max(timeoutMs, MIN_ROLLBACK_MS),
    cause: `rollback to ${target.revision}`,
    rollback: false,
    isRecovery: true,
  });
}

/** Waits for the services among the applied objects, and prints their URLs. Returns at once without a timeout. */
async function awaitServices(
  access: Access,
  applied: readonly Change[],
  { progress, timeoutMs, isRecovery }: DeployOptions,
  expectations: Expectations & { readonly settleMs: number; readonly working?: readonly string[] },
): Promise<void> {
  if (timeoutMs === undefined) return;
  const { client } = access;
  const live = applied.flatMap(({ manifest, after }) => (after === undefined ? [] : [{ ...manifest, object: after }]));
  const urls = await publishedUrls(access, live, progress);
  await waitForServices(client, live, {
    ...expectations,
    timeoutMs,
    urlsOf: urls.of,
    outcome: "the objects are applied",
  });
  if (isRecovery) return;
  const confirmed = await urls.confirmed();
  await checkUrls(urls, expectations.working ?? [], progress);
  printUrls(confirmed, live, urls.of);
  const note = await certificateNote(
    client,
    live.map(({ object }) => object),
  );
  if (note !== undefined) progress.note(note);
  const withData = live.filter(({ resource }) => ["PersistentVolumeClaim", "StatefulSet"].includes(resource.kind));
  const namespaces = withData.map(({ object }) => object.metadata.namespace);
  for (const line of await backupWarnings(client, namespaces)) progress.note(line);
}
