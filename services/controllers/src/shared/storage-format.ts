import { HOST_LABEL, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import type { Informers } from "./informers.ts";

/** Whether every server, running or not, has reported that it reads a format of stored objects. */
export function isReadByAllServers({ configMaps }: Informers, format: number): boolean {
  return configMaps
    .list(SETTINGS_CONFIGMAP.namespace)
    .filter(({ metadata }) => metadata.labels?.[HOST_LABEL] === "server")
    .every(({ data }) => Number(data?.["storageFormat"] ?? 0) >= format);
}
