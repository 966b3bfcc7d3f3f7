/** The sources that a machine admits. They are kept in files, so that they apply at boot and without the API. */
import { type FSWatcher, readFileSync, watch } from "node:fs";
import { type Ipv4, type Ipv4Cidr, ipv4Contains, parseIpv4, parseIpv4Cidr } from "@trireme/api";
import { ignoringSync } from "@trireme/base";
import { type ClusterSettings, parseIpv4Range } from "@trireme/extensions";
import { knownServers, readHostFile, writeIfChanged } from "../files.ts";
import { MEMBER_FILES, isNode } from "../machine.ts";

/** Enough for the servers of a cluster, and for several replacements of each. */
const MAX_STORE_PEERS = 16;

/** The state of the cluster, as the control process or the agent of this machine has last observed it. */
export interface MemberList {
  readonly machines: readonly string[];
  /** The addresses of present and former servers, newest first. Only the control process lists them. */
  readonly storePeers: readonly string[];
  readonly metricsClients: readonly string[];
  readonly routedNetworks: readonly string[];
}

/** The sources of all files together. */
export interface Members {
  readonly podCidr: Ipv4Cidr;
  /** All servers and nodes, including this machine. */
  readonly machines: readonly Ipv4[];
  readonly storePeers: readonly Ipv4[];
  readonly metricsClients: readonly Ipv4Cidr[];
  readonly routedNetworks: readonly Ipv4Cidr[];
  /** The sources that the machine's owner admits like members. */
  readonly trusted: readonly Ipv4Cidr[];
}

const EMPTY: MemberList = { machines: [], storePeers: [], metricsClients: [], routedNetworks: [] };

/** Returns the list for these addresses and settings. Pure. */
export function memberList(machines: readonly string[], settings: ClusterSettings): MemberList {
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
export function writeServerList(dir: string, list: MemberList, servers: readonly string[]): void {
  const storePeers = [...new Set([...servers, ...readServerList(dir).storePeers])].slice(0, MAX_STORE_PEERS);
  writeIfChanged(`${dir}/${MEMBER_FILES.server}`, `${JSON.stringify({ ...list, storePeers })}\n`);
}

export function readServerList(dir: string): MemberList {
  return readList(`${dir}/${MEMBER_FILES.server}`);
}

/** Reads the members of a machine that has a host file. An agent passes `nodeList`, which may be newer than its file. */
export function readMembers(dir: string, nodeList?: MemberList): Members {
  const file = readHostFile(dir)!;
  const lists = [readServerList(dir)];
  if (isNode(file)) lists.push(nodeList ?? readList(`${dir}/${MEMBER_FILES.node}`));
  const listed = (key: keyof MemberList): string[] => lists.flatMap((list) => list[key]);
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

/** Returns the entries of the owner's file, valid or not. `#` starts a comment. */
export function readTrustedSources(dir: string): string[] {
  const text = readIfPresent(`${dir}/${MEMBER_FILES.trusted}`) ?? "";
  return text.replace(/#.*/g, "").match(/\S+/g) ?? [];
}

/** Calls `listener` whenever the result of {@link readMembers} may have changed. */
export function watchMembers(dir: string, listener: () => void): FSWatcher {
  const names: readonly (string | null)[] = Object.values(MEMBER_FILES);
  return watch(dir, (_, name) => names.includes(name) && listener());
}

/** Whether a source address is that of a machine, a pod or a trusted source. Pure. */
export function isMemberSource({ machines, podCidr, trusted }: Members, source: string): boolean {
  const address = parseIpv4(source);
  if (address === undefined) return false;
  if (address === "127.0.0.1" || machines.includes(address)) return true;
  return ipv4Contains(podCidr, address) || trusted.some((range) => ipv4Contains(range, address));
}

/** A damaged list counts as empty, so that the machine stays closed and the list's writer can replace it. */
function readList(path: string): MemberList {
  try {
    return { ...EMPTY, ...(JSON.parse(readIfPresent(path) ?? "{}") as Partial<MemberList>) };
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
