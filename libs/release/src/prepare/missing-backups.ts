import {
  type Api,
  CONFIGMAPS,
  type ConfigMap,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  isNodeReady,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import {
  type BackupNotice,
  type ClusterSettings,
  SETTINGS_CONFIGMAP,
  backupNotice,
  clusterSettings,
  stateNotice,
} from "@trireme/contracts";

/** Returns a warning if volumes, of `namespaces` or of all, lack a recent backup and the caller may read them. */
export async function missingBackups(api: Api, now: number, namespaces?: readonly unknown[]): Promise<string[]> {
  if (namespaces?.length === 0) return [];
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const settings = await ignoring(["Forbidden", "NotFound"], api.resource<ConfigMap>(CONFIGMAPS, namespace).get(name));
  const volumes = settings && (await ignoring("Forbidden", api.resource<PersistentVolume>(PERSISTENTVOLUMES).list()));
  const selected = volumes?.items.filter(({ spec }) => namespaces?.includes(spec.claimRef?.namespace) ?? true);
  const notice = backupNotice(selected ?? [], clusterSettings(settings?.data), now);
  const ofState = settings && stateNotice(settings, now);
  const ofPeers = await peersNotice(api, clusterSettings(settings?.data));
  return [ofPeers ?? notice, ofState].flatMap((one) => (one ? `${one.message}; run \`${one.command}\`` : []));
}

async function peersNotice(api: Api, settings: ClusterSettings): Promise<BackupNotice | undefined> {
  if (settings["backup.peers"] !== "on" || settings["backup.repository"] !== "") return undefined;
  const nodes = await ignoring("Forbidden", api.resource<Node>(NODES).list());
  if (nodes === undefined || nodes.items.filter(isNodeReady).length > 1) return undefined;
  return {
    message: "no volume is backed up until a second node is ready or a repository is set",
    command: "tri backup enable REPOSITORY",
  };
}
