import type { ConnectedApiserver } from "@trireme/apiserver";
import type { Clock } from "@trireme/base";
import { machineList, writeServerList } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";

/** A write fails while the disk is full, and new machines stay locked out until one succeeds. */
const RETRY_MS = 5000;

/** Keeps the server's list of allowed sources current. Returns a function that cancels a pending retry. */
export function syncMachineList(
  apiserver: Pick<ConnectedApiserver, "onMachines">,
  dir: string,
  clock: Clock,
  log: Logger,
): () => void {
  let cancel: (() => void) | undefined;
  apiserver.onMachines(function write(hosts, settings) {
    cancel?.();
    const machines = hosts.map(({ address }) => address);
    const servers = hosts.filter(({ role }) => role === "server").map(({ address }) => address);
    try {
      writeServerList(dir, machineList(machines, settings), servers);
    } catch (err) {
      log.warn("failed to write the list of machines", { err });
      cancel = clock.after(RETRY_MS, () => write(hosts, settings));
    }
  });
  return () => cancel?.();
}
