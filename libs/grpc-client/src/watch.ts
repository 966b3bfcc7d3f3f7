import type { KubeObject, Resource } from "@trireme/api";
import { ListRequest, WatchRequest } from "@trireme/proto/trireme/api/v1/manifest";
import { parseJson, sleep } from "@trireme/base";
import { type StatusError, errorFromStatus, isUnavailable } from "./status-error.ts";
import type { CallSettings, Transport } from "./transport.ts";

/** Selectors for a list or watch. */
export interface Selection {
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
}

export interface WatchOptions extends Selection, CallSettings {
  /** Resume after this version. Default: start with an ADDED event for each existing object. */
  readonly resourceVersion?: string;
}

/** A change to a watched object. `resourceVersion` is the version to resume from. */
export interface WatchEvent<T> {
  readonly type: "ADDED" | "MODIFIED" | "DELETED";
  readonly object: T;
  readonly resourceVersion: string;
}

/** A list at one revision. */
export interface ObjectList<T> {
  readonly items: readonly T[];
  readonly resourceVersion: string;
  /** Set if the list was truncated at `limit`. */
  readonly continueToken: string | undefined;
}

export interface ListOptions extends Selection, CallSettings {
  readonly limit?: number;
  readonly continueToken?: string;
  /** Pass `"0"` to accept possibly stale data from the server's cache. Defaults to the latest version. */
  readonly resourceVersion?: string;
}

/** Delay before a disconnected watch or log is opened again. */
const REOPEN_MS = 250;

/** Waits before a disconnected stream is opened again. Returns false once the signal aborts. */
export async function waitToReopen(signal: AbortSignal | undefined): Promise<boolean> {
  return sleep(REOPEN_MS, signal).then(
    () => true,
    () => false,
  );
}

export async function list<T extends KubeObject>(
  transport: Transport,
  resource: Resource<T>,
  namespace: string,
  options: ListOptions,
): Promise<ObjectList<T>> {
  const { labelSelector, fieldSelector, resourceVersion, continueToken, limit, ...settings } = options;
  const request = ListRequest.fromPartial({
    resource,
    namespace,
    labelSelector: labelSelector ?? "",
    fieldSelector: fieldSelector ?? "",
    resourceVersion: resourceVersion ?? "",
    continueToken: continueToken ?? "",
    limit: BigInt(limit ?? 0),
  });
  const response = await transport.unary<{ json: Buffer[]; resourceVersion: string; continueToken: string }>(
    `list ${resource.resource}`,
    "read",
    settings,
    (client, metadata, callOptions, done) => client.list(request, metadata, callOptions, done),
  );
  return {
    items: response.json.map((bytes) => parseJson(bytes.toString()) as T),
    resourceVersion: response.resourceVersion,
    continueToken: response.continueToken === "" ? undefined : response.continueToken,
  };
}

/**
 * Yields watch events for a resource. After a disconnect it resumes after the last event, on another server if
 * necessary. Throws `Expired` if events were compacted meanwhile: list again. Ends when the signal aborts; throws
 * `Timeout` at the deadline.
 */
export async function* watch<T extends KubeObject>(
  transport: Transport,
  resource: Resource<T>,
  namespace: string,
  options: WatchOptions,
): AsyncGenerator<WatchEvent<T>, void, undefined> {
  const { signal, timeoutMs } = options;
  const what = `watch ${resource.resource}`;
  const deadline = timeoutMs === undefined ? undefined : Date.now() + timeoutMs;
  const settings = (): CallSettings => ({
    ...(signal === undefined ? {} : { signal }),
    ...(deadline === undefined ? {} : { timeoutMs: Math.max(1, deadline - Date.now()) }),
  });
  const { labelSelector, fieldSelector } = options;
  const selection = { labelSelector: labelSelector ?? "", fieldSelector: fieldSelector ?? "" };
  let version = options.resourceVersion;
  if (version === undefined) {
    const current = await list(transport, resource, namespace, {
      ...selection,
      ...(signal === undefined ? {} : { signal }),
    });
    for (const object of current.items) {
      yield { type: "ADDED", object, resourceVersion: object.metadata.resourceVersion ?? "" };
    }
    version = current.resourceVersion;
  }
  for (;;) {
    const request = WatchRequest.fromPartial({
      resource,
      namespace,
      ...selection,
      resourceVersion: version,
      // Bookmarks keep the resume point current even when no watched object changes.
      allowBookmarks: true,
    });
    const messages = transport.stream(what, settings(), (client, metadata, callOptions) =>
      client.watch(request, metadata, callOptions),
    );
    try {
      for await (const { type, json } of messages) {
        const object = parseJson(json.toString()) as T;
        if (type === "ERROR") throw errorFromStatus(object as object);
        version = object.metadata.resourceVersion ?? version;
        if (type !== "BOOKMARK") yield { type: type as WatchEvent<T>["type"], object, resourceVersion: version };
      }
    } catch (thrown) {
      if (signal?.aborted === true) return;
      if (!isUnavailable(thrown as StatusError)) throw thrown;
    }
    // A server that shuts down ends its watches: resume on the next one.
    if (!(await waitToReopen(signal))) return;
  }
}
