import {
  DAEMONSETS,
  DEPLOYMENTS,
  JOBS,
  type Project,
  type ProjectRevision,
  SERVICES,
  STATEFULSETS,
  type Secret,
} from "@trireme/api";
import { type Clock, errorFrom, hasCode, ignoring } from "@trireme/base";
import type { ProjectVersion } from "@trireme/compose";
import {
  type ProjectStore,
  type Revision,
  type VersionSource,
  checkedVersion,
  decodeVersion,
  dueLogPath,
  historyEntries,
  idOf,
  isPartOf,
  isSameVersion,
  lastGoodRevision,
  listVersionSecrets,
  withCurrentClasses,
  writeVersion,
} from "@trireme/release";
import type { Logger } from "@trireme/telemetry";
import { hasVersion, inlineVersion, isProven, withSkippedServices } from "./accept.ts";
import { appliedObjects } from "./apply.ts";
import type { Memory, Observation } from "./behaviour.ts";
import { type Response, isUp, probesFor, publishedEndpoints } from "./endpoints.ts";
import { fallback } from "./failure.ts";
import { type Members, REJECTIONS } from "./members.ts";
import { type InRelease, type Moment, type Release, currentStep, releaseIn, withOutcome } from "./release.ts";
import { type Live, type Tracked, dueProbes, trackedServices, withResponses } from "./verify.ts";

const VERIFIED_KINDS = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, JOBS, SERVICES];

/**
 * Sends the requests of a project's present step, and returns their results. It reads from the API, because a stale
 * cache would show the pods of an earlier revision.
 */
export class Observer {
  private readonly store: ProjectStore;
  private readonly members: Members;
  private readonly context: { readonly clock: Clock; readonly log: Logger };
  /** The version of the present release. */
  private cached: { readonly digest: string; readonly version: ProjectVersion } | undefined;

  constructor(store: ProjectStore, members: Members, context: { readonly clock: Clock; readonly log: Logger }) {
    this.store = store;
    this.members = members;
    this.context = context;
  }

  async observe(earlier: Memory | undefined): Promise<{ observation: Observation; memory: Memory }> {
    const { clock } = this.context;
    const project = await ignoring("NotFound", this.store.projects.get(this.store.name));
    const step = currentStep(project);
    const key = [project?.metadata.uid, project?.metadata.generation, project?.status?.phase, step].join();
    const memory = earlier?.key === key ? earlier : { key, since: clock.monotonic(), tracked: [] };
    if (project === undefined || step === "Done") return { memory, observation: await this.done(project) };
    const moment = { project, now: clock.now(), stepMs: clock.monotonic() - memory.since };
    const observation =
      step === "Accept" ? this.request(moment) : this.progress(moment, releaseIn(project)!, memory.tracked);
    return { memory, observation: await observation };
  }

  private async done(project: Project | undefined): Promise<Observation> {
    this.cached = undefined;
    return { type: "Done", project, pods: await this.members.pods() };
  }

  private async request(moment: Moment): Promise<Observation> {
    const { project } = moment;
    const { store } = this;
    const secrets = await listVersionSecrets(store);
    const entries = historyEntries(project, secrets, (secret, reason) =>
      this.context.log.warn("revision not adopted", { project: store.name, secret, reason }),
    );
    const stored = entries.filter((entry) => secrets.some((one) => isPartOf(one, entry)));
    if (project.spec.suspend || !hasVersion(project)) return { type: "Suspend", ...moment, history: stored };
    const given = project.spec.source;
    const wanted = given
      ? await decodeVersion(store, secrets, given)
      : checkedVersion(store.name, inlineVersion(project));
    if (typeof wanted === "string") return { type: "Unreadable", ...moment, reason: wanted };

    const live = await this.members.live();
    const isRepeated = stored.at(-1)?.outcome === "good" && stored.at(-1)?.digest === given?.digest;
    const responses = isRepeated ? [] : await this.probeAll(live);
    const latest = await this.revision(secrets, stored.at(-1));
    const history =
      latest && (await this.hasRun(project, latest, live, responses)) ? withOutcome(stored, "good") : stored;
    const good = await this.revision(secrets, lastGoodRevision(history));
    const { version, skipped } = withSkippedServices(project, wanted, good?.version, live.members);
    const known = [latest, good, given && { ...given, version: wanted }].find(
      (one) => one && isSameVersion(one.version, version),
    );
    const source = known ? { secretName: known.secretName, digest: known.digest } : await this.write(version);
    if (typeof source === "string") return { type: "Unreadable", ...moment, reason: source };
    const working = responses.flatMap(({ endpoint, status = 500 }) => (status < 500 ? endpoint : []));
    return { type: "Accept", ...moment, history, good, version, source, skipped, secrets, live, working };
  }

