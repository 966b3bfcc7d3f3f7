import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { CONFIGMAPS, type Resource } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { type HostData, NODE_AUTHORITY_FILE, hostRecordName, readHostId } from "@trireme/pki";
import { type HostRecord, JOIN_NAMESPACE, hostObject } from "../../auth/node/host-records.ts";
import type { ApiserverConfig } from "../../config.ts";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import type { Caller } from "../../request/request.ts";
import { APISERVER } from "../../request/user.ts";

/** Writes for a join use the apiserver's identity, once the machine has authenticated with its join token. */
export const JOIN_CALLER: Caller = { user: APISERVER, userAgent: "trireme-join" };

const RESOURCE = CONFIGMAPS as Resource;

/** This server's host record, and the PEM-encoded node CA certificate that it trusts. */
export interface OwnHost {
  readonly record: HostRecord;
  readonly nodeCa: string;
}

/** Reads this server's host identity. Returns undefined if there is no host key, as in tests. */
export function readOwnHost({ name, address, pkiDir }: ApiserverConfig): OwnHost | undefined {
  if (!existsSync(join(pkiDir, "host.key"))) return undefined;
  const hostId = readHostId(pkiDir);
  const nodeCa = readFileSync(join(pkiDir, `${NODE_AUTHORITY_FILE}.crt`), "utf8");
  return { record: { name, role: "server", address, hostId }, nodeCa };
}

/** Writes the host record for the cluster's first server. All other records are written on join. */
export async function recordFirstServer(pipeline: RequestPipeline, record: HostRecord, nowMs: number): Promise<void> {
  const object = hostObject(record, nowMs);
  const target = { resource: RESOURCE, namespace: JOIN_NAMESPACE };
  if (await ignoring("AlreadyExists", pipeline.create(JOIN_CALLER, target, object, {}))) return;
  const name = hostRecordName(record.name);
  await pipeline.patch(JOIN_CALLER, { ...target, name }, { type: "merge", body: object });
}

export async function updateHost(pipeline: RequestPipeline, host: string, data: Partial<HostData>): Promise<void> {
  const target = { resource: RESOURCE, namespace: JOIN_NAMESPACE, name: hostRecordName(host) };
  await pipeline.patch(JOIN_CALLER, target, { type: "merge", body: { data } });
}
