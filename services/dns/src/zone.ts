import { type Endpoint, type EndpointSlice, type Ipv4, type Service, keyOf, parseIpv4 } from "@trireme/api";
import { INGRESS_PROXY_HOST, INGRESS_SERVICE } from "@trireme/contracts";
import { type PeerLookup, aliasesOf, peerLookup } from "./networks.ts";
import {
  type Container,
  type Containers,
  type Member,
  indexContainers,
  plainName,
  usesPodAddresses,
} from "./containers.ts";
import { NO_TENANTS, type Tenants } from "./tenants.ts";

/** A DNS record in dns-packet's format. */
export type ZoneRecord =
  | { readonly name: string; readonly type: "A" | "CNAME" | "PTR" | "NS"; readonly ttl: number; readonly data: string }
  | { readonly name: string; readonly type: "TXT"; readonly ttl: number; readonly data: string }
  | { readonly name: string; readonly type: "SRV"; readonly ttl: number; readonly data: SrvData }
  | { readonly name: string; readonly type: "SOA"; readonly ttl: number; readonly data: SoaData };

interface SrvData {
  readonly priority: number;
  readonly weight: number;
  readonly port: number;
  readonly target: string;
}

interface SoaData {
  readonly mname: string;
  readonly rname: string;
  readonly serial: number;
  readonly refresh: number;
  readonly retry: number;
  readonly expire: number;
  readonly minimum: number;
}

/** Result of a lookup. */
export type Resolution =
  | { readonly type: "records"; readonly records: readonly ZoneRecord[]; readonly additionals: readonly ZoneRecord[] }
  /** The name has no record of this type. */
  | { readonly type: "nodata"; readonly soa: ZoneRecord }
  | { readonly type: "nxdomain"; readonly soa: ZoneRecord }
  /** The name is not in the zone. */
  | { readonly type: "notzone" };

/** Record TTL, the same as in CoreDNS. Kept short because endpoints change often. */
export const TTL_SECONDS = 5;
const SERVICE_LABEL = "kubernetes.io/service-name";

interface Backend extends Member {
  /** First DNS label of the endpoint: its hostname, or its IP with dots replaced by dashes. */
  readonly label: string;
  readonly ports: readonly { readonly name: string; readonly protocol: string; readonly port: number }[];
}

interface Entry {
  readonly service: Service;
  readonly backends: readonly Backend[];
}

/** The DNS zone of the cluster. Immutable. */
export interface Zone {
  readonly domain: string;
  /** SOA serial number, taken from the revision of the Services and EndpointSlices. */
  readonly serial: number;
  readonly entries: ReadonlyMap<string, Entry>;
  /** Entries by namespace and alias. Service names take precedence. */
  readonly aliases: ReadonlyMap<string, Entry>;
  readonly containers: Containers;
  readonly peerOf: PeerLookup;
  readonly tenants: Tenants;
  readonly namespaces: ReadonlySet<string>;
  /** PTR names by IP address. */
  readonly reverse: ReadonlyMap<string, readonly string[]>;
}

