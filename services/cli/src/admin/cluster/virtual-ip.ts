/** `--virtual-ip`, `--address-hook` and `--dns-hook` of `create` and `add`. */
import { posix } from "node:path";
import { ADDRESS_HOOK_FILE, DNS_HOOK_FILE } from "@trireme/contracts";
import { DATA_DIR, type Ranges } from "@trireme/machine";
import { overlapsOf } from "../../shared/addresses/ranges.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import { OWN_CLUSTER } from "./actions.ts";
import type { Machine } from "./machines.ts";
import { type Remote, quote } from "./ssh.ts";

export interface AddressOptions {
  readonly virtualIp?: string | undefined;
  /** The paths of files on this computer. */
  readonly addressHook?: string | undefined;
  readonly dnsHook?: string | undefined;
}

export function checkVirtualIp({ virtualIp }: AddressOptions, machines: readonly Machine[], ranges: Ranges): Problem[] {
  if (virtualIp === undefined) return [];
  const owner = machines.find(({ address, externalAddress }) => [address, externalAddress].includes(virtualIp));
  const [range] = overlapsOf(ranges, [{ dst: virtualIp }]);
  const reason = owner ? `it belongs to ${owner.name}` : range && `it is in ${ranges[range.key]}`;
  const fix = "use a free address of the machines' subnet, or a floating IP of your provider";
  return reason === undefined ? [] : [{ id: "usage", message: `--virtual-ip ${virtualIp}: ${reason}`, fix }];
}

/** Installs the given hooks. Only servers order certificates, so other machines get no credentials for DNS. */
export async function installHooks(remote: Remote, { role }: Machine, options: AddressOptions): Promise<void> {
  const { addressHook, dnsHook } = options;
  if (addressHook !== undefined) await installHook(remote, addressHook, ADDRESS_HOOK_FILE, "700");
  // The file inherits the group of the control process from its folder.
  if (dnsHook !== undefined && role === "server") await installHook(remote, dnsHook, DNS_HOOK_FILE, "750");
}

/** Sends a hook through the input of ssh, since it may contain credentials. */
async function installHook(remote: Remote, file: string, name: string, mode: string): Promise<void> {
  const path = `${DATA_DIR}/${name}`;
  const script = [
    "umask 077",
    `mkdir -p ${posix.dirname(path)}`,
    `cat >${path}.new`,
    `chmod ${mode} ${path}.new`,
    `sync ${path}.new`,
    `mv ${path}.new ${path}`,
  ];
  await remote.run(script.join("\n"), file);
}

export async function applyAddressSettings(server: Remote, { addressHook, virtualIp }: AddressOptions): Promise<void> {
  const settings = [
    ...(virtualIp === undefined ? [] : [`network.virtual-ip=${virtualIp}`]),
    ...(addressHook === undefined ? [] : ["network.address-hook=on"]),
  ];
  if (settings.length > 0) await server.run(`tri cluster set ${quote(...settings, OWN_CLUSTER)}`);
}
