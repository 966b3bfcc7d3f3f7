import { systemClock as clock } from "@trireme/base";
import { FirewallSync, RulesetMonitor, isNode, readHostFile, writeMachines } from "@trireme/machine";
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
  // A server may run without root, and then cannot read the ruleset.
  if (file === undefined || isNode(file) || process.getuid?.() !== 0) return () => undefined;
  const monitor = new RulesetMonitor(clock, log);
  const firewalls = new FirewallSync({ dir, monitor, clock, log });
  monitor.start();
  firewalls.start();
  return () => {
    firewalls.stop();
    monitor.stop();
  };
}
