import type { KubeObject } from "@trireme/api";
import { type ErrorCode, errorFrom, reasonOf, sleep } from "@trireme/base";
import type { ApiClient, ListOptions, ResourceClient } from "@trireme/client";
import { cliError } from "../../shared/errors/problem.ts";
import { type Target, clientFor, nameOf } from "./resolve.ts";

const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  "ServiceUnavailable",
  "BadGateway",
  "Timeout",
  "TooManyRequests",
  "Expired",
  "Gone",
]);
export const RETRY_MS = 1000;
/** Maximum consecutive failures before a stream is abandoned. Enough to outlast a server restart. */
export const MAX_FAILURES = 60;

export function isTransient(thrown: unknown): boolean {
  return TRANSIENT.has(errorFrom(thrown).code) && reasonOf(thrown) !== "StoreFull";
}

/** Called with the initial objects, except those that the caller has already listed, and then with each change. */
type OnChange<T> = (changed: readonly T[], deleted: readonly T[]) => void;

/** Lists and watches objects until the signal aborts. After an interruption it lists again and reports the difference. */
export async function follow<T extends KubeObject>(
  client: Pick<ResourceClient<T>, "list" | "watch">,
  options: ListOptions,
  onChange: OnChange<T>,
  listed: readonly T[] = [],
): Promise<void> {
  let known = new Map(listed.map((item) => [item.metadata.uid, item]));
  let failures = 0;
  const isAborted = (): boolean => options.signal?.aborted === true;
  while (!isAborted()) {
    try {
      const { items, resourceVersion } = await client.list(options);
      const before = known;
      known = new Map(items.map((item) => [item.metadata.uid, item]));
      onChange(
        items.filter(({ metadata }) => before.get(metadata.uid)?.metadata.resourceVersion !== metadata.resourceVersion),
        [...before.values()].filter(({ metadata }) => !known.has(metadata.uid)),
      );
      await client.watch({ ...options, resourceVersion, onOpen: () => (failures = 0) }, ({ type, object }) => {
        if (type === "DELETED") {
          known.delete(object.metadata.uid);
          onChange([], [object]);
        } else if (type !== "BOOKMARK") {
          known.set(object.metadata.uid, object);
          onChange([object], []);
        }
      });
    } catch (thrown) {
      if (!isAborted() && (!isTransient(thrown) || ++failures > MAX_FAILURES)) throw thrown;
    }
    if (!isAborted()) await sleep(RETRY_MS);
  }
}

/**
 * Watches an object until `check` returns a value. `check` receives undefined once the object is deleted. Throws
 * Timeout if the deadline aborts first.
 */
export async function waitFor<T extends KubeObject, R>(
  client: ApiClient,
  target: Target<T>,
  check: (object: T | undefined) => R | undefined,
  deadline?: AbortSignal,
): Promise<R> {
  const { name, uid } = target.object.metadata;
  const done = new AbortController();
  const signal = deadline === undefined ? done.signal : AbortSignal.any([done.signal, deadline]);
  let current: T | undefined;
  let result: R | undefined;
  await follow(clientFor(client, target), { fieldSelector: `metadata.name=${name}`, signal }, (changed, deleted) => {
    current = deleted.length > 0 ? undefined : (changed.find(({ metadata }) => metadata.uid === uid) ?? current);
    result = check(current);
    if (result !== undefined) done.abort();
  });
  if (result === undefined) throw cliError("not-ready", `timed out waiting for ${nameOf(target)}`);
  return result;
}
