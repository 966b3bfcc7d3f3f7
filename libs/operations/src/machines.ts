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
import { ignoring, pollUntil } from "@trireme/base";
import { SETTINGS_CONFIGMAP, clusterSettings, holdsVolumes, isUnfenceable } from "@trireme/contracts";
import { boundVolumesOf } from "@trireme/scheduling";
import type { Api, Print } from "./port.ts";

const NAMESPACE = "kube-system";
/** The time that the other servers may need to notice a dead one. */
const DETECTION_MS = 60_000;
const RETRY_MS = 500;
/** A new leader of the controllers needs an election, and then gives each node the time of a Lease. */
const NODE_DETECTION_MS = 120_000;

/** As in @trireme/pki, which does not run in browsers. */
const hostRecordName = (host: string): string => `trireme-host-${host}`;
const TOKEN_SECRET_TYPE = "bootstrap.kubernetes.io/token";

export function readMachineRecord(client: Api, name: string): Promise<ConfigMap | undefined> {
  return ignoring("NotFound", client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).get(hostRecordName(name)));
}

/** Removes an undrained machine and its pods. Returns the pods that are kept since they may still write a volume. */
export async function removeLostMachine(client: Api, name: string, note: Print): Promise<Pod[]> {
  const cordon = { type: "merge", body: { spec: { unschedulable: true } } } as const;
  await ignoring("NotFound", client.resource<Node>(NODES).patch(name, cordon));
  await removeMachine(client, name, note);
  return deletePodsOn(client, name, note);
}

/** Deletes a machine's record and its Node object, if it has one. */
export async function removeMachine(client: Api, name: string, note: Print): Promise<void> {
  await deleteMachineRecord(client, name);
  if (await ignoring("NotFound", client.resource<Node>(NODES).delete(name))) await warnOfLostCopies(client, name, note);
}

/** Deletes a machine's record and invalidates its tokens: its certificates are rejected, and its name is free again. */
async function deleteMachineRecord(client: Api, name: string): Promise<void> {
  // Loop, because the machine may rejoin with one of its tokens before they are all invalidated.
  do await ignoring("NotFound", client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).delete(hostRecordName(name)));
  while (await invalidateTokens(client, name));
  await ignoring("NotFound", client.resource<Lease>(LEASES, NAMESPACE).delete(`apiserver-${name}`));
}

async function invalidateTokens(client: Api, name: string): Promise<boolean> {
  const secrets = client.resource<Secret>(SECRETS, NAMESPACE);
  const { items } = await secrets.list({ fieldSelector: `type=${TOKEN_SECRET_TYPE}` });
  const used = items.filter(({ data }) => data?.["used-by-name"] === btoa(name) && data["spent"] === undefined);
  const body = { stringData: { spent: `machine "${name}" was removed` } };
  for (const { metadata } of used) await ignoring("NotFound", secrets.patch(metadata.name, { type: "merge", body }));
  return used.length > 0;
}

/** Warns that backups may be lost with the node. */
async function warnOfLostCopies(client: Api, node: string, note: Print): Promise<void> {
  const found = await ignoring(
    "NotFound",
    client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).get(SETTINGS_CONFIGMAP.name),
  );
  const settings = clusterSettings(found?.data);
  if (settings["backup.peers"] !== "on" || settings["backup.repository"] !== "") return;
  note(`warning: any backups that ${node} held are gone; \`tri backup status\` names the volumes that have none now`);
}

/** Force-deletes the pods of a removed node. Keeps and returns the pods that may still write a volume. */
async function deletePodsOn(client: Api, node: string, note: Print): Promise<Pod[]> {
  const writers: Pod[] = [];
  const { items: drivers } = await client.resource<CSIDriver>(CSIDRIVERS).list();
  const { items: volumes } = await client.resource<PersistentVolume>(PERSISTENTVOLUMES).list();
  for (const pod of (await client.resource<Pod>(PODS).list({ fieldSelector: `spec.nodeName=${node}` })).items) {
    const { name, namespace } = pod.metadata;
    if (holdsVolumes(pod) && boundVolumesOf(pod, volumes).some((one) => isUnfenceable(one, drivers))) {
      writers.push(pod);
      const command = `tri delete pod ${name} -p ${namespace} --force`;
      note(`warning: pod ${name} may still write its volume; once ${node} is powered off, run \`${command}\``);
    } else await ignoring("NotFound", client.resource<Pod>(PODS, namespace).delete(name, { gracePeriodSeconds: 0 }));
  }
  return writers;
}

/**
 * Waits until a Ready node renews its Lease, or is no longer Ready. A dead node stays Ready for a while, and longest
 * after a restart of all servers, as in `tri server recover`.
 */
export async function awaitNodeVerdict(client: Api, name: string): Promise<void> {
  const leases = client.resource<Lease>(LEASES, "kube-node-lease");
  const renewTime = async () => (await ignoring("NotFound", leases.get(name)))?.spec.renewTime;
  const first = await renewTime();
  if (first === undefined) return;
  const isDecided = async (): Promise<boolean> => {
    const node = await ignoring("NotFound", client.resource<Node>(NODES).get(name));
    return node === undefined || !isNodeReady(node) || (await renewTime()) !== first;
  };
  await pollUntil(isDecided, { intervalMs: RETRY_MS, timeoutMs: NODE_DETECTION_MS });
}

export async function apiserverEndpoints(client: Api): Promise<EndpointSlice> {
  return client.resource<EndpointSlice>(ENDPOINTSLICES, "default").get("kubernetes");
}

/** Whether the apiserver at this address serves. */
export async function isServing(client: Api, address: string | undefined): Promise<boolean> {
  const { endpoints } = await apiserverEndpoints(client);
  return endpoints?.some((one) => one.addresses.includes(address ?? "") && one.conditions?.ready === true) === true;
}

/** Whether the apiserver at this address still serves after the time that the others need to notice a dead one. */
export async function keepsServing(client: Api, address: string | undefined): Promise<boolean> {
  const hasStopped = async (): Promise<boolean> => !(await isServing(client, address));
  return !(await pollUntil(hasStopped, { intervalMs: RETRY_MS, timeoutMs: DETECTION_MS }));
}
