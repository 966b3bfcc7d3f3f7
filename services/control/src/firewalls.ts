import { systemClock as clock } from "@trireme/base";
import { FirewallSync, RulesetMonitor, findProgram, isNode, readHostFile, writeMachines } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";

interface MachineSource {
  onMachines(listener: (addresses: readonly string[]) => void): void;
}

/**
 * Records the cluster's machines in the server's data directory, and keeps its firewalls open for them. On a server
 * that is also a node, the agent does the latter. Returns a function that stops it.
 */
export function openFirewalls(dir: string, source: MachineSource, log: Logger): () => void {
  source.onMachines((addresses) => {
    try {
      writeMachines(dir, addresses);
    } catch (err) {
      log.warn("failed to write the list of machines", { err });
    }
  });
  const file = readHostFile(dir);
  if (file === undefined || isNode(file) || file.address.startsWith("127.")) return () => undefined;
  // A server needs neither root nor nft for anything else, and in a container it has no firewall.
  if (process.getuid?.() !== 0 || findProgram("nft") === undefined) {
    log.info("not opening firewalls, which needs root and nft");
    return () => undefined;
  }
  const monitor = new RulesetMonitor(clock, log);
  const firewalls = new FirewallSync({ dir, monitor, clock, log });
  monitor.start();
  firewalls.start();
  return () => {
    firewalls.stop();
    monitor.stop();
  };
}
