import {
  CONFIGMAPS,
  type ConfigMap,
  EVENTS,
  type Event,
  HOSTNAME_LABEL,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  isNodeReady,
} from "@trireme/api";
import { TriremeError, hasCode, ignoring, sleep } from "@trireme/base";
import {
  BACKUP_REQUEST,
  SETTINGS_CONFIGMAP,
  VOLUME_ANNOTATIONS,
  backupTask,
  clusterSettings,
  hasBackups,
  isInOutage,
  savedFolderOf,
  snapshotsOfClaim,
} from "@trireme/extensions";
import { type Api, type Print, type ResourceApi, problemError } from "./port.ts";

/** Event reasons that indicate failure and cancel the request. */
const FAILURES = ["VolumeRequestFailed", "VolumeBackupFailed", "BackupsDisabled"];
const POLL_MS = 500;
const POLLS_PER_NODE_CHECK = 10;
/** How long the command waits. Timing out does not cancel the request. */
const TIMEOUT_MS = 6 * 3600_000;
/** How long to wait after completion for the final event, which the agent sends separately. */
const LAST_EVENT_MS = 10_000;

export function backupsDisabled(): Error {
  return problemError("backup-failed", "backups are not enabled", {
    fix: "as an administrator, run `tri backup enable` on a server; `tri volume export` works without it",
  });
}

/** Backs up claims. Skips a claim that the first claim's backup has included because a pod mounts both. */
export async function backUpClaims(
  client: Api,
  namespace: string,
  [first = "", ...others]: readonly string[],
  print: Print,
): Promise<void> {
  const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
  const newest = async (name: string) => snapshotsOfClaim(await claims.get(name))[0]?.at;
  await requestBackup(client, namespace, first, print);
  for (const name of others)
    if ((await newest(name)) !== (await newest(first))) await requestBackup(client, namespace, name, print);
}

/** Requests a backup and prints the PVC's events until it completes. A failed request is cancelled. */
export async function requestBackup(client: Api, namespace: string, name: string, print: Print): Promise<void> {
  const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
  const claim = await claims.get(name);
  const place = `persistentvolumeclaim/${name}`;
  await checkRequest(client, claim);
  const before = new Set((await eventsOf(client, claim)).map(describe));
  let request = new Date().toISOString();
  const annotations = { [BACKUP_REQUEST]: request };
  await claims.patch(name, { type: "merge", body: { metadata: { uid: claim.metadata.uid, annotations } } });
  let deadline = performance.now() + TIMEOUT_MS;
  let isReported = false;
  let isCompleted = false;
  for (let polls = 1; ; polls++) {
    const now = await claims.get(name);
    // The request of another client may replace this one, and is at least as recent.
    request = now.metadata.annotations?.[BACKUP_REQUEST] ?? request;
    for (const event of await eventsOf(client, claim)) {
      const line = describe(event);
      // Release 0.3.0 sets no action, so its failures count for every request.
      if (before.has(line) || (event.action && event.action !== backupTask(request))) continue;
      before.add(line);
      const message = `${event.reason}: ${event.message}`;
      if (event.reason === "VolumeCopyFailed")
        throw problemError("backup-failed", message, { place, reason: "SecondCopyFailed" });
      if (FAILURES.includes(event.reason ?? "") && (await withdraw(claims, now))) {
        // A user who cannot read the settings gets the reason from the node.
        throw event.reason === "BackupsDisabled"
          ? backupsDisabled()
          : problemError("backup-failed", message, { place });
      }
      print(message);
      isReported ||= event.reason === "VolumeBackedUp";
    }
    if (!isCompleted && now.metadata.annotations?.[BACKUP_REQUEST] === undefined) {
      isCompleted = true;
      deadline = performance.now() + LAST_EVENT_MS;
    }
    const isLate = performance.now() > deadline;
    const isSaved = snapshotsOfClaim(now)[0]?.id !== snapshotsOfClaim(claim)[0]?.id;
    if (isCompleted && isSaved && (isReported || isLate)) return;
    if (isLate) {
      const reason = isCompleted ? "the request was removed before a backup was made" : "the backup is still running";
      throw problemError("backup-failed", reason, { place });
    }
    if (polls % POLLS_PER_NODE_CHECK === 0) await ignoring("Forbidden", checkNodes(client, now, true));
    await sleep(POLL_MS);
  }
}

