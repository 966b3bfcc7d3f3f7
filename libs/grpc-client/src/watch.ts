import { parseJson } from "@trireme/base";
import { EventType, ListRequest, type ListResponse, WatchRequest } from "@trireme/proto/trireme/api/v1/manifest";
import { isCancelled } from "./status-error.ts";
import type { Transport } from "./transport.ts";
import type { KubeObject, ListOptions, ObjectList, Resource, WatchEvent, WatchOptions } from "./types.ts";

/** The objects of a resource in one namespace, or in all if it is empty. */
export interface Collection<T extends KubeObject> {
  readonly resource: Resource<T>;
  readonly namespace: string;
}

const EVENT_TYPES: Readonly<Record<number, WatchEvent<never>["type"]>> = {
  [EventType.ADDED]: "ADDED",
  [EventType.MODIFIED]: "MODIFIED",
  [EventType.DELETED]: "DELETED",
};

export async function* pages<T extends KubeObject>(
  transport: Transport,
  collection: Collection<T>,
  options: ListOptions,
): AsyncGenerator<ObjectList<T>, void, undefined> {
  const { labelSelector = "", fieldSelector = "", resourceVersion = "", pageSize = 0 } = options;
  const what = `list ${collection.resource.resource}`;
  let continueToken = "";
  do {
    const start = continueToken === "" ? { resourceVersion } : { continueToken };
    const limit = BigInt(pageSize);
    const request = ListRequest.fromPartial({ ...collection, labelSelector, fieldSelector, limit, ...start });
    const page = await transport.unary<ListResponse>(what, "read", options, ({ manifests }, ...rest) =>
      manifests.list(request, ...rest),
    );
    yield { items: page.json.map((bytes) => parseJson(bytes.toString()) as T), resourceVersion: page.resourceVersion };
    continueToken = page.continueToken;
  } while (continueToken !== "");
}

export async function list<T extends KubeObject>(...args: Parameters<typeof pages<T>>): Promise<ObjectList<T>> {
  const all: ObjectList<T>[] = [];
  for await (const page of pages(...args)) all.push(page);
  return { items: all.flatMap(({ items }) => items), resourceVersion: all[0]!.resourceVersion };
}

export async function* watch<T extends KubeObject>(
  transport: Transport,
  collection: Collection<T>,
  options: WatchOptions,
): AsyncGenerator<WatchEvent<T>, void, undefined> {
  const { labelSelector = "", fieldSelector = "", signal } = options;
  const what = `watch ${collection.resource.resource}`;
  let resourceVersion = options.resourceVersion ?? "";
  try {
    // The server could send the existing objects too, but a call that is lost among them cannot be resumed.
    if (resourceVersion === "" || resourceVersion === "0") {
      const existing = await list(transport, collection, options);
      for (const object of existing.items) yield { type: "ADDED", object, resourceVersion: undefined };
      resourceVersion = existing.resourceVersion;
    }
    const request = () => WatchRequest.fromPartial({ ...collection, labelSelector, fieldSelector, resourceVersion });
    const messages = transport.stream(
      what,
      { signal, timeoutMs: options.timeoutMs, hasHeartbeats: true },
      ({ manifests }, ...rest) => manifests.watch(request(), ...rest),
    );
    for await (const message of messages) {
      resourceVersion = message.resourceVersion || resourceVersion;
      const type = EVENT_TYPES[message.eventType];
      if (type !== undefined) yield { type, object: parseJson(message.json.toString()) as T, resourceVersion };
    }
  } catch (thrown) {
    if (!isCancelled(thrown)) throw thrown;
  }
}
