import { errorFrom, sleep } from "@trireme/base";
import type { ApiObject, ResourceClient } from "@trireme/client";
import type { Logger } from "@trireme/telemetry";

/**
 * Retry delay. Kept short because no NodePort is forwarded until the first list succeeds. Frequent retries are cheap,
 * since each cluster has only one balancer.
 */
const RETRY_MS = 250;

/**
 * Lists and watches one resource until `signal` aborts, calling `onChange` with all objects after each change. The
 * cached objects are retained while no server is ready.
 */
export async function mirror<T extends ApiObject>(
  client: ResourceClient<T>,
  name: string,
  onChange: (objects: readonly T[]) => void,
  options: {
    readonly isApiReady: () => Promise<boolean>;
    readonly fieldSelector?: string;
    readonly log: Logger;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const { isApiReady, log, ...request } = options;
  const { signal } = request;
  let logged = false;
  while (!signal.aborted) {
    if (!(await isApiReady())) {
      await sleep(RETRY_MS);
      continue;
    }
    try {
      const list = await client.list(request);
      const objects = new Map(list.items.map((object) => [keyOf(object), object]));
      onChange([...objects.values()]);
      logged = false;
      let resourceVersion = list.resourceVersion;
      while (!signal.aborted) {
        await client.watch({ ...request, resourceVersion }, ({ type, object }) => {
          resourceVersion = object.metadata.resourceVersion ?? resourceVersion;
          if (type === "BOOKMARK") return;
          if (type === "DELETED") objects.delete(keyOf(object));
          else objects.set(keyOf(object), object);
          onChange([...objects.values()]);
        });
      }
    } catch (thrown) {
      const error = errorFrom(thrown);
      if (error.code === "Cancelled" || signal.aborted) return;
      // Log each outage once: until the first server is ready, several attempts per second fail.
      if (!logged) log.info("failed to list or watch", { resource: name, err: error });
      logged = error.code !== "Expired" && error.code !== "Gone";
      await sleep(RETRY_MS);
    }
  }
}

function keyOf(object: ApiObject): string {
  return `${object.metadata.namespace ?? ""}/${object.metadata.name ?? ""}`;
}
