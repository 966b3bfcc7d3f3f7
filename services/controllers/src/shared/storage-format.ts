import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { serverOlderThan } from "@trireme/pki";
import type { Informers } from "./informers.ts";

/** Whether every server, running or not, has reported that it reads a format of stored objects. */
export function isReadByAllServers({ configMaps }: Informers, format: number): boolean {
  return serverOlderThan(format, configMaps.list(SETTINGS_CONFIGMAP.namespace)) === undefined;
}
