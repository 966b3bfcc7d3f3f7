import { describe, expect, it } from "vitest";
import { type Table, filtersOf, parseIptables, parseNft, renderOpening, renderRemoval } from "./chains.ts";

const INTERNAL = "-m mark --mark 0x10000000/0x10000000 -m comment --comment trireme-internal -j ACCEPT";
const EXTERNAL = "-m mark --mark 0x2000000/0x2000000 -m comment --comment trireme-external -j ACCEPT";

/** Builds a table of iptables from the rules of INPUT and of further chains. */
function iptables(policy: string, input: readonly string[], others: Record<string, string[]> = {}): Table {
  const chains = Object.entries({ INPUT: input, ...others });
  const lines = [
    ...chains.map(([name]) => `:${name} ${name === "INPUT" ? policy : "-"} [0:0]`),
    ...chains.flatMap(([name, rules]) => rules.map((rule) => `-A ${name} ${rule}`)),
  ];
  return parseIptables("iptables-nft", `*filter\n${lines.join("\n")}\nCOMMIT\n`);
}

function nft(header: string, ...rules: string[]): Table {
  const body = rules.map((rule, at) => `\t\t${rule} # handle ${at + 10}\n`).join("");
  return parseNft(`table inet filter { # handle 1\n\tchain in { # handle 1\n\t\t${header}\n${body}\t}\n}\n`)[0]!;
}

const ACCEPTING = "type filter hook input priority 0; policy accept;";
const endOf = (table: Table): number | undefined => filtersOf(table)[0]?.end;

describe("a chain denies by default", () => {
  it.each([
    ["drop", true],
    ['counter log prefix "denied: " level info drop comment "the rest"', true],
    ["reject with icmpx admin-prohibited", true],
    ["meta l4proto tcp reject with tcp reset", true],
    ['iifname "eth0" ct state new drop', true],
    ["ct state invalid drop", false],
    ["ct state invalid,untracked drop", false],
    ["ip saddr 192.0.2.1 counter drop", false],
    ["tcp dport 25 reject", false],
    ["numgen random mod 100 < 5 drop", false],
    ['tcp dport 80 accept comment "or drop"', false],
  ])("with the nft rule `%s`: %s", (rule, expected) => {
    expect(endOf(nft(ACCEPTING, "tcp dport 22 accept", rule))).toBe(expected ? 1 : undefined);
  });

  it.each([
    ["-j REJECT --reject-with icmp-host-prohibited", true],
    ['-i eth0 -m comment --comment "the rest" -j DROP', true],
    ["-j LOGDROP", true],
    ["-j LOOP", false],
    ["-j DOCKER", false],
    ["-s 192.0.2.1/32 -j LOGDROP", false],
    ["-m conntrack --ctstate INVALID -j DROP", false],
    ["-p tcp -m tcp --dport 25 -j DROP", false],
  ])("with the iptables rule `%s`: %s", (rule, expected) => {
    const others = { LOGDROP: ["-j LOG", "-j DROP"], LOOP: ["-j LOOP"], DOCKER: ["! -i docker0 -o docker0 -j DROP"] };
    expect(endOf(iptables("ACCEPT", ["-i lo -j ACCEPT", rule], others))).toBe(expected ? 1 : undefined);
  });

  it("by its policy, unless it runs before packets are marked", () => {
    expect(endOf(nft("type filter hook input priority 10; policy drop;"))).toBe(0);
    expect(endOf(nft("type filter hook input priority -150; policy drop;"))).toBeUndefined();
  });
});

describe("opening", () => {
  it("accepts external traffic after ufw's user rules and before it logs a packet as blocked", () => {
    const others = { "ufw-before-input": ["-i eth0 -j DROP"], "ufw-after-logging-input": [], "ufw-reject-input": [] };
    const jumps = Object.keys(others).map((name) => `-j ${name}`);
    expect(renderOpening(iptables("DROP", jumps, others))).toBe(
      `*filter\n-I INPUT 2 ${EXTERNAL}\n-I INPUT 1 ${INTERNAL}\nCOMMIT\n`,
    );
  });

  it("addresses positions in nftables by handle", () => {
    expect(renderOpening(nft(ACCEPTING, "iif lo accept", "drop")).split("\n")).toEqual([
      'add rule inet filter in position 10 meta mark & 0x2000000 == 0x2000000 accept comment "trireme-external"',
      'insert rule inet filter in meta mark & 0x10000000 == 0x10000000 accept comment "trireme-internal"',
      "",
    ]);
  });

  it.each([
    ["is open", [INTERNAL, "-i lo -j ACCEPT", EXTERNAL]],
    ["got another first rule", ["-s 192.0.2.1/32 -j DROP", INTERNAL, EXTERNAL]],
    ["was locked down", ["-j DROP", INTERNAL, EXTERNAL]],
  ])("leaves a chain alone that %s", (_, rules) => {
    expect(renderOpening(iptables("DROP", rules))).toBe("");
  });

  it.each([
    ["a denial was appended", [INTERNAL, EXTERNAL, "-s 192.0.2.1/32 -j DROP"]],
    ["a saved ruleset has duplicated them", [INTERNAL, INTERNAL, "-i lo -j ACCEPT", EXTERNAL]],
    ["one is missing", ["-i lo -j ACCEPT", EXTERNAL]],
  ])("replaces both rules if %s", (_, rules) => {
    const removals = rules.filter((rule) => rule.includes("trireme")).map((rule) => `-D INPUT ${rule}\n`);
    expect(renderOpening(iptables("DROP", rules))).toBe(
      `*filter\n${removals.join("")}-I INPUT 2 ${EXTERNAL}\n-I INPUT 1 ${INTERNAL}\nCOMMIT\n`,
    );
  });
});

it("removes only Trireme's rules", () => {
  const rules = ['accept comment "trireme-internal"', 'accept comment "for trireme"', 'accept comment "trireme-join"'];
  expect(renderRemoval(nft(ACCEPTING, ...rules))).toBe(
    "delete rule inet filter in handle 10\ndelete rule inet filter in handle 12\n",
  );
});
