/** Errors of a connection attempt that a firewall drops or rejects. */
const FILTERED = new Set(["ETIMEDOUT", "EHOSTUNREACH", "ECONNREFUSED"]);

/** Returns how to open a server's port for `source`, or "" if the error is not typical of a firewall. Pure. */
export function firewallHint(code: string | undefined, source: string, port: string): string {
  if (!FILTERED.has(code ?? "")) return "";
  const rich = `rule family=ipv4 source address=${source} port port=${port} protocol=tcp accept`;
  return [
    ". If the server is running and has a firewall, run the matching command on it:",
    `  ufw allow from ${source} to any port ${port} proto tcp`,
    `  firewall-cmd --add-rich-rule='${rich}'`,
    `  nft insert rule inet filter input ip saddr ${source} tcp dport ${port} accept`,
  ].join("\n");
}
