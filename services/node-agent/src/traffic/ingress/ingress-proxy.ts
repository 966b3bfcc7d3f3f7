import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import {
  type EndpointSlice,
  INGRESS_PORTS,
  INGRESSES,
  type Ingress,
  type IngressClass,
  type Service,
  apiVersionOf,
  jsonEqual,
} from "@trireme/api";
import { type Clock, backoffDelay, pollUntil } from "@trireme/base";
import type { EventRecorder, Informer } from "@trireme/controller";
import {
  ACME_THUMBPRINT,
  ANY_HOST,
  type ClusterSettings,
  HTTP_PORT,
  INGRESS_SERVICE,
  type IngressPlan,
  type IngressTarget,
  balancingOf,
  closedIngress,
  managedIngresses,
  planIngresses,
  sharedCertificates,
  withApiService,
} from "@trireme/contracts";
import { createCa } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { searchAccepted } from "../network/search-accepted.ts";
import { proxySource } from "../network/sources.ts";
import type { LiveConfig } from "../../cluster/live-config.ts";
import { endpointsOf, preferredTargets } from "../proxy/endpoints.ts";
import { type HttpPort, httpPortsOf } from "../proxy/http-ports.ts";
import { ingressIpv6Ports } from "../proxy/ipv6-ports.ts";
import type { NodeNetwork } from "../proxy/node-network.ts";
import { slicesByService } from "../proxy/service-rules.ts";
import type { ConfigWatcher } from "../../cluster/config-watch.ts";
import { userListsOf } from "./basic-auth.ts";
import { ConfigFiles, writeGroupFile } from "./config-files.ts";
import { Haproxy } from "./haproxy.ts";
import { INNER_MAP, innerTargets } from "./inner-proxy.ts";
import { type CertificateFile, MAX_CONNECTIONS, type ProxyFiles, proxyFiles } from "./render.ts";
import { RequestLog, type RequestLogOptions } from "./request-log.ts";
import { Secrets } from "./secrets.ts";
import { type ServerState, assignNamespace, serverCommands } from "./slots.ts";
import { TrafficReader } from "./traffic-reader.ts";
import { isWaitingTarget, waitingEndpoints, withWaitingTarget } from "./waiting.ts";

/** Minimum interval between updates. */
const GAP_MS = 500;
/** Minimum interval between reloads: each starts a worker, and old workers keep their connections. */
const RELOAD_GAP_MS = 3000;
const REFRESH_MS = 30_000;
const RETRY_BACKOFF = { baseMs: 1000, maxMs: REFRESH_MS };
/** Timeout for reading Secrets. A Secret that has not synced by then is treated as missing. */
const SECRETS_MS = 5000;
const POLL_MS = 50;

export interface IngressProxyOptions {
  /** Name of this node. */
  readonly node: string;
  /** Directory for haproxy's configuration files and sockets. */
  readonly dir: string;
  readonly address: string;
  readonly informers: {
    readonly ingresses: Informer<Ingress>;
    readonly ingressClasses: Informer<IngressClass>;
    readonly services: Informer<Service>;
    readonly slices: Informer<EndpointSlice>;
  };
  readonly network: () => NodeNetwork;
  /** Called when {@link IngressProxy.proxiedPorts} has changed. */
  readonly onProxiedPorts: () => void;
  /** Called after each update, with the UIDs of the Ingresses that haproxy rejects. */
  readonly onRejected: (uids: readonly string[]) => void;
  readonly settings: Pick<LiveConfig<ClusterSettings>, "current" | "onChange" | "synced">;
  readonly watcher: ConfigWatcher;
  readonly tls: { readonly ca: Buffer };
  readonly events: Pick<EventRecorder, "warning">;
  readonly archive: RequestLogOptions["archive"];
  readonly clock: Clock;
  readonly log: Logger;
}

/** The Ingresses of a namespace that haproxy has rejected. They stay so until the namespace's own files pass a check. */
interface Rejection {
  readonly uids: Set<string | undefined>;
  /** The version of these files at their last check. */
  checked?: string;
}

const namespaceOf = ({ metadata }: Ingress): string => metadata.namespace ?? "";