/** Removes a PVC's request. Returns false on a conflict. */
async function withdraw(claims: ResourceApi<PersistentVolumeClaim>, claim: PersistentVolumeClaim): Promise<boolean> {
  const { name, resourceVersion } = claim.metadata;
  const none = { [BACKUP_REQUEST]: null };
  try {
    await claims.patch(name, { type: "merge", body: { metadata: { resourceVersion, annotations: none } } });
    return true;
  } catch (error) {
    if (!hasCode(error, "Conflict")) throw error;
    return false;
  }
}

/** Rejects a request that could never complete. */
async function checkRequest(client: Api, claim: PersistentVolumeClaim): Promise<void> {
  const { name, namespace = "" } = claim.metadata;
  const folder = claim.metadata.annotations?.[VOLUME_ANNOTATIONS.folder];
  if (folder !== undefined) await checkFolderRequest(client, claim);
  const configMaps = client.resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace);
  const settings = await ignoring("Forbidden", configMaps.get(SETTINGS_CONFIGMAP.name));
  if (settings && !hasBackups(clusterSettings(settings.data))) throw backupsDisabled();
  if (!claim.spec.volumeName)
    throw problemError("conflict", `volume ${name} has no data, because no pod has used it yet`, {
      fix: `to restore an earlier claim of this name: tri volume restore ${name} -n ${namespace} --node NAME`,
    });
  // For a user who cannot read nodes, the request waits until the node returns.
  await ignoring("Forbidden", checkNodes(client, claim));
}

async function checkFolderRequest(client: Api, { metadata, spec }: PersistentVolumeClaim): Promise<void> {
  const subject = `volume ${metadata.name} is the path ${metadata.annotations?.[VOLUME_ANNOTATIONS.folder]}`;
  const fix = `to copy it, run \`tri volume export ${metadata.name} FILE.tar.gz -n ${metadata.namespace}\``;
  const volume = await ignoring(
    "Forbidden",
    client.resource<PersistentVolume>(PERSISTENTVOLUMES).get(spec.volumeName ?? ""),
  );
  if (volume !== undefined && savedFolderOf(volume) === undefined)
    throw problemError("invalid-request", `${subject}, which is read-only or excluded from backups`, { fix });
}

/** Throws if the volume's node is not ready. A backup that has been requested outlasts a short outage. */
async function checkNodes(client: Api, claim: PersistentVolumeClaim, isRequested = false): Promise<void> {
  const { name, namespace = "" } = claim.metadata;
  const volumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
  const volume = await ignoring("NotFound", volumes.get(claim.spec.volumeName ?? ""));
  // The controller selects its node, or refuses the request.
  if (volume?.spec.csi ?? volume?.spec.nfs) return;
  const node = volume?.metadata.labels?.[HOSTNAME_LABEL] ?? "";
  const { items } = await client.resource<Node>(NODES).list();
  const ready = items.filter(isNodeReady).map(({ metadata }) => metadata.name);
  const own = items.find(({ metadata }) => metadata.name === node);
  if (!ready.includes(node) && !(isRequested && isInOutage(own, Date.now()))) {
    throw new TriremeError(
      "ServiceUnavailable",
      `node "${node}" is not available; start it, or discard the writes since the last backup and restore that: ` +
        `tri volume restore ${name} -n ${namespace} --node NAME (${ready.join(", ")})`,
    );
  }
}

async function eventsOf(client: Api, { metadata }: PersistentVolumeClaim): Promise<readonly Event[]> {
  const fieldSelector = `involvedObject.uid=${metadata.uid}`;
  return (await client.resource<Event>(EVENTS, metadata.namespace ?? "").list({ fieldSelector })).items;
}

/** Returns a deduplication key for an event. Includes the count, so that recurrences are printed too. */
function describe({ metadata, count, message }: Event): string {
  return `${metadata.name} ${count} ${message}`;
}
