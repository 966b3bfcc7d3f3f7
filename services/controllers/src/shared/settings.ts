import { type ClusterSettings, SETTINGS_CONFIGMAP, clusterSettings } from "@trireme/contracts";
import type { Informers } from "./informers.ts";

/** Returns the cluster's settings as cached, with the defaults for those that are not set. */
export function settingsIn({ configMaps }: Informers): ClusterSettings {
  return clusterSettings(configMaps.get(SETTINGS_CONFIGMAP.namespace, SETTINGS_CONFIGMAP.name)?.data);
}
