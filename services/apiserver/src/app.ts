import type { Server, Socket } from "node:net";
import { join } from "node:path";
import { ACTORS_PATH, actorsPage } from "@trireme/actor";
import {
  CONFIGMAPS,
  CUSTOMRESOURCEDEFINITIONS,
  EVENTS,
  type EndpointSlice,
  type KubeObject,
  LEASES,
  type Lease,
  RESOURCES,
  type Resource,
} from "@trireme/api";
import { type Clock, sleep, systemClock } from "@trireme/base";
import { type Bus, UsageCache } from "@trireme/bus";
import { ELECTION_NAMESPACE, clockReadingOf, electionLeaseName } from "@trireme/controller";
import { MachineWatch } from "@trireme/machine";
import { ConnectionGuard, InFlightLimits, RequestPacer } from "@trireme/overload";
import { CONNECTION_BOUNDS, ClientFilter, LiveIdentity, clientAuthoritiesOf, sharedFolderOf } from "@trireme/pki";
import type { StoreClient } from "@trireme/store-client";
import { RetentionClock } from "@trireme/system";
import {
  type Logger,
  MetricsServer,
  type Page,
  type Registry as MetricsRegistry,
  createRegistry,
} from "@trireme/telemetry";
import { AuditLog } from "./audit/audit-log.ts";
import { Authenticator } from "./auth/authenticator.ts";
import { createMetricsAuthorizer } from "./auth/metrics-authorizer.ts";
import {
  type MachinesListener,
  isServer,
  revocationReason,
  subscribeHosts,
  subscribeMachines,
} from "./auth/node/host-records.ts";
import { SigningKeyFiles } from "./auth/tokens/signing-keys.ts";
import { applyRoute } from "./apply/route.ts";
import { OffSiteGrants } from "./backups/grants.ts";
import { passwordRoute } from "./backups/passwords.ts";
import { pruneOffSite } from "./backups/off-site.ts";
import { Pruner } from "./backups/pruner.ts";
import { bootstrap } from "./bootstrap/bootstrap.ts";
import { restoreDefaults } from "./bootstrap/restore.ts";
import type { ApiserverConfig } from "./config.ts";
import { type Core, createCore } from "./core.ts";
import { GrpcServer } from "./grpc/grpc-server.ts";
import { History } from "./history/history.ts";
import { historyRoutes } from "./history/routes.ts";
import { AggregatedApis } from "./http/aggregation/aggregated-apis.ts";
import { Availability } from "./http/aggregation/availability.ts";
import { ProxyCertificate } from "./http/aggregation/proxy-certificate.ts";
import { Discovery } from "./http/discovery.ts";
import { emptyResourcesRoute } from "./http/empty-resources.ts";
import { Readiness, healthRoutes } from "./http/health.ts";
import { createPostToAgent } from "./http/images/agent-requests.ts";
import { imageRoutes } from "./http/images/image-routes.ts";
import { ProjectImages } from "./http/images/project-images.ts";
import { PushedList } from "./http/images/pushed-list.ts";
import { type ApiMetrics, createApiMetrics, createAuditMetrics, metricsRoute, renderHealth } from "./http/metrics.ts";
import { openIdRoutes } from "./http/openid-discovery.ts";
import { ResourceProxy } from "./http/proxy/resource-proxy.ts";
import { recordRoutes } from "./http/records/record-routes.ts";
import { RequestHandler } from "./http/request-handler.ts";
import { ResourceHandler } from "./http/resource-handler.ts";
import { ResourceMetrics } from "./http/resource-metrics.ts";
import { type Authorize, RouteTable } from "./http/routes.ts";
import { HttpsServer } from "./http/server.ts";
import type { RequestPipeline } from "./pipeline/pipeline.ts";
import { DeadMachines } from "./relay/dead-machines.ts";
import { DefinitionCleanup } from "./relay/definition-cleanup.ts";
import { EventExpiry } from "./relay/event-expiry.ts";
import { Relay } from "./relay/relay.ts";
import { withAppliedOnce } from "./storage/applied-once.ts";
import { withStoreErrors } from "./storage/store-errors.ts";
import { auditRoutes } from "./trust/audit-routes.ts";
import { AuthorityRotation } from "./trust/authority-rotation.ts";
import { BusAccess } from "./trust/bus-access.ts";
import { credentialRoutes } from "./trust/credential-routes.ts";
import { JoinHandler } from "./trust/join/join-handler.ts";
import { readOwnHost } from "./trust/join/record-host.ts";
import { reservedIn } from "./trust/join/reserved.ts";
import { ServerList, subscribeServers } from "./trust/join/server-list.ts";
import { RequestSigner } from "./trust/certificates/request-signer.ts";
import { type Encryption, encryptSecrets } from "./trust/sealing/encryption.ts";
import { sealingRoutes } from "./trust/sealing/sealing-handler.ts";
import { followVirtualIp, startCertificateRenewal } from "./trust/server-renewal.ts";
import { TokenKeyRotator } from "./trust/token-keys/key-rotator.ts";
import { tokenKeyPeers, tokenKeyRoutes } from "./trust/token-keys/token-key-handler.ts";
import type { ClusterStatusParts } from "./web/cluster-status.ts";
import { type WebInterface, createWebInterface } from "./web/web-interface.ts";
import { type Task, startable } from "./task.ts";

