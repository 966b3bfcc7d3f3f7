import type { Conversion } from "@trireme/compose";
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
import { type FillOptions, fillVolumes, planFills } from "./fill.ts";
import { lateDeletions } from "./deletions.ts";
import { type Application, type Revision, recordRevision } from "./history.ts";
import { resetOverrides } from "./overrides.ts";
import { isProjectChange, printChanges, printUrls } from "./plan-output.ts";
import { checkPodSecurity } from "./host-access.ts";
import { deletePulled, removeUnusedPins } from "./pins.ts";
import { checkPorts } from "./ports.ts";
import { COMPOSE_MANAGER, isVolume, listMembers, orphansOf, pruneVersions } from "./prune.ts";
import { lastGoodRevision, restartEnded, runRelease } from "./release.ts";
import { checkHostAccess } from "./revision.ts";
import { manifestsOf } from "./source.ts";
import { createFolderVolumes } from "./storage.ts";
import { waitForServices } from "./wait.ts";

/** The desired state: manifests, a compose application, or both. */
export interface Stack {
  readonly manifests: readonly ManifestObject[];
  readonly application?: Application | undefined;
  /** The conversion that produced the application. Undefined if it was read from the history. */
  readonly conversion?: Conversion | undefined;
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
export async function planStack(
  access: Access,
  { manifests, application, conversion }: Stack,
  options: PlanOptions,
): Promise<Change[]> {
  const { client } = access;
  const converted = application === undefined ? [] : manifestsOf(application, conversion);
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
    const orphans = orphansOf(await listMembers(client, application.name), desired, application.inactive);
    for (const orphan of orphans) {
      if (isVolume(orphan) && !options.volumes) {
        options.progress.note(`volume ${orphan.object.metadata.name} is no longer used; apply --volumes deletes it`);
      } else
        deletions.push({ manifest: { ...orphan, place: application.name }, result: "deleted", before: orphan.object });
    }
  }
  const changes = [...deletions, ...(await planChanges(client, resolved))];
  if (application !== undefined) await checkPodSecurity(client, changes, application.name);
  await checkPorts(access, changes, application !== undefined);
  return changes;
}

/** Applies the desired state and waits for its services. If they fail, returns to the last good revision and throws. */
export async function deployStack(access: Access, stack: Stack, options: DeployOptions): Promise<void> {
  const { client } = access;
  const { application } = stack;
  const { progress, timeoutMs, cause } = options;
  const changes = await planStack(access, stack, options);
  const fills = application ? await planFills(client, application.name, { ...stack, changes }, options) : [];
  const report = (change: Change): void => {
    if (!isProjectChange(change)) printLine(describeChange(change));
  };
  if (application !== undefined) await printChanges(client, application.name, changes);
  // The revision is stored as soon as its Namespace exists, so that an interrupted update can be rolled back.
  const first = changes.filter(({ manifest }) => application !== undefined && manifest.resource.kind === "Namespace");
  await applyChanges(client, first, report);
  const claims = changes.filter((one) => application && one.result === "created" && isVolume(one.manifest));
  if (stack.conversion !== undefined) await createFolderVolumes(client, stack.conversion);
  await applyChanges(client, claims, report);
  await fillVolumes(fills, changes, progress);
  const good = application && (await lastGoodRevision(client, application.name));
  const expired = application && (await recordRevision(client, application, cause, progress));
  // Removed services keep running until the release is good, so that a failure leaves them untouched.
  const last = timeoutMs === undefined ? [] : lateDeletions(changes);
  const rollOut = async (isUndone = false): Promise<void> => {
    const rest = changes.filter((one) => ![...first, ...claims, ...last].includes(one));
    const applied = await applyChanges(client, rest, report);
    if (application !== undefined) {
      await resetOverrides(client, applied);
      await removeImages(client, application.name, expired ?? []);
      if (stack.conversion !== undefined) await deletePulled(client, application.name);
      await pruneVersions(client, application.name, application.objects);
      await restartEnded(client, application.name, changes);
    }
    if (timeoutMs !== undefined) await awaitStack(access, stack, changes, applied, { ...options, timeoutMs, isUndone });
    if (application !== undefined) await removeUnusedPins(client, application.name, application);
  };
  if (application === undefined || timeoutMs === undefined) return rollOut();
  const returnTo = async (revision: Revision): Promise<void> => {
    checkHostAccess(
      changes.flatMap(({ before }) => before ?? []),
      revision,
    );
    await deployStack(
      access,
      { manifests: [], application: revision.application },
      {
        progress,
        timeoutMs: Math.max(timeoutMs, MIN_ROLLBACK_MS),
        cause: `rollback to ${revision.revision}`,
        rollback: false,
        isRecovery: true,
      },
    );
  };
  await runRelease(client, { application, good, returnTo: options.rollback === false ? undefined : returnTo }, rollOut);
  await applyChanges(client, last, report);
}

/** Waits for the services among the applied objects, and prints their URLs. */
async function awaitStack(
  access: Access,
  { application }: Stack,
  planned: readonly Change[],
  applied: readonly Change[],
  {
    progress,
    timeoutMs,
    isRecovery,
    isUndone,
  }: DeployOptions & { readonly timeoutMs: number; readonly isUndone: boolean },
): Promise<void> {
  const { client } = access;
  const live = applied.flatMap(({ manifest, after }) => (after === undefined ? [] : [{ ...manifest, object: after }]));
  const urls = await publishedUrls(access, live, progress);
  await waitForServices(client, live, {
    timeoutMs,
    settleMs: application === undefined ? 0 : SETTLE_MS,
    updated: planned.flatMap(({ before, manifest }) =>
      application && before && manifest.resource.group === "apps" ? before.metadata.name : [],
    ),
    isUndone,
    urlsOf: urls.of,
    outcome: "the objects are applied",
  });
  if (isRecovery) return;
  printUrls(await urls.confirmed(), live, urls.of);
  const note = await certificateNote(
    client,
    live.map(({ object }) => object),
  );
  if (note !== undefined) progress.note(note);
}
