import { addressToFollow } from "@trireme/machine";
import type { Log } from "./supervisor.ts";

/** Node has no event for addresses, so they are polled. */
const POLL_MS = 10_000;

/** Calls `onMoved` when the machine with the data directory `dir` has a new address to follow. */
export function watchAddress(dir: string, log: Log, onMoved: () => void): void {
  const check = async (): Promise<void> => {
    const address = await addressToFollow(dir);
    if (address === undefined) return;
    log("address changed, restarting", { address });
    onMoved();
  };
  setInterval(() => check().catch((thrown) => log("failed to check address", { err: String(thrown) })), POLL_MS);
}
