import {
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Resource,
  formatTime,
  keyOf,
  splitKey,
} from "@trireme/api";
import { assert, ignoring } from "@trireme/base";
import {
  homeOf,
  isFinishedBackup,
  isKeptForUndo,
  isSettingsConfigMap,
  mountPodName,
  replacementOf,
} from "@trireme/contracts";
import { REPLACEMENT_IMAGES_FORMAT } from "@trireme/pki";
import { claimNamesOf } from "@trireme/scheduling";
import { canonical } from "../../shared/canonical.ts";
import {
  BY_CLAIM,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  recordEvent,
  combineSubscriptions,
} from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { controllerOf, isShutDown, withKind } from "../../shared/ownership.ts";
import { settingsIn } from "../../shared/settings.ts";
import { isReadByAllServers } from "../../shared/storage-format.ts";
import type { ClaimAction, ClaimObserved } from "./claim-decision.ts";
import { CLAIM_PROTECTION, decideClaim } from "./decide-claim.ts";
import { type VolumeAction, decideVolume } from "./decide-volume.ts";
import { targetClaimOf } from "./class-move.ts";
import { decideMountPod } from "./mount-pod.ts";

/** Requeue interval for a claim while a restore or move is in progress. */
const WAITING_REQUEUE_MS = 1_000;

/** Indexes the volumes that are kept for an undo by the namespace of their deleted claim. */
const KEPT_IN = "kept";

/** Creates the controllers that bind claims, provision local-path volumes and delete released volumes. */
export function createVolumeControllers(context: ControllerContext): readonly [ReconcilerSpec, ReconcilerSpec] {
  context.caches.volumes.addIndex(KEPT_IN, (volume) =>
    isKeptForUndo(volume) ? [volume.spec.claimRef?.namespace ?? ""] : [],
  );
  return [new ClaimController(context), new VolumeController(context)];
}

class ClaimController implements ReconcilerSpec {
  readonly name = "persistentvolumeclaim";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const pending = (): void => {
      for (const claim of this.context.caches.claims.list()) if (claim.status?.phase !== "Bound") enqueue(keyOf(claim));
    };
    const all = (namespace?: string): void => {
      for (const claim of this.context.caches.claims.list(namespace)) enqueue(keyOf(claim));
    };
    return combineSubscriptions(
      this.context.caches.backups.onChange(({ type, object }) => {
        if (type !== "modified" || isFinishedBackup(object)) all(object.metadata.namespace);
      }),
      this.context.caches.claims.onChange(({ key, old }) => {
        enqueue(key);
        const target = old && targetClaimOf(old);
        if (target) enqueue(`${old.metadata.namespace ?? ""}/${target}`);
      }),
      this.context.caches.volumes.onChange(({ type, object }) => {
        const { claimRef } = object.spec;
        for (const name of replacementOf(object)?.volumes ?? []) {
          const member = this.context.caches.volumes.get("", name)?.spec.claimRef;
          if (member !== undefined) enqueue(`${member.namespace ?? ""}/${member.name ?? ""}`);
        }
        if (claimRef !== undefined) enqueue(`${claimRef.namespace ?? ""}/${claimRef.name ?? ""}`);
        else if (type !== "deleted" && object.status?.phase === "Available") pending();
      }),
      this.context.caches.classes.onChange(pending),
      this.context.caches.namespaces.onChange(pending),
      this.context.caches.nodes.onChange(({ type }) => (type === "deleted" ? all() : type === "added" && pending())),
      this.context.caches.pods.onChange(({ type, object, old }) => {
        if (type !== "deleted" && !isShutDown(object) && object.status?.phase === old?.status?.phase) return;
        for (const name of claimNamesOf(object)) enqueue(`${object.metadata.namespace ?? ""}/${name}`);
      }),
    );
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const claim = this.context.caches.claims.get(namespace, name);
    if (claim === undefined) return this.expectations.forget(key);
    if (!this.expectations.met(key)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const observed: ClaimObserved = {
      claim,
      namespace: this.context.caches.namespaces.get("", namespace),
      volumes: this.context.caches.volumes.list(),
      classes: this.context.caches.classes.list(),
      node: (one) => this.context.caches.nodes.get("", one),
      nodes: () => this.context.caches.nodes.list(),
      pods: this.usersOf(claim),
      allPods: () => this.context.caches.pods.list(),
      mountPod: this.context.caches.pods.get(namespace, mountPodName(claim.metadata.uid)),
      sibling: (one) => {
        const other = this.context.caches.claims.get(namespace, one);
        return other && { claim: other, pods: this.usersOf(other) };
      },
      isBackingUp: !this.context.caches.backups.list(namespace).every(isFinishedBackup),
      omitsImages: !isReadByAllServers(this.context.caches, REPLACEMENT_IMAGES_FORMAT),
      now: this.context.clock.now(),
    };
    const decision = decideClaim(observed);
    let written = claim;
    for (const action of [...decision.actions, ...decideMountPod(observed)])
      written = (await this.act(key, claim, action)) ?? written;
    const { event, isWaiting = false } = decision;
    const data = claim.status?.data;
    const status = decision.status && { ...(data && { data }), ...decision.status };
    const outcome = isWaiting ? { requeueAfterMs: WAITING_REQUEUE_MS } : undefined;
    if (event !== undefined) recordEvent(this.context.events, withKind(PERSISTENTVOLUMECLAIMS, claim), event);
    if (status === undefined || canonical(status) === canonical(claim.status ?? {})) return outcome;
    const api = this.context.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
    const after = await api.updateStatus({ ...withKind(PERSISTENTVOLUMECLAIMS, written), status });
    this.expectations.wrote(key, this.context.caches.claims, after);
    return outcome;
  }

