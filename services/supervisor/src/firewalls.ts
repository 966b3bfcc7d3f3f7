import { errorFrom, systemClock as clock } from "@trireme/base";
import { FirewallSync, RulesetMonitor, findProgram } from "@trireme/machine";
import type { Log } from "./supervisor.ts";

/** Keeps a server closed to non-members, and its firewalls open for members. Returns a function that stops it. */
export function syncFirewalls(dir: string, write: Log): () => void {
  // A server needs neither root nor nft for anything else, and in a container it has no firewall.
  if (process.getuid?.() !== 0 || findProgram("nft") === undefined) {
    write("not filtering packets, which needs root and nft", {});
    return () => undefined;
  }
  const line = (message: string, { err, ...keys }: Readonly<Record<string, unknown>> = {}): void =>
    write(message, { ...keys, ...(err !== undefined && { err: errorFrom(err).message }) });
  const log = { debug: () => undefined, info: line, warn: line, error: line, child: () => log };
  const monitor = new RulesetMonitor(clock, log);
  const firewalls = new FirewallSync({ dir, monitor, clock, log });
  monitor.start();
  firewalls.start();
  return () => {
    firewalls.stop();
    monitor.stop();
  };
}