/** Builds the zone. Skips invalid addresses and names. Only trusted namespaces add names to shared networks. Pure. */
export function buildZone(
  domain: string,
  services: readonly Service[],
  slices: readonly EndpointSlice[],
  serial: number,
  isTrusted: (namespace: string) => boolean = () => false,
  tenants = NO_TENANTS,
): Zone {
  const backends = new Map<string, Map<string, Backend>>();
  for (const slice of slices) {
    const service = slice.metadata.labels?.[SERVICE_LABEL];
    if (service === undefined || (slice.addressType ?? "IPv4") !== "IPv4") continue;
    const key = `${slice.metadata.namespace}/${service}`;
    const known = backends.get(key) ?? new Map<string, Backend>();
    backends.set(key, known);
    for (const endpoint of slice.endpoints ?? []) {
      for (const text of endpoint.addresses ?? []) {
        const ip = parseIpv4(text);
        if (ip !== undefined) known.set(ip, backendOf(ip, endpoint, slice));
      }
    }
  }
  const entries = new Map<string, Entry>();
  const aliases = new Map<string, Entry>();
  const namespaces = new Set<string>();
  const reverse = new Map<string, string[]>();
  const addReverse = (ip: string, name: string): void => {
    const names = reverse.get(ip);
    if (names === undefined) reverse.set(ip, [name]);
    else names.push(name);
  };
  for (const service of services) {
    const namespace = service.metadata.namespace ?? "default";
    const key = `${namespace}/${service.metadata.name}`;
    const found = [...(backends.get(key)?.values() ?? [])].toSorted((a, b) => (a.ip < b.ip ? -1 : 1));
    entries.set(key, { service, backends: found });
    for (const alias of aliasesOf(service)) {
      aliases.set(`${namespace}/${alias}`, { service, backends: found });
    }
    namespaces.add(namespace);
    const base = `${service.metadata.name}.${namespace}.svc.${domain}`;
    const ip = service.spec.clusterIP ?? "";
    if (isIPv4(ip)) addReverse(ip, base);
    else for (const backend of found) addReverse(backend.ip, `${backend.label}.${base}`);
  }
  const containers = indexContainers(entries.values());
  for (const [ip, { namespace, pod }] of containers.byAddress) {
    const name = `${pod}.${namespace}.svc.${domain}`;
    if (!reverse.has(ip) && isWireName(name)) addReverse(ip, name);
  }
  const peerOf = peerLookup(services, isTrusted);
  return { domain, serial, entries, aliases, containers, peerOf, tenants, namespaces, reverse };
}

/** Whether a name is valid in DNS (RFC 1035, 2.3.4). Kubernetes allows longer labels in an ExternalName. */
function isWireName(name: string): boolean {
  const labels = name.replace(/\.$/, "").split(".");
  return name.length <= 254 && labels.every((label) => /^[!-~]{1,63}$/.test(label));
}

