import type { UntypedServiceImplementation } from "@grpc/grpc-js";
import { assert } from "@trireme/base";
import type * as rpc from "@trireme/proto/etcdserverpb/rpc";
import type { Membership, MembershipRequest, MembershipResponse } from "../membership/membership.ts";
import type { Requests } from "./requests.ts";
import type { Unary } from "./unary.ts";

const SERVICE = "etcdserverpb.Cluster";

/** etcd's Cluster service. */
export function clusterService(requests: Requests, membership: Membership, unary: Unary): UntypedServiceImplementation {
  const run = async <C extends MembershipRequest["$case"]>(
    request: Extract<MembershipRequest, { $case: C }>,
  ): Promise<Extract<MembershipResponse, { $case: C }>["value"]> => {
    const response = await membership.change(request);
    assert(response.$case === request.$case, `unexpected ${response.$case} response to a ${request.$case} request`);
    return { ...response.value, header: requests.header() } as Extract<MembershipResponse, { $case: C }>["value"];
  };
  return {
    memberAdd: unary(SERVICE, "MemberAdd", (value: rpc.MemberAddRequest) => run({ $case: "memberAdd", value })),
    memberRemove: unary(SERVICE, "MemberRemove", (value: rpc.MemberRemoveRequest) =>
      run({ $case: "memberRemove", value }),
    ),
    memberUpdate: unary(SERVICE, "MemberUpdate", (value: rpc.MemberUpdateRequest) =>
      run({ $case: "memberUpdate", value }),
    ),
    memberPromote: unary(SERVICE, "MemberPromote", (value: rpc.MemberPromoteRequest) =>
      run({ $case: "memberPromote", value }),
    ),
    memberList: unary(SERVICE, "MemberList", async (request: rpc.MemberListRequest) => {
      if (request.linearizable) await requests.replica.readBarrier();
      return { header: requests.header(), members: membership.list() };
    }),
  };
}