/** Delay between failing `/readyz` and closing connections. The balancer checks every 250 ms. */
const DRAIN_NOTICE_MS = 600;

/** Maximum time to drain in-flight requests at shutdown. */
const DRAIN_MS = 5000;

export interface ApiserverDeps extends Pick<ClusterStatusParts, "isNatsUp" | "knownServers"> {
  /** Whether the machines run monitors, with which this server detects their death. */
  readonly hasMonitors?: boolean;
  readonly store: StoreClient;
  /** Opens a connection to this server's member of the store, for its status. `store` may fail over to another. */
  readonly connectOwnMember?: () => Pick<StoreClient, "status" | "close">;
  /** The files of the web interface. Default: the folder `ui` beside the bundles. */
  readonly uiDir?: string;
  /** The event bus. If unset, no events are published and consumers watch the API instead. */
  readonly bus?: Bus;
  /** Called whenever the EndpointSlice that lists the servers changes. */
  readonly onServers?: (slice: EndpointSlice) => void;
  readonly log: Logger;
  readonly clock?: Clock;
  readonly metrics?: MetricsRegistry;
  /** Metrics endpoints that the apiserver serves on behalf of other local components, each on its own port. */
  readonly metricsEndpoints?: readonly MetricsEndpoint[];
  /** Sockets that already listen on the configured ports. */
  readonly sockets?: { readonly rest: Server; readonly grpc: Server };
  /** Starts `runGateway` and returns its channel. Without it, nodes cannot use a backup directory or bucket. */
  readonly startGateway?: () => Socket;
  /** Default: prunes in this process. */
  readonly pruneOffSite?: typeof pruneOffSite;
}

/** Metrics of another component, served here so that the same authorization applies. */
export interface MetricsEndpoint {
  readonly name: string;
  /** Port to listen on; 0 disables the endpoint. */
  readonly port: number;
  readonly page: Page;
  /** The component's actors, if it runs in a worker thread of this process. */
  readonly actors?: Page;
}

/** The ports that an apiserver is bound to. A port configured as 0 is assigned by the kernel. */
export interface ListeningPorts {
  readonly rest: number;
  readonly grpc: number;
  readonly metrics: number;
}

export interface Apiserver {
  readonly pipeline: RequestPipeline;
  readonly readiness: Readiness;
  /** Returns the holder of an election's Lease according to the cache, or "" if there is none. */
  holderOf(election: string): string;
  /** Returns the cached objects whose `NAMESPACE/NAME` begins with `prefix`. Reading `object` may decode it. */
  cached(resource: Resource, prefix: string): { readonly revision: number; readonly object: KubeObject }[];
  readonly clusterStatus: WebInterface["clusterStatus"];
  /** Calls `listener` with all servers and nodes, and the cluster's settings, whenever one of them changes. */
  onMachines(listener: MachinesListener): void;
  /** Starts listening. Resolves when the cache has synced and the default objects exist. */
  start(): Promise<ListeningPorts>;
  /** Fails `/readyz`, drains in-flight requests, and closes everything except the store and bus connections. */
  stop(): Promise<void>;
}

/** CRDs may exceed the size limit of the bus, and informers watch ConfigMaps and Events through the API. */
const NOT_RELAYED: readonly object[] = [CUSTOMRESOURCEDEFINITIONS, CONFIGMAPS, EVENTS];
const RELAYED = RESOURCES.filter((resource) => !NOT_RELAYED.includes(resource));

