import { Metadata } from "@grpc/grpc-js";
import { PORTS, type storeChannel } from "@trireme/machine";
import { MaintenanceClient } from "@trireme/proto/etcdserverpb/rpc";

/** The status of a store member. */
export interface MemberStatus {
  readonly isLeader: boolean;
  readonly hasLeader: boolean;
  readonly term: bigint;
  readonly revision: number;
}

/** Requests the status of a store member, which needs no quorum. Returns undefined if it does not respond in time. */
export function memberStatus(
  address: string,
  channel: ReturnType<typeof storeChannel>,
  timeoutMs: number,
): Promise<MemberStatus | undefined> {
  const client = new MaintenanceClient(`${address}:${PORTS.storeClient}`, ...channel);
  return new Promise((resolve) => {
    client.status({}, new Metadata(), { deadline: Date.now() + timeoutMs }, (error, status) => {
      client.close();
      if (error !== null) return resolve(undefined);
      const { header, leader, raftTerm: term } = status;
      const hasLeader = leader !== 0n;
      resolve({
        isLeader: hasLeader && leader === header?.memberId,
        hasLeader,
        term,
        revision: Number(header?.revision),
      });
    });
  });
}
