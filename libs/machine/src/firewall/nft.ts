/** Renders parts of the input of `nft -f`. Pure. */
import type { ProtocolPort } from "@trireme/api";

/** Renders the transaction that creates or replaces the table `FAMILY NAME`. */
export function renderTable(table: string, lines: readonly string[]): string {
  return [`table ${table} {}`, `delete table ${table}`, `table ${table} {`, ...lines, "}", ""].join("\n");
}

export function renderSet(name: string, type: string, elements: readonly string[]): string {
  return `set ${name} { type ${type}; ${elements.length === 0 ? "" : `elements = { ${elements.join(", ")} };`} }`;
}

export function portSet(name: string, ports: readonly ProtocolPort[]): string {
  const elements = new Set(ports.map(({ port, protocol }) => `${protocol} . ${port}`));
  return renderSet(name, "inet_proto . inet_service", [...elements]);
}
