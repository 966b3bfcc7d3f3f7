import { CONFIGMAPS, type ConfigMap, PERSISTENTVOLUMES, type PersistentVolume } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { SETTINGS_CONFIGMAP, backupNotice, clusterSettings, stateNotice } from "@trireme/extensions";
import { ignoreNotFound } from "../access/access.ts";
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
  return [notice, ofState].flatMap((one) => (one ? `warning: ${one.message}; run \`${one.command}\`` : []));
}
