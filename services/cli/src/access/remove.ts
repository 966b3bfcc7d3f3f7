import {
  CONFIGMAPS,
  CSIDRIVERS,
  type CSIDriver,
  type ConfigMap,
  ENDPOINTSLICES,
  type EndpointSlice,
  LEASES,
  type Lease,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type Pod,
  SECRETS,
  type Secret,
  isNodeReady,
} from "@trireme/api";
import { TriremeError, errorFrom, hasCode, sleep } from "@trireme/base";
import { drainNode, setUnschedulable } from "@trireme/controller";
import { SETTINGS_CONFIGMAP, clusterSettings, holdsVolumes, isUnfenceable } from "@trireme/extensions";
import { type Members, openMembers } from "@trireme/machine";
import { type ServerAddress, hostRecordName, tokenSecretName } from "@trireme/pki";
import { boundVolumesOf } from "@trireme/scheduling";
import type { Progress } from "../progress.ts";
import { type Access, ignoreNotFound } from "./access.ts";
import { listTokens } from "./tokens.ts";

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

/** Deletes a machine's record and invalidates its tokens: its certificates are rejected, and its name is free again. */
async function deleteMachineRecord(access: Access, name: string, role: "server" | "node"): Promise<void> {
  const { client } = access;
  // Loop, because the machine may rejoin with one of its tokens before they are all invalidated.
  do await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).delete(hostRecordName(name)));
  while (await invalidateTokens(access, name, role));
  if (role === "server") await ignoreNotFound(client.resource<Lease>(LEASES, NAMESPACE).delete(`apiserver-${name}`));
}

async function invalidateTokens(access: Access, name: string, role: "server" | "node"): Promise<boolean> {
  const used = (await listTokens(access)).filter((token) => token.usedBy === name && token.state !== "spent");
  const secrets = access.client.resource<Secret>(SECRETS, NAMESPACE);
  const body = { stringData: { spent: `${role} "${name}" was removed` } };
  for (const { id } of used) await ignoreNotFound(secrets.patch(tokenSecretName(id), { type: "merge", body }));
  return used.length > 0;
}

/**
 * Removes a server: first from the server list, so that clients disconnect, then from the store. If the server is also
 * a Ready node, it is drained beforehand, unless `force` is set.
 */
export async function removeServer(
  access: Access,
  at: StoreAccess,
  name: string,
  force: boolean,
  progress: Progress,
): Promise<void> {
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
    if (member === undefined && record?.data?.["role"] !== "server") {
      throw new TriremeError(
        "NotFound",
        `the cluster has no server "${name}"; it has ${list.map((it) => it.name).join(", ")}`,
      );
    }
    const wasReady = await isServing(access, record?.data?.["address"]);
    const node = await ignoreNotFound(access.client.resource<Node>(NODES).get(name));
    await removeMachine(access, name, "server", force || node === undefined || !isNodeReady(node), progress);
    await progress.step(`remove ${name} from the server list`, () => waitUnlisted(access, record?.data?.["address"]));
    if (wasReady) await sleep(CLIENT_FAILOVER_MS);
    if (member !== undefined)
      await progress.step(`remove ${name} from the store`, () => removeMember(members, member.id));
  } finally {
    members.close();
  }
}

/** Removes the member of a lost server from the store, if there is one. */
export async function removeFromStore(at: StoreAccess, name: string): Promise<void> {
  const members = await openMembers(at.servers, at.pkiDir);
  try {
    const member = (await members.list()).find((one) => one.name === name);
    if (member !== undefined) await removeMember(members, member.id);
  } finally {
    members.close();
  }
}

async function removeMember(members: Members, id: bigint): Promise<void> {
  const deadline = performance.now() + MEMBER_REMOVAL_TIMEOUT_MS;
  for (;;) {
    try {
      await members.remove(id);
    } catch (thrown) {
      // A previous attempt may have succeeded without a response. Check the member list.
      if (!(await members.list()).some((one) => one.id === id)) return;
      if (performance.now() > deadline) throw thrown;
    }
    if (!(await members.list()).some((one) => one.id === id)) return;
    await sleep(RETRY_MS);
  }
}

/** Removes a node: drains it unless `force` is set, and deletes its record and its Node object. */
export async function removeNode(access: Access, name: string, force: boolean, progress: Progress): Promise<void> {
  const node = await ignoreNotFound(access.client.resource<Node>(NODES).get(name));
  const record = await ignoreNotFound(
    access.client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).get(hostRecordName(name)),
  );
  if (node === undefined && record === undefined)
    throw new TriremeError("NotFound", `the cluster has no node "${name}"`);
  if (record?.data?.["role"] === "server") {
    throw new TriremeError(
      "Conflict",
      `"${name}" is a server: remove it with ./tri server remove ${name}, or only move its pods with ./tri drain ${name}`,
    );
  }
  await removeMachine(access, name, "node", force, progress);
}

