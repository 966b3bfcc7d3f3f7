/** The parts of `certs rotate --all` beside the CAs. See the DESIGN.md of pki. */
import { CONFIGMAPS, type ConfigMap, HOST_LABEL, SECRETS, type Secret } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";
import type { RotationReport } from "@trireme/contracts";
import { loadBusIdentities } from "@trireme/machine";
import {
  type HostIdentity,
  type Rotation,
  TOKEN_SECRET_TYPE,
  createSigningKey,
  hostRecordName,
  includesHost,
  readHostId,
} from "@trireme/pki";
import { cliError } from "../errors/problem.ts";

/** Enough for about 10,000 Secrets on a busy cluster. An interrupted rotation can be resumed. */
const SEALING_TIMEOUT_MS = 600_000;

export interface Host extends HostIdentity {
  readonly address: string;
}

/** Returns the machines that have joined, ordered by name. */
export async function listHosts(client: ApiClient): Promise<Host[]> {
  const { items } = await client.resource<ConfigMap>(CONFIGMAPS, "kube-system").list({ labelSelector: HOST_LABEL });
  return items.map(({ metadata, data: { role = "", address = "", hostId = "" } = {} }) => ({
    name: metadata.name.slice(hostRecordName("").length),
    role,
    address,
    hostId,
  }));
}

/** Whether a rotation replaces all keys, and none of the servers that may have its keys was removed since. Pure. */
export function isExclusive({ all }: Rotation, hosts: readonly HostIdentity[]): boolean {
  return all?.hosts.every((host) => host.role !== "server" || includesHost(hosts, host)) === true;
}

/** Creates the keys beside the CAs, for the present machines. Throws unless all of them can replace their keys. */
export async function createAllKeys(
  client: ApiClient,
  pkiDir: string,
): Promise<{ all: Required<Rotation>["all"]; hosts: Host[] }> {
  const hosts = await listHosts(client);
  const own = readHostId(pkiDir);
  if (!hosts.some(({ role, hostId }) => role === "server" && hostId === own)) {
    throw cliError("conflict", `no server of the cluster has this machine's host id ${own}`, {
      fix: "run this command on another server",
    });
  }
  const files = {
    "sa.key": await createSigningKey(),
    "bus.json": (await loadBusIdentities()).withNewBusAccount(pkiDir),
  };
  return { all: { files, hosts }, hosts };
}

/** Revokes join tokens, and replaces the tokens in Secrets and the key of Secrets. Runs after `drop`. Idempotent. */
export async function endOldKeys(client: ApiClient, admitted: readonly HostIdentity[]): Promise<void> {
  const stranger = (await listHosts(client)).find((host) => !includesHost(admitted, host));
  if (stranger !== undefined) {
    const { name, role } = stranger;
    throw cliError("conflict", `the record of "${name}" was added or changed during the rotation`, {
      fix: `remove that machine with \`tri ${role === "server" ? role : "node"} remove ${name} --force\`, then run this command again`,
    });
  }
  const ofType = async (type: string): Promise<Secret[]> =>
    (await client.resource<Secret>(SECRETS).list({ fieldSelector: `type=${type}` })).items.slice();
  const secretsIn = ({ metadata }: Secret) => client.resource<Secret>(SECRETS, metadata.namespace);
  // A finalizer would keep a deleted token valid.
  const spent = { type: "merge", body: { stringData: { spent: "all keys were replaced" } } } as const;
  for (const secret of await ofType(TOKEN_SECRET_TYPE))
    await ignoring("NotFound", secretsIn(secret).patch(secret.metadata.name, spent));
  // The controller fills in a token of the new key.
  const emptied = { type: "merge", body: { data: { token: null } } } as const;
  for (const secret of await ofType("kubernetes.io/service-account-token"))
    if (!secret.immutable) await ignoring("NotFound", secretsIn(secret).patch(secret.metadata.name, emptied));
  // The key of an interrupted rotation may be stolen too.
  let report = await rotateSealingKey(client);
  if (report.resumed) report = await rotateSealingKey(client);
  if (report.resumed || report.stillHeldBy.length > 0) {
    throw cliError("unavailable", "not all servers have dropped the old key of Secrets", {
      fix: "check them with `tri cluster keys status`, then run this command again",
    });
  }
}

/** Encrypts all Secrets with a new key, or finishes an interrupted rotation. */
export function rotateSealingKey(client: ApiClient): Promise<RotationReport> {
  return requestJson(client, "POST", "/trireme/v1/sealing/rotate", { timeoutMs: SEALING_TIMEOUT_MS });
}

export async function requestJson<T>(client: ApiClient, ...request: Parameters<ApiClient["raw"]>): Promise<T> {
  const { status, body } = await client.raw(...request);
  if (status !== 200) throw errorFromResponse(status, body);
  return JSON.parse(body.toString()) as T;
}
