import {
  DAEMONSETS,
  DEPLOYMENTS,
  HORIZONTALPODAUTOSCALERS,
  INGRESSES,
  JOBS,
  type KubeObject,
  MEMBER_KINDS,
  type Project,
  type ProjectRevision,
  SERVICES,
  STATEFULSETS,
  type Secret,
  isPodReady,
} from "@trireme/api";
import { errorFrom, hasCode, ignoring } from "@trireme/base";
import { type ProjectVersion, withKeptRestrictions, withSavedFiles } from "@trireme/compose";
import { GRADE, type Visit, oldestProbes, probesOf, releaseKeyOf } from "@trireme/health";
import { CRASHES_FORMAT } from "@trireme/pki";
import {
  type ClaimNodes,
  type ProjectStore,
  REJECTIONS,
  type Release,
  type Revision,
  type VersionSource,
  changedNames,
  checkedVersion,
  decodeVersion,
  dueLogPath,
  historyEntries,
  idOf,
  inheritedTasks,
  isPartOf,
  isReturn,
  isRolledOut,
  isSameVersion,
  lastGoodRevision,
  listVersionSecrets,
  readRecord,
  releaseIn,
  serviceNames,
  serviceState,
  withCrashes,
  withCurrentClasses,
  writeVersion,
} from "@trireme/release";
import type { ControllerContext } from "../../shared/context.ts";
import { isReadByAllServers } from "../../shared/storage-format.ts";
import { hasVersion, inlineVersion, isProven, leavesOrphan, withSkippedServices } from "./accept.ts";
import { type Overdue, appliedObjects, dueObjects, restartsOf } from "./apply.ts";
import { claimNodesIn } from "../../shared/claim-nodes.ts";
import type { Memory, Observation } from "./behaviour.ts";
import { observeBackups, observeData } from "./data-observer.ts";
import { type ListedPins, type PinChange, pinChanges } from "./pins.ts";
import {
  awaitsAdmission,
  doubtfulSites,
  dueSites,
  releaseSites,
  requiredGrade,
  workingEndpoints,
} from "./endpoints.ts";
import { fallback, mayReturnFurther, stableFallback } from "./failure.ts";
import { withCompletions, withOutcome } from "./history.ts";
import { MemberCache } from "./member-cache.ts";
import type { Members } from "./members.ts";
import { PROOF_MS, type Recovering, mayRecover } from "./recovery.ts";
import { type InRelease, type Moment, awaitsDeletions, currentStep } from "./release.ts";
import { dueRoutes } from "./switch.ts";
import { type Live, type Tracked, dueProbes, trackedServices, withVisits } from "./verify.ts";

const VERIFIED_KINDS = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, JOBS, HORIZONTALPODAUTOSCALERS];
/** A refusal is quick, and a port that does not serve HTTP must not delay each release. */
const REFUSAL_MS = 1000;

/**
 * Sends the requests of a project's present step, and returns their results. It reads from the API, because a stale
 * cache would show the pods of an earlier revision.
 */
export class Observer {
  private readonly store: ProjectStore;
  private readonly members: Members;
  private readonly memberCache: MemberCache;
  private readonly context: ControllerContext;
  /** The version of the present release. */
  private cached: { readonly digest: string; readonly version: ProjectVersion } | undefined;
  /**
   * The pinned images when the present release began. Later ones may belong to an apply that has yet to submit its
   * version. After a failover they stay until the next release.
   */
  private pins: ListedPins = [];
  /** Monotonic milliseconds. */
  private nextProofAt = 0;

  constructor(store: ProjectStore, members: Members, context: ControllerContext) {
    this.store = store;
    this.members = members;
    this.memberCache = new MemberCache(context.caches, store.name, (kind) => members.list([kind]));
    this.context = context;
  }

  async observe(earlier: Memory | undefined): Promise<{ observation: Observation; memory: Memory }> {
    const { clock } = this.context;
    const project = await ignoring("NotFound", this.store.projects.get(this.store.name));
    const step = currentStep(project);
    const key = [project?.metadata.uid, project?.metadata.generation, project?.status?.phase, step].join();
    const memory = earlier?.key === key ? earlier : { key, since: clock.monotonic(), tracked: [] };
    if (memory !== earlier) this.memberCache.clear();
    if (project === undefined || step === "Done") return { memory, observation: await this.done(project) };
    const moment = { project, now: clock.now(), stepMs: clock.monotonic() - memory.since };
    const observation = step === "Accept" ? this.request(moment) : this.progress(moment, releaseIn(project)!, memory);
    return { memory, observation: await observation };
  }

