/** `--virtual-ip` and `--address-hook` of `create` and `add`. */
import { ADDRESS_HOOK_FILE } from "@trireme/contracts";
import { DATA_DIR, type Ranges } from "@trireme/machine";
import { overlapsOf } from "../../shared/addresses/ranges.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import { OWN_CLUSTER } from "./actions.ts";
import type { Machine } from "./machines.ts";
import { type Remote, quote } from "./ssh.ts";

export interface AddressOptions {
  readonly virtualIp?: string | undefined;
  /** The path of a file on this computer. */
  readonly addressHook?: string | undefined;
}

export function checkVirtualIp({ virtualIp }: AddressOptions, machines: readonly Machine[], ranges: Ranges): Problem[] {
  if (virtualIp === undefined) return [];
  const owner = machines.find(({ address, externalAddress }) => [address, externalAddress].includes(virtualIp));
  const [range] = overlapsOf(ranges, [{ dst: virtualIp }]);
  const reason = owner ? `it belongs to ${owner.name}` : range && `it is in ${ranges[range.key]}`;
  const fix = "use a free address of the machines' subnet, or a floating IP of your provider";
  return reason === undefined ? [] : [{ id: "usage", message: `--virtual-ip ${virtualIp}: ${reason}`, fix }];
}

/** Sends the hook through the input of ssh, since it may contain credentials. */
export async function installHook(remote: Remote, file: string): Promise<void> {
  const path = `${DATA_DIR}/${ADDRESS_HOOK_FILE}`;
  await remote.run(
    `umask 077\ncat >${path}.new\nchmod 700 ${path}.new\nsync ${path}.new\nmv ${path}.new ${path}`,
    file,
  );
}

export async function applyAddressSettings(server: Remote, { addressHook, virtualIp }: AddressOptions): Promise<void> {
  const settings = [
    ...(virtualIp === undefined ? [] : [`network.virtual-ip=${virtualIp}`]),
    ...(addressHook === undefined ? [] : ["network.address-hook=on"]),
  ];
  if (settings.length > 0) await server.run(`tri cluster set ${quote(...settings, OWN_CLUSTER)}`);
}