  private usersOf(claim: PersistentVolumeClaim): Pod[] {
    return this.context.caches.pods.byIndex(BY_CLAIM, keyOf(claim)).filter((pod) => isUser(pod, claim));
  }

  /** Executes an action. Returns the updated claim, if any, since the status update needs its resourceVersion. */
  private async act(
    key: string,
    claim: PersistentVolumeClaim,
    action: ClaimAction,
  ): Promise<PersistentVolumeClaim | undefined> {
    const api = this.context.client.resource<PersistentVolumeClaim>(
      PERSISTENTVOLUMECLAIMS,
      claim.metadata.namespace ?? "",
    );
    const volumesApi = this.context.client.resource<PersistentVolume>(PERSISTENTVOLUMES);
    switch (action.type) {
      case "writeVolume":
      case "writeRecord": {
        const volume = withKind(PERSISTENTVOLUMES, action.volume);
        const write = action.type === "writeRecord" ? volumesApi.updateStatus(volume) : volumesApi.update(volume);
        this.expectations.wrote(key, this.context.caches.volumes, await write);
        return undefined;
      }
      case "writeClaim": {
        const written = await api.update(withKind(PERSISTENTVOLUMECLAIMS, action.claim));
        this.expectations.wrote(key, this.context.caches.claims, written);
        return written;
      }
      case "provision": {
        const { name } = action.volume.metadata;
        // The name contains the claim's UID, so AlreadyExists means that an earlier attempt succeeded.
        const created = await ignoring("AlreadyExists", volumesApi.create(action.volume));
        if (created === undefined) return undefined;
        this.expectations.wrote(key, this.context.caches.volumes, created);
        this.context.log.info("provisioned volume", { key, volume: name, path: created.spec.local?.path });
        const message = `Successfully provisioned volume ${name}`;
        this.context.events.normal(withKind(PERSISTENTVOLUMECLAIMS, claim), "ProvisioningSucceeded", message);
        return undefined;
      }
      case "create": {
        const resource: Resource = action.object.kind === "Pod" ? PODS : PERSISTENTVOLUMECLAIMS;
        const created = this.context.client
          .resource<KubeObject>(resource, claim.metadata.namespace ?? "")
          .create(action.object);
        await ignoring("AlreadyExists", created).catch((error: Error) => {
          this.context.events.warning(withKind(PERSISTENTVOLUMECLAIMS, claim), "VolumeRequestFailed", error.message);
          throw error;
        });
        return undefined;
      }
      case "deleteClaim":
        assert(controllerOf(claim)?.kind === "PersistentVolumeClaim", "only the target claim of a move is deleted");
        await ignoring(
          "NotFound",
          api.delete(claim.metadata.name, { preconditions: { uid: claim.metadata.uid ?? "" } }),
        );
        return undefined;
      case "stopPod": {
        const { name, uid = "" } = action.pod.metadata;
        const pods = this.context.client.resource<Pod>(PODS, claim.metadata.namespace ?? "");
        const grace = action.isForced ? { gracePeriodSeconds: 0 } : {};
        await ignoring("NotFound", pods.delete(name, { preconditions: { uid }, ...grace }));
        return undefined;
      }
      case "unprotect":
        await this.unprotect(key, claim);
        return undefined;
    }
  }

