import { readFileSync } from "node:fs";
import { Metadata, credentials } from "@grpc/grpc-js";
import { PORTS } from "@trireme/machine";
import { MaintenanceClient } from "@trireme/proto/etcdserverpb/rpc";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";

/** Short, since `tri status` is interactive. */
const RESPONSE_TIMEOUT_MS = 1_000;

/** The status of a store member. */
export interface MemberStatus {
  readonly name: string;
  readonly isLeader: boolean;
  readonly term: bigint;
}

/** Requests the status of a store member; undefined if it does not respond in time. */
export async function memberStatus(plan: ClusterPlan, host: HostPlan): Promise<MemberStatus | undefined> {
  const read = (file: string): Buffer => readFileSync(`${plan.dir}/pki/${file}`);
  const tls = credentials.createSsl(read("store-ca.crt"), read("operator.key"), read("operator.crt"));
  // The client dials an IP address, so override the TLS server name. All store certificates include "localhost".
  const options = { "grpc.ssl_target_name_override": "localhost" };
  const client = new MaintenanceClient(`${host.address}:${PORTS.storeClient}`, tls, options);
  try {
    return await new Promise((resolve) => {
      client.status({}, new Metadata(), { deadline: Date.now() + RESPONSE_TIMEOUT_MS }, (error, status) => {
        if (error !== null) resolve(undefined);
        else {
          const isLeader = status.leader !== 0n && status.leader === status.header?.memberId;
          resolve({ name: host.name, isLeader, term: status.raftTerm });
        }
      });
    });
  } finally {
    client.close();
  }
}