  private async done(project: Project | undefined): Promise<Observation> {
    this.cached = undefined;
    const { members } = this;
    const pods = await members.pods();
    const gated = pods.filter(awaitsAdmission);
    const before = project && releaseIn(project)?.baseline.endpoints;
    const sites = gated.length === 0 ? [] : dueSites(await members.list([INGRESSES, SERVICES]), [], before);
    const probes = [...gated.flatMap((pod) => probesOf(pod, sites)), ...oldestProbes(sites, pods.filter(isPodReady))];
    const visits = await members.visit(probes, sites);
    const overdue = project && (await this.overdue(project));
    const recovering = mayRecover(project) ? await this.recovering(project) : undefined;
    return { type: "Done", project, pods, visits, overdue, recovering };
  }

  private async recovering(project: Project): Promise<Recovering> {
    const { clock } = this.context;
    const moment = { project, now: clock.now(), stepMs: 0, proven: undefined };
    if (clock.monotonic() < this.nextProofAt) return moment;
    this.nextProofAt = clock.monotonic() + PROOF_MS;
    const live = await this.members.live();
    const { stamps = {} } = releaseIn(project)!;
    if (statesOf(live).some(({ state, workload }) => idOf(workload) in stamps && state.phase !== "ready"))
      return moment;
    const history = project.status?.revisions ?? [];
    const secrets = await listVersionSecrets(this.store);
    const latest = await this.revision(secrets, history.at(-1));
    const good = await this.revision(secrets, lastGoodRevision(history));
    const hasRun = await this.hasRun(project, { latest, good }, live, await this.visitAll(project, live, []));
    return { ...moment, proven: hasRun ? withCompletions(history, statesOf(live)) : undefined };
  }

  private async overdue(project: Project): Promise<Overdue | undefined> {
    if (!awaitsDeletions(project) || project.metadata.deletionTimestamp) return undefined;
    const release = releaseIn(project)!;
    return { project, release, members: await this.members.list(), now: this.context.clock.now(), stepMs: 0 };
  }

  private async request(moment: Moment): Promise<Observation> {
    const { project } = moment;
    const { store } = this;
    const secrets = await listVersionSecrets(store);
    const entries = historyEntries(project, secrets, (secret, reason) =>
      this.context.log.warn("revision not adopted", { project: store.name, secret, reason }),
    );
    const stored = entries.filter((entry) => secrets.some((one) => isPartOf(one, entry)));
    if (project.spec.remove) {
      const members = await this.memberCache.list(MEMBER_KINDS);
      const pods = await this.members.pods();
      return { type: "Remove", ...moment, history: stored, secrets, members, pods, pins: await this.listPins() };
    }
    if (project.spec.suspend || !hasVersion(project)) return { type: "Suspend", ...moment, history: stored };
    const given = project.spec.source;
    const wanted = given
      ? await decodeVersion(store, secrets, given)
      : checkedVersion(store.name, inlineVersion(project));
    if (typeof wanted === "string") return { type: "Unreadable", ...moment, reason: wanted };

    const live = await this.members.live();
    const isRestart = Boolean(project.spec.restartServices?.length);
    this.pins = project.spec.cause === "restart" ? [] : await this.listPins();
    const isRepeated = !isRestart && stored.at(-1)?.outcome === "good" && stored.at(-1)?.digest === given?.digest;
    const latest = await this.revision(secrets, stored.at(-1));
    const earlier = await this.revision(secrets, lastGoodRevision(stored));
    const changed = [...(latest ? changedNames(latest.version, wanted) : []), ...(project.spec.restartServices ?? [])];
    const visits = isRepeated ? [] : await this.visitAll(project, live, changed);
    const isCredited = await this.hasRun(project, { latest, good: earlier }, live, visits);
    const watched = isReadByAllServers(this.context.caches, CRASHES_FORMAT) ? live.pods : [];
    const credited = isCredited ? withOutcome(stored, "good") : withCrashes(stored, watched, moment.now);
    // A task that no service waits for may have completed after its release.
    const history = credited.at(-1)?.outcome === "good" ? withCompletions(credited, statesOf(live)) : credited;
    const current = latest && { ...history.at(-1)!, version: latest.version };
    const good = isCredited ? current : earlier;
    const rollbackTo = await this.rollbackTarget(project, history, secrets, wanted);
    const { version: whole, skipped } = withSkippedServices(project, wanted, good?.version, live.members);
    const version = rollbackTo === undefined ? whole : restricted(whole, live.members, skipped);
    if (typeof version === "string") return { type: "Unreadable", ...moment, reason: version };
    const known = [latest, good, given && { ...given, version: wanted }].find(
      (one) => one && isSameVersion(one.version, version),
    );
    const source = known ? { secretName: known.secretName, digest: known.digest } : await this.write(version);
    if (typeof source === "string") return { type: "Unreadable", ...moment, reason: source };
    const working = workingEndpoints(visits);
    const completedTasks = inheritedTasks([good ?? [], current ?? []].flat(), version, live.members);
    const { probation } = this.context.caches.healthReports.get(store.name, store.name) ?? {};
    const failsRequests = probation?.alert !== undefined && probation.release === releaseKeyOf(project);
    const request = { history, good, version, source, skipped, rollbackTo, completedTasks, failsRequests };
    return { type: "Accept", ...moment, ...request, secrets, live, working };
  }

