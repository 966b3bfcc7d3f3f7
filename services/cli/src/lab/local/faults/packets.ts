/** Scripts for `nft -f -` that drop packets in one network namespace. */

const TABLE = "inet fault";

/** Removes all rules of {@link dropScript}. */
export const STOP_DROPPING = `table ${TABLE} {}\ndelete table ${TABLE}\n`;

/**
 * Adds a counted rule for an nftables match, such as `ip saddr 10.0.0.1`. The rule precedes connection tracking and
 * routing, so the kernel neither responds to these packets nor forwards them.
 */
export function dropScript(direction: "incoming" | "outgoing", match: string): string {
  const hook = direction === "incoming" ? "prerouting" : "output";
  const chain = `add chain ${TABLE} ${hook} { type filter hook ${hook} priority -450; }`;
  return `add table ${TABLE}\n${chain}\nadd rule ${TABLE} ${hook} ${match} counter drop\n`;
}
