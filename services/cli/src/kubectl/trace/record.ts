import { ENDPOINTSLICES, type EndpointSlice, type KubeObject, PODS, type Pod, rolloutState } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ApiClient, ResourceRef } from "@trireme/client";
import { follow } from "../objects/follow.ts";
import { type Target, nameOf, selects } from "../objects/resolve.ts";
import { PodStages, type Span } from "./spans.ts";

/** The endpoints of the last pod can follow the workload's status. */
const ENDPOINTS_GRACE_MS = 500;

export interface Trace {
  /** Undefined if the workload has not changed. */
  readonly root: Span | undefined;
  /** What the rollout still waits for. Undefined if it has finished. */
  readonly pending: string | undefined;
}

/**
 * Records the next change of a workload until it has rolled out or `deadline` aborts. Times are those at which the
 * watches deliver, so the clocks of other machines do not matter. Calls `onWatching` once no event can be missed.
 */
export async function recordRollout(
  client: ApiClient,
  target: Target,
  onWatching: () => Promise<unknown>,
  deadline?: AbortSignal,
): Promise<Trace> {
  const { namespace, uid, generation } = target.object.metadata;
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, ...(deadline ? [deadline] : [])]);
  const stages = new PodStages();
  const finished = Promise.withResolvers<void>();
  let oldPods: Set<string | undefined> | undefined;
  let startMs: number | undefined;
  let endMs: number | undefined;
  let pending: string | undefined = "it has not changed";
  const watch = <T extends KubeObject>(resource: ResourceRef, observe: (objects: readonly T[]) => void) => {
    const listed = Promise.withResolvers<void>();
    const ended = follow(client.resource<T>(resource, namespace), { signal }, (changed) => {
      observe(changed);
      listed.resolve();
    });
    return { listed: listed.promise, ended };
  };
  const watches = [
    watch(target.resource, (objects) => {
      const object = objects.find(({ metadata }) => metadata.uid === uid && metadata.generation !== generation);
      if (object === undefined || endMs !== undefined) return;
      startMs ??= Date.now();
      pending = rolloutState(target.resource.kind, object);
      if (pending !== undefined) return;
      endMs = Date.now();
      finished.resolve();
    }),
    watch<Pod>(PODS, (pods) => {
      const old = (oldPods ??= new Set(pods.map(({ metadata }) => metadata.uid)));
      for (const pod of pods)
        if (!old.has(pod.metadata.uid) && selects(target, pod)) stages.observePod(pod, Date.now());
    }),
    watch<EndpointSlice>(ENDPOINTSLICES, (slices) => slices.forEach((slice) => stages.observeSlice(slice, Date.now()))),
  ];
  const rollout = async (): Promise<void> => {
    await Promise.all(watches.map(({ listed }) => listed));
    await onWatching();
    await finished.promise;
    await sleep(ENDPOINTS_GRACE_MS);
  };
  await Promise.race([rollout(), ...watches.map(({ ended }) => ended)]).finally(() => done.abort());
  if (startMs === undefined) return { root: undefined, pending };
  const children = stages.spans(startMs);
  endMs = Math.max(endMs ?? Date.now(), ...children.map((child) => child.endMs));
  return { root: { name: nameOf(target), startMs, endMs, children }, pending };
}
