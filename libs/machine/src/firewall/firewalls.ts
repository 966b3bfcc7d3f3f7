import { existsSync, readFileSync } from "node:fs";
import { TriremeError, errorFrom } from "@trireme/base";
import { POD_BRIDGE } from "../machine.ts";
import { runTool, tryTool } from "../tool.ts";
import { type Filter, type Table, filtersOf, parseIptables, parseNft, renderOpening, renderRemoval } from "./chains.ts";
import { FIREWALLD_TABLE, hasPolicies, removeFromFirewalld } from "./firewalld.ts";
import { MARK_TABLE } from "./marks.ts";
import { PERIMETER_TABLE } from "./perimeter.ts";

const NFT_LIST = ["--handle", "--numeric-priority", "--stateless", "--terse", "list"];
/** The tables that iptables-nft manages. They must be changed with it, or it could no longer parse them. */
const IPTABLES_NFT: Readonly<Record<string, string>> = { "ip filter": "iptables-nft", "ip6 filter": "ip6tables-nft" };
const IPTABLES_LEGACY = { ip_tables_names: "iptables-legacy", ip6_tables_names: "ip6tables-legacy" };

/** The firewalls in this network namespace. */
export interface Ruleset {
  /** Tables with filter chains, except those of Trireme and firewalld. */
  readonly tables: readonly Table[];
  readonly hasMarks: boolean;
  readonly hasFirewalld: boolean;
}

/** Whether a table can contain a firewall whose chains Trireme opens. */
export function isForeignTable(name: string): boolean {
  return /^(?:ip|ip6|inet) (?!trireme-|firewalld|nat$)/.test(name);
}

/** Returns the variants of legacy iptables that have a filter table. Running the others would create one. */
export function legacyTools(): string[] {
  return Object.entries(IPTABLES_LEGACY).flatMap(([file, tool]) => {
    const path = `/proc/self/net/${file}`;
    return existsSync(path) && /^filter$/m.test(readFileSync(path, "utf8")) ? [tool] : [];
  });
}

export function listIptables(tool: string): Promise<string> {
  return runTool(`${tool}-save`, ["-t", "filter"]);
}

export async function readRuleset(): Promise<Ruleset> {
  const all = parseNft(await runTool("nft", [...NFT_LIST, "chains"]));
  const filtering = all.filter(({ chains, name }) => isForeignTable(name) && chains.some(({ hook }) => hook));
  const tables = await Promise.all([
    ...filtering.map(readTable),
    ...legacyTools().map(async (tool) => [parseIptables(tool, await listIptables(tool))]),
  ]);
  const has = (table: string): boolean => all.some(({ name }) => name === table);
  return { tables: tables.flat(), hasMarks: has(MARK_TABLE), hasFirewalld: has(FIREWALLD_TABLE) };
}

async function readTable({ chains, name }: Table): Promise<Table[]> {
  const tool = IPTABLES_NFT[name];
  if (
    tool !== undefined &&
    chains.every((chain) => chain.hook === undefined || chain.name === chain.hook.toUpperCase())
  ) {
    // Fails or lists nothing if iptables is not installed, or if the table has rules that only nft can express.
    const table = parseIptables(tool, await listIptables(tool).catch(() => ""));
    if (table.chains.length > 0) return [table];
  }
  return parseNft(await runTool("nft", [...NFT_LIST, "table", ...name.split(" ")]));
}

/** Applies a transaction to each table. Throws after all were tried, if one failed. Returns the changed tables. */
async function change(tables: readonly Table[], render: (table: Table) => string): Promise<Table[]> {
  const changed = tables.filter((table) => render(table) !== "");
  const failures: string[] = [];
  for (const table of changed) {
    const [tool, ...args] =
      table.tool === "nft" ? ["nft", "-f", "-"] : [`${table.tool}-restore`, "--noflush", "--wait"];
    await runTool(tool, args, render(table)).catch((error: unknown) => {
      failures.push(`failed to change ${nameOf(table)}: ${errorFrom(error).message}`);
    });
  }
  if (failures.length > 0) throw new TriremeError("InternalError", failures.join("; "));
  return changed;
}

/** Adds Trireme's rules to the chains that lack them. Returns the names of the firewalls that were changed. */
export async function openTables(tables: readonly Table[]): Promise<string[]> {
  return [...new Set((await change(tables, renderOpening)).map(nameOf))];
}

/** Removes the perimeter, and all that Trireme added to other firewalls. Its processes must be stopped first. */
export async function removeFirewallRules(): Promise<void> {
  await removeFromFirewalld();
  // Without nft, nothing was added.
  if (!(await tryTool("nft", ["--version"]))) return;
  const { tables } = await readRuleset();
  await change(tables, renderRemoval);
  for (const table of [MARK_TABLE, PERIMETER_TABLE])
    await runTool("nft", [`add table ${table}; delete table ${table}`]);
}

/** A firewall that denies traffic by default. */
export interface Firewall {
  /** For example "ufw", "firewalld", "iptables (Docker)" or "nftables table inet filter". */
  readonly name: string;
  /** Whether it has Trireme's rules. Explicit denials of the user can block traffic nevertheless. */
  readonly isOpen: boolean;
  /** A shell command that lets all traffic of pods pass this firewall, even without Trireme's rules. */
  readonly command: string;
}

/** Returns the firewalls of this network namespace that filter IPv4. Needs root. */
export async function findFirewalls(podCidr: string): Promise<Firewall[]> {
  const { hasFirewalld, hasMarks, tables } = await readRuleset();
  const found = tables.flatMap((table): Firewall[] => {
    const filters = filtersOf(table);
    if (filters.length === 0) return [];
    const isOpen = hasMarks && filters.every((filter) => filter.isOpen);
    return [{ name: nameOf(table), isOpen, command: allowPods(table, filters) }];
  });
  if (!hasFirewalld) return found;
  const command = `firewall-cmd --permanent --zone=trusted --add-source=${podCidr} && firewall-cmd --reload`;
  return [...found, { name: "firewalld", isOpen: await hasPolicies(), command }];
}

function nameOf({ chains, name, tool }: Table): string {
  if (tool === "nft") return `nftables table ${name}`;
  // A disabled ufw leaves its chains behind, without rules.
  if (chains.some((chain) => /^ufw6?-before-input$/.test(chain.name) && chain.rules.length > 0)) return "ufw";
  return `${tool.replace("-nft", "")}${chains.some((chain) => chain.name === "DOCKER") ? " (Docker)" : ""}`;
}

function allowPods(table: Table, filters: readonly Filter[]): string {
  const directions = { input: ["i"], forward: ["i", "o"], output: ["o"] };
  const commands = filters.flatMap(({ chain }) =>
    directions[chain.hook!].map((way) =>
      table.tool === "nft"
        ? `nft insert rule ${table.name} ${chain.name} ${way}ifname ${POD_BRIDGE} accept`
        : `${table.tool} -I ${chain.name} -${way} ${POD_BRIDGE} -j ACCEPT`,
    ),
  );
  return commands.join(" && ");
}
