import { existsSync, readFileSync, unwatchFile, watchFile } from "node:fs";
import { join } from "node:path";
import {
  type ConfigMap,
  type EndpointSlice,
  type KubeObject,
  type Service,
  CONFIGMAPS,
  ENDPOINTSLICES,
  NAMESPACES,
  SERVICES,
  podSecurityPolicy,
} from "@trireme/api";
import { VERSION, errorFrom, systemClock as clock } from "@trireme/base";
import { type Bus, type NatsCredentials, createNatsBus } from "@trireme/bus";
import { type ApiClient, createApiClient, delegatedAuthorizer } from "@trireme/client";
import {
  type Informer,
  type InformerFactory,
  ServerDirectory,
  createInformerFactory,
  filterServers,
} from "@trireme/controller";
import {
  DNS_NAMESPACE,
  DNS_SERVICE,
  DNS_SLICE,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  defaultPodSecurity,
} from "@trireme/contracts";
import { LiveIdentity } from "@trireme/pki";
import { type Logger, MetricsServer, type Registry, registryPage } from "@trireme/telemetry";
import type { DnsConfig } from "./config.ts";
import { Forwarder, nameserversOf } from "./forwarder.ts";
import { DnsMetrics } from "./metrics.ts";
import { DnsServer, type DnsServerOptions } from "./server.ts";
import { indexTenants } from "./tenants.ts";
import { type Zone, buildZone } from "./zone.ts";

const RESOLV_CONF = "/etc/resolv.conf";
/** The file changes when the machine joins another network. It is polled, because it may be replaced or be a link. */
const RESOLV_CONF_POLL_MS = 5_000;

type ClusterDnsOptions = Omit<DnsConfig, "hostDir"> & Pick<DnsServerOptions, "isClient" | "namespaceOf">;

/** Creates the clients of the API and the bus, which follow the list of servers. */
function connect(config: ClusterDnsOptions, log: Logger, registry: Registry) {
  const { apiServers, natsUrls, pkiDir, serversFile: file } = config;
  const tls = new LiveIdentity({ dir: pkiDir, name: "dns" }, (err) => {
    log.error("failed to reload certificate, keeping the previous one", { err });
  });
  const servers = new ServerDirectory({ apiServers, natsUrls, file, log });
  const client = createApiClient({
    servers: servers.apiServers,
    tls,
    userAgent: `dns/${VERSION}`,
    http2: true,
    log,
    registry,
  });
  const credentials = join(pkiDir, "nats-creds", "dns.json");
  const bus = createNatsBus({
    servers: servers.natsUrls,
    tls: () => tls,
    credentials: () => JSON.parse(readFileSync(credentials, "utf8")) as NatsCredentials,
    name: `dns ${config.name}`,
    log,
    registry,
  });
  servers.addClient(client, apiServers);
  servers.addClient(bus, natsUrls);
  return { tls, servers, client, bus };
}

/** The cluster DNS server that runs on each node. */
export class ClusterDns {
  private readonly config: ClusterDnsOptions;
  private readonly log: Logger;
  private readonly tls: LiveIdentity;
  private readonly client: ApiClient;
  private readonly bus: Bus;
  private readonly factory: InformerFactory;
  private readonly services: Informer<Service>;
  private readonly slices: Informer<EndpointSlice>;
  private readonly namespaces: Informer<KubeObject>;
  /** Whether the users of a namespace may run privileged pods, and could therefore intercept any traffic anyway. */
  private readonly isTrusted: (namespace: string) => boolean;
  private readonly metricsServer: MetricsServer;
  private readonly server: DnsServer;
  private readonly reloadNameservers: () => void;
  /** Cleared on every change and rebuilt lazily by the next query, so that a burst of changes causes one rebuild. */
  private zone: Zone | undefined;

