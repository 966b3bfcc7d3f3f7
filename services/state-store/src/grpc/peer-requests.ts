import type { MvccStore } from "@trireme/mvcc";
import { fromKey, toNumber } from "../apply/convert.ts";
import type { LeaseKeeper } from "../leases/lease-keeper.ts";
import type { Membership } from "../membership/membership.ts";
import type { Cluster } from "../peers/cluster.ts";
import type { PeerRequestHandler } from "../peers/requests.ts";
import type { CorruptionCheck } from "../replica/corruption.ts";

/** Handles unary requests from peers. Leader-only requests fail with "not leader" on followers. */
export function handlePeerRequests(parts: {
  readonly cluster: Cluster;
  readonly store: MvccStore;
  readonly leases: LeaseKeeper;
  readonly membership: Membership;
  readonly corruption: CorruptionCheck;
}): PeerRequestHandler {
  const { cluster, store, leases, membership, corruption } = parts;
  const header = undefined;
  return async (request) => {
    switch (request.$case) {
      case "ping":
        return { $case: "ping", value: {} };
      case "listMembers": {
        const value = { clusterId: cluster.id, members: membership.list(), removed: store.members.removed() };
        return { $case: "listMembers", value };
      }
      case "renewLease": {
        const { ID } = request.value;
        return { $case: "renewLease", value: { header, ID, TTL: BigInt(await leases.renewLocally(ID)) } };
      }
      case "leaseTimeToLive": {
        const { ID, keys: withKeys } = request.value;
        const { ttl, grantedTtl, keys } = await leases.timeToLiveLocally(ID, withKeys);
        const value = { header, ID, TTL: BigInt(ttl), grantedTTL: BigInt(grantedTtl), keys: keys.map(fromKey) };
        return { $case: "leaseTimeToLive", value };
      }
      case "compactionHash": {
        const hash = corruption.hashAt(toNumber(request.value.revision));
        return { $case: "compactionHash", value: { known: hash !== undefined, hash: hash ?? 0 } };
      }
      case "keysHash": {
        const { revision, compactRevision } = request.value;
        const hash = await corruption.hashBetween(toNumber(revision), toNumber(compactRevision));
        return { $case: "compactionHash", value: { known: hash !== undefined, hash: hash ?? 0 } };
      }
      case "replaceMember":
        return membership.replace(request.value);
      default:
        return membership.changeLocally(request);
    }
  };
}