/** Dependencies shared by the apiserver's listeners and background tasks. */
interface Context {
  readonly config: ApiserverConfig;
  readonly deps: ApiserverDeps;
  readonly clock: Clock;
  readonly log: Logger;
  readonly encryption: Encryption;
  readonly tokenKeys: SigningKeyFiles;
  readonly authorities: AuthorityRotation;
  readonly busAccess: BusAccess;
  readonly certificate: ProxyCertificate;
  readonly core: Core;
  readonly grants: OffSiteGrants;
  readonly history: History;
  readonly images: ProjectImages;
  readonly retention: RetentionClock;
  readonly readiness: Readiness;
  readonly registry: MetricsRegistry;
  readonly aggregated: AggregatedApis;
  readonly availability: Availability;
}

/** Creates an apiserver. Nothing runs before `start`. */
export async function createApiserver(config: ApiserverConfig, deps: ApiserverDeps): Promise<Apiserver> {
  const { log, clock = systemClock, metrics: registry = createRegistry() } = deps;
  const encryption = encryptSecrets(config, withStoreErrors(withAppliedOnce(deps.store)), clock, log);
  const { store } = encryption;
  const tokenKeys = new SigningKeyFiles(sharedFolderOf(config.pkiDir), () => clock.now());
  const authorities = new AuthorityRotation(config.pkiDir, log);
  const core = createCore({ config, store, tokenKeys, rootCa: () => authorities.rootCa, clock, log });
  const { authorizer, cache, pipeline, reads } = core;
  const readiness = new Readiness(cache, reads, clock, log);
  const certificate = new ProxyCertificate(config.pkiDir, clock);
  const aggregated = new AggregatedApis({ cache, access: pipeline.access, connections: core.webhooks, certificate });
  const availability = new Availability({ apis: aggregated, pipeline, cache, clock, log });
  const aggregation = { aggregated, availability, certificate };
  const retention = createRetentionClock(config.historyDir, cache, clock, log);
  const { cutoff } = retention;
  const history = new History({ ...core, ...encryption, dir: config.historyDir, cutoff, registry, clock, log });
  const images = new ProjectImages({ ...core, list: new PushedList(core), post: createPostToAgent(core), clock, log });
  const grants = new OffSiteGrants({ ...core, startGateway: deps.startGateway, log });
  const busAccess = new BusAccess(config, cache, log);
  const parts = { encryption, tokenKeys, authorities, busAccess, core, grants, history, images, retention, readiness };
  const context: Context = { config, deps, clock, log, registry, ...parts, ...aggregation };
  const usage = new UsageCache(clock);
  const servers = createServers(context, usage);
  const tasks = createTasks(context, usage);
  // The watches of components are authorized only when they start, so terminate those of removed nodes.
  subscribeHosts(cache, () => pipeline.endWatches((user) => revocationReason(cache, user) !== undefined));
  if (deps.onServers !== undefined) subscribeServers(cache, reads, deps.onServers, log);
  const renewal = startable(() => startCertificateRenewal(config.pkiDir, core.credentials, clock, log));
  const stopping = new AbortController();
  return {
    pipeline,
    readiness,
    holderOf(election) {
      const lease = cache.of(LEASES).get(`${ELECTION_NAMESPACE}/${electionLeaseName(election)}`);
      return (lease?.object as Lease | undefined)?.spec.holderIdentity ?? "";
    },
    cached: (resource, prefix) => [...cache.of(resource).range(prefix)],
    clusterStatus: servers.clusterStatus,
    onMachines: (listener) => subscribeMachines(cache, listener),
    async start() {
      const ports = await servers.start();
      readiness.start();
      // Before the first request to the store, which fails while the certificates are invalid.
      await renewal.start();
      await encryption.keys.begin(stopping.signal);
      await history.start();
      await cache.start();
      const { serviceCidr, apiServers } = config;
      const own = { self: readOwnHost(config), rootCa: authorities.rootCa, routeKey: await busAccess.routeKey() };
      await bootstrap({ pipeline, cache, reads, serviceCidr, apiServers, ...own, log, signal: stopping.signal });
      authorizer.begin();
      for (const task of tasks) await task.start();
      log.info("apiserver started", { address: config.address, revision: cache.revision });
      return ports;
    },
    async stop() {
      readiness.beginShutdown();
      servers.announceStop();
      stopping.abort(new Error("the apiserver is stopping"));
      for (const task of [renewal, ...tasks]) await task.stop();
      await sleep(DRAIN_NOTICE_MS);
      pipeline.endWatches();
      await servers.stop();
      grants.stop();
      core.agents.close();
      readiness.stop();
      cache.stop();
      await history.stop();
      log.info("apiserver stopped");
    },
  };
}

