import { type Clock, type TriremeError, errorFrom } from "@trireme/base";
import { type KubeObject, PODS, type Pod, type Resource, conflict, notFound } from "@trireme/api";
import type { StoreClient } from "@trireme/store-client";
import { fenceCompare, fencedError, keyOfFence } from "./fence.ts";
import type { Caller } from "../request/request.ts";
import { encodeObject } from "../storage/codec.ts";
import { keyOfObject } from "../storage/keys.ts";
import type { StoredObject } from "../request/stored-object.ts";
import { rfc3339 } from "./metadata.ts";
import type { Location, ObjectStore } from "./object-store.ts";

/** Maximum number of pods bound per transaction. The store allows 128 operations. */
export const BINDINGS_PER_TXN = 64;

export interface PodBinding {
  readonly namespace: string;
  readonly pod: string;
  /** UID precondition. If empty, any pod with this name matches. */
  readonly uid: string;
  readonly node: string;
}

/** The new revision of the pod, or the error. */
export type BindingOutcome = { readonly revision: number } | { readonly error: TriremeError };

export class Bindings {
  private readonly objects: ObjectStore;
  private readonly store: StoreClient;
  private readonly clock: Clock;

  constructor(objects: ObjectStore, store: StoreClient, clock: Clock) {
    this.objects = objects;
    this.store = store;
    this.clock = clock;
  }

  /** Binds one pod. Throws Conflict if the pod is bound, terminating or has a different uid. */
  async bind(caller: Caller, binding: PodBinding, dryRun = false): Promise<KubeObject> {
    const at = locationOf(binding);
    const outcome = await this.objects.write(at, { fence: caller.fence, dryRun, bySystem: true }, (current) => ({
      next: bindPod(current, binding, this.clock.now()),
    }));
    return outcome.after!.object;
  }

  /** Binds pods in batches of one transaction each. If a batch fails, its pods are bound one by one. */
  async bindAll(caller: Caller, bindings: readonly PodBinding[]): Promise<BindingOutcome[]> {
    const outcomes: BindingOutcome[] = [];
    for (let i = 0; i < bindings.length; i += BINDINGS_PER_TXN) {
      const batch = bindings.slice(i, i + BINDINGS_PER_TXN);
      const revision = await this.tryTogether(caller, batch);
      if (revision === undefined) outcomes.push(...(await this.oneByOne(caller, batch)));
      else outcomes.push(...batch.map(() => ({ revision })));
    }
    return outcomes;
  }

  /** Returns the revision of the transaction, or undefined if it failed. Throws Fenced. */
  private async tryTogether(caller: Caller, batch: readonly PodBinding[]): Promise<number | undefined> {
    const states: { key: string; revision: number; next: KubeObject; value: Uint8Array }[] = [];
    try {
      for (const binding of batch) {
        const current = this.objects.cached(locationOf(binding));
        const next = bindPod(current, binding, this.clock.now());
        const key = keyOfObject(PODS, binding.namespace, binding.pod);
        states.push({ key, revision: current!.revision, next, value: encodeObject(next) });
      }
    } catch (thrown) {
      // The cache may be stale. Binding pods one by one reads them from the store.
      if (["Conflict", "NotFound"].includes(errorFrom(thrown).code)) return undefined;
      throw thrown;
    }
    // A transaction may write a key only once.
    if (new Set(states.map((one) => one.key)).size < states.length) return undefined;
    const { fence } = caller;
    const result = await this.store.txn({
      compare: [
        ...(fence === undefined ? [] : [fenceCompare(fence)]),
        ...states.map(({ key, revision }) => ({ key, target: "mod", result: "=", value: revision }) as const),
      ],
      success: states.map(({ key, value }) => ({ put: { key, value } })),
      failure: fence === undefined ? [] : [{ range: { key: keyOfFence(fence) } }],
    });
    if (result.succeeded) {
      for (const { key, value, next } of states) this.objects.wrote(key, value, result.revision, next);
      return result.revision;
    }
    const found = result.responses[0];
    if (fence !== undefined && found !== undefined && "range" in found) {
      const present = found.range.kvs[0]?.modRevision ?? 0;
      if (present !== fence.revision) throw fencedError(fence, present);
    }
    return undefined;
  }

  private async oneByOne(caller: Caller, batch: readonly PodBinding[]): Promise<BindingOutcome[]> {
    const outcomes: BindingOutcome[] = [];
    for (const binding of batch) {
      try {
        const object = await this.bind(caller, binding);
        outcomes.push({ revision: Number(object.metadata.resourceVersion) });
      } catch (thrown) {
        const error = errorFrom(thrown);
        if (error.code === "Fenced") throw error;
        outcomes.push({ error });
      }
    }
    return outcomes;
  }
}

function locationOf(binding: PodBinding): Location {
  return { resource: PODS as Resource, namespace: binding.namespace, name: binding.pod };
}

function bindPod(current: StoredObject | undefined, binding: PodBinding, nowMs: number): KubeObject {
  const resource = PODS as Resource;
  if (current === undefined) throw notFound(resource, binding.pod);
  const pod = current.object as Pod;
  if (binding.uid !== "" && binding.uid !== pod.metadata.uid) {
    const reason = `Precondition failed: UID in precondition: ${binding.uid}, UID in object meta: ${pod.metadata.uid}`;
    throw conflict(resource, binding.pod, reason);
  }
  if (pod.metadata.deletionTimestamp !== undefined) {
    throw conflict(resource, binding.pod, `pod ${binding.pod} is being deleted, cannot be assigned to a host`);
  }
  const { nodeName } = pod.spec ?? {};
  if (nodeName !== undefined && nodeName !== "") {
    throw conflict(resource, binding.pod, `pod ${binding.pod} is already assigned to node "${nodeName}"`);
  }
  if ((pod.spec.schedulingGates ?? []).length > 0) {
    throw conflict(resource, binding.pod, `pod ${binding.pod} has non-empty .spec.schedulingGates`);
  }
  const { nominatedNodeName: _, ...status } = pod.status ?? {};
  const others = (pod.status?.conditions ?? []).filter((one) => one.type !== "PodScheduled");
  const scheduled = { type: "PodScheduled", status: "True", lastTransitionTime: rfc3339(nowMs) };
  return {
    ...pod,
    spec: { ...pod.spec, nodeName: binding.node },
    status: { ...status, conditions: [...others, scheduled] },
  } as KubeObject;
}