  /**
   * Removes the pvc-protection finalizer. Uses a live pod list, so that a stale cache cannot release a volume in use.
   */
  private async unprotect(key: string, claim: PersistentVolumeClaim): Promise<void> {
    const { namespace = "" } = claim.metadata;
    const { items } = await this.context.client.resource<Pod>(PODS, namespace).list();
    if (items.some((pod) => isUser(pod, claim))) return;
    const written = await removeFinalizers(this.context, PERSISTENTVOLUMECLAIMS, claim, [CLAIM_PROTECTION]);
    if (written !== undefined) this.expectations.wrote(key, this.context.caches.claims, written);
  }
}

class VolumeController implements ReconcilerSpec {
  readonly name = "persistentvolume";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      this.context.caches.volumes.onChange(({ key, type, object }) => {
        enqueue(key);
        if (type === "deleted" || !isKeptForUndo(object)) return;
        for (const other of this.context.caches.volumes.byIndex(KEPT_IN, object.spec.claimRef?.namespace ?? ""))
          enqueue(keyOf(other));
      }),
      this.context.caches.configMaps.onChange(({ object }) => {
        if (isSettingsConfigMap(object))
          for (const volume of this.context.caches.volumes.list()) enqueue(keyOf(volume));
      }),
      this.context.caches.claims.onChange(({ object, old }) => {
        for (const { spec } of old === undefined ? [object] : [object, old]) {
          if (spec.volumeName) enqueue(`/${spec.volumeName}`);
        }
        if (object.metadata.uid !== undefined) enqueue(`/pvc-${object.metadata.uid}`);
      }),
      this.context.caches.nodes.onChange(({ type, object }) => {
        if (type !== "deleted") return;
        for (const volume of this.context.caches.volumes.list()) {
          if (homeOf(volume) === object.metadata.name) enqueue(keyOf(volume));
        }
      }),
    );
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const volume = this.context.caches.volumes.get("", splitKey(key).name);
    if (volume === undefined) return this.expectations.forget(key);
    if (!this.expectations.met(key)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const { claimRef } = volume.spec;
    const claim =
      claimRef === undefined
        ? undefined
        : this.context.caches.claims.get(claimRef.namespace ?? "", claimRef.name ?? "");
    const node = homeOf(volume);
    const hasNodeObject = node === "" || this.context.caches.nodes.get("", node) !== undefined;
    const settings = settingsIn(this.context.caches);
    const { action, status, event, requeueAfterMs } = decideVolume({
      volume,
      claim,
      hasNode: hasNodeObject,
      namespace: this.context.caches.namespaces.get("", claimRef?.namespace ?? ""),
      retention: {
        now: this.context.clock.now(),
        cutoff: this.context.cutoff,
        revision: this.context.caches.volumes.revision,
        keepMs: settings["volumes.keep-deleted-seconds"] * 1000,
        kept: () => this.context.caches.volumes.byIndex(KEPT_IN, claimRef?.namespace ?? ""),
      },
    });
    const api = this.context.client.resource<PersistentVolume>(PERSISTENTVOLUMES);
    if (event !== undefined) recordEvent(this.context.events, withKind(PERSISTENTVOLUMES, volume), event);
    let present = volume;
    if (status !== undefined && !hasStatus(volume, status)) {
      // An external provisioner deletes the data of a Released volume without a check of its own.
      if (status.phase === "Released" && (await this.isClaimed(volume)))
        return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
      const lastPhaseTransitionTime = formatTime(this.context.clock.now());
      const next = { ...status, lastPhaseTransitionTime };
      present = await api.updateStatus({ ...withKind(PERSISTENTVOLUMES, volume), status: next });
      this.expectations.wrote(key, this.context.caches.volumes, present);
    }
    if (action !== undefined) await this.act(key, present, action);
    return requeueAfterMs === undefined ? undefined : { requeueAfterMs };
  }

  private async act(key: string, volume: PersistentVolume, action: VolumeAction): Promise<void> {
    const api = this.context.client.resource<PersistentVolume>(PERSISTENTVOLUMES);
    const { name, uid = "", resourceVersion = "" } = volume.metadata;
    switch (action.type) {
      case "keep":
      case "write": {
        if (action.type === "keep" && (await this.isClaimed(volume))) return;
        // The update of the status may have changed the resourceVersion.
        const next = { ...action.volume, metadata: { ...action.volume.metadata, resourceVersion } };
        this.expectations.wrote(key, this.context.caches.volumes, await api.update(withKind(PERSISTENTVOLUMES, next)));
        return;
      }
      case "writeRecord": {
        const written = await api.updateStatus(withKind(PERSISTENTVOLUMES, action.volume));
        return this.expectations.wrote(key, this.context.caches.volumes, written);
      }
      case "delete":
        if (await this.isClaimed(volume)) return;
        assert(volume.status?.phase === "Released", "only a released volume is deleted");
        assert(volume.spec.persistentVolumeReclaimPolicy === "Delete", "only the policy Delete deletes a volume");
        // Use a resourceVersion precondition, in case the reclaim policy has just been changed to Retain.
        await ignoring("NotFound", api.delete(name, { preconditions: { uid, resourceVersion } }));
        this.context.log.info("deleted released volume", { volume: name, path: volume.spec.local?.path });
        return;
      case "release": {
        if (await this.isClaimed(volume)) return;
        const written = await removeFinalizers(this.context, PERSISTENTVOLUMES, volume, action.finalizers);
        if (written !== undefined) this.expectations.wrote(key, this.context.caches.volumes, written);
      }
    }
  }

  /** Checks with a live read whether the volume is still claimed, since the cache may be stale. */
  private async isClaimed({ metadata, spec: { claimRef } }: PersistentVolume): Promise<boolean> {
    if (claimRef?.uid === undefined) return false;
    const api = this.context.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, claimRef.namespace ?? "");
    const live = await ignoring("NotFound", api.get(claimRef.name ?? ""));
    if (live === undefined || live.metadata.uid !== claimRef.uid) return false;
    return !live.spec.volumeName || live.spec.volumeName === metadata.name;
  }
}

/** Removes finalizers. Returns undefined if the object no longer exists. */
async function removeFinalizers<T extends KubeObject>(
  { client }: ControllerContext,
  resource: Resource<T>,
  { metadata }: T,
  finalizers: readonly string[],
): Promise<T | undefined> {
  const { name, namespace, uid, resourceVersion } = metadata;
  const left = (metadata.finalizers ?? []).filter((one) => !finalizers.includes(one));
  const body = { metadata: { uid, resourceVersion, finalizers: left } };
  return ignoring("NotFound", client.resource<T>(resource, namespace).patch(name, { type: "merge", body }));
}

/** Whether a pod uses the claim. A pod in foreground deletion waits for the claims that it owns, so those are released. */
function isUser(pod: Pod, claim: PersistentVolumeClaim): boolean {
  if (!pod.spec.nodeName || !claimNamesOf(pod).includes(claim.metadata.name)) return false;
  return !isShutDown(pod) || controllerOf(claim)?.uid !== pod.metadata.uid;
}

/** Whether the volume has this phase, reason and message. */
function hasStatus(
  { status }: PersistentVolume,
  { phase, reason, message }: PersistentVolume["status"] & object,
): boolean {
  return status?.phase === phase && status?.reason === reason && status?.message === message;
}
