/** Follows objects that a controller acts on. */
import { type NodeRecovery, type ProjectRestore, isConditionTrue } from "@trireme/api";
import { errorFrom, ignoring, sleep } from "@trireme/base";
import { type ResourceApi, problemError } from "./port.ts";

export const POLL_MS = 500;
/** How long the controller may take to accept a request. */
export const ACCEPT_TIMEOUT_MS = 60_000;
/** Consecutive failed reads before a wait is abandoned. Enough to outlast the restart of a server. */
const MAX_FAILURES = 120;

/** Returns undefined if the object was deleted. */
export async function reread<T extends { metadata: { name: string; uid?: string } }>(
  api: ResourceApi<T>,
  { metadata: { name, uid } }: T,
): Promise<T | undefined> {
  for (let failures = 0; ; await sleep(POLL_MS)) {
    try {
      const live = await ignoring("NotFound", api.get(name));
      return live?.metadata.uid === uid ? live : undefined;
    } catch (thrown) {
      const { code, retryable } = errorFrom(thrown);
      if (!(retryable || code === "BadGateway" || code === "Unknown") || ++failures > MAX_FAILURES) throw thrown;
    }
  }
}

export const notAccepted = (): Error =>
  problemError("not-ready", "the cluster has not accepted the request, so it was withdrawn", {
    fix: "see `tri status`, and finish any upgrade",
  });

/** Returns a request once it has finished, and calls `onProgress` for each new message before. */
export async function awaitFinished<T extends ProjectRestore | NodeRecovery>(
  api: ResourceApi<T>,
  request: T,
  onProgress: (live: T) => void,
): Promise<T> {
  const acceptBy = performance.now() + ACCEPT_TIMEOUT_MS;
  for (let last: string | undefined; ; await sleep(POLL_MS)) {
    const live = await reread(api, request);
    if (live === undefined) throw problemError("conflict", "the request was deleted, and its outcome is unknown");
    if (isConditionTrue(live.status, "Finished")) return live;
    if (live.status?.message !== last) onProgress(live);
    last = live.status?.message;
    if (live.status?.phase !== undefined || performance.now() < acceptBy) continue;
    await api.delete(request.metadata.name);
    throw notAccepted();
  }
}

/** Returns a name for a new request. */
export const requestName = (prefix: string): string => `${prefix}-${crypto.randomUUID().slice(0, 8)}`;
