import { TriremeError, errorFrom } from "@trireme/base";
import type { MemberInfo } from "@trireme/mvcc";
import type { MemberTable } from "@trireme/proto/trireme/raft/v1/raft";
import type { Logger } from "@trireme/telemetry";
import { toMemberInfo } from "../apply/convert.ts";
import { hex } from "../peers/cluster.ts";
import { type PeerRequest, type PeerResponse, sendPeerRequest } from "../peers/requests.ts";
import { REMOVED_TEXT, peerClient } from "../peers/link.ts";
import type { TlsFiles } from "../tls.ts";
import type { InitialCluster } from "./initial-cluster.ts";

/**
 * Timeout for listing a peer's members. It allows for a loaded machine, because an initial member that lost its data
 * must detect the running cluster. Peers that are down refuse the connection immediately.
 */
const LIST_MEMBERS_MS = 3000;

/** The member list of a running cluster. */
export interface RunningCluster {
  readonly clusterId: bigint;
  readonly members: readonly MemberInfo[];
  readonly removed: readonly bigint[];
}

/** Sends one request to the peer at `address` (HOST:PORT), on behalf of a member that has no ID. */
export function requestWithoutId(
  address: string,
  tls: TlsFiles,
  question: PeerRequest,
  timeoutMs: number,
): Promise<PeerResponse> {
  const client = peerClient(address, "", tls);
  return sendPeerRequest(client, { hello: undefined, question }, timeoutMs).finally(() => client.close());
}

/** Fetches the member list from each peer. Peers that do not respond are skipped. */
export async function listRunningClusters(
  addresses: readonly string[],
  tls: TlsFiles,
  log: Logger,
): Promise<(RunningCluster & { readonly address: string })[]> {
  const clusters = await Promise.all(
    addresses.map(async (address) => {
      try {
        const response = await requestWithoutId(address, tls, { $case: "listMembers", value: {} }, LIST_MEMBERS_MS);
        return response.$case === "listMembers" ? [{ ...toRunning(response.value), address }] : [];
      } catch (error) {
        log.debug("failed to list members", { peer: address, err: errorFrom(error) });
        return [];
      }
    }),
  );
  return clusters.flat();
}

function toRunning(table: MemberTable): RunningCluster {
  return { clusterId: table.clusterId, members: table.members.map(toMemberInfo), removed: table.removed };
}

/** Returns the members with this peer address, once for each peer that lists them. */
function membersAt(running: readonly RunningCluster[], peerAddress: string) {
  return running.flatMap(({ clusterId, members }) =>
    members
      .filter(({ peerUrls }) => peerUrls.includes(`https://${peerAddress}`))
      .map(({ id }) => ({ clusterId, self: id, members })),
  );
}

/** Whether any peer reports that this ID was in use. A member publishes its client URLs when it starts. */
function isUsed(running: readonly RunningCluster[], id: bigint): boolean {
  return running.some(
    ({ members, removed }) => removed.includes(id) || members.some((one) => one.id === id && one.clientUrls.length > 0),
  );
}

/** Whether a member that has never started has this peer address. */
export function hasNewMember(running: readonly RunningCluster[], peerAddress: string): boolean {
  return membersAt(running, peerAddress).some(({ self }) => !isUsed(running, self));
}

/**
 * Looks up a joining member's identity by the peer address it was added with. Throws if no peer responded, none lists
 * that address, or its member has run before.
 */
export function findSelf(
  running: readonly RunningCluster[],
  peerAddress: string,
): { clusterId: bigint; self: bigint; members: readonly MemberInfo[] } {
  if (running.length === 0) {
    throw new TriremeError(
      "ServiceUnavailable",
      "no member of the existing cluster is reachable: --initial-cluster must list its members with their peer addresses",
    );
  }
  const listed = membersAt(running, peerAddress);
  const unused = listed.find(({ self }) => !isUsed(running, self));
  if (unused !== undefined) return unused;
  if (listed[0] !== undefined) throw lostData(listed[0].self);
  const url = `https://${peerAddress}`;
  throw new TriremeError(
    "NotFound",
    `the existing cluster has no member with peer URL ${url}: add it first, with \`etcdctl member add NAME --peer-urls=${url} --learner\``,
  );
}

/** Throws if this member has already been bootstrapped in a running cluster. */
export function checkNotBootstrapped({ clusterId, self }: InitialCluster, running: readonly RunningCluster[]): void {
  const own = running.filter((cluster) => cluster.clusterId === clusterId);
  if (own.some(({ removed }) => removed.includes(self)))
    throw new TriremeError("Gone", `${hex(self)}: ${REMOVED_TEXT}`);
  if (isUsed(own, self)) throw lostData(self);
}

/** With an empty log and its old ID, a member could vote twice in a term and lose acknowledged entries. */
function lostData(id: bigint): TriremeError {
  return new TriremeError(
    "Conflict",
    `member ${hex(id)} has already been bootstrapped, but has no log, so it must not use its old ID: ` +
      "remove it and add it again",
  );
}
