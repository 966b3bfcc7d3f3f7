import { randomUUID } from "node:crypto";
import { chmodSync, statSync, writeFileSync } from "node:fs";
import { type ProjectSpec, podImages, podSpecOf } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { isApplied } from "@trireme/compose";
import { MOVE_STATE, PATRONI_IMAGE } from "@trireme/contracts";
import {
  DEFAULT_TIMEOUT_MS,
  type Plan,
  type ReleaseRequest,
  asApplied,
  changesNothing,
  checkFolderOwners,
  createVolumes,
  createsNamespace,
  deletePulled,
  encodeVersion,
  forcedRestarts,
  isRepeated,
  isRolledOut,
  planRelease,
  podSecurityProblems,
  projectManifest,
  serviceNames,
  specOf,
  storeOf,
  submitRelease,
} from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { formatManifests } from "../../shared/compose/manifests.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { defaultTarget, pushArchive } from "../images/push-archive.ts";
import type { ImageArchive } from "../../shared/host/images.ts";
import {
  type Change,
  applyChanges,
  describeChange,
  planChanges,
  apiWithManifests,
  retrying,
} from "../../kubectl/manifests/apply.ts";
import { certificateNote, storedCertificateWarnings } from "../../kubectl/manifests/certificates.ts";
import type { ManifestObject } from "../../kubectl/manifests/parse.ts";
import { type ResolvedManifest, resolveManifests } from "../../kubectl/manifests/resolve.ts";
import { uncountedPortsNote } from "../../kubectl/manifests/uncounted-ports.ts";
import { publishedUrls, withAddresses } from "../../kubectl/manifests/urls.ts";
import { printLine, printNote, printable } from "../../kubectl/objects/output.ts";
import { type Progress, progressMode, timed } from "../../shared/progress.ts";
import { realPath } from "../../shared/project-files.ts";
import { announceOnInterrupt } from "../../shared/interrupt.ts";
import { ensureBuilt } from "../../checkout/checkout.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { type MoveLock, lockMove } from "../move/lock.ts";
import { fileWarnings } from "../move/old-files.ts";
import { memoryWarnings } from "../move/old-memory.ts";
import { readOldSites } from "../move/old-sites.ts";
import { backupWarnings } from "../volumes/backup-notice.ts";
import { namesOf } from "../volumes/compose-containers.ts";
import type { DockerContainer } from "../volumes/docker.ts";
import { type Fill, type FillOptions, fillVolumes, markPending, planFills, withPendingMark } from "./fill.ts";
import { checkSharedMounts } from "./mounts.ts";
import { hasOnlyMovedData, moveIn } from "./move-in.ts";
import { type Planned, isProjectChange, printChanges, printUrls } from "./plan-output.ts";
import { checkPorts } from "./ports.ts";
import { waitForSites } from "./progress/sites.ts";
import { waitForServices } from "./progress/wait.ts";
import { followRelease, locatedProblem, submit } from "./release.ts";
import { placeInFiles } from "./source.ts";
import { outageWarnings, resumes, unchangedProject } from "./unchanged.ts";

/** The desired state: manifests, a version of a compose project, or both. */
export interface DesiredState {
  readonly manifests: readonly ManifestObject[];
  readonly request?: ReleaseRequest;
  /** Whether the request has only some of the services of its file. */
  readonly isPartial?: boolean;
  /** Whether the command line names services. */
  readonly namesServices?: boolean;
  /** The running Docker containers from which the request takes over. */
  readonly old?: readonly DockerContainer[];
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
  /** Throws unless the user agrees. A move needs it. */
  readonly confirm?: (consequence: string) => Promise<void>;
  /** If false, a failed release stays in place. */
  readonly rollback?: boolean | undefined;
  /** If false, no backup is taken before a new image or a changed task. */
  readonly backup?: boolean | undefined;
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
  { manifests, namesServices, old = [], request }: DesiredState,
  options: PlanOptions,
): Promise<Planned> {
  const { client } = access;
  const { conversion, version } = request ?? {};
  checkSharedMounts(access, manifests, conversion, options.progress);
  for (const risk of conversion ? await checkFolderOwners(client, conversion, realPath) : [])
    options.progress.note(`warning: ${printable(risk)}`);
  const resolved = await resolveManifests(client, manifests, options.namespace ?? version?.name ?? access.namespace);
  const scope = { manifests: resolved.map(({ object }) => object), deletesVolumes: options.volumes };
  // The server has accepted the objects of a repeated request before, so only those that differ need a dry run.
  const shortcut = request && isRepeated(request) ? isApplied : undefined;
  const plan =
    request && (await retrying(() => planRelease(apiWithManifests(client), { ...request, ...scope }, shortcut)));
  const own = (plan?.changes ?? []).map((one) => ({
    ...one,
    manifest: { ...asApplied(one.object), ...placeInFiles(one.object, plan!) },
  }));
  const freed = old.flatMap(({ ports }) => ports);
  // Unlike the server's rejection, this check names the holder of a port.
  if (own.some(({ object, rejection }) => rejection && object.kind === "Service"))
    await checkPorts(access, own, true, freed);
  const changes = await planChanges(client, resolved, own);
  if (plan !== undefined) {
    const denied = await podSecurityProblems(
      client,
      plan.version.name,
      changes.slice(own.length).map((one) => ({ ...one, object: one.manifest.object })),
      createsNamespace(own),
    );
    const problems = [...plan.problems, ...denied].map((one) =>
      locatedProblem(
        one,
        changes.map(({ manifest }) => manifest),
      ),
    );
    if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was applied" });
    const [task] = namesServices ? forcedRestarts(plan).tasks : [];
    if (task !== undefined)
      throw cliError("usage", `${task} is a task, and cannot be recreated`, {
        fix: `omit its name; \`tri run --rm ${task}\` runs it once more`,
      });
    for (const name of plan.unusedVolumes)
      options.progress.note(
        `volume ${name} is no longer used; \`tri delete volume ${name} -p ${plan.version.name}\` deletes it`,
      );
  }
  if (manifests.length > 0 || !plan || !changesNothing(plan))
    await checkPorts(access, changes, plan !== undefined, freed);
  const risks = await Promise.all([fileWarnings(old), memoryWarnings(client, old)]);
  for (const line of risks.flat()) options.progress.note(printable(line));
  return { changes, plan };
}

