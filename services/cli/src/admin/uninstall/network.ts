import { existsSync, rmSync } from "node:fs";
import {
  ANNOUNCED_LABEL,
  POD_BRIDGE,
  ROUTE_PROTOCOL,
  SINK,
  findProgram,
  removeFirewallRules,
  tryTool,
} from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { hostPortRemoval } from "./host-ports.ts";

/** Prefix of the agent's nftables tables, and of its links other than the bridge. */
const PREFIX = "trireme-";

type Table = readonly [family: string, name: string];

/**
 * Removes the links, routes and rules of a stopped machine. Other software also uses the bridge's name and the route
 * protocol, so these are removed only while a CNI configuration or a table shows that a node has set up its network.
 */
export async function removeNetwork(dir: string): Promise<void> {
  await removeFirewallRules();
  // A node creates this link before its agent starts. The command fails if there is none.
  await tryTool("ip", ["link", "delete", SINK]);
  const configuration = `${dir}/cni/10-trireme.conflist`;
  const tables = await listTables();
  const own = tables.filter(([, name]) => name.startsWith(PREFIX));
  if (!existsSync(configuration) && own.length === 0) return;
  await runProgram(["ip", "route", "flush", "proto", ROUTE_PROTOCOL]);
  await runProgram(["ip", "address", "flush", "dev", "lo", "label", ANNOUNCED_LABEL]);
  for (const { ifname } of JSON.parse(await runProgram(["ip", "-json", "link"])) as { ifname: string }[]) {
    if (ifname === POD_BRIDGE || ifname.startsWith(PREFIX)) await runProgram(["ip", "link", "delete", ifname]);
  }
  const removal = hostPortRemoval(/^\*nat\n[^]*?^COMMIT$/m.exec(await runProgram(["iptables-save"]))?.[0] ?? "");
  if (removal !== "") await runProgram(["iptables-restore", "--noflush", "--wait"], { input: removal });
  for (const table of tables) {
    if (own.includes(table) || (await isUnusedNat(table))) await runProgram(["nft", "delete", "table", ...table]);
  }
  // ipam has the addresses of pods that no longer exist.
  for (const path of [`${dir}/ipam`, configuration]) rmSync(path, { recursive: true, force: true });
}

async function listTables(): Promise<Table[]> {
  if (findProgram("nft") === undefined) return [];
  const listed = await runProgram(["nft", "list", "tables"]);
  return [...listed.matchAll(/^table (\S+) (\S+)$/gm)].map(([, family, name]) => [family!, name!]);
}

/** Whether a table has at most the empty built-in chains that iptables creates for the portmap plugin. */
async function isUnusedNat([family, name]: Table): Promise<boolean> {
  if (name !== "nat" || !family.startsWith("ip")) return false;
  const { nftables } = JSON.parse(await runProgram(["nft", "--json", "list", "table", family, name])) as {
    nftables: { metainfo?: object; table?: object; chain?: { name: string; policy?: string } }[];
  };
  return nftables.every(
    ({ metainfo, table, chain }) => metainfo ?? table ?? (chain?.policy === "accept" && /^[A-Z]+$/.test(chain.name)),
  );
}
