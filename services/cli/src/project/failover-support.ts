import type { KubeObject } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { MAX_LOSS, standbyCountOf } from "@trireme/extensions";
import { CliError } from "../errors/problem.ts";
import { parseResponse } from "../local/api.ts";

/**
 * Throws if an object has standbys or `max_loss`, and the server is of release 0.3, which would store it without its
 * effect. A later server rejects these itself while any machine is older.
 */
export async function requireFailoverSupport(client: ApiClient, objects: readonly KubeObject[]): Promise<void> {
  const user = objects.find((one) => standbyCountOf(one) > 0 || one.metadata.annotations?.[MAX_LOSS] !== undefined);
  if (user === undefined) return;
  const { gitVersion } = parseResponse<{ gitVersion: string }>(await client.raw("GET", "/version"));
  if (!gitVersion.includes("+trireme-0.3.")) return;
  const message = `${user.metadata.name} has standbys or max_loss, which the servers' release 0.3 does not support`;
  const fix = "upgrade all machines first (docs/guides/maintenance.md)";
  throw new CliError([{ id: "conflict", message, fix }], { outcome: "nothing was applied" });
}
