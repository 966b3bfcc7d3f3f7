import {
  type KubeObject,
  NAMESPACES,
  type Namespace,
  PERSISTENTVOLUMES,
  PROJECTCLONES,
  type ProjectClone,
  type ProjectCloneStatus,
  type Resource,
  jsonEqual,
  keyOf,
  splitKey,
} from "@trireme/api";
import { assert, errorFrom, ignoring } from "@trireme/base";
import { RESTORE_SOURCE, copyMarkOf } from "@trireme/contracts";
import { REJECTIONS } from "@trireme/release";
import {
  BY_SOURCE,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { boundClaims } from "../../shared/claims.ts";
import { settingsIn } from "../../shared/settings.ts";
import { checkCopy, checkSites } from "./check.ts";
import { Copier } from "./copier.ts";
import { type Action, decideClone, inPhase } from "./decide.ts";
import type { Problem } from "./plan.ts";

/** Indexes volumes by the key of their ProjectClone. */
const BY_CLONE = "clone";
/** How long a step is repeated while the API rejects it. A removed copy may still count in the quota. */
const REJECTED_MS = 20_000;
const RETRY_MS = 500;
const MAX_REQUEUE_MS = 3_600_000;

interface Check {
  readonly stop: AbortController;
  result?: { readonly problem: Problem | undefined };
}

function cloneKeys(object: KubeObject | undefined): string[] {
  const mark = copyMarkOf(object);
  return mark === undefined ? [] : [`${mark.source}/${mark.name}`];
}

/** Creates, follows and removes the copies of projects. */
export class CloneController implements ReconcilerSpec {
  readonly name = "clone";
  readonly workers = 2;
  private readonly context: ControllerContext;
  /** When the API began to reject the present step, by key. */
  private readonly rejectedSince = new Map<string, number>();
  /** The checks of this leader, by key. They may take minutes, and hold no worker. */
  private readonly checks = new Map<string, Check>();
  private enqueue: (key: string) => void = () => {};

  constructor(context: ControllerContext) {
    this.context = context;
    context.caches.volumes.addIndex(BY_CLONE, cloneKeys);
  }

  watch(enqueue: (key: string) => void): () => void {
    const { claims, clones, namespaces, projects, roleBindings, volumes } = this.context.caches;
    this.enqueue = enqueue;
    type Change = { readonly object: KubeObject };
    const inCopy = ({ object }: Change): void =>
      cloneKeys(namespaces.get("", object.metadata.namespace ?? "")).forEach((key) => enqueue(key));
    const inSource = ({ object }: Change): void =>
      clones.list(object.metadata.namespace).forEach((one) => enqueue(keyOf(one)));
    const marked = ({ object }: Change): void => cloneKeys(object).forEach((key) => enqueue(key));
    return combineSubscriptions(
      clones.onChange((change) => {
        enqueue(change.key);
        return inSource(change);
      }),
      namespaces.onChange((change) => {
        marked(change);
        const mark = copyMarkOf(change.object);
        if (mark !== undefined) for (const one of clones.list(mark.source)) enqueue(keyOf(one));
        for (const one of clones.list()) if (one.metadata.name === change.object.metadata.name) enqueue(keyOf(one));
      }),
      volumes.onChange(marked),
      claims.onChange(inCopy),
      projects.onChange(inCopy),
      roleBindings.onChange((change) => {
        inCopy(change);
        return inSource(change);
      }),
      () => this.checks.forEach((_, key) => this.dropCheck(key)),
    );
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { caches, client, clock } = this.context;
    const { namespace: source, name } = splitKey(key);
    // A stale cache would show the copy of a new clone as left over.
    const namespace = await ignoring("NotFound", client.resource<Namespace>(NAMESPACES).get(name));
    const clones = client.resource<ProjectClone>(PROJECTCLONES, source);
    const clone = await ignoring("NotFound", clones.get(name));
    const decision = decideClone({
      source,
      clone,
      namespace,
      now: clock.now(),
      cutoff: this.context.cutoff,
      volumes: caches.volumes.byIndex(BY_CLONE, key),
      claims: boundClaims(caches, name),
      project: caches.projects.get(name, name),
      siblings: caches.clones.list(source),
      copies: caches.namespaces.byIndex(BY_SOURCE, source),
      maxCopies: settingsIn(caches)["clones.max-per-project"],
    });
    if (!decision.actions.some(({ type }) => type === "check")) this.dropCheck(key);
    const since = this.rejectedSince.get(key) ?? clock.monotonic();
    this.rejectedSince.delete(key);
    let { status } = decision;
    try {
      for (const action of decision.actions) status = (await this.act(action, clone!)) ?? status;
    } catch (thrown) {
      const { code, message } = errorFrom(thrown);
      if (clone?.status?.phase !== "Restoring" || !REJECTIONS.includes(code)) throw thrown;
      if (clock.monotonic() - since < REJECTED_MS) {
        this.rejectedSince.set(key, since);
        return { requeueAfterMs: RETRY_MS };
      }
      status = inPhase(clone, "Failed", message, clock.now());
    }
    if (clone && status && !jsonEqual(status, clone.status)) await clones.updateStatus({ ...clone, status });
    const { requeueAfterMs } = decision;
    return requeueAfterMs === undefined ? undefined : { requeueAfterMs: Math.min(requeueAfterMs, MAX_REQUEUE_MS) };
  }

  /** Returns the status that results from the action, if any. Only deletions happen without a clone. */
  private async act(action: Action, clone: ProjectClone): Promise<ProjectCloneStatus | void> {
    switch (action.type) {
      case "deleteNamespace":
      case "deleteVolume":
        assert(copyMarkOf(action.object) !== undefined, "only the namespace and the volumes of a copy are deleted");
        return this.delete(
          (action.type === "deleteVolume" ? PERSISTENTVOLUMES : NAMESPACES) as Resource,
          action.object,
        );
      case "deleteClone":
        return this.delete(PROJECTCLONES as Resource, action.object);
      case "grant": {
        const { name, uid } = action.object.metadata;
        const body = { metadata: { uid, annotations: { [RESTORE_SOURCE]: action.from } } };
        return void (await this.context.client.resource(PERSISTENTVOLUMES).patch(name, { type: "merge", body }));
      }
      case "createClaim":
      case "restore":
        return new Copier(this.context, clone)[action.type](action.volume);
      case "check":
        return this.check(clone);
      default:
        return new Copier(this.context, clone)[action.type]();
    }
  }

  private async delete(resource: Resource, { metadata: { name, namespace, uid = "" } }: KubeObject): Promise<void> {
    const request = this.context.client.resource(resource, namespace).delete(name, { preconditions: { uid } });
    await ignoring(["NotFound", "Conflict"], request);
  }

  /** Starts the check of a copy, or returns its outcome. A new leader runs it again. */
  private check(clone: ProjectClone): ProjectCloneStatus | undefined {
    const { caches, client, clock } = this.context;
    const key = keyOf(clone);
    const known = this.checks.get(key);
    if (known !== undefined) {
      const { result } = known;
      return result && inPhase(clone, result.problem ? "Failed" : "Verified", result.problem ?? "", clock.now());
    }
    const check: Check = { stop: new AbortController() };
    this.checks.set(key, check);
    const { name } = clone.metadata;
    const kinds = [caches.deployments, caches.statefulSets, caches.daemonSets, caches.cronJobs];
    const workloads = kinds.flatMap((informer): readonly KubeObject[] => informer.list(name));
    void checkCopy(client, clone, workloads, check.stop.signal)
      .then((problem) => problem ?? checkSites(this.context, clone.metadata.namespace!, name, check.stop.signal))
      .catch((thrown: unknown) => ({ message: `the copy could not be checked: ${errorFrom(thrown).message}` }))
      .then((problem) => {
        check.result = { problem };
        if (!check.stop.signal.aborted) this.enqueue(key);
      });
    return undefined;
  }

  private dropCheck(key: string): void {
    this.checks.get(key)?.stop.abort();
    this.checks.delete(key);
  }
}
