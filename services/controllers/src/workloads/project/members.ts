import {
  CONTROLLERREVISIONS,
  DAEMONSETS,
  DEPLOYMENTS,
  type KubeObject,
  PODS,
  type Pod,
  REPLICASETS,
  RESTARTED_AT,
  type ReplicaSet,
  STATEFULSETS,
  podSpecOf,
} from "@trireme/api";
import { errorFrom, hasCode, ignoring, parseJson } from "@trireme/base";
import { type ApiClient, type ResourceClient, type ResourceRef, errorFromResponse, queryString } from "@trireme/client";
import { IMAGE_API_PATH, type ProjectImageList, isPinnedImageName } from "@trireme/contracts";
import { NO_RESPONSE, type Probe, type Site, type Visit, sender, visitAll } from "@trireme/health";
import {
  type Change,
  REJECTIONS,
  applyObject,
  asApplied,
  changeOf,
  keptReplicas,
  listMembers,
  planObject,
  resumePatch,
  startPatch,
  watchManagersOf,
  withoutStrategy,
} from "@trireme/release";
import type { Attempt } from "./apply.ts";
import type { Live } from "./verify.ts";
import type { ListedPins, PinChange } from "./pins.ts";

const MAX_MESSAGE_LENGTH = 2000;
const PROBE_TIMEOUT_MS = 5_000;
/** Owns the number of replicas from the release that adds an autoscaler until that changes it. */
const AUTOSCALE_MANAGER = "tri-autoscale";

/** The requests for the objects of one project. `client` has the project's identity; `signal` ends its writes. */
export class Members {
  private readonly client: ApiClient;
  private readonly name: string;
  private readonly signal: AbortSignal;

  constructor(client: ApiClient, name: string, signal: AbortSignal) {
    this.client = client;
    this.name = name;
    this.signal = signal;
  }

  list(kinds?: readonly ResourceRef[]): Promise<KubeObject[]> {
    return listMembers(this.client, this.name, kinds);
  }

  async live(): Promise<Live> {
    return this.withPods(await this.list());
  }

  async withPods(members: readonly KubeObject[]): Promise<Live> {
    const [pods, { items }] = await Promise.all([
      this.pods(),
      this.client.resource<ReplicaSet>(REPLICASETS, this.name).list(),
    ]);
    return { members, pods, replicaSets: items };
  }

  async pods(): Promise<readonly Pod[]> {
    return (await this.client.resource<Pod>(PODS, this.name).list()).items;
  }

  async controllerRevisions(): Promise<readonly KubeObject[]> {
    return (await this.client.resource<KubeObject>(CONTROLLERREVISIONS, this.name).list()).items;
  }

  /** Applies objects in order, and stops at the first that fails. */
  async apply(objects: readonly KubeObject[], { dryRun = false } = {}): Promise<Attempt[]> {
    const attempts: Attempt[] = [];
    for (const object of objects) {
      const before = await ignoring("NotFound", this.clientFor(object).get(object.metadata.name));
      const attempt = await this.attempt(object, before, async () =>
        dryRun
          ? planObject(this.client, asApplied(object, before), before)
          : changeOf(object, before, await this.write(object, before)),
      );
      attempts.push(attempt);
      if (attempt.message !== undefined) break;
    }
    return attempts;
  }

  /** Sets the time of the last restart of workloads, by name, and starts them if stopped. "" removes the time. */
  async restart(times: ReadonlyMap<string, string>): Promise<Attempt[]> {
    const attempts: Attempt[] = [];
    for (const before of times.size === 0 ? [] : await this.list([DEPLOYMENTS, STATEFULSETS, DAEMONSETS])) {
      const time = times.get(before.metadata.name);
      if (time === undefined) continue;
      const body = { spec: { template: { metadata: { annotations: { [RESTARTED_AT]: time || null } } } } };
      const attempt = await this.attempt(before, before, async () =>
        changeOf(before, before, await this.patch(await this.patch(before, body), startPatch(before))),
      );
      attempts.push(attempt);
    }
    return attempts;
  }

  /** Sends a merge patch, if there is one. */
  async patch(object: KubeObject, body: object | undefined): Promise<KubeObject> {
    return body === undefined ? object : this.clientFor(object).patch(object.metadata.name, { type: "merge", body });
  }

  /** Returns the pinned versions of the project's images. */
  async pins(): Promise<ListedPins> {
    const { images } = (await this.postImages("list")) as ProjectImageList;
    return images.filter(({ name }) => isPinnedImageName(name));
  }

