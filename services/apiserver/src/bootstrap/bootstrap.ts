import { TriremeError, backoffDelay, errorFrom, ignoring, sleep } from "@trireme/base";
import {
  CLUSTERROLEBINDINGS,
  CLUSTERROLES,
  CONFIGMAPS,
  ENDPOINTSLICES,
  type EndpointSlice,
  IS_DEFAULT_STORAGE_CLASS,
  type KubeObject,
  NAMESPACES,
  ROLEBINDINGS,
  ROLES,
  type Resource,
  SERVICES,
  STORAGECLASSES,
  type Service,
  formatIpv4,
} from "@trireme/api";
import {
  FALLBACK_LOCAL_PATH_CLASS,
  LOCAL_PATH_CLASS,
  SETTINGS_CONFIGMAP,
  describeClusterSettings,
} from "@trireme/contracts";
import { STORAGE_FORMAT, hostRecordName } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { APISERVER, PROXY_USER } from "../request/user.ts";
import { ensureApiServices } from "./api-services.ts";
import { builtInClasses } from "./classes.ts";
import { defaultPolicy } from "./default-roles.ts";
import { ensureDefaultPolicy } from "./ensure-default-policy.ts";
import { ensureServiceCidr } from "./service-addresses.ts";
import { EXTENSION_CONFIGMAP, NODE_CA_CONFIGMAP } from "../trust/authority-rotation.ts";
import { type HostRecord, JOIN_NAMESPACE, freshHosts } from "../auth/node/host-records.ts";
import { type OwnHost, recordFirstServer, updateHost } from "../trust/join/record-host.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Caller } from "../request/request.ts";
import { deepEqual } from "../registry/equality.ts";
import { parseBlock } from "../registry/allocation/ipv4.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

const SYSTEM_NAMESPACES = ["default", "kube-system", "kube-public", "kube-node-lease"];

const RETRY_BACKOFF = { baseMs: 200, maxMs: 5000 };

const CALLER: Caller = { user: APISERVER, userAgent: "trireme-apiserver" };

