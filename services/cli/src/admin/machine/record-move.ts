import { readFileSync } from "node:fs";
import { CONFIGMAPS, type ConfigMap, HOST_LABEL } from "@trireme/api";
import { TriremeError, errorFrom, retryUntil } from "@trireme/base";
import { type Machine, PORTS, openMembers } from "@trireme/machine";
import { type ServerAddress, hostIdOf, hostRecordName, publicKeyOf } from "@trireme/pki";
import { serverAccess } from "../../shared/access/server-access.ts";

const NAMESPACE = "kube-system";
/** Bounds the wait for the other servers' firewalls, which open for the recorded address, and for an election. */
const TIMEOUT_MS = 60_000;
const RETRY_MS = 500;

/**
 * Records a server's new address through the other servers, which must be a majority: first in its host record, then in
 * the store's member list. The member keeps its ID and its log. Idempotent.
 */
export async function recordMove(host: Machine, others: readonly ServerAddress[]): Promise<void> {
  const record = (): Promise<void> => updateRecord(host).then(() => updateMember(host, others));
  try {
    await retryUntil(record, { intervalMs: RETRY_MS, timeoutMs: TIMEOUT_MS, retryIf: (error) => error.retryable });
  } catch (thrown) {
    const { code, message, retryable } = errorFrom(thrown);
    if (!retryable) throw thrown;
    const need = `a majority of the servers must be running without "${host.name}"`;
    throw new TriremeError(code, `failed to record the new address: ${message}; ${need}`, { cause: thrown });
  }
}

async function updateRecord({ name, address, dir }: Machine): Promise<void> {
  const { client } = await serverAccess(dir);
  try {
    const records = client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE);
    const { items } = await records.list({ labelSelector: HOST_LABEL });
    const hostId = hostIdOf(publicKeyOf(readFileSync(`${dir}/pki/host.key`, "utf8")));
    const own = items.find(({ metadata, data }) => metadata.name === hostRecordName(name) && data?.hostId === hostId);
    if (own === undefined) throw removed(name);
    const other = items.find((one) => one !== own && one.data?.address === address);
    if (other !== undefined) {
      const owner = other.metadata.name.slice(hostRecordName("").length);
      throw new TriremeError("BadRequest", `the address ${address} belongs to "${owner}"; move or remove that machine`);
    }
    await records.patch(own.metadata.name, { type: "merge", body: { data: { address } } });
  } finally {
    client.close();
  }
}

async function updateMember({ name, address, dir }: Machine, others: readonly ServerAddress[]): Promise<void> {
  const members = await openMembers(others, `${dir}/pki`);
  try {
    const own = (await members.list()).find((member) => member.name === name);
    if (own === undefined) throw removed(name);
    await members.update(own.id, `https://${address}:${PORTS.storePeer}`);
  } finally {
    members.close();
  }
}

function removed(name: string): TriremeError {
  return new TriremeError("Gone", `server "${name}" was removed or replaced; join again with an empty data directory`);
}
