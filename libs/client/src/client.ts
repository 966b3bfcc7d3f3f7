import { Semaphore, TriremeError, parseJson } from "@trireme/base";
import { CreateBatcher } from "./create-batcher.ts";
import { collectionPath, objectPath, queryString } from "./paths.ts";
import { errorFromResponse } from "./status-error.ts";
import { Transport, type TransportOptions } from "./transport.ts";
import type {
  ApiClient,
  ApiList,
  ApiObject,
  DeleteOptions,
  ListOptions,
  PatchOptions,
  PatchType,
  RawOptions,
  RawResponse,
  ResourceClient,
  ResourceRef,
  ServerSwitch,
  StreamingClient,
  WatchEvent,
  WatchOptions,
} from "./types.ts";
import { runWatch, streamBody } from "./watch.ts";

export type ClientOptions = TransportOptions & {
  /** `host:port` of every apiserver, the preferred one first. */
  readonly servers: readonly string[];
  readonly userAgent: string;
  /** Further headers of each request. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Bearer token. */
  readonly token?: string | undefined;
  /** Returns the fencing token for writes, `<election>=<revision>`, or undefined if not leading. */
  readonly fence?: () => string | undefined;
  /** Combines concurrent creates into one request. Only for the identities of components. */
  readonly batches?: true;
  /** Maximum writes in flight; each object of a batch counts. Further writes wait, so callers must bound them. */
  readonly maxWrites?: number;
};

const PATCH_TYPES: Readonly<Record<PatchType, string>> = {
  merge: "application/merge-patch+json",
  strategic: "application/strategic-merge-patch+json",
  json: "application/json-patch+json",
  apply: "application/apply-patch+yaml",
};

const METADATA_ONLY = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io";

