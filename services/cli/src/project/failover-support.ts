import type { ApiClient } from "@trireme/client";
import { CliError } from "../errors/problem.ts";
import { parseResponse } from "../local/api.ts";

/**
 * Throws if the server is of release 0.3, which would store this key without its effect. A later server rejects the key
 * itself while any machine is older.
 */
export async function requireFailoverSupport(client: ApiClient, key: "standbys" | "max_loss"): Promise<void> {
  const { gitVersion } = parseResponse<{ gitVersion: string }>(await client.raw("GET", "/version"));
  if (!gitVersion.includes("+trireme-0.3.")) return;
  const message = `the cluster runs release 0.3, which does not support ${key}`;
  const fix = "upgrade all machines first (docs/guides/maintenance.md)";
  throw new CliError([{ id: "conflict", message, fix }], { outcome: "nothing was applied" });
}
