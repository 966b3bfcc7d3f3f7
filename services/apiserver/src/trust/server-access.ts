import type { Exchange } from "../http/exchange.ts";
import { forbiddenPath } from "../request/policy.ts";

/** The group that apiserver client certificates carry. */
const SERVERS = "system:apiservers";

/**
 * Throws Forbidden unless the caller is another apiserver. Impersonation does not count: administrators must not read
 * the keys.
 */
export function authorizeServer({ caller, method, path }: Exchange): void {
  if (caller.actor !== undefined || !caller.user.groups.includes(SERVERS)) {
    throw forbiddenPath(caller.user, method.toLowerCase(), path);
  }
}
