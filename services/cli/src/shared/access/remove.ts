import {
  CONFIGMAPS,
  type ConfigMap,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type Pod,
  isNodeReady,
} from "@trireme/api";
import { TriremeError, errorFrom, hasCode, pollUntil, sleep } from "@trireme/base";
import { claimKeyOf, homeOf, isPinned, isReadOnlyFolder, standbyNodesOf } from "@trireme/contracts";
import { drainNode, handOver, setUnschedulable } from "@trireme/controller";
import { type Members, openMembers } from "@trireme/machine";
import { apiserverEndpoints, isServing, removeLostMachine, removeMachine } from "@trireme/operations";
import { type ServerAddress, hostRecordName } from "@trireme/pki";
import type { Progress } from "../progress.ts";
import { type Access, ignoreNotFound } from "./access.ts";

const NAMESPACE = "kube-system";
/** Timeout for a removed server to disappear from the server list, which is reconciled every few seconds. */
const UNLISTED_TIMEOUT_MS = 60_000;
/** How long a removed server keeps serving so that clients can fail over, which takes up to two seconds. */
const CLIENT_FAILOVER_MS = 4_000;
/** How long to retry member removal. The store rejects membership changes shortly after a member connects. */
const MEMBER_REMOVAL_TIMEOUT_MS = 60_000;
const RETRY_MS = 500;
/** kubectl drain waits forever by default; this command does not. */
const DRAIN_TIMEOUT_MS = 300_000;

interface StoreAccess {
  readonly pkiDir: string;
  readonly servers: readonly ServerAddress[];
}

/**
 * Removes a server: first from the server list, so that clients disconnect, then from the store. If the server is also
 * a Ready node, it is drained beforehand, unless `force` is set. Returns the pods that may still write a volume.
 */
export async function removeServer(
  access: Access,
  at: StoreAccess,
  name: string,
  force: boolean,
  progress: Progress,
): Promise<Pod[]> {
  const members = await openMembers(at.servers, at.pkiDir);
  try {
    const list = await members.list();
    const member = list.find((one) => one.name === name);
    if (member !== undefined && list.filter((one) => !one.isLearner).length === 1 && !member.isLearner) {
      throw new TriremeError("Conflict", `server "${name}" is the only server of the cluster and cannot be removed`);
    }
    const record = await ignoreNotFound(
      access.client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).get(hostRecordName(name)),
    );
    const node = await ignoreNotFound(access.client.resource<Node>(NODES).get(name));
    const isServer = member !== undefined || record?.data?.["role"] === "server";
    if (!isServer && ((node ?? record) !== undefined || !(await hasPods(access, name)))) {
      throw new TriremeError(
        "NotFound",
        `the cluster has no server "${name}"; it has ${list.map((it) => it.name).join(", ")}`,
      );
    }
    const wasReady = await isServing(access.client, record?.data?.["address"]);
    const isLost = node === undefined || !isNodeReady(node);
    const kept = await drainAndRemove(access, name, { force, isLost }, progress);
    await progress.step(`remove ${name} from the server list`, () => waitUnlisted(access, record?.data?.["address"]));
    if (wasReady) await sleep(CLIENT_FAILOVER_MS);
    if (member !== undefined) await progress.step(`remove ${name} from the store`, () => removeMember(members, name));
    return kept;
  } finally {
    members.close();
  }
}

/** Removes the member of a lost server from the store, if there is one. */
export async function removeFromStore(at: StoreAccess, name: string): Promise<void> {
  const members = await openMembers(at.servers, at.pkiDir);
  try {
    await removeMember(members, name);
  } finally {
    members.close();
  }
}

/** Removes by name, because a damaged server may replace its member in the meantime, and then briefly has two. */
async function removeMember(members: Members, name: string): Promise<void> {
  const named = async () => (await members.list()).filter((one) => one.name === name);
  const remove = async (): Promise<boolean> => {
    for (const { id } of await named()) await members.remove(id);
    return (await named()).length === 0;
  };
  const message = "the store still lists the removed member";
  await pollUntil(remove, { intervalMs: RETRY_MS, timeoutMs: MEMBER_REMOVAL_TIMEOUT_MS, message, retryIf: () => true });
}