const LABEL = /^[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?$/;

function backendOf(ip: Ipv4, { hostname = "", conditions, targetRef }: Endpoint, slice: EndpointSlice): Backend {
  return {
    ip,
    label: LABEL.test(hostname) ? hostname : ip.replaceAll(".", "-"),
    ports: (slice.ports ?? []).flatMap((p) =>
      p.port === undefined ? [] : [{ name: p.name ?? "", protocol: (p.protocol ?? "TCP").toLowerCase(), port: p.port }],
    ),
    ready: conditions?.ready ?? true,
    terminating: conditions?.terminating ?? false,
    pod: targetRef?.name,
  };
}

const isIPv4 = (text: string): boolean => parseIpv4(text) !== undefined;

/** Looks up a name case-insensitively. The returned records preserve the question's casing. `source` is the client. */
export function resolve(
  zone: Zone,
  question: { readonly name: string; readonly type: string },
  source = "",
): Resolution {
  const name = question.name.toLowerCase().replace(/\.$/, "");
  if (name.endsWith(".in-addr.arpa")) return resolveReverse(zone, question, name);
  const client = zone.containers.byAddress.get(source);
  const isInZone = name === zone.domain || name.endsWith(`.${zone.domain}`);
  if (!isInZone && client === undefined) return { type: "notzone" };
  const soa = soaOf(zone);
  // Resolvers such as that of nginx have no search list.
  const full = isInZone ? name : `${name}.${client?.namespace}.svc.${zone.domain}`;
  const records = lookup(zone, full, question.name, question.type, client);
  if (records === undefined) return isInZone ? { type: "nxdomain", soa } : { type: "notzone" };
  if (records.answers.length === 0) return { type: "nodata", soa };
  return { type: "records", records: records.answers, additionals: records.additionals };
}

/** Returns the tenant whose namespace contains a full name. */
export function tenantOf({ domain, namespaces, tenants }: Zone, fullName: string): string | undefined {
  const name = fullName.toLowerCase().replace(/\.$/, "");
  const suffix = `.svc.${domain}`;
  const namespace = name.endsWith(suffix) ? name.slice(0, -suffix.length).split(".").at(-1)! : "";
  return namespaces.has(namespace) && tenants.has(namespace) ? namespace : undefined;
}

export const nxdomain = (zone: Zone): Resolution => ({ type: "nxdomain", soa: soaOf(zone) });

function resolveReverse(zone: Zone, question: { name: string; type: string }, name: string): Resolution {
  const ip = name.slice(0, -".in-addr.arpa".length).split(".").toReversed().join(".");
  const names = zone.reverse.get(ip);
  if (names === undefined) return { type: "notzone" };
  if (question.type !== "PTR" && question.type !== "ANY") return { type: "nodata", soa: soaOf(zone) };
  const records = names.map((data) => ({ name: question.name, type: "PTR" as const, ttl: TTL_SECONDS, data }));
  return { type: "records", records, additionals: [] };
}

interface Found {
  readonly answers: readonly ZoneRecord[];
  readonly additionals: readonly ZoneRecord[];
}

const found = (answers: readonly ZoneRecord[], additionals: readonly ZoneRecord[] = []): Found => ({
  answers,
  additionals,
});

/** Returns undefined if the name does not exist, or an empty answer list if it has no record of this type. */
function lookup(zone: Zone, name: string, qname: string, type: string, client?: Container): Found | undefined {
  const labels = name === zone.domain ? [] : name.slice(0, -zone.domain.length - 1).split(".");
  const kind = labels.at(-1);
  if (kind === undefined) {
    if (type === "SOA") return found([soaOf(zone)]);
    if (type === "NS") return found([{ name: qname, type: "NS", ttl: TTL_SECONDS, data: `ns.dns.${zone.domain}` }]);
    return found([]);
  }
  if (labels.length === 1 && kind === "dns-version") {
    return found(type === "TXT" ? [{ name: qname, type: "TXT", ttl: TTL_SECONDS, data: "1.1.0" }] : []);
  }
  const namespace = labels.at(-2);
  if (kind === "pod") return resolvePod(labels, qname, type, zone);
  if (kind !== "svc") return undefined;
  if (namespace === undefined) return found([]);
  const host = labels.slice(0, -2).join(".");
  // A resolver has appended its first search domain to a tenant's full name, which cannot be a name of the internet.
  if (tenantOf(zone, host) !== undefined) return lookup(zone, host, qname, type, client);
  if (!zone.namespaces.has(namespace)) return undefined;
  if (labels.length === 2) return found([]);
  const peer = client?.namespace === namespace ? client : undefined;
  const find = (one: string): Found | undefined => resolveHost(zone, namespace, one, { qname, type, peer });
  return (
    find(host) ??
    (host.includes("_") && zone.containers.namespaces.has(namespace) ? find(plainName(host, namespace)) : undefined)
  );
}

/** Resolves a name within a namespace. `peer` is the client, if it is a container of that namespace. */
function resolveHost(
  zone: Zone,
  namespace: string,
  host: string,
  { qname, type, peer }: { qname: string; type: string; peer: Container | undefined },
): Found | undefined {
  const addresses = (ips: readonly string[] = []): Found | undefined =>
    ips.length === 0 ? undefined : found(type === "A" || type === "ANY" ? ips.map((ip) => a(qname, ip)) : []);
  const ofService = (one: Entry | undefined, rest: readonly string[] = []): Found | undefined => {
    if (one === undefined) return undefined;
    const isDirect = type === "A" && rest.length === 0 && peer?.usesPodAddresses && usesPodAddresses(one.service);
    const pods = isDirect ? one.backends.flatMap(({ ip, ready }) => (ready ? ip : [])) : [];
    return addresses(pods) ?? resolveService(zone, one, rest, qname, type);
  };
  const labels = host.split(".");
  const entry = zone.entries.get(`${namespace}/${labels.at(-1)}`);
  const shared = entry === undefined ? zone.peerOf(namespace, host) : undefined;
  return (
    ofService(entry, labels.slice(0, -1)) ??
    addresses(zone.containers.byName.get(`${namespace}/${host}`)) ??
    ofService(zone.aliases.get(`${namespace}/${host}`) ?? (shared && zone.entries.get(keyOf(shared))))
  );
}

/** Resolves `10-244-1-5.<namespace>.pod.<domain>` for any address, as CoreDNS does. */
function resolvePod(labels: readonly string[], qname: string, type: string, zone: Zone): Found | undefined {
  if (labels.length < 3) return labels.length === 1 || zone.namespaces.has(labels[0]!) ? found([]) : undefined;
  const ip = labels[0]!.replaceAll("-", ".");
  if (labels.length !== 3 || !isIPv4(ip)) return undefined;
  return found(type === "A" || type === "ANY" ? [a(qname, ip)] : []);
}

function resolveService(
  zone: Zone,
  entry: Entry,
  rest: readonly string[],
  qname: string,
  type: string,
): Found | undefined {
  const { service } = entry;
  const base = `${service.metadata.name}.${service.metadata.namespace ?? "default"}.svc.${zone.domain}`;
  const wantsA = type === "A" || type === "ANY";
  if (service.spec.type === "ExternalName") {
    if (rest.length > 0) return undefined;
    const data = service.spec.externalName ?? "";
    if (data === INGRESS_PROXY_HOST) {
      const proxy = zone.entries.get(`${INGRESS_SERVICE.namespace}/${INGRESS_SERVICE.name}`);
      const ip = parseIpv4(proxy?.service.spec.clusterIP);
      return found(wantsA && ip ? [a(qname, ip)] : []);
    }
    const cname = ["A", "AAAA", "CNAME", "ANY"].includes(type) && isWireName(data);
    return found(cname ? [{ name: qname, type: "CNAME", ttl: TTL_SECONDS, data }] : []);
  }
  const headless = !isIPv4(service.spec.clusterIP ?? "");
  const all = entry.backends.filter((b) => b.ready || (service.spec.publishNotReadyAddresses ?? false));
  if (rest.length === 0) {
    const ips = headless ? all.map((backend) => backend.ip) : [service.spec.clusterIP!];
    if (ips.length === 0) return undefined;
    return found(wantsA ? ips.map((ip) => a(qname, ip)) : type === "SRV" ? srvOf(entry, all, base, qname).answers : []);
  }
  if (rest.length === 2 && rest[0]!.startsWith("_") && rest[1]!.startsWith("_")) {
    const srv = srvOf(entry, all, base, qname, rest[0]!.slice(1), rest[1]!.slice(1));
    if (srv.answers.length === 0) return undefined;
    return type === "SRV" || type === "ANY" ? srv : found([]);
  }
  if (rest.length === 1) {
    const ips = all.filter((backend) => backend.label === rest[0]).map((backend) => backend.ip);
    if (ips.length === 0) return undefined;
    return found(wantsA ? ips.map((ip) => a(qname, ip)) : []);
  }
  return undefined;
}

function srvOf(
  entry: Entry,
  backends: readonly Backend[],
  base: string,
  qname: string,
  portName?: string,
  protocol?: string,
): Found {
  const answers: ZoneRecord[] = [];
  const additionals: ZoneRecord[] = [];
  const targets = new Set<string>();
  const add = (target: string, ip: string, port: number): void => {
    answers.push({ name: qname, type: "SRV", ttl: TTL_SECONDS, data: { priority: 0, weight: 100, port, target } });
    if (!targets.has(target)) additionals.push(a(target, ip));
    targets.add(target);
  };
  const matches = (name: string, proto: string): boolean =>
    (portName === undefined || name === portName) && (protocol === undefined || proto === protocol);
  if (isIPv4(entry.service.spec.clusterIP ?? "")) {
    for (const port of entry.service.spec.ports ?? []) {
      if (!matches(port.name ?? "", (port.protocol ?? "TCP").toLowerCase())) continue;
      add(base, entry.service.spec.clusterIP!, port.port);
    }
    return found(answers, additionals);
  }
  for (const backend of backends) {
    for (const port of backend.ports) {
      if (matches(port.name, port.protocol)) add(`${backend.label}.${base}`, backend.ip, port.port);
    }
  }
  return found(answers, additionals);
}

const a = (name: string, data: string): ZoneRecord => ({ name, type: "A", ttl: TTL_SECONDS, data });

function soaOf(zone: Zone): ZoneRecord {
  const data = {
    mname: `ns.dns.${zone.domain}`,
    rname: `hostmaster.${zone.domain}`,
    serial: zone.serial >>> 0,
    refresh: 7200,
    retry: 1800,
    expire: 86_400,
    minimum: TTL_SECONDS,
  };
  return { name: zone.domain, type: "SOA", ttl: TTL_SECONDS, data };
}
