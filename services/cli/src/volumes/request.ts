import {
  EVENTS,
  type Event,
  HOSTNAME_LABEL,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  isNodeReady,
} from "@trireme/api";
import { TriremeError, hasCode, sleep } from "@trireme/base";
import type { ApiClient, ResourceClient } from "@trireme/client";
import { BACKUP_REQUEST, MOVE_REQUEST, RESTORE_REQUEST, VOLUME_ANNOTATIONS, savedFolderOf } from "@trireme/extensions";
import { backupsDisabled, readBackupSettings } from "./backup-settings.ts";
import { cliError } from "../errors/problem.ts";
import { printable } from "../objects/output.ts";
import { ignoreForbidden } from "../objects/scope.ts";

const REQUESTS = [BACKUP_REQUEST, RESTORE_REQUEST, MOVE_REQUEST];
/** Event reasons that indicate failure and cancel the request. */
const FAILURES = ["VolumeRequestFailed", "VolumeBackupFailed", "SnapshotExtractFailed"];
const POLL_MS = 500;
/** How long the command waits. Timing out does not cancel the request. */
const TIMEOUT_MS = 6 * 3600_000;
/** How long to wait after completion for the final event, which the agent sends separately. */
const LAST_EVENT_MS = 10_000;

/**
 * Sets a request annotation on a PVC and prints the PVC's events until the request completes. A failed request is
 * cancelled so that stopped pods can restart. A failed restore is retried instead, because the volume may be empty.
 */
export async function requestVolumeTask(
  client: ApiClient,
  namespace: string,
  name: string,
  annotations: object,
  print: (line: string) => void,
): Promise<void> {
  const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
  const claim = await claims.get(name);
  await checkRequest(client, claim, annotations);
  const before = new Set((await eventsOf(client, claim)).map(describe));
  await claims.patch(name, { type: "merge", body: { metadata: { uid: claim.metadata.uid, annotations } } });
  let deadline = performance.now() + TIMEOUT_MS;
  const last = BACKUP_REQUEST in annotations ? ["VolumeBackedUp"] : ["VolumeRestored", "SnapshotExtracted"];
  let isReported = false;
  let isCompleted = false;
  for (;;) {
    const now = await claims.get(name);
    for (const event of await eventsOf(client, claim)) {
      const line = describe(event);
      if (before.has(line)) continue;
      before.add(line);
      const message = `${event.reason}: ${event.message}`;
      if (FAILURES.includes(event.reason ?? "") && (await withdraw(claims, now))) {
        // A user who cannot read the settings gets the reason from the node.
        if (message.includes("backup.repository is not set")) throw backupsDisabled();
        throw cliError("backup-failed", printable(message), { place: `persistentvolumeclaim/${name}` });
      }
      print(printable(message));
      isReported ||= last.includes(event.reason ?? "");
    }
    if (!isCompleted && !REQUESTS.some((key) => now.metadata.annotations?.[key] !== undefined)) {
      isCompleted = true;
      deadline = performance.now() + LAST_EVENT_MS;
    }
    const isLate = performance.now() > deadline;
    if (isCompleted && (isReported || isLate)) return;
    if (isLate) throw new TriremeError("Timeout", `claim "${name}" is still being processed`);
    await sleep(POLL_MS);
  }
}

/** Removes a PVC's request annotations. Returns false on a conflict or if a restore may have emptied the volume. */
async function withdraw(claims: ResourceClient<PersistentVolumeClaim>, claim: PersistentVolumeClaim): Promise<boolean> {
  const { name, resourceVersion, annotations } = claim.metadata;
  if (annotations?.[RESTORE_REQUEST] !== undefined && annotations[VOLUME_ANNOTATIONS.folder] === undefined)
    return false;
  const none = Object.fromEntries(REQUESTS.map((key) => [key, null]));
  try {
    await claims.patch(name, { type: "merge", body: { metadata: { resourceVersion, annotations: none } } });
    return true;
  } catch (error) {
    if (!hasCode(error, "Conflict")) throw error;
    return false;
  }
}