/**
 * Deletes a machine's record and its Node object, if it has one. Drains the node first unless `force` is set.
 * Returns the pods that stay because they may still write a volume.
 */
export async function removeMachine(
  access: Access,
  name: string,
  role: "server" | "node",
  force: boolean,
  progress: Progress,
): Promise<Pod[]> {
  const nodes = access.client.resource<Node>(NODES);
  const node = await ignoreNotFound(setUnschedulable(access.client, name, true));
  if (node !== undefined && !force) await progress.step(`drain ${name}`, () => drain(access, name));
  await deleteMachineRecord(access, name, role);
  await ignoreNotFound(nodes.delete(name));
  if (node !== undefined) await warnOfLostCopies(access, name, progress);
  return force ? deletePodsOn(access, name, progress) : [];
}

/** A volume lists its snapshots, but not where they are. */
async function warnOfLostCopies({ client }: Access, node: string, progress: Progress): Promise<void> {
  const found = await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).get(SETTINGS_CONFIGMAP.name));
  const settings = clusterSettings(found?.data);
  if (settings["backup.peers"] !== "on" || settings["backup.repository"] !== "") return;
  progress.note(
    `warning: any backups that ${node} held are gone, but a volume lists them until its next backup; ` +
      "run `tri volume backup` for each volume",
  );
}

/** Deletes by force, since a removed node cannot confirm that its pods have stopped. It may still write, though. */
async function deletePodsOn(access: Access, node: string, progress: Progress): Promise<Pod[]> {
  const writers: Pod[] = [];
  const { items: drivers } = await access.client.resource<CSIDriver>(CSIDRIVERS).list();
  const { items: volumes } = await access.client.resource<PersistentVolume>(PERSISTENTVOLUMES).list();
  for (const pod of await podsOn(access, node)) {
    const { name, namespace } = pod.metadata;
    if (holdsVolumes(pod) && boundVolumesOf(pod, volumes).some((one) => isUnfenceable(one, drivers))) {
      writers.push(pod);
      const command = `kubectl delete pod ${name} -n ${namespace} --force`;
      progress.note(`warning: pod ${name} may still write its volume; once ${node} is powered off, run \`${command}\``);
    } else await ignoreNotFound(podsOf(access, pod).delete(name, { gracePeriodSeconds: 0 }));
  }
  return writers;
}

async function drain({ client }: Access, node: string): Promise<void> {
  const context = { client, now: Date.now, sleep, deadline: Date.now() + DRAIN_TIMEOUT_MS, report() {} };
  try {
    await drainNode(context, node, { force: true, ignoreDaemonsets: true, deleteEmptydirData: true });
  } catch (thrown) {
    if (!hasCode(thrown, "Timeout")) throw thrown;
    throw new TriremeError(
      "Timeout",
      `node "${node}" is not drained: ${errorFrom(thrown).message}; use --force to remove it anyway`,
    );
  }
}

async function podsOn({ client }: Access, node: string): Promise<readonly Pod[]> {
  return (await client.resource<Pod>(PODS).list({ fieldSelector: `spec.nodeName=${node}` })).items;
}

function podsOf({ client }: Access, pod: Pod) {
  return client.resource<Pod>(PODS, pod.metadata.namespace ?? "default");
}

async function apiserverEndpoints({ client }: Access): Promise<EndpointSlice> {
  return client.resource<EndpointSlice>(ENDPOINTSLICES, "default").get("kubernetes");
}

/** Whether the apiserver at this address serves. */
async function isServing(access: Access, address: string | undefined): Promise<boolean> {
  const { endpoints } = await apiserverEndpoints(access);
  return endpoints?.some((one) => one.addresses.includes(address ?? "") && one.conditions?.ready === true) === true;
}

/** Whether the apiserver at this address still serves after the time that the others need to notice a dead one. */
export async function keepsServing(access: Access, address: string | undefined): Promise<boolean> {
  const deadline = performance.now() + UNLISTED_TIMEOUT_MS;
  while (await isServing(access, address)) {
    if (performance.now() > deadline) return true;
    await sleep(RETRY_MS);
  }
  return false;
}

async function waitUnlisted(access: Access, address: string | undefined): Promise<void> {
  const deadline = performance.now() + UNLISTED_TIMEOUT_MS;
  for (;;) {
    try {
      const { endpoints } = await apiserverEndpoints(access);
      if (endpoints?.some((one) => one.addresses.includes(address ?? "")) !== true) return;
    } catch (thrown) {
      if (!errorFrom(thrown).retryable) throw thrown;
    }
    if (performance.now() > deadline) {
      throw new TriremeError("Timeout", `${address} is still listed in EndpointSlice default/kubernetes`);
    }
    await sleep(RETRY_MS);
  }
}
