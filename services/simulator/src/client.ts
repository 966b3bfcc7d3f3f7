import { EVENTS, type Event, LEASES, PODS, resourceFor } from "@trireme/api";
import type { MemoryApi, MemoryRequest } from "@trireme/apiserver";
import { TriremeError, parseJson, sleepOn } from "@trireme/base";
import { eventSubject } from "@trireme/bus";
import type { ApiClient, ApiObject, ResourceClient, ResourceRef, WatchEvent } from "@trireme/client";
import { ELECTION_NAMESPACE, type LeaseObject, type LeasePort } from "@trireme/controller";
import { IMAGE_API_PATH } from "@trireme/contracts";
import type { PodModel } from "./agents.ts";
import type { Network } from "./network.ts";
import type { VirtualProcess } from "./virtual-time.ts";

/** Connects a simulated process to the API. */
export interface Connection extends Pick<MemoryRequest, "user" | "as"> {
  readonly api: Pick<MemoryApi, "call" | "objects" | "watch">;
  readonly network: Network;
  readonly process: VirtualProcess;
  readonly fence?: () => string | undefined;
  readonly model?: PodModel;
  /** Receives new Events. They are not stored, since no component reads them. */
  readonly onEvent?: ((event: Event) => void) | undefined;
}

const VERBS = { GET: "get", POST: "create", PUT: "update" } as const;
const POD_PATH = /^\/api\/v1\/namespaces\/([^/]+)\/pods\/(?:https?:)?([^/:]+)(?::(\d+))?\/(log|proxy)/;

/** Creates a client for the built-in resources. Discovery reports no others. */
export function createVirtualClient(connection: Connection): ApiClient {
  const client: ApiClient = {
    resource: (resource, namespace) => resourceClient(connection, resource, namespace),
    async raw(method, path) {
      const result = await sendRaw(connection, method, path);
      return { status: result === undefined ? 404 : 200, headers: {}, body: Buffer.from(JSON.stringify(result ?? {})) };
    },
    as: (user) => createVirtualClient({ ...connection, as: user }),
    metadataOnly: () => client,
    currentServer: "simulation",
    close() {},
  };
  return client;
}

/** Serves discovery, and the probes of a release. Pods have no logs, and no image is pushed. */
async function sendRaw(connection: Connection, method: string, path: string): Promise<unknown> {
  if (path === "/apis") return { items: [] };
  if (path.startsWith(`${IMAGE_API_PATH}/list`)) return { images: [] };
  const [, namespace, name, port, subresource] = POD_PATH.exec(path) ?? [];
  if (name === undefined) throw new TriremeError("NotFound", `${method} ${path} is not simulated`);
  await sleepOn(connection.process, 1);
  const pod = connection.api
    .objects(PODS)
    .find(({ metadata }) => metadata.namespace === namespace && metadata.name === name);
  return pod && subresource === "proxy" ? connection.model?.(pod, Number(port)).httpStatus : undefined;
}

/** The latest renewal of each stored Lease. Renewals bypass the API, because they would dominate the run time. */
const renewals = new WeakMap<object, LeaseObject>();

export function createVirtualLeases(connection: Connection): LeasePort {
  const leases = resourceClient<LeaseObject>(connection, LEASES, ELECTION_NAMESPACE);
  const find = (name: string) => connection.api.objects(LEASES).find(({ metadata }) => metadata.name === name);
  return {
    create: (lease) => leases.create(lease),
    async get(name) {
      const stored = find(name);
      return stored && (renewals.get(stored) ?? (stored as LeaseObject));
    },
    async update(lease) {
      const stored = find(lease.metadata.name)!;
      const isCurrent = stored.metadata.resourceVersion === lease.metadata.resourceVersion;
      if (!isCurrent || stored.spec.holderIdentity !== lease.spec.holderIdentity) return leases.update(lease);
      renewals.set(stored, lease);
      return lease;
    },
  };
}

type Call = Omit<MemoryRequest, "user" | "as" | "fence">;

async function send<R>({ api, network, process, user, as, fence, onEvent }: Connection, call: Call): Promise<R> {
  if (call.resource === EVENTS && call.verb !== "list") {
    if (call.verb === "create") onEvent?.(call.body as Event);
    return call.body as R;
  }
  const isRead = call.verb === "get" || call.verb === "list";
  // As on the wire, the body is copied and loses its undefined fields.
  const request: MemoryRequest = isRead
    ? { ...call, user, as }
    : { ...call, user, as, fence: fence?.(), body: parseJson(JSON.stringify(call.body)) };
  try {
    return (await network.request(process, request, () => api.call(request))) as R;
  } finally {
    await sleepOn(process, 1);
  }
}

function resourceClient<T extends ApiObject>(
  connection: Connection,
  ref: ResourceRef,
  scope?: string,
): ResourceClient<T> {
  const resource = resourceFor(ref.group, ref.version, ref.resource);
  if (resource === undefined) throw new TriremeError("NotFound", `${ref.resource}.${ref.group} is not simulated`);
  const at = (namespace?: string) => ({ resource, namespace: resource.namespaced ? (scope ?? namespace) : undefined });
  const update = (body: T, subresource?: string): Promise<T> =>
    send(connection, { ...at(body.metadata.namespace), verb: "update", name: body.metadata.name, subresource, body });
  return {
    get: (name) => send(connection, { ...at(), verb: "get", name }),
    list: (body = {}) => send(connection, { ...at(), verb: "list", body }),
    create: (body) => send(connection, { ...at(body.metadata.namespace), verb: "create", body }),
    update: (body) => update(body),
    updateStatus: (body) => update(body, "status"),
    patch: (name, body) => send(connection, { ...at(), verb: "patch", name, subresource: body.subresource, body }),
    delete: (name, body = {}) => send(connection, { ...at(), verb: "delete", name, body }),
    subresource: (method, name, subresource, body) =>
      send(connection, { ...at(), verb: VERBS[method], name, subresource, body }),
    async watch(options, onEvent) {
      const { api, network, process, user } = connection;
      const session = await api.watch({ ...at(), user, verb: "list", body: options });
      const subject = eventSubject(resource);
      try {
        for (let items = await session.next(); items !== undefined; items = await session.next()) {
          if (!process.isAlive) session.close();
          await sleepOn(process, network.watchDelay(process, subject));
          for (const item of items) {
            if (options.signal?.aborted === true) return;
            if (item.type === "ERROR") throw item.error;
            const object = "state" in item ? item.state.object : { metadata: { resourceVersion: `${item.revision}` } };
            onEvent({ type: item.type, object } as WatchEvent<T>);
          }
        }
      } finally {
        session.close();
      }
    },
  };
}
