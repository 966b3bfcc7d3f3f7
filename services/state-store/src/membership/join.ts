import { TriremeError, errorFrom } from "@trireme/base";
import type { MemberInfo } from "@trireme/mvcc";
import { type MemberTable, PeerServiceClient } from "@trireme/proto/trireme/raft/v1/raft";
import type { Logger } from "@trireme/telemetry";
import { toMemberInfo } from "../apply/convert.ts";
import { hex } from "../peers/cluster.ts";
import { sendPeerRequest } from "../peers/requests.ts";
import { PEER_CHANNEL_OPTIONS, REMOVED_TEXT } from "../peers/link.ts";
import { type TlsFiles, channelCredentials } from "../tls.ts";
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

/** Fetches the member list from each peer. Peers that do not respond are skipped. */
export async function listRunningClusters(
  addresses: readonly string[],
  tls: TlsFiles,
  log: Logger,
): Promise<RunningCluster[]> {
  const clusters = await Promise.all(
    addresses.map(async (address) => {
      const client = new PeerServiceClient(address, channelCredentials(tls), PEER_CHANNEL_OPTIONS);
      try {
        const request = { hello: undefined, question: { $case: "listMembers", value: {} } } as const;
        const response = await sendPeerRequest(client, request, LIST_MEMBERS_MS);
        return response.$case === "listMembers" ? [toRunning(response.value)] : [];
      } catch (error) {
        log.debug("failed to list members", { peer: address, err: errorFrom(error) });
        return [];
      } finally {
        client.close();
      }
    }),
  );
  return clusters.flat();
}

function toRunning(table: MemberTable): RunningCluster {
  return { clusterId: table.clusterId, members: table.members.map(toMemberInfo), removed: table.removed };
}

export function hasMember(running: readonly RunningCluster[], peerAddress: string): boolean {
  return running.some(({ members }) => members.some(({ peerUrls }) => peerUrls.includes(`https://${peerAddress}`)));
}

/**
 * Looks up a joining member's identity by the peer address it was added with. Throws if no peer responded or none lists
 * that address.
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
  const url = `https://${peerAddress}`;
  for (const { clusterId, members } of running) {
    const self = members.find((member) => member.peerUrls.includes(url));
    if (self !== undefined) return { clusterId, self: self.id, members };
  }
  throw new TriremeError(
    "NotFound",
    `the existing cluster has no member with peer URL ${url}: add it first, with \`etcdctl member add NAME --peer-urls=${url} --learner\``,
  );
}

/**
 * Throws if this member has already been bootstrapped in a running cluster. It has then lost its data: with an empty
 * log and its old ID it could vote twice in a term and lose acknowledged entries.
 */
export function checkNotBootstrapped(founding: InitialCluster, running: readonly RunningCluster[]): void {
  const id = hex(founding.self);
  for (const { clusterId, members, removed } of running) {
    if (clusterId !== founding.clusterId) continue;
    if (removed.includes(founding.self)) throw new TriremeError("Gone", `${id}: ${REMOVED_TEXT}`);
    const known = members.find((member) => member.id === founding.self);
    // A member publishes its client URLs when it starts.
    if (known === undefined || known.clientUrls.length === 0) continue;
    throw new TriremeError(
      "Conflict",
      `member ${id} has already been bootstrapped, but its data directory is empty. It must not restart with its old ID: ` +
        `remove it with \`etcdctl member remove ${id}\`, add it again with \`etcdctl member add\`, and start it with ` +
        "--initial-cluster-state=existing",
    );
  }
}