/** Creates a client for all apiservers of a cluster. Connects on the first request. */
export function createApiClient(options: ClientOptions): ApiClient & ServerSwitch & StreamingClient {
  const { token, maxWrites = Infinity } = options;
  const shared = { ...options, writes: new Semaphore(maxWrites) };
  const headers = { ...options.headers, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
  return clientOn(new Transport(options), shared, headers);
}

function clientOn(
  transport: Transport,
  options: Pick<ClientOptions, "userAgent" | "fence" | "batches"> & { readonly writes: Semaphore },
  extraHeaders: Readonly<Record<string, string>> = {},
): ApiClient & ServerSwitch & StreamingClient {
  function headersFor(method: string, extra: Readonly<Record<string, string>> = {}): Record<string, string | number> {
    const fence = method === "GET" ? undefined : options.fence?.();
    return {
      accept: "application/json",
      "user-agent": options.userAgent,
      ...extraHeaders,
      ...(fence === undefined ? {} : { "trireme-fence": fence }),
      ...extra,
    };
  }

  function toBody(body: unknown): Buffer | undefined {
    if (body === undefined) return undefined;
    if (body instanceof Uint8Array) return Buffer.from(body);
    return Buffer.from(typeof body === "string" ? body : JSON.stringify(body));
  }

  const batcher = options.batches && new CreateBatcher();

  async function create(path: string, object: object): Promise<unknown> {
    if (batcher === undefined) return requestJson(client, "POST", path, { body: object });
    // The term may end before the batch is sent, so the fence is read now.
    const common = headersFor("POST");
    const post = (text: string, type: string): Promise<RawResponse> => {
      const body = Buffer.from(text);
      const headers = { ...common, "content-type": type, "content-length": body.length };
      return transport.call({ method: "POST", path, headers, body });
    };
    return options.writes.run(() => batcher.create(`${path} ${common["trireme-fence"]}`, object, post));
  }

  const client: ApiClient & ServerSwitch & StreamingClient = {
    resource<T extends ApiObject>(resource: ResourceRef, namespace?: string): ResourceClient<T> {
      return createResourceClient<T>(client, transport, headersFor, create, resource, namespace);
    },
    async raw(method: string, path: string, request: RawOptions = {}): Promise<RawResponse> {
      const body = toBody(request.body);
      const headers = headersFor(method, {
        ...(body === undefined ? {} : { "content-type": "application/json", "content-length": String(body.length) }),
        ...request.headers,
      });
      const call = (): Promise<RawResponse> =>
        transport.call({ method, path, headers, body: request.chunks ?? body }, request);
      return method === "GET" ? call() : options.writes.run(call);
    },
    stream: (path) => streamBody(transport, path, headersFor("GET", { accept: "application/json, */*" })),
    upgradeOptions: () => ({
      ...transport.server(transport.currentServer).connectionOptions(),
      headers: headersFor("GET"),
    }),
    as: (user) => clientOn(transport, options, { ...extraHeaders, "impersonate-user": user }),
    metadataOnly: () => clientOn(transport, options, { ...extraHeaders, accept: METADATA_ONLY }),
    get currentServer() {
      return transport.currentServer;
    },
    setServers: (addresses) => transport.setServers(addresses),
    close: () => transport.close(),
  };
  return client;
}

/** Sends a request and parses the JSON response. Throws if the status is 400 or above. */
export async function requestJson(
  client: ApiClient,
  method: string,
  path: string,
  request?: RawOptions,
  onWarnings?: PatchOptions["onWarnings"],
): Promise<unknown> {
  const response = await client.raw(method, path, request);
  onWarnings?.([response.headers["warning"] ?? []].flat().join());
  if (response.status >= 400) throw errorFromResponse(response.status, response.body);
  try {
    return response.body.length === 0 ? undefined : parseJson(response.body.toString("utf8"));
  } catch (cause) {
    throw new TriremeError("InternalError", `${method} ${path}: the response is not JSON`, { cause });
  }
}

function createResourceClient<T extends ApiObject>(
  client: ApiClient,
  transport: Transport,
  headersFor: (method: string) => Record<string, string | number>,
  create: (path: string, object: object) => Promise<unknown>,
  resource: ResourceRef,
  namespace: string | undefined,
): ResourceClient<T> {
  /** Resolves an object's namespace and name. A client without a namespace accepts `<namespace>/<name>`. */
  function locate(name: string): { ns: string | undefined; name: string } {
    const slash = name.indexOf("/");
    if (namespace !== undefined || slash < 0) return { ns: namespace, name };
    return { ns: name.slice(0, slash), name: name.slice(slash + 1) };
  }

  function pathOf(name: string, subresource?: string): string {
    const at = locate(name);
    return objectPath(resource, at.ns, at.name, subresource);
  }

  function pathOfObject(object: T, subresource?: string): string {
    return objectPath(resource, namespace ?? object.metadata.namespace, object.metadata.name ?? "", subresource);
  }

  const json = (method: string, path: string, request?: RawOptions) => requestJson(client, method, path, request);

  return {
    get: async (name) => (await json("GET", pathOf(name))) as T,
    async list(options: ListOptions = {}): Promise<ApiList<T>> {
      const { labelSelector, fieldSelector, resourceVersion, limit, signal } = options;
      const query = queryString({
        labelSelector,
        fieldSelector,
        resourceVersion,
        limit,
        continue: options.continue,
      });
      const path = collectionPath(resource, namespace) + query;
      return toApiList((await json("GET", path, signal === undefined ? {} : { signal })) as ListBody<T>);
    },
    create: async (object) =>
      (await create(collectionPath(resource, namespace ?? object.metadata.namespace), object)) as T,
    update: async (object) => (await json("PUT", pathOfObject(object), { body: object })) as T,
    updateStatus: async (object) => (await json("PUT", pathOfObject(object, "status"), { body: object })) as T,
    async patch(name: string, options: PatchOptions): Promise<T> {
      const { body, fieldManager, force, fieldValidation } = options;
      const query = queryString({ fieldManager, force, fieldValidation, dryRun: options.dryRun ? "All" : undefined });
      const request = { body, headers: { "content-type": PATCH_TYPES[options.type] } };
      return (await requestJson(
        client,
        "PATCH",
        pathOf(name, options.subresource) + query,
        request,
        options.onWarnings,
      )) as T;
    },
    async delete(name: string, options: DeleteOptions = {}): Promise<unknown> {
      const body = { apiVersion: "v1", kind: "DeleteOptions", ...options };
      return json("DELETE", pathOf(name), { body });
    },
    subresource: (method, name, subresource, body) =>
      json(method, pathOf(name, subresource), body === undefined ? {} : { body }),
    async watch(options: WatchOptions, onEvent: (event: WatchEvent<T>) => void): Promise<void> {
      const bookmarks = options.allowBookmarks ?? true;
      const query = queryString({
        watch: true,
        resourceVersion: options.resourceVersion,
        labelSelector: options.labelSelector,
        fieldSelector: options.fieldSelector,
        allowWatchBookmarks: bookmarks ? true : undefined,
      });
      const path = collectionPath(resource, namespace) + query;
      await runWatch<T>(transport, path, headersFor("GET"), { ...options, bookmarks }, onEvent);
    },
  };
}

interface ListBody<T> {
  metadata: { resourceVersion: string; continue?: string };
  items: T[] | null;
  kind?: string;
  apiVersion?: string;
}

function toApiList<T extends ApiObject>(list: ListBody<T>): ApiList<T> {
  // The server omits kind and apiVersion from list items. Fill them in for consistency with other responses.
  const kind = list.kind?.replace(/List$/, "");
  for (const item of list.items ?? []) {
    item.kind ??= kind;
    item.apiVersion ??= list.apiVersion;
  }
  const next = list.metadata.continue;
  return {
    items: list.items ?? [],
    resourceVersion: list.metadata.resourceVersion,
    ...(next === undefined || next === "" ? {} : { continue: next }),
  };
}