/** Applies manifests, requests the release of a project, and waits for the services of both. Throws if they fail. */
export async function deploy(access: Access, desired: DesiredState, options: DeployOptions): Promise<void> {
  const { client } = access;
  const { progress, timeoutMs } = options;
  const { changes, plan } = await timed(progress, "plan", () => planDeploy(access, desired, options));
  const hasStandbys = changes.some(({ manifest }) =>
    podImages({ spec: podSpecOf(manifest.object) }).includes(PATRONI_IMAGE),
  );
  // Other clusters have the kit of their release.
  if (hasStandbys && localClusterOf(access) !== undefined) ensureBuilt("patroni");
  await using lock = plan && (await lockIfMoving(client, plan, changes, desired, progress));
  const prepared = plan && (await prepareRelease(client, plan, changes, desired, options, lock));
  if (plan !== undefined && options.export !== undefined)
    return exportRelease(client, plan, options.export, prepared!.spec);
  const others = changes.filter((one) => !isProjectChange(one));
  const applied = resultsOf(await applyChanges(client, others, (change) => printLine(describeChange(change))));
  const released = resultsOf(changes.filter(isProjectChange));
  if (plan !== undefined) {
    const { conversion, version } = plan;
    const { spec, postponed, uncheckedSites } = prepared!;
    const isMove = Boolean(desired.old?.length);
    const release = async (): Promise<() => Promise<void>> => {
      using _state = announceOnInterrupt(
        `the release may have begun in the cluster; see \`tri ps -p ${version.name}\``,
      );
      const isPlanOnly = others.length + spec.readOnlyFolders.length + spec.restartServices.length === 0;
      const earlier = isPlanOnly && (await unchangedProject(client, plan));
      const submitted = earlier || (await submit(() => submitRelease(storeOf(client, version.name), version, spec)));
      if (conversion !== undefined && !desired.isPartial) await deletePulled(client, version.name);
      const waits = isMove || timeoutMs !== undefined;
      return () => followRelease(client, submitted, waits, released, () => urlsByService(access, released, progress));
    };
    if (isMove) {
      if (timeoutMs === undefined) progress.note("a move waits for the services despite --detach");
      await moveIn(client, {
        plan,
        changes,
        fills: postponed,
        uncheckedSites,
        isLocal: localClusterOf(access) !== undefined,
        timeoutMs: spec.timeoutSeconds * 1000,
        progress,
        confirm: options.confirm!,
        checkLock: () => lock!.check(),
        checkPorts: () => planDeploy(access, { ...desired, old: [] }, options),
        release,
      });
    } else await release().then((follow) => follow());
  }
  if (timeoutMs === undefined) return;

  const live = [...released, ...applied];
  const urls = await publishedUrls(access, await withAddresses(access, live), progress);
  await waitForServices(client, applied, {
    timeoutMs,
    settleMs: 0,
    urlsOf: urls.of,
    outcome: "the objects are applied",
  });
  const objects = live.map(({ object }) => object);
  const uncounted = uncountedPortsNote(objects);
  if (uncounted !== undefined) progress.note(uncounted);
  printUrls(await urls.confirmed(), live, urls.of);
  const withData = live.filter(({ resource }) => ["PersistentVolumeClaim", "StatefulSet"].includes(resource.kind));
  const namespaces = withData.map(({ object }) => object.metadata.namespace);
  const [outages = [], ...notes] = await Promise.all([
    plan && outageWarnings(client, plan),
    certificateNote(client, objects),
    storedCertificateWarnings(client, objects),
    backupWarnings(client, namespaces),
  ]);
  for (const line of [outages, ...notes].flat()) if (line !== undefined) progress.note(line);
  // A report of an outage may be stale, so a request decides.
  if (plan !== undefined && (resumes(plan) || outages.length > 0))
    await waitForSites(client, plan.version.name, serviceNames(objects), resumes(plan) ? timeoutMs : 0);
}