  async changePin({ name, to }: PinChange): Promise<void> {
    if (to === "unused") await ignoring("NotFound", this.postImages("remove", { name }));
    else await ignoring("NotFound", this.postImages("mark", { name, spare: String(to === "spare") }));
  }

  /** A workload is deleted in the foreground, so that it exists for as long as its pods do. */
  async delete(object: KubeObject): Promise<void> {
    const { name, uid = "" } = object.metadata;
    const propagationPolicy = object.kind !== "Pod" && podSpecOf(object) ? "Foreground" : "Background";
    await ignoring("NotFound", this.clientFor(object).delete(name, { preconditions: { uid }, propagationPolicy }));
  }

  async abandon(pod: Pod): Promise<void> {
    this.signal.throwIfAborted();
    const options = { preconditions: { uid: pod.metadata.uid! }, gracePeriodSeconds: 0 };
    await ignoring("NotFound", this.client.resource(PODS, this.name).delete(pod.metadata.name, options));
  }

  visit(probes: readonly Probe[], sites: readonly Site[], timeoutMs = PROBE_TIMEOUT_MS): Promise<Visit[]> {
    return visitAll(probes, sites, sender(this.client, timeoutMs));
  }

  /** Returns the body of a request that depends on a pod and its node, or undefined if it has failed. */
  async read(path: string): Promise<string | undefined> {
    const response = await ignoring(NO_RESPONSE, this.client.raw("GET", path, { timeoutMs: PROBE_TIMEOUT_MS }));
    return response?.status === 200 ? response.body.toString() : undefined;
  }

  private async postImages(operation: string, query: Readonly<Record<string, string>> = {}): Promise<unknown> {
    this.signal.throwIfAborted();
    const path = `${IMAGE_API_PATH}/${operation}${queryString({ ...query, namespace: this.name })}`;
    const { status, body } = await this.client.raw("POST", path);
    if (status >= 400) throw errorFromResponse(status, body);
    return parseJson(body.toString());
  }

  private async attempt(
    object: KubeObject,
    before: KubeObject | undefined,
    send: () => Promise<Change>,
  ): Promise<Attempt> {
    try {
      const { after, rejection, result } = await send();
      if (rejection !== undefined) throw rejection;
      if (result === "replaced") return { object, before, result };
      const compared = changeOf(object, before && withoutStrategy(before), withoutStrategy(after!));
      return { object, before, after: after!, result: compared.result === "unchanged" ? "unchanged" : "changed" };
    } catch (thrown) {
      if (hasCode(thrown, "Fenced") || this.signal.aborted) throw thrown;
      const result = hasCode(thrown, REJECTIONS) ? "rejected" : "unavailable";
      return { object, before, result, message: errorFrom(thrown).message.slice(0, MAX_MESSAGE_LENGTH) };
    }
  }

  /** Also starts a stopped workload, and removes what `tri watch` has added to it. */
  private async write(object: KubeObject, before: KubeObject | undefined): Promise<KubeObject> {
    const { apiVersion, kind, metadata } = object;
    // Without the precondition, a request that has timed out could overwrite a later release.
    const kept = before && (await this.keepReplicas(object, before));
    const precondition = kept && { resourceVersion: kept.metadata.resourceVersion! };
    this.signal.throwIfAborted();
    const applied = asApplied({ ...object, metadata: { ...metadata, ...precondition } }, before);
    let after = await applyObject(this.client, applied);
    if (podSpecOf(after) === undefined) return after;
    for (const fieldManager of watchManagersOf(after)) {
      // An apply without fields removes those that the manager owns.
      const body = { apiVersion, kind, metadata: { name: metadata.name } };
      after = await this.clientFor(object).patch(metadata.name, { type: "apply", body, fieldManager });
    }
    return this.patch(after, resumePatch(after, object));
  }

  /** An apply resets a field that it no longer sets, so a service that gets an autoscaler would fall to one replica. */
  private async keepReplicas(object: KubeObject, before: KubeObject): Promise<KubeObject> {
    const replicas = keptReplicas(before, object);
    if (replicas === undefined) return before;
    const { name, resourceVersion } = before.metadata;
    const { apiVersion, kind } = object;
    const body = { apiVersion, kind, metadata: { name, resourceVersion }, spec: { replicas } };
    return this.clientFor(object).patch(name, { type: "apply", body, fieldManager: AUTOSCALE_MANAGER });
  }

  private clientFor(object: KubeObject): ResourceClient<KubeObject> {
    this.signal.throwIfAborted();
    return this.client.resource<KubeObject>(asApplied(object).resource, this.name);
  }
}
