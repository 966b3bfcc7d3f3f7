import { randomUUID } from "node:crypto";
import { createSocket } from "node:dgram";
import { MONITOR_PORT } from "@trireme/api";
import { type Clock, untilNextPeriod } from "@trireme/base";
import { parseMonitorMessage } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { FailureDetector, ROUND_MS, type Reachability, type Watched } from "./failure-detector.ts";

export interface WatchOptions {
  /** The address of this machine. */
  readonly address: string;
  /** Called before each round. */
  readonly watched: () => Watched;
  /** Called after each round, with the findings by address. */
  readonly onRound: (findings: ReadonlyMap<string, Reachability>) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Runs a {@link FailureDetector} against the machines' monitors. Returns a function that stops it. */
export function watchMachines({ address, clock, log, onRound, watched }: WatchOptions): () => void {
  const detector = new FailureDetector(address, randomUUID);
  const socket = createSocket("udp4", (data) => {
    const message = parseMonitorMessage(data.toString());
    if (message !== undefined) detector.receive(message);
  });
  socket.on("error", (err) => log.warn("failed to ping monitors", { err }));
  // Firewalls admit the machine's own address, which may not be the source of its route.
  socket.bind(0, address).unref();
  const round = (): void => {
    cancel = clock.after(untilNextPeriod(clock, ROUND_MS), round);
    // A datagram that cannot be sent is lost, which is the evidence.
    for (const { message, to } of detector.startRound(watched()))
      socket.send(JSON.stringify(message), MONITOR_PORT, to, () => undefined);
    onRound(detector.findings());
  };
  let cancel = clock.after(untilNextPeriod(clock, ROUND_MS), round);
  return () => {
    cancel();
    socket.close();
  };
}
