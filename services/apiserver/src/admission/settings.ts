import { CONFIGMAPS, type ConfigMap, type KubeObject, type Resource, invalidObject } from "@trireme/api";
import {
  type ClusterSettings,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  isSettingsConfigMap,
  validateClusterSettings,
} from "@trireme/contracts";
import type { ClusterReads } from "../registry/admission.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";
import { validateServerConfig } from "./server-config.ts";

/** Cache of parsed settings, keyed by the identity of the cached ConfigMap object. */
const parsed = new WeakMap<KubeObject, ClusterSettings>();
const DEFAULTS = clusterSettings(undefined);

export function settingsOf(cluster: Pick<ClusterReads, "get">): ClusterSettings {
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const found = cluster.get(CONFIGMAPS as Resource, namespace, name);
  if (found === undefined) return DEFAULTS;
  const settings = parsed.get(found) ?? clusterSettings((found as ConfigMap).data);
  parsed.set(found, settings);
  return settings;
}

export const settings: AdmissionPlugin = {
  name: "ClusterSettings",
  appliesTo: ({ resource, object }) => isCore(resource, "configmaps") && isSettingsConfigMap(object),
  validate({ resource, object, old }) {
    const errors = validateClusterSettings(object as ConfigMap, old as ConfigMap | undefined);
    if (errors.length > 0) throw invalidObject(resource, object.metadata.name!, errors);
    const fileErrors = validateServerConfig(object as ConfigMap, old as ConfigMap | undefined);
    if (fileErrors.length > 0) throw invalidObject(resource, object.metadata.name!, fileErrors);
    return [];
  },
};
