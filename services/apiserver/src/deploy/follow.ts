/** Follows objects by watch, with the caller's rights. */
import type { KubeObject } from "@trireme/api";
import { type Clock, TriremeError, sleepOn, within } from "@trireme/base";
import type { Seat } from "@trireme/overload";
import type { Progress } from "@trireme/proto/trireme/api/v1/deploy";
import type { ImageParts } from "../compose/images.ts";
import type { ComposeCall } from "../compose/plan.ts";
import type { Target } from "../request/request.ts";

export interface DeployParts extends ImageParts {
  readonly clock: Clock;
}

export interface DeployCall extends ComposeCall {
  /** Takes one of the caller's seats, and returns its release. Throws TooManyRequests. */
  admit(seat: Seat, amount?: number): () => void;
  report(progress: Progress): void;
}

export interface Subscription {
  /** A collection, or one object. */
  readonly target: Target;
  /** Receives the existing objects, and then each change. */
  onEvent(object: KubeObject, isDeleted: boolean): void;
}

/** Batches the events of a rollout. */
const REST_MS = 100;
/** Grace periods and timeouts expire without an event. */
const RECHECK_MS = 1000;

/**
 * Calls `decide` once the existing objects are known, and again after changes, until it returns a value. Each watch takes
 * a seat. Throws ServiceUnavailable if a watch ends.
 */
export async function follow<T>(
  { pipeline, clock }: DeployParts,
  call: DeployCall,
  subscriptions: readonly Subscription[],
  decide: () => Promise<T | undefined> | T | undefined,
): Promise<T> {
  const finished = Promise.withResolvers<void>();
  const failed = new AbortController();
  let changed = Promise.withResolvers<void>();
  let unsynced = subscriptions.length;
  const watch = async ({ target: { name, ...target }, onEvent }: Subscription): Promise<never> => {
    void finished.promise.then(call.admit("longRunning"));
    const fieldSelector = name && `metadata.name=${name.replaceAll(/[\\,=]/g, "\\$&")}`;
    const session = await pipeline.watch(call.caller, target, { fieldSelector, sendInitialEvents: true });
    void finished.promise.then(() => session.close());
    for (let items = await session.next(); items !== undefined; items = await session.next()) {
      for (const item of items) {
        if ("state" in item) onEvent(item.state.object, item.type === "DELETED");
        else if (item.type === "BOOKMARK") unsynced--;
      }
      changed.resolve();
      await call.turn();
    }
    throw new TriremeError("ServiceUnavailable", "a watch has ended", { fix: "send the request again" });
  };
  try {
    for (const one of subscriptions) watch(one).catch((thrown: unknown) => failed.abort(thrown));
    for (;;) {
      changed = Promise.withResolvers();
      await call.turn();
      const result = unsynced === 0 ? await decide() : undefined;
      if (result !== undefined) return result;
      await Promise.all([sleepOn(clock, REST_MS), within(clock, RECHECK_MS, changed.promise)]);
      call.signal.throwIfAborted();
      failed.signal.throwIfAborted();
    }
  } finally {
    finished.resolve();
  }
}

/**
 * Passes each state of one object to `decide`, until it returns a value. It receives undefined if the object is missing,
 * and receives the latest state again as time passes.
 */
export function followObject<T extends KubeObject, R>(
  parts: DeployParts,
  call: DeployCall,
  target: Target,
  decide: (object: T | undefined) => R | undefined,
): Promise<R> {
  let latest: T | undefined;
  let result: R | undefined;
  const onEvent = (object: KubeObject, isDeleted: boolean): void => {
    latest = isDeleted ? undefined : (object as T);
    result ??= decide(latest);
  };
  return follow(parts, call, [{ target, onEvent }], () => result ?? decide(latest));
}