/** Creates a retention clock that also observes the clocks of the other machines. */
function createRetentionClock(
  dir: string | undefined,
  cache: Core["cache"],
  clock: Clock,
  log: Logger,
): RetentionClock {
  const retention = new RetentionClock({ file: dir && `${dir}/retention-clock.json`, clock, log });
  cache.subscribe(LEASES, {
    onEvent: ({ current, previous }) =>
      retention.observe(clockReadingOf(current?.object as Lease, previous?.object as Lease) ?? clock.now()),
    onReset: () => undefined,
  });
  return retention;
}

/** Creates the HTTPS, gRPC and metrics servers. */
function createServers(context: Context, usage: UsageCache) {
  const { config, clock, log, core, readiness, registry } = context;
  const { authorizer, cache, lists, pipeline, tokens } = core;
  const tls = new LiveIdentity(
    { dir: config.pkiDir, name: "apiserver", ca: clientAuthoritiesOf(config.pkiDir) },
    (err) => log.error("failed to reload the server certificate, keeping the previous one", { err }),
  );
  const metrics = createApiMetrics(registry, cache, RESOURCES);
  const filter = new ClientFilter(tls, (name) => name === config.name || isServer(cache, name));
  subscribeHosts(cache, () => filter.recheck());
  const connections = new ConnectionGuard(CONNECTION_BOUNDS, filter);
  const authenticator = new Authenticator(tokens, metrics.certificate, connections, clock, log);
  const limits = new InFlightLimits(metrics.rejected);
  const audit = new AuditLog({
    server: config.name,
    dir: config.auditDir,
    policy: core.auditPolicy,
    cache,
    ...createAuditMetrics(registry),
    clock,
    log,
  });
  const shared = { audit, authenticator, pipeline, readiness, connections, limits, metrics, clock, log };
  const pacer = new RequestPacer();
  const proxy = new ResourceProxy(pipeline.operations, core);
  const resources = new ResourceHandler(pipeline, new ResourceMetrics(lists, usage), proxy, metrics, () => clock.now());
  const actors = actorsPage(context.deps.metricsEndpoints?.flatMap(({ actors: page }) => page ?? []));
  const { store, servers: peers } = context.encryption;
  const web = createWebInterface({
    ...context.deps,
    ...core,
    ...shared,
    config,
    store,
    peers,
    pacer,
    resources,
    actors,
    tls,
  });
  const routes = createRoutes(context, shared, tls, web);
  const handler = new RequestHandler({ ...shared, pacer, resources, routes, aggregated: context.aggregated });
  const rest = new HttpsServer(tls, connections, handler.handle.bind(handler), log);
  web.certificate.follow((host, pair) => rest.presentFor(host, pair), log);
  const grpc = new GrpcServer({ ...shared, pacer, tls, images: context.images });
  const authorize = createMetricsAuthorizer(authenticator, authorizer);
  const problems = (): readonly string[] => readiness.problems();
  const own = new Map<string, Page>([
    ["/metrics", () => metrics.render()],
    ["/metrics/slis", async () => renderHealth(readiness.problems())],
    [ACTORS_PATH, actors],
  ]);
  const metricsEndpoints = (context.deps.metricsEndpoints ?? []).filter(({ port }) => port !== 0);
  const metricsServers = [
    { port: config.metricsPort, pages: own },
    ...metricsEndpoints.map(({ port, page }) => ({ port, pages: new Map([["/metrics", page]]) })),
  ].map(({ port, pages }) => ({ port, server: new MetricsServer({ tls, filter, pages, problems, authorize, log }) }));
  return {
    clusterStatus: web.clusterStatus,
    async start(): Promise<ListeningPorts> {
      for (const { port, server } of metricsServers) await server.listen(port, config.address);
      return {
        rest: await rest.listen(context.deps.sockets?.rest ?? config.restPort, config.address),
        grpc: await grpc.listen(context.deps.sockets?.grpc ?? config.grpcPort, config.address),
        metrics: metricsServers[0]!.server.port,
      };
    },
    announceStop() {
      rest.announceClose();
      web.close();
    },
    async stop() {
      await Promise.all([rest.close(DRAIN_MS), grpc.close(DRAIN_MS)]);
      await audit.close();
      tls.close();
      await Promise.all(metricsServers.map(({ server }) => server.close()));
    },
  };
}

