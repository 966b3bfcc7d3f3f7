import { existsSync, readFileSync } from "node:fs";
import { TriremeError, errorFrom } from "@trireme/base";
import type { NatsCredentials } from "@trireme/bus";
import { errorFromResponse } from "@trireme/client";
import {
  type IdentityRequests,
  JOIN_PATH,
  type JoinAnswer,
  type JoinRequest,
  MOVE_PATH,
  STORAGE_FORMAT,
  createHostProof,
  createRequest,
  createSigningKey,
  isOfOldRelease,
  nodeIdentities,
  parseJoinToken,
  writePrivateFile,
  writeSharedFolder,
} from "@trireme/pki";
import { ensureHostKey, readHostFile, writeHostFile } from "../files.ts";
import { type HostFile, admittedFile, isFounder } from "../host-file.ts";
import { createServerIdentities } from "../identities/server-identities.ts";
import type { Machine, Ranges } from "../machine.ts";
import { serversFileOf } from "../processes/processes.ts";
import { pinCa, postPinned, serverUrl } from "./pinned.ts";

/** The arguments of `--join`, `--token` and `--replace`. */
export interface JoinOptions {
  /** `https://HOST:6443` of any server. */
  readonly join: string;
  readonly token: string;
  /** Name of the machine to replace. The token must permit the replacement. */
  readonly replace?: string;
}

/**
 * Requests admission to a cluster: pins the CA, sends the token, writes keys, certificates and `host.json`. Idempotent:
 * a repeated request uses the same keys, by which the server recognizes the machine. If `check` rejects the
 * cluster's ranges, the machine does not complete the join.
 */
export async function joinCluster(
  host: Machine,
  { join, token, replace }: JoinOptions,
  check?: (ranges: Ranges) => Promise<void>,
): Promise<HostFile> {
  const { caHash, id, secret } = parseJoinToken(token);
  const server = serverUrl(join);
  const ca = await pinCa(server, caHash, host.address);
  if (isOfOldRelease(ca)) {
    const fix = "join it with that version, or join a new cluster";
    throw new TriremeError("Conflict", `Trireme 0.4.0 or earlier created the cluster of ${server.host}: ${fix}`);
  }
  const { name, role, address } = host;
  const hostKey = await ensureHostKey(host.dir);
  const requests = role === "node" ? await requestsOf(host) : { certificates: {}, bus: {} };
  const request: JoinRequest = {
    token: `${id}.${secret}`,
    role,
    name,
    address,
    host: await createRequest({ cn: name }, hostKey),
    ...(replace === undefined ? {} : { replace }),
    storageFormat: STORAGE_FORMAT,
    ...requests,
  };
  const { status, body } = await postPinned(server, ca, JOIN_PATH, { address, body: request });
  if (status !== 200) {
    const { code, details, message } = errorFromResponse(status, Buffer.from(body));
    throw new TriremeError(code, `${server.host} rejected the join request of ${role} "${name}": ${message}`, {
      details,
    });
  }
  const existing = readHostFile(host.dir);
  // A founding member already has its keys, and its store is running.
  if (existing !== undefined && isFounder(existing)) return existing;
  const answer = JSON.parse(body) as JoinAnswer;
  await check?.(answer);
  const file = admittedFile(host, answer, answer.replace);
  if (role === "node") writeNodeIdentities(host.dir, ca, answer);
  else {
    writeSharedFolder(`${host.dir}/pki`, answer.shared ?? {});
    await createServerIdentities(host, file);
  }
  writeHostFile(host.dir, file);
  return file;
}

/**
 * Records a node at `host.address` and gets its certificates and the current servers, through the first of `servers`
 * that responds. The node authenticates with its host key. `stop` runs before any file changes. Idempotent.
 */
export async function reconnectNode(
  host: Machine,
  file: HostFile,
  servers: readonly string[],
  stop: () => Promise<void>,
): Promise<HostFile> {
  const { name, address, dir } = host;
  const ca = readFileSync(`${dir}/pki/ca.crt`, "utf8");
  const proof = createHostProof(JSON.stringify({ address, ...(await requestsOf(host)) }), await ensureHostKey(dir));
  const failures: string[] = [];
  for (const server of servers.map(serverUrl)) {
    let answer: JoinAnswer;
    try {
      const { status, body } = await postPinned(server, ca, MOVE_PATH, { address, body: { name, ...proof } });
      if (status !== 200) throw errorFromResponse(status, Buffer.from(body));
      answer = JSON.parse(body) as JoinAnswer;
    } catch (thrown) {
      failures.push(`${server.host}: ${errorFrom(thrown).message}`);
      continue;
    }
    await stop();
    writeNodeIdentities(dir, ca, answer);
    writePrivateFile(serversFileOf(host), `${JSON.stringify(answer.servers)}\n`);
    const moved = { ...file, address, servers: answer.servers };
    writeHostFile(dir, moved);
    return moved;
  }
  throw new TriremeError("Conflict", `failed to record node "${name}" at ${address}: ${failures.join("; ")}`);
}

/** Creates any missing node keys and returns signing requests for all of them. */
async function requestsOf({ dir, name, address }: Machine): Promise<IdentityRequests> {
  const certificates: Record<string, string> = {};
  const bus: Record<string, string> = {};
  const { createUserSeed, publicKeyOfSeed } = await import("../identities/bus-identities.ts");
  for (const { file, cn, o, sans } of nodeIdentities(name, address)) {
    const path = `${dir}/pki/${file}.key`;
    if (!existsSync(path)) writePrivateFile(path, await createSigningKey());
    certificates[file] = await createRequest({ cn, o, sans }, readFileSync(path, "utf8"));
    const credentials = `${dir}/pki/nats-creds/${file}.json`;
    if (!existsSync(credentials)) writePrivateFile(credentials, JSON.stringify({ jwt: "", seed: createUserSeed() }));
    bus[file] = publicKeyOfSeed(readSeed(credentials));
  }
  return { certificates, bus };
}

function readSeed(path: string): string {
  return (JSON.parse(readFileSync(path, "utf8")) as NatsCredentials).seed;
}

function writeNodeIdentities(dir: string, ca: string, signed: JoinAnswer): void {
  writePrivateFile(`${dir}/pki/ca.crt`, signed.ca ?? ca);
  for (const [file, cert] of Object.entries(signed.certificates)) writePrivateFile(`${dir}/pki/${file}.crt`, cert);
  for (const [file, jwt] of Object.entries(signed.bus)) {
    const path = `${dir}/pki/nats-creds/${file}.json`;
    writePrivateFile(path, JSON.stringify({ jwt, seed: readSeed(path) }));
  }
}