/** Configures this node's haproxy from the Ingresses and the HTTP ports of Services. It runs only while any exist. */
export class IngressProxy {
  readonly traffic: TrafficReader;
  /** The HTTP ports that haproxy has loaded, by their keys. */
  proxiedPorts: readonly string[] = [];
  private readonly options: IngressProxyOptions;
  private readonly haproxy: Haproxy;
  private readonly files: ConfigFiles;
  private readonly secrets: Secrets;
  /** Undefined while haproxy is not needed. */
  private plan: IngressPlan | undefined;
  private httpPorts: readonly HttpPort[] = [];
  /** The wanted IPv6 ports on which haproxy can listen. */
  private ipv6Ports: readonly number[] = [];
  private defaultCertificate = "";
  /** By namespace. */
  private readonly rejected = new Map<string, Rejection>();
  /** Resolves when the reload in progress, if any, has finished. */
  private reloading: Promise<void> = Promise.resolve();
  private reloadedAt = Number.NEGATIVE_INFINITY;
  private failures = 0;
  private isSyncing = false;
  private isStale = false;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: IngressProxyOptions) {
    this.options = options;
    this.haproxy = new Haproxy(options.dir);
    this.traffic = new TrafficReader(this.haproxy, options.clock, options.log, new RequestLog(options));
    this.files = new ConfigFiles(options.dir);
    this.secrets = new Secrets(options.watcher, () => this.requestUpdate());
  }

  async start(): Promise<void> {
    const { ingressClasses, ingresses, services, slices } = this.options.informers;
    const { settings } = this.options;
    await Promise.all([ingresses, ingressClasses, services, slices, settings].map(({ synced }) => synced));
    if (this.stopped) return;
    ingresses.onChange(() => this.requestUpdate());
    ingressClasses.onChange(() => this.requestUpdate());
    settings.onChange(() => this.plan !== undefined && this.requestUpdate());
    services.onChange(({ object }) => {
      if (this.plan !== undefined || object.metadata.annotations?.[HTTP_PORT] !== undefined) this.requestUpdate();
    });
    this.requestUpdate();
  }

  /** Stops syncing and leaves haproxy running. */
  stop(): void {
    this.stopped = true;
    this.cancel?.();
    this.secrets.stop();
  }

  /** Applies the slices' endpoints to haproxy. Resolves once removed endpoints receive no new requests. */
  async applyEndpoints(slices: readonly EndpointSlice[]): Promise<void> {
    // Wait for any reload, since the new worker starts with the stale endpoints in its configuration file.
    await this.reloading;
    await this.sendEndpoints(slices);
  }

  private async sendEndpoints(slices: readonly EndpointSlice[]): Promise<void> {
    if (this.plan === undefined) return;
    try {
      const present = await this.haproxy.servers();
      // The last Ingress may have been deleted meanwhile.
      if (this.plan === undefined) return;
      const wanted = this.slotsOf(this.plan, slices, present);
      const commands = serverCommands(present, wanted);
      await this.haproxy.run(commands);
      const hasGrown = [...wanted].some(([name, { length }]) => length !== present.get(name)?.length);
      // Adding slots requires a new configuration version. Other changes are only persisted for the next start.
      if (hasGrown || commands.length > 0) this.requestUpdate();
    } catch (err) {
      this.options.log.info("haproxy is starting or restarting", { err });
      this.requestUpdate();
    }
  }

  private requestUpdate(): void {
    if (!this.isSyncing && !this.isStale) this.schedule(GAP_MS);
    this.isStale = true;
  }

  private schedule(delay: number): void {
    if (this.stopped) return;
    this.cancel?.();
    this.cancel = this.options.clock.after(delay, () => void this.sync());
  }

  private async sync(): Promise<void> {
    this.isSyncing = true;
    this.isStale = false;
    let delay = REFRESH_MS;
    try {
      await this.update();
      this.failures = 0;
      this.options.onRejected([...this.rejected.values()].flatMap(({ uids }) => [...uids].map(String)));
    } catch (err) {
      this.options.log.error("failed to configure haproxy", { err });
      this.setProxiedPorts([]);
      delay = backoffDelay(RETRY_BACKOFF, this.failures);
      this.failures += 1;
    } finally {
      this.isSyncing = false;
      this.schedule(this.isStale ? GAP_MS : delay);
    }
  }

  private async update(): Promise<void> {
    const { ingressClasses, ingresses, services } = this.options.informers;
    const all = managedIngresses(ingresses.list(), ingressClasses.list());
    this.httpPorts = httpPortsOf(services.list());
    if (all.length === 0 && this.httpPorts.length === 0) return this.end();
    // Each round rejects a further Ingress of this list, so that new ones cannot postpone the changes of others.
    while (!(await this.apply(all)));
    await this.checkRejected(all);
  }

  /** Returns false if haproxy has rejected further Ingresses, and so nothing has changed. */
  private async apply(all: readonly Ingress[]): Promise<boolean> {
    const managed = all.flatMap((one) => (this.isRejected(one) ? (closedIngress(one) ?? []) : one));
    this.plan = this.planOf(managed);
    this.traffic.follow(this.targetsOf(this.plan));
    await this.readSecrets([this.plan, ...[...this.rejected.keys()].map((namespace) => this.ownPlan(all, namespace))]);
    const present: ServerState = await this.haproxy.servers().catch(() => new Map());
    await this.probeIpv6();
    const files = this.filesOf(this.plan, present);
    const needsReload = (await this.haproxy.structure()) !== files.structure;
    if (needsReload && this.options.clock.monotonic() - this.reloadedAt < RELOAD_GAP_MS) {
      this.requestUpdate();
      return true;
    }
    if (this.files.current === files.version) this.files.update(files);
    else if (!(await this.replace(files, managed, present))) return false;
    await this.load(files);
    this.setProxiedPorts(files.files.has(INNER_MAP) ? this.httpPorts.map(({ key }) => key) : []);
    return true;
  }

  private setProxiedPorts(ports: readonly string[]): void {
    if (jsonEqual(ports, this.proxiedPorts)) return;
    this.proxiedPorts = ports;
    this.options.onProxiedPorts();
  }

  private targetsOf({ targets }: IngressPlan): IngressTarget[] {
    return [...targets, ...innerTargets(this.httpPorts)].flatMap(withWaitingTarget);
  }

  private isRejected(ingress: Ingress): boolean {
    return this.rejected.get(namespaceOf(ingress))?.uids.has(ingress.metadata.uid) ?? false;
  }

  private ownPlan(all: readonly Ingress[], namespace: string): IngressPlan {
    return this.planOf(all.filter((one) => namespaceOf(one) === namespace));
  }

  /** Ends the rejections of the namespaces whose own files have changed, and are now accepted. */
  private async checkRejected(all: readonly Ingress[]): Promise<void> {
    for (const [namespace, rejection] of this.rejected) {
      const files = this.filesOf(this.ownPlan(all, namespace), new Map());
      if (files.version === rejection.checked) continue;
      rejection.checked = files.version;
      if (!(await this.files.accepts(files, (dir) => this.haproxy.check(dir)))) continue;
      this.rejected.delete(namespace);
      this.requestUpdate();
    }
  }

  private async probeIpv6(): Promise<void> {
    const { informers, log } = this.options;
    const service = informers.services.get(INGRESS_SERVICE.namespace, INGRESS_SERVICE.name);
    const wanted = ingressIpv6Ports(service).map((port) => ({ address: "::", port }));
    this.ipv6Ports = (await this.haproxy.availablePorts(wanted, log)).map(({ port }) => port);
  }

  /** Returns false if haproxy rejects the files because of further Ingresses. */
  private async replace(files: ProxyFiles, ingresses: readonly Ingress[], present: ServerState): Promise<boolean> {
    try {
      await this.files.replace(files, (dir) => this.haproxy.check(dir));
      return true;
    } catch (err) {
      if (!(await this.findRejected(ingresses, present))) throw err;
      this.options.log.warn("haproxy rejected ingresses", { err });
      return false;
    }
  }

  private planOf(ingresses: readonly Ingress[]): IngressPlan {
    return planIngresses(
      ingresses,
      withApiService((namespace, name) => this.options.informers.services.get(namespace, name)),
    );
  }

  private filesOf(plan: IngressPlan, present: ServerState): ProxyFiles {
    const { address, dir, informers } = this.options;
    const { annotations } = informers.services.get(INGRESS_SERVICE.namespace, INGRESS_SERVICE.name)?.metadata ?? {};
    const { podCidr } = this.options.network();
    const listener = podCidr && `${proxySource(podCidr)}:${INGRESS_PORTS.http}`;
    const proxy = {
      address,
      httpPort: INGRESS_PORTS.http,
      httpsPort: INGRESS_PORTS.https,
      ipv6Ports: this.ipv6Ports,
      dir,
      capacity: MAX_CONNECTIONS,
      trust: this.options.settings.current,
      ca: this.options.tls.ca.toString(),
      thumbprint: annotations?.[ACME_THUMBPRINT] ?? "",
      inner: listener && this.httpPorts.length > 0 ? { listener, ports: this.httpPorts } : undefined,
    };
    const users = userListsOf(plan.targets, (namespace, secret) => this.secrets.dataOf(namespace, secret));
    const slots = this.slotsOf(plan, informers.slices.list(), present);
    return proxyFiles(plan, slots, this.certificatesOf(plan), proxy, users);
  }

  /**
   * Finds the Ingresses that make haproxy reject its files, and returns whether there are new ones. The known causes are
   * a certificate chain that only Node loads, and an apr1 hash or `auth-url` with a haproxy that lacks Lua.
   */
  private async findRejected(managed: readonly Ingress[], present: ServerState): Promise<boolean> {
    const found = await searchAccepted(managed, (some) =>
      this.files.accepts(this.filesOf(this.planOf(some), present), (dir) => this.haproxy.check(dir)),
    );
    const added = found?.rejected.filter((one) => !this.isRejected(one)) ?? [];
    for (const ingress of added) {
      const uids = this.rejected.get(namespaceOf(ingress))?.uids ?? new Set();
      this.rejected.set(namespaceOf(ingress), { uids: uids.add(ingress.metadata.uid) });
      const message = `node ${this.options.node} does not serve this Ingress, because haproxy rejects its configuration`;
      const object = { ...ingress, apiVersion: apiVersionOf(INGRESSES), kind: INGRESSES.kind };
      this.options.events.warning(object, "IngressRejected", message);
    }
    return added.length > 0;
  }

  /** Applies the configuration through the runtime API if possible, and by reloading haproxy otherwise. */
  private async load(files: ProxyFiles): Promise<void> {
    const running = await this.haproxy.structure();
    if (running !== files.structure || !(await this.change(files))) {
      const loaded = this.reload(files, running !== undefined);
      this.reloading = loaded.catch(() => undefined);
      await loaded;
    }
    // The endpoints may have changed since the files were written.
    await this.sendEndpoints(this.options.informers.slices.list());
  }

  private async reload(files: ProxyFiles, isRunning: boolean): Promise<void> {
    const { clock, log } = this.options;
    this.reloadedAt = clock.monotonic();
    // The new worker counts from 0.
    if (isRunning) await this.traffic.read();
    await this.haproxy.load(files, isRunning, clock);
    void this.traffic.read();
    log.info("ingress configuration loaded", { version: files.version });
  }

  /** Updates maps and certificates through the runtime API. Returns false if a reload is needed instead. */
  private async change(files: ProxyFiles): Promise<boolean> {
    try {
      await this.haproxy.change(files);
      return true;
    } catch (err) {
      this.options.log.warn("failed to update haproxy through its runtime API, reloading", { err });
      return false;
    }
  }

  private async end(): Promise<void> {
    this.plan = undefined;
    this.setProxiedPorts([]);
    this.rejected.clear();
    this.secrets.follow([]);
    this.traffic.follow([]);
    const isRunning = (await this.haproxy.structure()) !== undefined;
    if (this.files.current === undefined && !isRunning) return;
    this.files.clear();
    if (isRunning) this.haproxy.signal("SIGUSR1");
    this.options.log.info("stopped haproxy because no ingresses exist");
  }

  private slotsOf(plan: IngressPlan, slices: readonly EndpointSlice[], present: ServerState): ServerState {
    const network = this.options.network();
    const byService = slicesByService(slices);
    const backends = this.targetsOf(plan).flatMap((target) => {
      const { backend, name } = target;
      if (backend === undefined) return [];
      const { metadata } = backend.service;
      const own = byService.get(`${metadata.namespace}/${metadata.name}`) ?? [];
      if (isWaitingTarget(target))
        return [{ name, namespace: metadata.namespace, endpoints: waitingEndpoints(target, own), expected: 0 }];
      const all = endpointsOf(own, backend.port, network, () => undefined);
      const endpoints = preferredTargets(all, this.options.node, network.zone);
      return [{ name, namespace: metadata.namespace, endpoints, expected: balancingOf(backend.service).expectedPods }];
    });
    const namespaces = Map.groupBy(backends, ({ namespace }) => namespace);
    return new Map([...namespaces.values()].flatMap((own) => assignNamespace(present, own)));
  }

  /** Loads newly referenced Secrets and the self-signed default certificate. */
  private async readSecrets(plans: readonly IngressPlan[]): Promise<void> {
    const shared = sharedCertificates(this.options.settings.current["ingress.acme-dns-names"]);
    const own = plans.flatMap(({ certificates, targets }) => [
      ...certificates,
      ...targets.flatMap(({ users }) => users ?? []),
    ]);
    const wanted = [...shared, ...own];
    this.defaultCertificate ||= await this.selfSigned();
    const { clock } = this.options;
    await pollUntil(() => this.secrets.follow(wanted), { intervalMs: POLL_MS, timeoutMs: SECRETS_MS, clock });
  }

  /** Returns the certificates, the default one first. */
  private certificatesOf({ certificates: wanted }: IngressPlan): CertificateFile[] {
    const files = this.secrets.certificates(wanted, this.options.settings.current["ingress.acme-dns-names"]);
    const forAll = files.find(({ hosts }) => hosts.includes(ANY_HOST));
    const own = { pem: this.defaultCertificate, hosts: [] };
    const first = forAll === undefined ? own : { ...forAll, hosts: forAll.hosts.filter((host) => host !== ANY_HOST) };
    return [first, ...files.filter((file) => file !== forAll)];
  }

  private async selfSigned(): Promise<string> {
    const path = join(this.options.dir, "default.pem");
    if (existsSync(path)) return readFileSync(path, "utf8");
    const { cert, key } = await createCa("default certificate of the ingress proxy");
    writeGroupFile(path, cert + key);
    return cert + key;
  }
}