  /** A patch of the spec keeps `rollbackTo`, which must not make a new version skip its tasks. */
  private async rollbackTarget(
    { spec }: Project,
    history: readonly ProjectRevision[],
    secrets: readonly Secret[],
    wanted: ProjectVersion,
  ): Promise<number | undefined> {
    const entry = history.findLast(({ revision }) => revision === spec.rollbackTo);
    const target = await this.revision(secrets, entry);
    return target && isSameVersion(withCurrentClasses(target.version, wanted), wanted) ? target.revision : undefined;
  }

  /** Whether the latest revision is not good yet, but runs well now. Its release was adopted, interrupted or slow. */
  private async hasRun(
    project: Project,
    { latest, good }: Record<"latest" | "good", Revision | undefined>,
    live: Live,
    visits: readonly Visit[],
  ): Promise<boolean> {
    const { step = "Done", baseline } = releaseIn(project) ?? {};
    const isOpen = step === "Done" && (latest?.outcome === undefined || mayRecover(project));
    if (latest === undefined || !isOpen || leavesOrphan(latest.version, good?.version, live)) return false;
    const isFailure = (one: Visit): boolean =>
      (one.grade === GRADE.error && !one.site.isInternal) || one.grade < requiredGrade(one, baseline?.endpoints ?? []);
    if (visits.some(isFailure)) return false;
    const completed = (latest.completedTasks ?? []).filter((name) => !serviceNames(live.members).includes(name));
    const objects = latest.version.objects.filter((one) => !isRolledOut(one) || !completed.includes(one.metadata.name));
    return isProven(await this.members.apply(objects, { dryRun: true }), live, baseline?.running);
  }

  /** A site without a response is not checked in the release, so it gets a second request. */
  private async visitAll(project: Project, { members, pods }: Live, changed: readonly string[]): Promise<Visit[]> {
    const { baseline, changed: unsettled = [] } = releaseIn(project) ?? {};
    const sites = dueSites(members, [...changed, ...unsettled], baseline?.endpoints);
    const first = await this.members.visit(oldestProbes(sites, pods.filter(isPodReady)), sites);
    const isSilent = ({ grade, site }: Visit): boolean => grade === GRADE.silent && !site.isInternal;
    return [...first.filter((one) => !isSilent(one)), ...(await this.members.visit(first.filter(isSilent), sites))];
  }

  private async progress(moment: Moment, release: Release, memory: Memory): Promise<Observation> {
    const { members } = this;
    const version = await this.version(release.source);
    if (release.step === "Return") {
      const present = await members.list();
      const last = await this.target(fallback({ ...moment, release })!, version, present, release);
      const entry = stableFallback({ ...moment, release });
      const stable = entry && (await this.target(entry, version, present, release));
      const isSafe =
        typeof last === "object" && typeof stable === "object" && mayReturnFurther(last, stable, present, release);
      const target = isSafe ? stable : last;
      return { type: "Return", ...moment, release, target, members: present };
    }
    if (typeof version === "string") return { type: "Unreadable", ...moment, reason: version };
    const state = { ...moment, release, version };
    switch (release.step) {
      case "Backup":
      case "Restore":
        return observeData(this.context, members, state);
      case "Plan":
      case "Replan":
        return {
          type: "Plan",
          ...state,
          attempts: await members.apply(appliedObjects(state), { dryRun: true }),
          members: await members.list(),
          pods: await members.pods(),
          ...this.claimNodes(),
          ...observeBackups(this.context, this.store.name),
        };
      case "Clear":
        return { type: "Clear", ...state, members: await members.list(), pods: await members.pods() };
      case "Apply": {
        const objects = dueObjects(state, release.deferred && (await members.live()));
        const attempts = [...(await members.apply(objects)), ...(await members.restart(restartsOf(state)))];
        return { type: "Apply", ...state, attempts, pods: await members.pods() };
      }
      case "Switch": {
        const present = await members.list([INGRESSES, SERVICES]);
        const attempts = await members.apply(dueRoutes(state, present));
        return { type: "Switch", ...state, members: present, attempts, unchangedSince: memory.unchangedSince };
      }
      case "Verify":
        return this.verify(state, memory.tracked);
      default:
        return this.prune(state);
    }
  }