/**
 * Removes a node: drains it unless `force` is set, and deletes its record and its Node object. Returns the pods that
 * may still write a volume.
 */
export async function removeNode(access: Access, name: string, force: boolean, progress: Progress): Promise<Pod[]> {
  const node = await ignoreNotFound(access.client.resource<Node>(NODES).get(name));
  const record = await ignoreNotFound(
    access.client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).get(hostRecordName(name)),
  );
  if (node === undefined && record === undefined && !(await hasPods(access, name)))
    throw new TriremeError("NotFound", `the cluster has no node "${name}"`);
  if (record?.data?.["role"] === "server") {
    throw new TriremeError(
      "Conflict",
      `"${name}" is a server: remove it with ./tri server remove ${name}, or only move its pods with ./tri node drain ${name}`,
    );
  }
  return drainAndRemove(access, name, { force, isLost: node === undefined }, progress);
}

/** A removal is not finished while the machine has pods, so a repeated command reports them again. */
async function hasPods({ client }: Access, name: string): Promise<boolean> {
  const { items } = await client.resource<Pod>(PODS).list({ fieldSelector: `spec.nodeName=${name}` });
  return items.length > 0;
}

async function drainAndRemove(
  access: Access,
  name: string,
  { force, isLost }: { force: boolean; isLost: boolean },
  progress: Progress,
): Promise<Pod[]> {
  if (isLost && !force) await checkNoVolumes(access.client, name);
  if (isLost || force) return removeLostMachine(access.client, name, progress.note);
  const node = await ignoreNotFound(setUnschedulable(access.client, name, true));
  if (node !== undefined) await progress.step(`drain ${name}`, () => drain(access, name));
  await removeMachine(access.client, name, progress.note);
  return [];
}

async function drain({ client }: Access, node: string): Promise<void> {
  const context = { client, now: Date.now, sleep, deadline: Date.now() + DRAIN_TIMEOUT_MS, report() {} };
  try {
    await handOver(context, node);
    await checkNoVolumes(client, node);
    await drainNode(context, node, { force: true, ignoreDaemonsets: true, deleteEmptydirData: true });
  } catch (thrown) {
    if (!hasCode(thrown, "Timeout")) throw thrown;
    throw new TriremeError("Timeout", `node "${node}" is not drained: ${errorFrom(thrown).message}`, {
      fix: "use --force to remove it anyway",
    });
  }
}

/** Throws if the node has the last complete copy of a volume, since its disk is usually erased next. */
async function checkNoVolumes(client: Access["client"], node: string): Promise<void> {
  const { items } = await client.resource<PersistentVolume>(PERSISTENTVOLUMES).list();
  const { items: nodes } = await client.resource<Node>(NODES).list();
  const others = new Set(nodes.map(({ metadata }) => metadata.name)).difference(new Set([node]));
  const isOnlyHere = (volume: PersistentVolume): boolean => {
    const places = [homeOf(volume), ...standbyNodesOf(volume)];
    return places.includes(node) && !places.some((one) => others.has(one));
  };
  const names = items
    .filter((one) => one.status?.phase === "Bound" && isPinned(one) && !isReadOnlyFolder(one) && isOnlyHere(one))
    .map(claimKeyOf);
  if (names.length === 0) return;
  throw new TriremeError("Conflict", `${node} is not removed, since it has the data of: ${names.join(", ")}`, {
    fix: [
      `if ${node} runs, move each volume with \`tri volume move VOLUME --to NODE -p PROJECT\`;`,
      `if it is lost, \`tri node recover ${node}\` restores the volumes from their backups;`,
      "to remove it without that data, as for a folder of the machine, add --force;",
      `to keep it, run \`tri node uncordon ${node}\``,
    ].join("\n"),
  });
}

async function waitUnlisted(access: Access, address: string | undefined): Promise<void> {
  const isUnlisted = async (): Promise<boolean> =>
    !(await apiserverEndpoints(access.client)).endpoints?.some((one) => one.addresses.includes(address ?? ""));
  const message = `${address} is still listed in EndpointSlice default/kubernetes`;
  await pollUntil(isUnlisted, {
    intervalMs: RETRY_MS,
    timeoutMs: UNLISTED_TIMEOUT_MS,
    message,
    retryIf: (error) => error.retryable,
  });
}
