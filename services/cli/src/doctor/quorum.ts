import { readFileSync } from "node:fs";
import { Metadata, credentials } from "@grpc/grpc-js";
import { PORTS, readHostFile, removedReason } from "@trireme/machine";
import type { ServerAddress } from "@trireme/pki";
import { MaintenanceClient } from "@trireme/proto/etcdserverpb/rpc";
import { type CheckResult, fail } from "./result.ts";

/** Long enough for a TLS handshake with a busy machine, which must not be reported as lost. */
const RESPONSE_TIMEOUT_MS = 10_000;

/** A member of the store. `status` is undefined if it does not respond. */
export interface MemberFact extends ServerAddress {
  readonly status: { readonly hasLeader: boolean; readonly revision: number } | undefined;
}

/** Whether a data directory belongs to a server that has joined and was not removed. */
export function isMember(dir: string): boolean {
  const file = readHostFile(dir);
  return file?.role === "server" && file.phase === "joined" && removedReason({ dir }) === undefined;
}

/** Requests the status of each member, which needs no quorum. `identity` names a client certificate in `pkiDir`. */
export function probeMembers(
  servers: readonly ServerAddress[],
  pkiDir: string,
  identity = "store-apiserver",
): Promise<MemberFact[]> {
  const read = (file: string): Buffer => readFileSync(`${pkiDir}/${file}`);
  const tls = credentials.createSsl(read("store-ca.crt"), read(`${identity}.key`), read(`${identity}.crt`));
  // Clients connect by IP address, so override the TLS server name. All store certificates include `localhost`.
  const options = { "grpc.ssl_target_name_override": "localhost", "grpc.enable_http_proxy": 0 };
  const probe = ({ name, address }: ServerAddress): Promise<MemberFact> =>
    new Promise((resolve) => {
      const client = new MaintenanceClient(`${address}:${PORTS.storeClient}`, tls, options);
      client.status({}, new Metadata(), { deadline: Date.now() + RESPONSE_TIMEOUT_MS }, (error, response) => {
        client.close();
        const status =
          error === null
            ? { hasLeader: response.leader !== 0n, revision: Number(response.header?.revision) }
            : undefined;
        resolve({ name, address, status });
      });
    });
  return Promise.all(servers.map(probe));
}

/** Reports a lost majority, and nothing otherwise. `recover` is the command that continues without it. Pure. */
export function checkQuorum(members: readonly MemberFact[], recover: string): CheckResult[] {
  const lost = members.filter(({ status }) => status === undefined).map(({ name }) => name);
  const responding = members.length - lost.length;
  // If not even the local member responds, the cause is on this machine, and other checks report it.
  if (responding === 0 || responding > members.length / 2 || members.some(({ status }) => status?.hasLeader)) return [];
  const message = `the majority is lost: ${responding} of ${members.length} servers respond, so the API is down`;
  const remedy = `start ${lost.join(", ")}, which loses nothing; only if that is impossible, continue from one server's data`;
  return [fail("quorum", message, remedy, recover)];
}