/** Rejects a request that could never complete. */
async function checkRequest(client: ApiClient, claim: PersistentVolumeClaim, annotations: object): Promise<void> {
  const { name, namespace = "" } = claim.metadata;
  const folder = claim.metadata.annotations?.[VOLUME_ANNOTATIONS.folder];
  if (folder !== undefined) await checkFolderRequest(client, claim, annotations);
  if ((await ignoreForbidden(readBackupSettings(client)))?.repository === "") throw backupsDisabled();
  if (!claim.spec.volumeName && !(RESTORE_REQUEST in annotations && MOVE_REQUEST in annotations))
    throw cliError("conflict", `volume ${name} has no data, because no pod has used it yet`, {
      fix: `to restore an earlier claim of this name: tri volume restore ${name} -n ${namespace} --node NAME`,
    });
  // For a user who cannot read nodes, the request waits until the node returns.
  await ignoreForbidden(checkNodes(client, claim, annotations));
  if (!(BACKUP_REQUEST in annotations) && folder === undefined) await checkControllers(client, claim);
}

async function checkFolderRequest(
  client: ApiClient,
  { metadata, spec }: PersistentVolumeClaim,
  annotations: object,
): Promise<void> {
  const subject = printable(`volume ${metadata.name} is the path ${metadata.annotations?.[VOLUME_ANNOTATIONS.folder]}`);
  const fix = `to copy it, run \`tri volume export ${metadata.name} FILE.tar.gz -n ${metadata.namespace}\``;
  if (MOVE_REQUEST in annotations) throw cliError("invalid-request", `${subject}, which stays on its machine`, { fix });
  const volume = await ignoreForbidden(client.resource<PersistentVolume>(PERSISTENTVOLUMES).get(spec.volumeName ?? ""));
  if (volume !== undefined && savedFolderOf(volume) === undefined)
    throw cliError("invalid-request", `${subject}, which is read-only or excluded from backups`, { fix });
}

async function checkNodes(client: ApiClient, claim: PersistentVolumeClaim, annotations: object): Promise<void> {
  const { name, namespace = "" } = claim.metadata;
  const target = (annotations as Record<string, string>)[MOVE_REQUEST];
  // Restoring to a different node does not require the source node.
  const needsSource = target === undefined || !(RESTORE_REQUEST in annotations);
  const needed = [needsSource ? await nodeOf(client, claim) : undefined, target].filter((node) => node !== undefined);
  const ready = (await client.resource<Node>(NODES).list()).items
    .filter(isNodeReady)
    .map(({ metadata }) => metadata.name);
  const missing = needed.find((node) => !ready.includes(node));
  if (missing !== undefined || needed.length === 0) {
    throw new TriremeError(
      "ServiceUnavailable",
      `node "${missing ?? ""}" is not available; to restore the last backup on another one: ` +
        `tri volume restore ${name} -n ${namespace} --node NAME (${ready.join(", ")})`,
    );
  }
}

async function checkControllers(client: ApiClient, claim: PersistentVolumeClaim): Promise<void> {
  const { name, namespace = "" } = claim.metadata;
  const { items } = await client.resource<Pod>(PODS, namespace).list();
  const alone = items.filter(({ metadata, spec }) => {
    const isUser = (spec.volumes ?? []).some((volume) => volume.persistentVolumeClaim?.claimName === name);
    return isUser && !metadata.ownerReferences?.some((owner) => owner.controller === true);
  });
  if (alone.length === 0) return;
  const pods = alone.map(({ metadata }) => metadata.name).join(" ");
  throw new TriremeError(
    "Conflict",
    `no controller would restart these pods; delete them first: kubectl delete pod -n ${namespace} ${pods}`,
  );
}

/** Returns the node of a claim's volume, or undefined if it has none. */
async function nodeOf(client: ApiClient, { spec }: PersistentVolumeClaim): Promise<string | undefined> {
  try {
    const volume = await client.resource<PersistentVolume>(PERSISTENTVOLUMES).get(spec.volumeName ?? "");
    return volume.metadata.labels?.[HOSTNAME_LABEL];
  } catch (error) {
    if (hasCode(error, "NotFound")) return undefined;
    throw error;
  }
}

async function eventsOf(client: ApiClient, { metadata }: PersistentVolumeClaim): Promise<readonly Event[]> {
  const fieldSelector = `involvedObject.uid=${metadata.uid}`;
  return (await client.resource<Event>(EVENTS, metadata.namespace ?? "").list({ fieldSelector })).items;
}

/** Returns a deduplication key for an event. Includes the count, so that recurrences are printed too. */
function describe({ metadata, count, message }: Event): string {
  return `${metadata.name} ${count} ${message}`;
}
