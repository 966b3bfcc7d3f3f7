/** Whether the network between a cluster's machines needs encryption. */
import { CONFIGMAPS, type ConfigMap, NODES, type Node, internalIpv4, isPublicIpv4, parseIpv4 } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";

const UNENCRYPTED =
  "warning: the machines have public addresses, and the traffic between their pods is not encrypted; " +
  "run `tri cluster set network.encryption=wireguard`";

export function hasPublicAddress(addresses: readonly string[]): boolean {
  return addresses.flatMap((address) => parseIpv4(address) ?? []).some(isPublicIpv4);
}

/** Warns if pod traffic between machines with these addresses crosses a public network in clear text. Pure. */
export function encryptionWarnings(setting: string | undefined, addresses: readonly string[]): string[] {
  return setting !== "wireguard" && new Set(addresses).size > 1 && hasPublicAddress(addresses) ? [UNENCRYPTED] : [];
}

/** Returns no warning if the caller may not read the settings. */
export async function readEncryptionWarnings(client: ApiClient): Promise<string[]> {
  const { name, namespace } = SETTINGS_CONFIGMAP;
  const settings = await ignoring("Forbidden", client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name));
  if (settings === undefined) return [];
  const { items } = await client.resource<Node>(NODES).list();
  const addresses = items.flatMap((node) => internalIpv4(node) ?? []);
  return encryptionWarnings(settings.data?.["network.encryption"], addresses);
}
