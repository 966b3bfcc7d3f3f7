/** Parses the filter chains of other firewalls, and decides where Trireme's two rules belong in them. Pure. */
import { MARKS, MARK_PRIORITY } from "./marks.ts";

export interface Rule {
  readonly text: string;
  /** Identifies the rule in nftables. */
  readonly handle?: string;
}

export interface Chain {
  readonly name: string;
  /** Set on base chains that filter input, forwarded or output packets while they carry Trireme's marks. */
  readonly hook?: "input" | "forward" | "output";
  readonly dropsByPolicy: boolean;
  readonly rules: readonly Rule[];
}

export interface Table {
  /** The program that changes the table: `nft`, or a variant of iptables such as `ip6tables-legacy`. */
  readonly tool: string;
  /** `FAMILY NAME` for nft, and `filter` for iptables. */
  readonly name: string;
  readonly chains: readonly Chain[];
}

type Mutable = Omit<Chain, "rules"> & { rules: Rule[] };

const HOOKS = ["input", "forward", "output"] as const;

/** Parses the output of `nft --handle --numeric-priority list`. */
export function parseNft(listing: string): Table[] {
  const tables: (Table & { chains: Mutable[] })[] = [];
  let chain: Mutable | undefined;
  for (const line of listing.split("\n")) {
    const [, table] = /^table (\S+ \S+) \{/.exec(line) ?? [];
    const [, name] = /^\tchain (\S+) \{/.exec(line) ?? [];
    const [, hooked, priority, policy] = /^\t\ttype filter hook (\w+) priority (-?\d+); policy (\w+);/.exec(line) ?? [];
    const [, text, handle] = /^\t\t(\S.*) # handle (\d+)$/.exec(line) ?? [];
    if (table !== undefined) tables.push({ tool: "nft", name: table, chains: [] });
    else if (name !== undefined) tables.at(-1)?.chains.push((chain = { name, dropsByPolicy: false, rules: [] }));
    else if (text !== undefined && handle !== undefined) chain?.rules.push({ text, handle });
    else if (chain !== undefined && Number(priority) > MARK_PRIORITY.set && Number(priority) < MARK_PRIORITY.clear) {
      Object.assign(chain, { hook: HOOKS.find((hook) => hook === hooked), dropsByPolicy: policy === "drop" });
    }
  }
  return tables;
}

/** Parses the output of `iptables-save -t filter`. */
export function parseIptables(tool: string, listing: string): Table {
  const chains = new Map<string, Mutable>();
  for (const line of listing.split("\n")) {
    const [, name, policy] = /^:(\S+) (\S+)/.exec(line) ?? [];
    const [, parent = "", text = ""] = /^-A (\S+) (.*)$/.exec(line) ?? [];
    chains.get(parent)?.rules.push({ text });
    if (name === undefined) continue;
    const hook = HOOKS.find((one) => one.toUpperCase() === name);
    chains.set(name, { name, ...(hook === undefined ? {} : { hook }), dropsByPolicy: policy === "DROP", rules: [] });
  }
  return { tool, name: "filter", chains: [...chains.values()] };
}

type Kind = keyof typeof MARKS;

const COMMENT = /comment "?trireme-(internal|external)"?(?: |$)/;
/** Also matches the rule that an interrupted `tri cluster add` leaves. */
const ANY_COMMENT = /comment "?trireme-(?:internal|external|join)\b/;

function kindOf({ text }: Rule): Kind | undefined {
  return COMMENT.exec(text)?.[1] as Kind | undefined;
}

/** Parts of a rule that select no particular peer or port, in the syntax of nft and of iptables. */
const UNSPECIFIC = new RegExp(
  [
    /(?:-m comment --)?comment (?:"[^"]*"|\S+)/,
    /counter(?: packets \d+ bytes \d+)?/,
    /log(?: prefix "[^"]*"| (?:level|flags|group) \S+)*/,
    /(?:meta l4proto|ip protocol|(?:meta )?pkttype|meta nfproto|[io]if(?:name)?|ct state) (?:!= )?(?:\{[^}]*\}|(?!invalid)\S+)/,
    /(?:! )?-[pio] \S+/,
    /-m (?:tcp|udp|conntrack|state)/,
    /--(?:ct)?state (?!INVALID)\S+/,
  ]
    .map(({ source }) => `(?<= )${source}(?= )`)
    .join("|"),
  "g",
);

/** Whether a rule denies whatever the earlier rules did not accept, itself or in a chain that it jumps to. */
function isDefaultDenial(table: Table, rule: Rule, callers: readonly string[] = []): boolean {
  const action = ` ${rule.text} `.replace(UNSPECIFIC, "").trim();
  if (/^(?:drop$|reject\b|-j DROP$|-j REJECT\b)/.test(action)) return true;
  const [, target] = /^(?:jump|goto|-j|-g) (\S+)$/.exec(action) ?? [];
  const chain = table.chains.find(({ name }) => name === target);
  // Docker's chains deny only packets to its own bridges.
  if (chain === undefined || callers.includes(chain.name) || /^DOCKER(?!-USER)/.test(chain.name)) return false;
  // ufw logs packets as blocked from here on.
  if (/^ufw6?-after-logging-/.test(chain.name)) return true;
  // In ufw's other chains, a rule for a whole interface is one of the user's explicit denials.
  if (/^ufw6?-/.test(chain.name)) return false;
  return chain.rules.some((inner) => isDefaultDenial(table, inner, [...callers, chain.name]));
}

/** A base chain that denies by default, or that already has Trireme's rules. */
export interface Filter {
  readonly chain: Chain;
  /** The rules that Trireme did not add. */
  readonly foreign: readonly Rule[];
  /** Index in `foreign` at which the default denial begins. */
  readonly end: number;
  /** Whether Trireme's rules are in place. */
  readonly isOpen: boolean;
  /** Whether the first rule denies the machine's own traffic. That is a deliberate lockdown, which Trireme respects. */
  readonly isLocked: boolean;
}

const isIpv6 = ({ name, tool }: Table): boolean => tool.startsWith("ip6") || name.startsWith("ip6 ");

/** Returns the chains of a table that need Trireme's rules. No IPv6 packet has a mark. */
export function filtersOf(table: Table): Filter[] {
  if (isIpv6(table)) return [];
  return table.chains.flatMap((chain) => {
    const { dropsByPolicy, hook, rules } = chain;
    if (hook === undefined) return [];
    const foreign = rules.filter((rule) => kindOf(rule) === undefined);
    const denial = foreign.findIndex((rule) => isDefaultDenial(table, rule));
    if (denial === -1 && !dropsByPolicy && foreign.length === rules.length) return [];
    const end = denial === -1 ? foreign.length : denial;
    const kinds = rules.map(kindOf);
    // Rules that were inserted above the first one later may stay there.
    const isOpen =
      rules.length === foreign.length + 2 && kinds[end + 1] === "external" && kinds.lastIndexOf("internal", end) !== -1;
    const isLocked = hook !== "forward" && denial === 0 && /(?:drop|DROP)$/.test(foreign[0]!.text);
    return [{ chain, foreign, end, isOpen, isLocked }];
  });
}

/** Renders the input of `nft -f` or `iptables-restore --noflush` that opens a table. Empty if it is open. */
export function renderOpening(table: Table): string {
  // Version 0.5.0 has opened these tables too.
  if (isIpv6(table)) return renderRemoval(table);
  const closed = filtersOf(table).filter(({ isLocked, isOpen }) => !isOpen && !isLocked);
  return transaction(
    table,
    closed.flatMap((filter) => [
      ...removal(table, filter.chain, COMMENT),
      insertion(table, filter, "external", filter.end),
      insertion(table, filter, "internal", 0),
    ]),
  );
}

/** Renders the input that removes Trireme's rules from a table. Empty if it has none. */
export function renderRemoval(table: Table): string {
  return transaction(
    table,
    table.chains.flatMap((chain) => removal(table, chain, ANY_COMMENT)),
  );
}

function removal({ name, tool }: Table, chain: Chain, comment: RegExp): string[] {
  return chain.rules
    .filter(({ text }) => comment.test(text))
    .map(({ handle, text }) =>
      tool === "nft" ? `delete rule ${name} ${chain.name} handle ${handle}` : `-D ${chain.name} ${text}`,
    );
}

function insertion({ name, tool }: Table, { chain, foreign }: Filter, kind: Kind, index: number): string {
  const mark = `0x${MARKS[kind].toString(16)}`;
  if (tool !== "nft") {
    return `-I ${chain.name} ${index + 1} -m mark --mark ${mark}/${mark} -m comment --comment trireme-${kind} -j ACCEPT`;
  }
  const rule = `meta mark & ${mark} == ${mark} accept comment "trireme-${kind}"`;
  if (index === 0) return `insert rule ${name} ${chain.name} ${rule}`;
  return `add rule ${name} ${chain.name} position ${foreign[index - 1]!.handle} ${rule}`;
}

function transaction({ tool }: Table, commands: readonly string[]): string {
  if (commands.length === 0) return "";
  return `${(tool === "nft" ? commands : ["*filter", ...commands, "COMMIT"]).join("\n")}\n`;
}
