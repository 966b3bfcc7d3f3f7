import {
  CONTROLLERREVISIONS,
  type KubeObject,
  MEMBER_KINDS,
  PODS,
  type Pod,
  REPLICASETS,
  type ReplicaSet,
  jsonEqual,
  podSpecOf,
  resourceForKind,
} from "@trireme/api";
import { type ErrorCode, errorFrom, hasCode, ignoring, parseJson } from "@trireme/base";
import {
  type ApiClient,
  type ResourceClient,
  type ResourceRef,
  errorFromResponse,
  objectPath,
  queryString,
} from "@trireme/client";
import { memberSelector } from "@trireme/compose";
import { COMPOSE_MANAGER } from "@trireme/extensions";
import type { Probe, Site, Visit } from "@trireme/health";
import { desiredState, resumePatch, watchManagersOf } from "@trireme/release";
import { NO_RESPONSE, sender, visitAll } from "../../shared/visits.ts";
import type { Attempt } from "./apply.ts";
import type { Live } from "./verify.ts";

/** The errors that a repeated request would get as well. */
export const REJECTIONS: readonly ErrorCode[] = ["BadRequest", "Forbidden", "Invalid", "RequestEntityTooLarge"];
const MAX_MESSAGE_LENGTH = 2000;
const UNUSED_NAME = "tri-dry-run-replacement";
const PROBE_TIMEOUT_MS = 5_000;

const resourceFor = ({ apiVersion = "", kind = "" }: KubeObject): ResourceRef => resourceForKind(apiVersion, kind)!;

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

  async list(kinds: readonly ResourceRef[] = MEMBER_KINDS): Promise<KubeObject[]> {
    const options = { labelSelector: memberSelector(this.name) };
    const lists = await Promise.all(
      kinds.map((kind) => this.client.resource<KubeObject>(kind, this.name).list(options)),
    );
    return lists.flatMap(({ items }) => items);
  }

  async live(kinds?: readonly ResourceRef[]): Promise<Live> {
    const members = await this.list(kinds);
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
      try {
        const after = await (dryRun ? this.send(object, true) : this.write(object, before));
        const isSame = before !== undefined && jsonEqual(desiredState(before), desiredState(after));
        attempts.push({ object, before, after, result: isSame ? "unchanged" : "changed" });
      } catch (thrown) {
        if (hasCode(thrown, "Fenced") || this.signal.aborted) throw thrown;
        const { code, message } = errorFrom(thrown);
        if (dryRun && before !== undefined && code === "Invalid" && (await this.isReplaceable(object))) {
          attempts.push({ object, before, result: "replaced" });
          continue;
        }
        const result = REJECTIONS.includes(code) ? "rejected" : "unavailable";
        return [...attempts, { object, before, result, message: message.slice(0, MAX_MESSAGE_LENGTH) }];
      }
    }
    return attempts;
  }

  /** A workload is deleted in the foreground, so that it exists for as long as its pods do. */
  async delete(object: KubeObject): Promise<void> {
    const { name, uid = "" } = object.metadata;
    const propagationPolicy = object.kind !== "Pod" && podSpecOf(object) ? "Foreground" : "Background";
    await ignoring("NotFound", this.clientFor(object).delete(name, { preconditions: { uid }, propagationPolicy }));
  }

  visit(probes: readonly Probe[], sites: readonly Site[], pods: readonly Pod[]): Promise<Visit[]> {
    return visitAll(probes, sites, pods, sender(this.client, PROBE_TIMEOUT_MS));
  }

  /** Returns the body of a request that depends on a pod and its node, or undefined if it has failed. */
  async read(path: string): Promise<string | undefined> {
    const response = await ignoring(NO_RESPONSE, this.client.raw("GET", path, { timeoutMs: PROBE_TIMEOUT_MS }));
    return response?.status === 200 ? response.body.toString() : undefined;
  }

  /** Whether an invalid update would be valid as a creation, which means that an immutable field differs. */
  private async isReplaceable(object: KubeObject): Promise<boolean> {
    if (object.kind === "PersistentVolumeClaim") return false;
    const renamed = { ...object, metadata: { ...object.metadata, name: UNUSED_NAME } };
    return (await ignoring(REJECTIONS, this.send(renamed, true))) !== undefined;
  }

  /** Also starts a stopped workload, and removes what `tri watch` has added to it. */
  private async write(object: KubeObject, before: KubeObject | undefined): Promise<KubeObject> {
    const { apiVersion, kind, metadata } = object;
    // Without the precondition, a request that has timed out could overwrite a later release.
    const precondition = before && { resourceVersion: before.metadata.resourceVersion! };
    let after = await this.send({ ...object, metadata: { ...metadata, ...precondition } }, false);
    if (podSpecOf(after) === undefined) return after;
    for (const fieldManager of watchManagersOf(after)) {
      // An apply without fields removes those that the manager owns.
      const body = { apiVersion, kind, metadata: { name: metadata.name } };
      after = await this.clientFor(object).patch(metadata.name, { type: "apply", body, fieldManager });
    }
    const body = resumePatch(after, object);
    return body === undefined ? after : this.clientFor(object).patch(metadata.name, { type: "merge", body });
  }

  private async send(object: KubeObject, isDryRun: boolean): Promise<KubeObject> {
    this.signal.throwIfAborted();
    const query = {
      fieldManager: COMPOSE_MANAGER,
      force: true,
      fieldValidation: "Strict",
      dryRun: isDryRun ? "All" : undefined,
    };
    const path = objectPath(resourceFor(object), this.name, object.metadata.name) + queryString(query);
    const headers = { "content-type": "application/apply-patch+yaml" };
    const { status, body } = await this.client.raw("PATCH", path, { body: object, headers });
    if (status >= 400) throw errorFromResponse(status, body);
    return parseJson(body.toString()) as KubeObject;
  }

  private clientFor(object: KubeObject): ResourceClient<KubeObject> {
    this.signal.throwIfAborted();
    return this.client.resource<KubeObject>(resourceFor(object), this.name);
  }
}
