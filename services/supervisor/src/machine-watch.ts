import { addressToFollow, isLocalAddress, readHostFile, removedReason, replacementOf } from "@trireme/machine";
import type { Log } from "./supervisor.ts";

/** Node has no event for addresses, so they are polled. */
const POLL_MS = 10_000;

/**
 * Calls `restart` when the machine with the data directory `dir` cannot continue as it is. Its next start follows the
 * new address or fails with the fix, so that systemd does not report a working service.
 */
export function watchMachine(dir: string, log: Log, restart: () => void): void {
  let wasReplaced = false;
  const check = async (): Promise<void> => {
    const isReplaced = await isAddressReplaced(dir);
    // Twice in a row, because an interface that is being configured gets its addresses one by one.
    const hasMoved = (isReplaced && wasReplaced) || (await addressToFollow(dir)) !== undefined;
    wasReplaced = isReplaced;
    if (!hasMoved && removedReason({ dir }) === undefined) return;
    log(hasMoved ? "address changed, restarting" : "server was removed, restarting", {});
    restart();
  };
  setInterval(() => check().catch((thrown) => log("failed to check machine", { err: String(thrown) })), POLL_MS);
}

async function isAddressReplaced(dir: string): Promise<boolean> {
  const address = readHostFile(dir)?.address;
  return address !== undefined && !(await isLocalAddress(address)) && replacementOf(address) !== undefined;
}