  constructor(config: ClusterDnsOptions, log: Logger, registry: Registry) {
    const { address, clusterDnsDomain, isClient, namespaceOf, port } = config;
    this.config = config;
    this.log = log;
    const { tls, servers, client, bus } = connect(config, log, registry);
    this.tls = tls;
    this.client = client;
    this.bus = bus;
    this.factory = createInformerFactory({ client, bus, clock, log, registry });
    this.services = this.factory.informer<Service>(SERVICES);
    this.slices = this.factory.informer<EndpointSlice>(ENDPOINTSLICES);
    this.services.onChange(() => (this.zone = undefined));
    this.slices.onChange(({ type, object }) => {
      this.zone = undefined;
      if (type !== "deleted") servers.update(object);
    });
    const { namespace, name } = SETTINGS_CONFIGMAP;
    const settings = this.factory.informer<ConfigMap>(CONFIGMAPS, {
      namespace,
      fieldSelector: `metadata.name=${name}`,
    });
    const forwarder = new Forwarder(
      nameserversOf(readResolvConf(), [address]),
      () => clock.monotonic(),
      (server) => server === address || this.isClusterDns(server),
    );
    this.reloadNameservers = () => forwarder.setServers(nameserversOf(readResolvConf(), [address]));
    const namespaces = this.factory.informer<KubeObject>(NAMESPACES);
    this.namespaces = namespaces;
    namespaces.onChange(() => (this.zone = undefined));
    let defaults = defaultPodSecurity(clusterSettings(undefined));
    this.isTrusted = (one) => {
      const found = settings.hasSynced ? namespaces.get("", one) : undefined;
      return (
        found !== undefined && podSecurityPolicy(found.metadata.labels, defaults).policy.enforce.level === "privileged"
      );
    };
    void settings.synced.then(() => (this.zone = undefined));
    settings.onChange(() => {
      defaults = defaultPodSecurity(clusterSettings(settings.get(namespace, name)?.data));
      this.zone = undefined;
      forwarder.setStubDomains(clusterSettings(settings.get(namespace, name)?.data)["dns.stub-domains"]);
    });
    this.metricsServer = new MetricsServer({
      tls,
      filter: filterServers(tls, this.slices),
      pages: new Map([["/metrics", registryPage(registry)]]),
      problems: () => (this.hasSynced ? [] : ["services not listed yet"]),
      authorize: delegatedAuthorizer(client, () => clock.monotonic()),
      log,
    });
    this.server = new DnsServer({
      address,
      port,
      isClient,
      namespaceOf,
      zone: () => this.currentZone(),
      forwarder,
      metrics: new DnsMetrics(registry, `dns://${address}:${port}`, clusterDnsDomain),
      log,
    });
  }

  async start(): Promise<void> {
    await this.metricsServer.listen(this.config.metricsPort, this.config.address);
    await this.server.start();
    watchFile(RESOLV_CONF, { interval: RESOLV_CONF_POLL_MS }, this.reloadNameservers);
    this.factory.start();
    void this.factory.synced().then(() => this.log.info("dns ready", { services: this.services.list().length }));
  }

  async stop(): Promise<void> {
    const { bus, client, factory, log, metricsServer, server, tls } = this;
    unwatchFile(RESOLV_CONF, this.reloadNameservers);
    const components = [server, { stop: () => metricsServer.close() }, factory, { stop: () => bus.close() }];
    for (const component of components) {
      try {
        await component.stop();
      } catch (error) {
        log.warn("failed to stop component", { err: errorFrom(error) });
      }
    }
    client.close();
    tls.close();
  }

  private get hasSynced(): boolean {
    return this.services.hasSynced && this.slices.hasSynced && this.namespaces.hasSynced;
  }

  /** Whether the address is that of the DNS Service or of any node's DNS server. */
  private isClusterDns(address: string): boolean {
    const service = this.services.get(DNS_NAMESPACE, DNS_SERVICE);
    const endpoints = this.slices.get(DNS_NAMESPACE, DNS_SLICE)?.endpoints ?? [];
    return service?.spec.clusterIP === address || endpoints.some(({ addresses }) => addresses.includes(address));
  }

  private currentZone(): Zone | undefined {
    if (!this.hasSynced) return undefined;
    if (this.zone !== undefined) return this.zone;
    const { config, isTrusted, namespaces, services, slices } = this;
    const tenants = indexTenants(services.list(), (name) => namespaces.get("", name));
    const serial = Math.max(services.revision, slices.revision);
    this.zone = buildZone(config.clusterDnsDomain, services.list(), slices.list(), serial, isTrusted, tenants);
    return this.zone;
  }
}

function readResolvConf(): string {
  return existsSync(RESOLV_CONF) ? readFileSync(RESOLV_CONF, "utf8") : "";
}
