import {
  CONFIGMAPS,
  type ConfigMap,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  PROJECTCLONES,
  type PersistentVolume,
  type ProjectClone,
  isNodeReady,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import {
  type BackupNotice,
  type ClusterSettings,
  SETTINGS_CONFIGMAP,
  backupNotice,
  clusterSettings,
  stateNotice,
  verificationText,
} from "@trireme/extensions";
import { ignoreNotFound } from "../access/access.ts";
import { plainLine } from "../colour.ts";
import { ignoreForbidden } from "../objects/scope.ts";

/** Returns a warning if volumes, of `namespaces` or of all, lack a recent backup and the caller may read them. */
export async function backupWarnings(client: ApiClient, namespaces?: readonly unknown[]): Promise<string[]> {
  if (namespaces?.length === 0) return [];
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const settings = await ignoreForbidden(ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name)));
  const volumes = settings && (await ignoreForbidden(client.resource<PersistentVolume>(PERSISTENTVOLUMES).list()));
  const selected = volumes?.items.filter(({ spec }) => namespaces?.includes(spec.claimRef?.namespace) ?? true);
  const notice = backupNotice(selected ?? [], clusterSettings(settings?.data), Date.now());
  const ofState = settings && stateNotice(settings, Date.now());
  const ofPeers = await peersNotice(client, clusterSettings(settings?.data));
  return [ofPeers ?? notice, ofState].flatMap((one) => (one ? `warning: ${one.message}; run \`${one.command}\`` : []));
}

/** Returns a line for each project, or for `namespace`, whose backups have been through a verification. */
export async function verificationLines(client: ApiClient, namespace?: string): Promise<string[]> {
  const list = await ignoreForbidden(ignoreNotFound(client.resource<ProjectClone>(PROJECTCLONES, namespace).list()));
  return [...Map.groupBy(list?.items ?? [], ({ metadata }) => metadata.namespace)].flatMap(([project, clones]) => {
    const text = verificationText(clones, Date.now());
    return text === undefined ? [] : plainLine(`backups of ${project}: ${text}`);
  });
}

async function peersNotice(client: ApiClient, settings: ClusterSettings): Promise<BackupNotice | undefined> {
  if (settings["backup.peers"] !== "on" || settings["backup.repository"] !== "") return undefined;
  const nodes = await ignoreForbidden(client.resource<Node>(NODES).list());
  if (nodes === undefined || nodes.items.filter(isNodeReady).length > 1) return undefined;
  return {
    message: "no volume is backed up until a second node is ready or a repository is set",
    command: "tri backup enable REPOSITORY",
  };
}
