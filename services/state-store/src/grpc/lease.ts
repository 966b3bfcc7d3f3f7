import type { ServerDuplexStream, UntypedServiceImplementation } from "@grpc/grpc-js";
import type * as rpc from "@trireme/proto/etcdserverpb/rpc";
import type { LeaseKeeper } from "../leases/lease-keeper.ts";
import { fromKey } from "../apply/convert.ts";
import { roleOf } from "./access.ts";
import type { Requests } from "./requests.ts";
import { toServiceError } from "./status.ts";
import type { StreamCounter, Unary } from "./unary.ts";

/** Maximum number of in-flight renewals per stream. The stream is paused at this limit. */
const MAX_IN_FLIGHT = 1024;

const SERVICE = "etcdserverpb.Lease";

type KeepAlive = ServerDuplexStream<rpc.LeaseKeepAliveRequest, rpc.LeaseKeepAliveResponse>;

/** etcd's Lease service. */
export function leaseService(
  requests: Requests,
  leases: LeaseKeeper,
  unary: Unary,
  streams: StreamCounter,
): UntypedServiceImplementation {
  return {
    leaseGrant: unary(SERVICE, "LeaseGrant", (request: rpc.LeaseGrantRequest, role) =>
      requests.leaseGrant(role, leases.withDefaults(request)),
    ),
    leaseRevoke: unary(SERVICE, "LeaseRevoke", (request: rpc.LeaseRevokeRequest, role) =>
      requests.leaseRevoke(role, request),
    ),
    leaseTimeToLive: unary(SERVICE, "LeaseTimeToLive", (request: rpc.LeaseTimeToLiveRequest) =>
      timeToLive(requests, leases, request),
    ),
    leaseLeases: unary(SERVICE, "LeaseLeases", async () => {
      await requests.replica.readBarrier();
      const all = requests.replica.store.leases.list();
      return { header: requests.header(), leases: all.map(({ id }) => ({ ID: id })) };
    }),
    leaseKeepAlive: (stream: KeepAlive) => {
      const done = streams.begin(stream, SERVICE, "LeaseKeepAlive", "bidi_stream");
      try {
        roleOf(stream);
        requests.rejectLearner();
      } catch (error) {
        stream.emit("error", done(toServiceError(error)));
        return;
      }
      keepAlive(stream, requests, leases);
    },
  };
}

/** Returns the remaining time of a lease; TTL is -1 when it does not exist. */
export async function timeToLive(
  requests: Requests,
  leases: LeaseKeeper,
  { ID, keys: withKeys }: rpc.LeaseTimeToLiveRequest,
): Promise<rpc.LeaseTimeToLiveResponse> {
  const { ttl, grantedTtl, keys } = await leases.timeToLive(ID, withKeys);
  const numbers = { TTL: BigInt(ttl), grantedTTL: BigInt(grantedTtl) };
  return { header: requests.header(), ID, ...numbers, keys: keys.map(fromKey) };
}

/** Serves a LeaseKeepAlive stream. An error ends the stream, and the client reconnects to another member. */
function keepAlive(stream: KeepAlive, requests: Requests, leases: LeaseKeeper): void {
  let inFlight = 0;
  let open = true;
  const close = (): void => {
    open = false;
  };
  const renew = async (id: bigint): Promise<void> => {
    inFlight += 1;
    if (inFlight >= MAX_IN_FLIGHT) stream.pause();
    try {
      const ttl = await leases.renew(id);
      if (open) stream.write({ header: requests.header(), ID: id, TTL: BigInt(ttl) });
    } catch (error) {
      if (open) stream.emit("error", toServiceError(error));
      open = false;
    }
    inFlight -= 1;
    if (inFlight < MAX_IN_FLIGHT && stream.isPaused()) stream.resume();
  };
  stream.on("data", (request: rpc.LeaseKeepAliveRequest) => void renew(request.ID));
  stream.on("end", () => {
    // Respond to renewals in progress before closing.
    const finish = (): void => {
      if (inFlight > 0 && open) setImmediate(finish);
      else if (open) stream.end();
    };
    finish();
  });
  for (const event of ["error", "cancelled", "close"]) stream.on(event, close);
}
