import { ManualClock } from "@trireme/base";
import type { ClusterSettings } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { ROUND_MS, SILENT_ROUNDS } from "./election.ts";
import { VirtualIp } from "./virtual-ip.ts";

/** A clock that can advance without running its timers, as on a frozen machine. */
class StallingClock extends ManualClock {
  stalledMs = 0;

  override monotonic(): number {
    return super.monotonic() + this.stalledMs;
  }
}

/** Returns a function that runs rounds, and returns whether the node then holds the address. */
function startHolder(clock: ManualClock, isRemoved = (): boolean => false) {
  // No monitor responds, and no announcer gives the kernel this address.
  const virtualIp = new VirtualIp({
    config: { name: "a", address: "127.0.0.1", dir: "/" },
    settings: { current: { "network.virtual-ip": "192.0.2.100" } as ClusterSettings },
    nodes: { hasSynced: false, get: () => undefined, list: () => [] },
    servers: () => ["127.0.0.1", "127.84.0.2"],
    isServing: () => true,
    isRemoved,
    onRound() {},
    onMove() {},
    clock,
    log: silentLogger,
  });
  onTestFinished(() => virtualIp.stop());
  const holdsAfter = (rounds: number): boolean | undefined => {
    clock.advance(rounds * ROUND_MS);
    return virtualIp.elected?.isHeld;
  };
  virtualIp.start();
  expect(holdsAfter(SILENT_ROUNDS)).toBe(true);
  return holdsAfter;
}

it("releases the address once the cluster has removed the node, although all peers are silent", () => {
  let isRemoved = false;
  const holdsAfter = startHolder(new ManualClock(), () => isRemoved);
  isRemoved = true;
  expect([holdsAfter(1), holdsAfter(100)]).toEqual([false, false]);
});

it("does not take back an address that has expired during a stall, before it has asked its peers", () => {
  const clock = new StallingClock();
  const holdsAfter = startHolder(clock);
  clock.stalledMs = 45_000;
  expect([holdsAfter(0), holdsAfter(1), holdsAfter(1), holdsAfter(SILENT_ROUNDS)]).toEqual([false, false, false, true]);
});
