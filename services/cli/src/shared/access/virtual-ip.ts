import { type HostFile, isNode, usesFirewalld } from "@trireme/machine";
import { readVirtualIp } from "@trireme/pki";

/** Returns the cluster's virtual IP if this server, as its holder, serves the API there to outsiders by default. */
export function virtualIpOfApi(dir: string, file: HostFile): string | undefined {
  return isNode(file) && !usesFirewalld() ? readVirtualIp(`${dir}/pki`) : undefined;
}