export interface BootstrapOptions {
  readonly pipeline: RequestPipeline;
  readonly cache: WatchCache;
  readonly reads: ConsistentReads;
  readonly serviceCidr: string;
  /** `host:port` of every server's REST API. */
  readonly apiServers: readonly string[];
  readonly self: OwnHost | undefined;
  /** The key of this server's NATS routes, for its record. */
  readonly routeKey?: string | undefined;
  /** The PEM-encoded cluster CA certificate. */
  readonly rootCa?: string;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** Creates the default objects of a cluster. Idempotent; runs on every server and retries until it succeeds. */
export async function bootstrap(options: BootstrapOptions): Promise<void> {
  for (let retries = 0; ; retries++) {
    const delay = backoffDelay(RETRY_BACKOFF, retries);
    try {
      await ensureAll(options);
      return;
    } catch (thrown) {
      if (options.signal.aborted) return;
      options.log.warn("failed to create default objects, retrying", { err: thrown, delayMs: delay });
    }
    try {
      await sleep(delay, options.signal);
    } catch (thrown) {
      options.log.debug("bootstrap stopped", { err: errorFrom(thrown) });
      return;
    }
  }
}

async function ensureAll(options: BootstrapOptions): Promise<void> {
  const { pipeline, cache, reads, serviceCidr, self } = options;
  // This also brings the cache up to date, which createOnce relies on.
  const hosts = await deleteLeftoverServers(options, await freshHosts(cache, reads));
  // Independent objects are created in parallel, so that the store can batch the writes.
  await Promise.all(
    SYSTEM_NAMESPACES.map((name) => createOnce(options, NAMESPACES as Resource, undefined, { metadata: { name } })),
  );
  // Create the host record early, since machines may join immediately. Only the first server creates its own record;
  // all other records are created on join.
  if (!hosts.some((host) => host.role === "server")) {
    await ensureEndpoints(options);
    if (self !== undefined) await recordFirstServer(pipeline, self.record, Date.now());
  }
  const own = hosts.find((host) => host.name === self?.record.name && host.hostId === self.record.hostId);
  const isOnlyServer = own !== undefined && hosts.every((host) => host.role !== "server" || host === own);
  if (isOnlyServer && self !== undefined && own.address !== self.record.address) {
    await ensureEndpoints(options);
    await updateHost(pipeline, own.name, { address: self.record.address });
  }
  const recorded = (await freshHosts(cache, reads)).find(({ hostId }) => hostId === self?.record.hostId);
  const { routeKey = recorded?.routeKey } = options;
  if (recorded !== undefined && (recorded.storageFormat !== STORAGE_FORMAT || recorded.routeKey !== routeKey)) {
    await updateHost(pipeline, recorded.name, { storageFormat: String(STORAGE_FORMAT), ...(routeKey && { routeKey }) });
  }
  if (self !== undefined) {
    const object = { metadata: { name: NODE_CA_CONFIGMAP }, data: { "ca.crt": self.nodeCa } };
    await createOnce(options, CONFIGMAPS as Resource, "kube-public", object);
  }
  if (options.rootCa !== undefined) {
    const object = extensionAuthentication(options.rootCa);
    await createOnce(options, CONFIGMAPS as Resource, "kube-system", object);
  }
  // Create the classes before the default roles, so that they exist before clients can create pods.
  await Promise.all(builtInClasses(cache).map(([resource, one]) => createOnce(options, resource, undefined, one)));
  await ensureDefaultPolicy(pipeline, CALLER);
  await createOnce(options, SERVICES as Resource, "default", kubernetesService(serviceCidr));
  await ensureServiceCidr(pipeline, cache, CALLER, serviceCidr, Date.now());
  await ensureApiServices(pipeline, cache, CALLER);
  await ensureSettings(options);
}

export type DefaultsOptions = Pick<BootstrapOptions, "pipeline" | "cache" | "serviceCidr">;

/** Returns the built-in classes, the default roles and bindings, and the Service `kubernetes`. */
export function defaultObjects({ cache, serviceCidr }: DefaultsOptions): (readonly [Resource, KubeObject])[] {
  const { clusterRoles, clusterRoleBindings, roles, roleBindings } = defaultPolicy();
  const of = (resource: object, objects: readonly KubeObject[]) =>
    objects.map((object) => [resource as Resource, object] as const);
  return [
    ...builtInClasses(cache),
    ...of(CLUSTERROLES, clusterRoles),
    ...of(CLUSTERROLEBINDINGS, clusterRoleBindings),
    ...of(ROLES, roles),
    ...of(ROLEBINDINGS, roleBindings),
    ...of(SERVICES, [kubernetesService(serviceCidr)]),
  ];
}

/**
 * Returns the remaining records. A restore drops the server list and the records of the store's members, but not the
 * record of a server that was admitted and never became one. That record would make this server a removed one.
 */
async function deleteLeftoverServers(options: BootstrapOptions, hosts: HostRecord[]): Promise<HostRecord[]> {
  const { apiServers, cache, log, pipeline, self } = options;
  const hasServerList = cache.of(ENDPOINTSLICES).get("default/kubernetes") !== undefined;
  if (hasServerList || self === undefined || apiServers.length > 1) return hosts;
  if (hosts.some(({ name }) => name === self.record.name)) return hosts;
  for (const { name } of hosts.filter(({ role }) => role === "server")) {
    const target = { resource: CONFIGMAPS as Resource, namespace: JOIN_NAMESPACE, name: hostRecordName(name) };
    await pipeline.delete(CALLER, target, {});
    log.info("deleted the record of a server that is not a member", { server: name });
  }
  return hosts.filter(({ role }) => role !== "server");
}

/** Returns the ConfigMap from which extension API servers read the CAs and client names to trust. */
function extensionAuthentication(ca: string): KubeObject {
  const data = {
    "client-ca-file": ca,
    "requestheader-client-ca-file": ca,
    "requestheader-allowed-names": JSON.stringify([PROXY_USER]),
    "requestheader-username-headers": '["X-Remote-User"]',
    "requestheader-uid-headers": '["X-Remote-Uid"]',
    "requestheader-group-headers": '["X-Remote-Group"]',
    "requestheader-extra-headers-prefix": '["X-Remote-Extra-"]',
  };
  return { metadata: { name: EXTENSION_CONFIGMAP }, data } as KubeObject;
}

/** Ensures that the cluster settings ConfigMap exists and that its description annotation is up to date. */
async function ensureSettings(options: BootstrapOptions): Promise<void> {
  const { pipeline } = options;
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const resource = CONFIGMAPS as Resource;
  const annotations = { "kubernetes.io/description": describeClusterSettings() };
  await createOnce(options, resource, namespace, { metadata: { name, annotations } });
  const { metadata } = (await pipeline.get(CALLER, { resource, namespace, name })).object;
  if (deepEqual({ ...metadata.annotations, ...annotations }, metadata.annotations)) return;
  await pipeline.patch(CALLER, { resource, namespace, name }, { type: "merge", body: { metadata: { annotations } } });
}

export async function createOnce(
  { pipeline, cache }: DefaultsOptions,
  resource: Resource,
  namespace: string | undefined,
  object: KubeObject,
): Promise<void> {
  const name = object.metadata.name!;
  if (cache.of(resource).get(namespace === undefined ? name : `${namespace}/${name}`) !== undefined) return;
  if (resource === STORAGECLASSES && name === LOCAL_PATH_CLASS) await demoteFallback(pipeline, cache);
  // Another server may have created it concurrently.
  await ignoring("AlreadyExists", pipeline.create(CALLER, { resource, namespace }, object, {}));
}

/** `local-path` takes over as the default. A crash before its creation leaves none, so it is created as the default. */
async function demoteFallback(pipeline: RequestPipeline, cache: WatchCache): Promise<void> {
  if (cache.of(STORAGECLASSES).get(FALLBACK_LOCAL_PATH_CLASS) === undefined) return;
  const target = { resource: STORAGECLASSES as Resource, name: FALLBACK_LOCAL_PATH_CLASS };
  const body = { metadata: { annotations: { [IS_DEFAULT_STORAGE_CLASS]: null } } };
  await ignoring("NotFound", pipeline.patch(CALLER, target, { type: "merge", body }));
}

function kubernetesService(serviceCidr: string): Service {
  const first = formatIpv4(parseBlock(serviceCidr).first + 1);
  return {
    metadata: { name: "kubernetes", namespace: "default", labels: { component: "apiserver", provider: "kubernetes" } },
    spec: {
      type: "ClusterIP",
      clusterIP: first,
      ports: [{ name: "https", port: 443, protocol: "TCP", targetPort: 6443 }],
    },
  } as Service;
}

async function ensureEndpoints(options: BootstrapOptions): Promise<void> {
  const { pipeline, apiServers } = options;
  const resource = ENDPOINTSLICES as Resource;
  const wanted = kubernetesEndpoints(apiServers);
  const target = { resource, namespace: "default", name: "kubernetes" };
  await createOnce(options, resource, "default", wanted);
  const present = (await pipeline.get(CALLER, target)).object as EndpointSlice;
  if (deepEqual(addressesOf(present), addressesOf(wanted)) && deepEqual(present.ports, wanted.ports)) return;
  const { endpoints, ports } = wanted;
  await pipeline.patch(CALLER, target, { type: "merge", body: { endpoints, ports } });
}

function addressesOf(slice: EndpointSlice): string[] {
  return (slice.endpoints ?? []).flatMap((one) => one.addresses ?? []).toSorted();
}

function kubernetesEndpoints(apiServers: readonly string[]): EndpointSlice {
  const hosts = apiServers.map((one) => one.slice(0, one.lastIndexOf(":")));
  const port = Number(apiServers[0]?.slice(apiServers[0].lastIndexOf(":") + 1));
  if (!Number.isInteger(port)) throw new TriremeError("BadRequest", "no api server addresses are configured");
  return {
    metadata: { name: "kubernetes", namespace: "default", labels: { "kubernetes.io/service-name": "kubernetes" } },
    addressType: "IPv4",
    endpoints: [...new Set(hosts)].map((host) => ({ addresses: [host], conditions: { ready: true } })),
    ports: [{ name: "https", port, protocol: "TCP" }],
  } as EndpointSlice;
}
