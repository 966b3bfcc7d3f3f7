import type { ClusterFacts, HostRole, ServerAddress } from "@trireme/pki";
import { DEFAULT_RANGES, type ExternalNames, type Machine, PORTS } from "./machine.ts";

/** How a server's store became a member. */
export interface StoreBootstrap {
  /** Initial members, as `NAME=HOST:PORT,...`. */
  readonly initialCluster: string;
  /** `new` for a founding member. It is not passed to the store, which never founds a cluster when it starts. */
  readonly initialState: "new" | "existing";
}

/** `host.json`: the machine's identity and its cluster. Once it exists, no join token is needed. */
export interface HostFile extends ClusterFacts, ExternalNames {
  readonly name: string;
  readonly role: HostRole;
  /** Set on a server that is also a node. */
  readonly withNode?: true | undefined;
  readonly address: string;
  /** Set if the address was that of the default route when the server was created or moved. */
  readonly isOnDefaultRoute?: true | undefined;
  /**
   * `admitted`: the server received its keys but is not a recorded, voting member yet; the join resumes on the next start.
   * `joined`: the join is complete.
   */
  readonly phase: "admitted" | "joined";
  readonly store?: StoreBootstrap;
  /** Name of the failed server being replaced. Cleared once the join completes. */
  readonly replace?: string;
}

/** Returns the store bootstrap settings of a new cluster with these members. */
export function initialStore(...members: readonly ServerAddress[]): StoreBootstrap {
  const initialCluster = members.map(({ name, address }) => `${name}=${address}:${PORTS.storePeer}`).join(",");
  return { initialCluster, initialState: "new" };
}

/** Whether a server's store has been a voting member since the cluster was created. */
export function isFounder(file: HostFile): boolean {
  return file.store?.initialState === "new";
}

/**
 * Whether the server has had a store. Its host file is the record: it is written after the store was founded or
 * restored, and becomes `joined` after the store was promoted.
 */
export function hasHadStore(file: HostFile): boolean {
  return file.role === "server" && (file.phase === "joined" || isFounder(file));
}

/** Returns the host file of a cluster's first server. */
export function firstServerFile(host: Omit<Machine, "role" | "dir" | "cgroup">, cluster: string): HostFile {
  const { name, address, withNode, externalAddress, tlsSans, cloud } = host;
  return {
    cluster,
    name,
    role: "server",
    withNode,
    address,
    externalAddress,
    tlsSans,
    cloud,
    servers: [{ name, address }],
    ...DEFAULT_RANGES,
    phase: "joined",
    store: initialStore(host),
  };
}

/**
 * Returns the host file for a newly admitted machine. A node is fully joined at this point; a server must still become
 * a store member.
 */
export function admittedFile(host: Machine, facts: ClusterFacts, replace?: string): HostFile {
  const { name, role, withNode, address, externalAddress, tlsSans, cloud } = host;
  const { cluster, serviceCidr, podCidr, nodePortRange } = facts;
  const others = facts.servers.filter((server) => server.name !== name && server.name !== replace);
  const shared = {
    cluster,
    name,
    role,
    withNode,
    address,
    externalAddress,
    tlsSans,
    cloud,
    serviceCidr,
    podCidr,
    nodePortRange,
  };
  if (role === "node") return { ...shared, servers: others, phase: "joined" };
  const servers = [...others, { name, address }];
  const store = { ...initialStore(...servers), initialState: "existing" as const };
  return { ...shared, servers, phase: "admitted", store, ...(replace === undefined ? {} : { replace }) };
}

/** Returns the host file marked as joined. Used once the server's store is a voting member. */
export function joinedFile(file: HostFile): HostFile {
  const { replace: _, ...rest } = file;
  return { ...rest, phase: "joined" };
}