/** During the downtime of a move, no container runs, and only the marks of its claims show it to another command. */
async function lockIfMoving(
  client: ApiClient,
  { version }: Plan,
  changes: readonly Change[],
  { old = [] }: DesiredState,
  progress: Progress,
): Promise<MoveLock | undefined> {
  if (old.length === 0 && !changes.some(({ before }) => before?.metadata.annotations?.[MOVE_STATE])) return undefined;
  const namespaces = changes.filter(
    ({ manifest, result }) => manifest.resource.kind === "Namespace" && result === "created",
  );
  await applyChanges(client, namespaces, () => {});
  return lockMove(client, version.name, progress);
}

const resultsOf = (changes: readonly Change[]): ResolvedManifest[] =>
  changes.flatMap(({ manifest, after }) => (after === undefined ? [] : { ...manifest, object: after }));

/** Prints the plan and provides its volumes. Returns the spec that requests its release, and the copies of a move. */
async function prepareRelease(
  client: Access["client"],
  plan: Plan,
  changes: readonly Change[],
  { old = [] }: DesiredState,
  options: DeployOptions,
  lock: MoveLock | undefined,
) {
  using _state = announceOnInterrupt("nothing is released; run the command again to continue");
  const fills = await planFills(
    client,
    plan.version.name,
    { ...plan, changes },
    { ...options, stopping: namesOf(old), isApply: true },
  );
  const postponed = fills.filter(({ source }) => old.length > 0 && source?.docker);
  const { restartServices, tasks } = forcedRestarts(plan);
  printChanges(plan);
  for (const name of tasks)
    options.progress.note(`warning: the task ${name} is not recreated; \`tri run --rm ${name}\` runs it once more`);
  await lock?.check();
  const readOnlyFolders = await provideVolumes(client, plan, changes, fills, options.progress, postponed);
  await lock?.check();
  const sites = old.length > 0 ? await readOldSites(plan.version.objects, old) : undefined;
  const spec = {
    ...specOf(plan, randomUUID()),
    timeoutSeconds: Math.max(1, Math.ceil((options.timeoutMs ?? options.timeout ?? DEFAULT_TIMEOUT_MS) / 1000)),
    onFailure: options.rollback === false ? "Keep" : "RollBack",
    ...((options.backup === false || (old.length > 0 && hasOnlyMovedData(changes, postponed))) && { skipBackup: true }),
    readOnlyFolders,
    restartServices,
    ...(sites && { workingSites: sites.working }),
  };
  return { spec, postponed, uncheckedSites: sites?.unchecked ?? [] };
}

async function exportRelease(
  client: ApiClient,
  { version, manifests = [] }: Plan,
  file: string,
  spec: ProjectSpec,
): Promise<void> {
  const { source, secrets } = await encodeVersion(storeOf(client, version.name), version);
  // A patch keeps the fields that it omits.
  const project = projectManifest(version.name, {
    ...spec,
    source,
    suspend: false,
    remove: false,
  });
  // The mode of a write applies only to a new file.
  if (statSync(file, { throwIfNoEntry: false })?.isFile()) chmodSync(file, 0o600);
  writeFileSync(file, formatManifests([...manifests, ...secrets, project], "yaml"), { mode: 0o600 });
  printLine(`nothing is released yet: apply ${file}, which contains the secrets of the project`);
}

/** Only the JSON form of the progress has URLs. */
async function urlsByService(access: Access, objects: readonly ResolvedManifest[], progress: Progress) {
  const urls =
    progressMode() === "json" && (await publishedUrls(access, await withAddresses(access, objects), progress));
  return (service: string): string[] =>
    objects.flatMap(({ object }) =>
      urls && isRolledOut(object) && object.metadata.name === service ? urls.of(object) : [],
    );
}

/** Like {@link createVolumes}, and fills the volumes before their pods start. The caller makes the `postponed` fills. */
export async function provideVolumes(
  client: ApiClient,
  plan: Pick<Plan, "version" | "conversion">,
  changes: readonly Change[],
  fills: readonly Fill[],
  progress: Progress,
  postponed: readonly Fill[] = [],
): Promise<string[]> {
  const create = (kind: string): Promise<Change[]> =>
    applyChanges(
      client,
      changes
        .filter(({ manifest, result }) => manifest.resource.kind === kind && result === "created")
        .map((one) => withPendingMark(one, fills)),
      () => {},
    );
  const readOnly = await createVolumes(client, plan, create, printNote, realPath);
  await markPending(postponed);
  await fillVolumes(
    fills.filter((one) => !postponed.includes(one)),
    changes,
    progress,
  );
  return readOnly;
}