  /** Whether the latest revision has no outcome, but runs well now. Its release was adopted, interrupted or slow. */
  private async hasRun(
    project: Project,
    latest: Revision,
    live: Live,
    responses: readonly Response[],
  ): Promise<boolean> {
    const isOpen = latest.outcome === undefined && (releaseIn(project)?.step ?? "Done") === "Done";
    if (!isOpen || responses.some(({ status = 0 }) => status >= 500)) return false;
    return isProven(await this.members.apply(latest.version.objects, { dryRun: true }), live);
  }

  /** An endpoint without a response is not checked in the release, so it gets a second request. */
  private async probeAll({ members, pods }: Live): Promise<Response[]> {
    const oldestFirst = pods
      .filter(isUp)
      .toSorted((a, b) => a.metadata.creationTimestamp!.localeCompare(b.metadata.creationTimestamp!));
    const probes = publishedEndpoints(members).flatMap((one) =>
      oldestFirst.flatMap((pod) => probesFor(pod, [one], members)).slice(0, 1),
    );
    const first = await this.members.probe(probes);
    return [...first, ...(await this.members.probe(first.filter(({ status }) => status === undefined)))];
  }

  private async progress(moment: Moment, release: Release, tracked: readonly Tracked[]): Promise<Observation> {
    const { members } = this;
    const version = await this.version(release.source);
    if (release.step === "Return") {
      const target = await this.target(fallback({ ...moment, release })!, version);
      return { type: "Return", ...moment, release, target, members: await members.list() };
    }
    if (typeof version === "string") return { type: "Unreadable", ...moment, reason: version };
    const state = { ...moment, release, version };
    switch (release.step) {
      case "Plan":
        return {
          type: "Plan",
          ...state,
          attempts: await members.apply(appliedObjects(state), { dryRun: true }),
          members: await members.list(),
        };
      case "Clear":
        return { type: "Clear", ...state, members: await members.list() };
      case "Apply":
        return {
          type: "Apply",
          ...state,
          attempts: await members.apply(appliedObjects(state)),
          pods: await members.pods(),
        };
      case "Verify":
        return this.verify(state, tracked);
      default:
        return {
          type: "Prune",
          ...state,
          live: await members.live(),
          controllerRevisions: await members.controllerRevisions(),
        };
    }
  }

  private async verify(state: InRelease, tracked: readonly Tracked[]): Promise<Observation> {
    const verifying = { ...state, tracked, live: await this.members.live(VERIFIED_KINDS) };
    const responses = await this.members.probe(dueProbes(verifying));
    const logs = trackedServices(verifying).map(async (one) => {
      const path = dueLogPath(withResponses(one, { ...verifying, responses }), state.stepMs);
      return [idOf(one.workload), path && (await this.members.read(path))] as const;
    });
    return { type: "Verify", ...verifying, responses, logs: new Map(await Promise.all(logs)) };
  }

  private async target(entry: ProjectRevision, failed: ProjectVersion | string): Promise<Revision | string> {
    const stored = await this.version(entry);
    if (typeof stored === "string") return stored;
    const version = typeof failed === "string" ? stored : withCurrentClasses(stored, failed);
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
