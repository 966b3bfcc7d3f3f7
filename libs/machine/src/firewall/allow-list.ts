/** The sources that a machine admits. They are kept in files, so that they apply at boot and without the API. */
import { type FSWatcher, readFileSync, watch } from "node:fs";
import { type Ipv4, type Ipv4Cidr, ipv4Contains, parseIpv4, parseIpv4Cidr, parseIpv4Range } from "@trireme/api";
import { errorFrom, ignoringSync } from "@trireme/base";
import type { ClusterSettings } from "@trireme/contracts";
import { knownServers, readHostFile, writeIfChanged } from "../files.ts";
import { ALLOW_LIST_FILES, isNode } from "../machine.ts";

/** Enough for the servers of a cluster, and for several replacements of each. */
const MAX_STORE_PEERS = 16;

/** The state of the cluster, as the control process or the agent of this machine has last observed it. */
export interface MachineList {
  readonly machines: readonly string[];
  /** The addresses of present and former servers, newest first. Only the control process lists them. */
  readonly storePeers: readonly string[];
  readonly metricsClients: readonly string[];
  readonly routedNetworks: readonly string[];
}

/** The sources of all files together. */
export interface AllowList {
  readonly podCidr: Ipv4Cidr;
  /** All servers and nodes, including this machine. */
  readonly machines: readonly Ipv4[];
  readonly storePeers: readonly Ipv4[];
  readonly metricsClients: readonly Ipv4Cidr[];
  readonly routedNetworks: readonly Ipv4Cidr[];
  /** The sources that the machine's owner admits like members. */
  readonly trusted: readonly Ipv4Cidr[];
}

const EMPTY: MachineList = { machines: [], storePeers: [], metricsClients: [], routedNetworks: [] };

/** Returns the list for these addresses and settings. Pure. */
export function machineList(machines: readonly string[], settings: ClusterSettings): MachineList {
  return {
    machines: machines.toSorted(),
    storePeers: [],
    metricsClients: settings["network.metrics-clients"],
    routedNetworks: settings["network.routed-networks"],
  };
}

/**
 * Records the list of a server. Former servers remain store peers: a server loses its host record while it still votes,
 * and only the other stores can report its removal to it.
 */
export function writeServerList(dir: string, list: MachineList, servers: readonly string[]): void {
  const storePeers = [...new Set([...servers, ...readServerList(dir).storePeers])].slice(0, MAX_STORE_PEERS);
  writeIfChanged(`${dir}/${ALLOW_LIST_FILES.server}`, `${JSON.stringify({ ...list, storePeers })}\n`);
}

/** Admits the stores of servers that have no host record, before the first start of this one. */
export function recordStorePeers(dir: string, servers: readonly string[]): void {
  writeServerList(dir, EMPTY, servers);
}

export function readServerList(dir: string): MachineList {
  return readList(`${dir}/${ALLOW_LIST_FILES.server}`);
}

/** Reads the members of a machine that has a host file. An agent passes `nodeList`, which may be newer than its file. */
export function readAllowList(dir: string, nodeList?: MachineList): AllowList {
  const file = readHostFile(dir)!;
  const lists = [readServerList(dir)];
  if (isNode(file)) lists.push(nodeList ?? readList(`${dir}/${ALLOW_LIST_FILES.node}`));
  const listed = (key: keyof MachineList): string[] => lists.flatMap((list) => list[key]);
  const servers = knownServers(dir, file).map(({ address }) => address);
  return {
    podCidr: parseIpv4Cidr(file.podCidr)!,
    machines: parseAll([file.address, ...servers, ...listed("machines")], parseIpv4),
    storePeers: parseAll(listed("storePeers"), parseIpv4),
    metricsClients: parseAll(listed("metricsClients"), parseIpv4Range),
    routedNetworks: parseAll(listed("routedNetworks"), parseIpv4Range),
    trusted: parseAll(readTrustedSources(dir), parseIpv4Range),
  };
}

/** Returns the entries of the owner's file, valid or not. `#` starts a comment. A read error is one invalid entry. */
export function readTrustedSources(dir: string): string[] {
  try {
    const text = readIfPresent(`${dir}/${ALLOW_LIST_FILES.trusted}`) ?? "";
    return text.replace(/#.*/g, "").match(/\S+/g) ?? [];
  } catch (thrown) {
    return [errorFrom(thrown).message];
  }
}

/** Calls `listener` whenever the result of {@link readAllowList} may have changed. */
export function watchAllowList(dir: string, listener: () => void): FSWatcher {
  const names: readonly (string | null)[] = Object.values(ALLOW_LIST_FILES);
  return watch(dir, (_, name) => names.includes(name) && listener());
}

/** Whether a source address is that of a machine, a pod or a trusted source. Pure. */
export function isAllowedSource({ machines, podCidr, trusted }: AllowList, source: string): boolean {
  const address = parseIpv4(source);
  if (address === undefined) return false;
  if (address === "127.0.0.1" || machines.includes(address)) return true;
  return ipv4Contains(podCidr, address) || trusted.some((range) => ipv4Contains(range, address));
}

/** A damaged list counts as empty, so that the machine stays closed and the list's writer can replace it. */
function readList(path: string): MachineList {
  try {
    return { ...EMPTY, ...(JSON.parse(readIfPresent(path) ?? "{}") as Partial<MachineList>) };
  } catch (thrown) {
    if (thrown instanceof SyntaxError) return EMPTY;
    throw thrown;
  }
}

function readIfPresent(path: string): string | undefined {
  return ignoringSync("ENOENT", () => readFileSync(path, "utf8"));
}

/** Returns the distinct valid values, sorted. */
function parseAll<T extends string>(texts: readonly string[], parse: (text: string) => T | undefined): T[] {
  return [...new Set(texts.map(parse).filter((value) => value !== undefined))].toSorted();
}