/** Creates the non-resource routes. */
function createRoutes(
  context: Context,
  {
    metrics,
    audit,
    connections,
    limits,
  }: { metrics: ApiMetrics; audit: AuditLog; connections: ConnectionGuard; limits: InFlightLimits },
  tls: LiveIdentity,
  web: WebInterface,
): RouteTable {
  const { config, clock, log, core, encryption, tokenKeys, readiness, aggregated, availability } = context;
  const { keys, rotator, servers, store } = encryption;
  const { access } = core.pipeline;
  const authorize: Authorize = ({ caller, method, path }) => access.authorizePath(caller.user, method, path);
  const reserved = reservedIn(core.ranges, tls.cert);
  const discovery = new Discovery(authorize, core.catalog, (own) => aggregated.withOthers(own, availability.versions));
  const routes = [
    ...healthRoutes(authorize, readiness),
    ...new JoinHandler({ ...core, config, store, clock, log, reserved }).routes(),
    ...discovery.routes(),
    ...openIdRoutes(authorize, tokenKeys),
    ...sealingRoutes(authorize, keys, rotator),
    ...tokenKeyRoutes(authorize, tokenKeys, new TokenKeyRotator(tokenKeys, tokenKeyPeers(servers), log)),
    ...context.authorities.routes({ ...context, pipeline: core.pipeline, connections, tls }),
    ...auditRoutes(authorize, audit, servers),
    ...credentialRoutes(authorize, { ...core, peers: servers, clock }),
    ...historyRoutes(context.history, core),
    ...imageRoutes(access, context.images),
    ...recordRoutes({ ...core, access, post: createPostToAgent(core), clock, log }),
    applyRoute(core.pipeline, limits),
    passwordRoute(core),
    context.grants.route(),
    emptyResourcesRoute(authorize, core.catalog, core.cache),
    metricsRoute(authorize, metrics),
    ...web.routes,
  ];
  return new RouteTable(routes, (path) => web.findPage(path) ?? discovery.find(path));
}

/** Creates the background tasks, in the order in which they start and stop. */
function createTasks(
  { config, deps, clock, log, core, grants, readiness, registry, retention, availability, busAccess }: Context,
  usage: UsageCache,
): Task[] {
  const { cache, pipeline, reads } = core;
  const { name, pkiDir, restPort } = config;
  const { bus } = deps;
  const onRemoved = (): void => {
    readiness.beginShutdown();
    pipeline.endWatches();
  };
  return [
    retention,
    busAccess,
    new EventExpiry(pipeline, cache, clock, log),
    new DefinitionCleanup(pipeline, cache, clock, log),
    startable(() => new PushedList(core).maintain(clock, retention.cutoff, log)),
    startable(() => restoreDefaults({ pipeline, cache, serviceCidr: config.serviceCidr }, clock, log)),
    startable(() => followVirtualIp(pkiDir, cache, clock, log)),
    availability,
    new Pruner({
      ...core,
      ...config,
      grants,
      cacheDir: join(pkiDir, "../prune-cache"),
      offSite: deps.pruneOffSite ?? pruneOffSite,
      cutoff: retention.cutoff,
      clock,
      log,
    }),
    new RequestSigner({ pipeline, cache, pkiDir, clock, log }),
    ...(bus === undefined
      ? []
      : [
          startable(() => usage.subscribe(bus, registry)),
          new Relay({ pipeline, cache, bus, clock, log, metrics: registry, name, resources: RELAYED }),
        ]),
    ...(deps.hasMonitors
      ? [
          new DeadMachines({
            pipeline,
            cache,
            createWatch: (onRound) => new MachineWatch({ address: config.address, onRound, clock, log }),
            clock,
            log,
          }),
        ]
      : []),
    new ServerList({ pipeline, cache, reads, clock, log, name, restPort, onRemoved }),
  ];
}
