import { CONFIGMAPS, type ConfigMap, HOST_LABEL, type KubeObject, type Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type ClusterSettings, SETTINGS_CONFIGMAP, clusterSettings } from "@trireme/contracts";
import { type HostData, type HostRole, NODE_AUTHORITY, hostRecordName } from "@trireme/pki";
import { AUTHORITY, HOST_ID, type User } from "../../request/user.ts";
import type { ConsistentReads } from "../../storage/consistent-reads.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";

/** The namespace of host records and join tokens. */
export const JOIN_NAMESPACE = "kube-system";

/** The record of a machine that has joined: a ConfigMap in {@link JOIN_NAMESPACE}. */
export interface HostRecord {
  readonly name: string;
  readonly role: HostRole;
  readonly address: string;
  readonly hostId: string;
  /** For a server, the newest format of stored objects that it reads. */
  readonly storageFormat?: number;
  /** For a server, the key of its NATS routes. */
  readonly routeKey?: string;
}

const RESOURCE = CONFIGMAPS as Resource;

export function cachedHosts(cache: WatchCache): HostRecord[] {
  const prefix = `${JOIN_NAMESPACE}/${hostRecordName("")}`;
  return [...cache.of(RESOURCE).range(prefix)].flatMap(({ object }) => recordOf(object) ?? []);
}

export function countServers(cache: WatchCache): number {
  return cachedHosts(cache).filter(({ role }) => role === "server").length;
}

/** Whether exactly one machine has a record. */
export function hasOneMachine(cache: WatchCache): boolean {
  const [first, second] = cache.of(RESOURCE).range(`${JOIN_NAMESPACE}/${hostRecordName("")}`);
  return first !== undefined && second === undefined;
}

/** Whether a server of this name has a record. False until the cache is filled, and true if no server has a record. */
export function isServer(cache: WatchCache, name: string): boolean {
  const record = cache.of(RESOURCE).get(`${JOIN_NAMESPACE}/${hostRecordName(name)}`);
  if (record !== undefined) return recordOf(record.object)?.role === "server";
  return cache.revision > 0 && cachedHosts(cache).every(({ role }) => role !== "server");
}

export function subscribeHosts(cache: WatchCache, listener: () => void): void {
  const prefix = `${JOIN_NAMESPACE}/${hostRecordName("")}`;
  cache.subscribe(RESOURCE, { onEvent: ({ path }) => path.startsWith(prefix) && listener(), onReset: listener });
}

export type MachinesListener = (hosts: readonly HostRecord[], settings: ClusterSettings) => void;

/** Calls `listener` whenever a host record or the cluster's settings change. */
export function subscribeMachines(cache: WatchCache, listener: MachinesListener): void {
  const key = `${SETTINGS_CONFIGMAP.namespace}/${SETTINGS_CONFIGMAP.name}`;
  const notify = (): void => {
    const settings = cache.of(RESOURCE).get(key)?.object as ConfigMap | undefined;
    listener(cachedHosts(cache), clusterSettings(settings?.data));
  };
  subscribeHosts(cache, notify);
  cache.subscribe(RESOURCE, { onEvent: ({ path }) => path === key && notify(), onReset: () => undefined });
}

/** Returns all host records once the cache is up to date. Throws ServiceUnavailable if the cache lags. */
export async function freshHosts(cache: WatchCache, reads: ConsistentReads): Promise<HostRecord[]> {
  if (await reads.fresh()) return cachedHosts(cache);
  throw new TriremeError("ServiceUnavailable", "this server's cache has not caught up with the store yet", {
    fix: "try again",
    details: { retryAfterSeconds: 1 },
  });
}

/** Parses a host record. Returns undefined for other ConfigMaps. */
export function recordOf(object: KubeObject): HostRecord | undefined {
  const name = object.metadata.name?.slice(hostRecordName("").length) ?? "";
  const data = (object as ConfigMap).data as Partial<HostData> | undefined;
  if (object.metadata.labels?.[HOST_LABEL] === undefined || name === "") return undefined;
  const { role, address, hostId, storageFormat, routeKey } = data ?? {};
  if ((role !== "server" && role !== "node") || address === undefined || hostId === undefined) return undefined;
  return {
    name,
    role,
    address,
    hostId,
    ...(storageFormat === undefined ? {} : { storageFormat: Number(storageFormat) }),
    ...(/^[0-9a-f]{64}$/.test(routeKey ?? "") && { routeKey: routeKey! }),
  };
}

export function hostObject(record: HostRecord, nowMs: number): ConfigMap {
  const { role, address, hostId } = record;
  const metadata = { name: hostRecordName(record.name), namespace: JOIN_NAMESPACE, labels: { [HOST_LABEL]: role } };
  const joined = new Date(nowMs).toISOString();
  const data: HostData = { role, address, hostId, joined };
  return { metadata, data: { ...data } };
}

/**
 * Returns why a node's certificate is revoked, if it is: the machine was removed, its name was reused, or the
 * node CA did not issue the certificate.
 */
export function revocationReason(cache: WatchCache, user: User): string | undefined {
  const name = /^system:(?:node|dns):(.+)$/.exec(user.name)?.[1];
  const hostId = user.extra?.[HOST_ID]?.[0];
  if (name === undefined || hostId === undefined) return undefined;
  const found = cache.of(RESOURCE).get(`${JOIN_NAMESPACE}/${hostRecordName(name)}`);
  const record = found === undefined ? undefined : recordOf(found.object);
  if (record === undefined) return `node "${name}" was removed from the cluster`;
  if (record.hostId !== hostId) return `node "${name}" was replaced by another machine`;
  if (user.extra?.[AUTHORITY]?.[0] === NODE_AUTHORITY) return undefined;
  return `the certificate of node "${name}" is not from the node CA`;
}
