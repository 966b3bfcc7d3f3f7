import { BACKUP_GATEWAY_PORT } from "@trireme/api";
import { TriremeError, errorFrom, reasonOf } from "@trireme/base";

/** The server's API has just responded, so a gateway that does not is probably behind a firewall. */
export function withPortAdvice(cause: unknown, server: string, node: string): unknown {
  if (reasonOf(cause) !== "HolderUnavailable") return cause;
  const { code, message } = errorFrom(cause);
  const advice = `if it is running, allow TCP port ${BACKUP_GATEWAY_PORT} from node ${node} in its firewalls`;
  return new TriremeError(code, `server ${server}: ${message}; ${advice}`, { cause, reason: "HolderUnavailable" });
}