  private async prune(state: InRelease): Promise<Observation> {
    const { project, release, version } = state;
    const live = { ...(await this.members.live()), ...this.claimNodes() };
    const isNew = release.changed.length > 0 && !isReturn(release);
    const sites = isNew ? doubtfulSites(version.objects, release.baseline.endpoints, project.status) : [];
    return {
      type: "Prune",
      ...state,
      live,
      visits: await this.members.visit(oldestProbes(sites, live.pods.filter(isPodReady)), sites, REFUSAL_MS),
      controllerRevisions: await this.members.controllerRevisions(),
      pins: await this.pinChanges(),
      folders: (project.spec.readOnlyFolders ?? []).flatMap((name) => this.context.caches.volumes.get("", name) ?? []),
    };
  }

  private claimNodes(): ClaimNodes {
    return claimNodesIn(this.context.caches, this.store.name);
  }

  /** A release must not depend on the list of images. */
  private listPins(): Promise<ListedPins> {
    return this.members.pins().catch((err: unknown) => {
      if (hasCode(err, "Fenced")) throw err;
      this.context.log.warn("failed to list pinned images", { project: this.store.name, err });
      return [];
    });
  }

  private async pinChanges(): Promise<readonly PinChange[]> {
    if (this.pins.length === 0) return [];
    const { revisions } = await readRecord(this.store, () => {});
    const changes = pinChanges(this.store.name, this.pins, revisions);
    this.pins = this.pins.filter(({ name }) => changes.some((one) => one.name === name));
    return changes;
  }

  private async verify(state: InRelease, tracked: readonly Tracked[]): Promise<Observation> {
    const members = await this.memberCache.list(VERIFIED_KINDS);
    const live = { ...(await this.members.withPods(members)), ...this.claimNodes() };
    const verifying = { ...state, tracked, live };
    const sites = releaseSites(state.version.objects);
    const visits = await this.members.visit(dueProbes(verifying), sites);
    const logs = trackedServices(verifying).map(async (one) => {
      const path = dueLogPath(withVisits(one, { ...verifying, visits }), state.stepMs);
      return [idOf(one.workload), path && (await this.members.read(path))] as const;
    });
    return { type: "Verify", ...verifying, visits, logs: new Map(await Promise.all(logs)) };
  }

  private async target(
    entry: ProjectRevision,
    failed: ProjectVersion | string,
    members: readonly KubeObject[],
    { skipped }: Release,
  ): Promise<Revision | string> {
    const stored = await this.version(entry);
    if (typeof stored === "string") return stored;
    const version = restricted(
      typeof failed === "string" ? stored : withSavedFiles(withCurrentClasses(stored, failed), failed),
      members,
      skipped,
    );
    if (typeof version === "string") return version;
    const source = isSameVersion(version, stored) ? entry : await this.write(version);
    return typeof source === "string" ? source : { ...entry, ...source, version };
  }

  private async version(source: VersionSource): Promise<ProjectVersion | string> {
    if (this.cached?.digest === source.digest) return this.cached.version;
    const version = await decodeVersion(this.store, await listVersionSecrets(this.store), source);
    if (typeof version !== "string") this.cached = { digest: source.digest, version };
    return version;
  }

  private async revision(
    secrets: readonly Secret[],
    entry: ProjectRevision | undefined,
  ): Promise<Revision | undefined> {
    const version = entry && (await decodeVersion(this.store, secrets, entry));
    return entry && typeof version === "object" ? { ...entry, version } : undefined;
  }

  /** Returns the reason if the Secret is rejected, as by a quota. */
  private write(version: ProjectVersion): Promise<VersionSource | string> {
    return writeVersion(this.store, version).catch((thrown: unknown) => {
      if (!hasCode(thrown, REJECTIONS)) throw thrown;
      return errorFrom(thrown).message;
    });
  }
}

/** Returns the target of a rollback with the present restrictions, or why they cannot be added. */
function restricted(target: ProjectVersion, members: readonly KubeObject[], skipped: readonly string[]) {
  try {
    return withKeptRestrictions(target, members, skipped);
  } catch (thrown) {
    // The API has not validated the target, so a repetition would fail in the same way.
    return errorFrom(thrown).message;
  }
}

const statesOf = (live: Live) =>
  live.members.filter(isRolledOut).map((workload) => ({ workload, state: serviceState(workload, live) }));
