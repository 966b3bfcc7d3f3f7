import { existsSync, readFileSync } from "node:fs";
import type { EndpointSlice } from "@trireme/api";
import { type Clock, errorFrom, repeat, untilNextPeriod } from "@trireme/base";
import { type ApiClient, type ServerSwitch, errorFromResponse } from "@trireme/client";
import { ClientFilter, type TlsFiles, writePrivateFile } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import type { Informer } from "./informer-types.ts";

/** EndpointSlice that lists the servers. The apiservers maintain it. */
const SLICE = { namespace: "default", name: "kubernetes" } as const;
/** `resourceVersion=0` reads the apiserver's cache. */
const SLICE_PATH = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes?resourceVersion=0";
/** How often processes without an EndpointSlice informer poll the slice. */
const POLL_MS = 5_000;

/** A control plane server. */
export interface Server {
  readonly name: string;
  readonly address: string;
}

export interface ServerDirectoryOptions {
  /** Configured addresses, `host:port`, the preferred one first. */
  readonly apiServers: readonly string[];
  readonly natsUrls: readonly string[];
  /** File with the last known server list, which takes precedence over the configured addresses. */
  readonly file?: string | undefined;
  /** Whether this process writes the file. Other processes on the machine only read it. */
  readonly writes?: boolean;
  readonly log: Logger;
}

/**
 * Tracks the cluster's servers and pushes changes to registered clients. The list is seeded from the configuration or
 * the saved file, then updated from the `default/kubernetes` EndpointSlice.
 */
export class ServerDirectory {
  private readonly options: ServerDirectoryOptions;
  private readonly clients: { readonly configured: readonly string[]; readonly client: ServerSwitch }[] = [];
  private readonly listeners: ((servers: readonly Server[]) => void)[] = [];
  /** Current servers. Each server's address is used as its name until the EndpointSlice has been read. */
  private known: readonly Server[];

  constructor(options: ServerDirectoryOptions) {
    this.options = options;
    this.known =
      readServers(options.file) ?? options.apiServers.map(hostOf).map((address) => ({ name: address, address }));
  }

  get servers(): readonly Server[] {
    return this.known;
  }

  /** Whether there is one server, also according to the file, in which the apiserver records a new server at once. */
  hasOneServer(): boolean {
    const { file } = this.options;
    if (file === undefined || this.known.length > 1) return false;
    try {
      return (readServers(file) ?? this.known).length === 1;
    } catch {
      return false;
    }
  }

  /** Calls `listener` with each new list. */
  onChange(listener: (servers: readonly Server[]) => void): void {
    this.listeners.push(listener);
  }

  private get hosts(): readonly string[] {
    return this.known.map(({ address }) => address);
  }

  /** `host:port` of all apiservers. */
  get apiServers(): readonly string[] {
    return addressesOn(this.options.apiServers, this.hosts);
  }

  /** `host:port` of all NATS servers; empty if none is configured. */
  get natsUrls(): readonly string[] {
    return addressesOn(this.options.natsUrls, this.hosts);
  }

  /** Returns `host:port` for each current server, taking the port and preference order from `configured`. */
  addressesOn(configured: readonly string[]): readonly string[] {
    return addressesOn(configured, this.hosts);
  }

  /** Registers a client for server list updates. `configured` supplies the port and preference order. */
  addClient(client: ServerSwitch | undefined, configured: readonly string[]): void {
    if (client !== undefined) this.clients.push({ configured, client });
  }

  /** Updates the list from an EndpointSlice. Ignores slices of other Services. */
  update(slice: EndpointSlice): void {
    const { namespace, name } = slice.metadata;
    if (namespace !== SLICE.namespace || name !== SLICE.name) return;
    const servers = hostsOf(slice);
    const hosts = servers.map(({ address }) => address);
    if (hosts.length === 0 || same(hosts, this.hosts)) return;
    // The only server has changed its address and has not updated the slice yet. It cannot be reached at the listed one.
    if (servers.length === 1 && this.known.length === 1 && servers[0]!.name === this.known[0]!.name) return;
    this.known = servers;
    const { file, log, writes } = this.options;
    log.info("server list changed", { servers: hosts });
    for (const { client, configured } of this.clients) client.setServers(addressesOn(configured, hosts));
    for (const listener of this.listeners) listener(servers);
    if (file === undefined || writes !== true) return;
    try {
      writePrivateFile(file, `${JSON.stringify(servers)}\n`);
    } catch (thrown) {
      log.warn("failed to write server list", { err: errorFrom(thrown) });
    }
  }

  /** Reads the slice once. */
  async refresh(client: ApiClient): Promise<void> {
    const response = await client.raw("GET", SLICE_PATH);
    if (response.status !== 200) throw errorFromResponse(response.status, response.body);
    this.update(JSON.parse(response.body.toString()) as EndpointSlice);
  }

  /** Polls the slice, for processes without an EndpointSlice informer. Returns a function that stops it. */
  poll(client: ApiClient, clock: Clock): () => void {
    const stopping = new AbortController();
    const onError = (thrown: unknown) =>
      this.options.log.debug("failed to read server list", { err: errorFrom(thrown) });
    const refresh = async () => this.hasOneServer() || this.refresh(client).catch(onError);
    repeat(clock, stopping.signal, () => untilNextPeriod(clock, POLL_MS), refresh);
    return () => stopping.abort();
  }
}

/** Returns a filter for the listeners of a node that accepts only listed servers, once the list has names. */
export function filterServers(
  tls: Pick<TlsFiles, "ca" | "onChange">,
  slices: Pick<Informer<EndpointSlice>, "get" | "onChange">,
): ClientFilter {
  const filter = new ClientFilter(tls, (name) => {
    const endpoints = slices.get(SLICE.namespace, SLICE.name)?.endpoints ?? [];
    return endpoints.length === 0 || endpoints.some(({ hostname = name }) => hostname === name);
  });
  slices.onChange(({ key }) => key === `${SLICE.namespace}/${SLICE.name}` && filter.recheck());
  return filter;
}

/** Returns all servers in the slice, ready or not: an unready server may recover. */
export function hostsOf(slice: EndpointSlice): Server[] {
  return (slice.endpoints ?? []).flatMap(({ addresses, hostname }) =>
    (addresses ?? []).map((address) => ({ name: hostname ?? address, address })),
  );
}

/** Returns `host:port` for each host. `configured` supplies the port and order; hosts not listed there come last. */
export function addressesOn(configured: readonly string[], hosts: readonly string[]): string[] {
  const first = configured[0];
  if (first === undefined) return [];
  const port = first.slice(first.lastIndexOf(":") + 1);
  const known = configured.map(hostOf).filter((host) => hosts.includes(host));
  return [...known, ...hosts.filter((host) => !known.includes(host))].map((host) => `${host}:${port}`);
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":"));
}

function readServers(file: string | undefined): readonly Server[] | undefined {
  if (file === undefined || !existsSync(file)) return undefined;
  const servers = JSON.parse(readFileSync(file, "utf8")) as readonly Server[];
  return servers.length === 0 ? undefined : servers;
}

function same(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((one) => b.includes(one));
}
