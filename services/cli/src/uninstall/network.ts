import { existsSync, rmSync } from "node:fs";
import { runOk } from "../shell.ts";
import { hostPortRemoval } from "./host-ports.ts";

/** The names that the agent uses; see services/node-agent/src/network. */
const BRIDGE = "cni0";
const ROUTE_PROTOCOL = "84";
const PREFIX = "trireme";

/**
 * Removes the links, routes and rules of a stopped node. Other software also uses the bridge's name and the route
 * protocol, so these are removed only while the node's CNI configuration shows that it has set up its network.
 */
export async function removeNodeNetwork(dir: string): Promise<void> {
  const configuration = `${dir}/cni/10-trireme.conflist`;
  if (!existsSync(configuration)) return;
  await runOk(["ip", "route", "flush", "proto", ROUTE_PROTOCOL]);
  const links = JSON.parse(await runOk(["ip", "-json", "link"])) as { ifname: string }[];
  for (const { ifname } of links) {
    if (ifname === BRIDGE || ifname.startsWith(`${PREFIX}-`)) await runOk(["ip", "link", "delete", ifname]);
  }
  const removal = hostPortRemoval(await runOk(["iptables-save"]).then(natTableOf));
  if (removal !== "") await runOk(["iptables-restore", "--noflush", "--wait"], removal);
  for (const [, family = "", name = ""] of (await runOk(["nft", "list", "tables"])).matchAll(/^table (\S+) (\S+)$/gm)) {
    const isOurs =
      name.startsWith(PREFIX) || (removal !== "" && `${family} ${name}` === "ip nat" && (await isNatEmpty()));
    if (isOurs) await runOk(["nft", "delete", "table", family, name]);
  }
  rmSync(configuration);
  // The addresses of pods that no longer exist.
  rmSync(`${dir}/ipam`, { recursive: true, force: true });
}

function natTableOf(saved: string): string {
  return /^\*nat\n[^]*?^COMMIT$/m.exec(saved)?.[0] ?? "";
}

/** Whether the table has only the empty base chains that iptables has created for the host ports. */
async function isNatEmpty(): Promise<boolean> {
  const { nftables } = JSON.parse(await runOk(["nft", "--json", "list", "table", "ip", "nat"])) as {
    nftables: { metainfo?: object; table?: object; chain?: { policy?: string } }[];
  };
  return nftables.every(({ metainfo, table, chain }) => metainfo ?? table ?? chain?.policy === "accept");
}
