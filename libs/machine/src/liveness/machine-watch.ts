import { randomUUID } from "node:crypto";
import { createSocket } from "node:dgram";
import { MONITOR_PORT } from "@trireme/api";
import { type Clock, untilNextPeriod } from "@trireme/base";
import { parseMonitorMessage } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { FailureDetector, ROUND_MS, type Reachability, type Watched } from "./failure-detector.ts";

/** A verdict needs a majority of the peers, and a detour needs a third machine. */
const MIN_MACHINES = 3;

export interface MachineWatchOptions {
  /** The address of this machine. */
  readonly address: string;
  /** Called after each round, with the findings by address. */
  readonly onRound: (findings: ReadonlyMap<string, Reachability>) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Runs a {@link FailureDetector} against the machines' monitors. */
export class MachineWatch {
  private readonly options: MachineWatchOptions;
  private watched: Watched = { machines: [], witnesses: [] };
  private stopRounds: (() => void) | undefined;
  private stopped = false;

  constructor(options: MachineWatchOptions) {
    this.options = options;
  }

  /** Sets the machines of the next rounds. The rounds start once there are three machines. */
  update(watched: Watched): void {
    this.watched = watched;
    if (!this.stopped && watched.machines.length >= MIN_MACHINES) this.stopRounds ??= this.startRounds();
  }

  stop(): void {
    this.stopped = true;
    this.stopRounds?.();
    this.stopRounds = undefined;
  }

  private startRounds(): () => void {
    const { address, clock, log, onRound } = this.options;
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
      for (const { message, to } of detector.startRound(this.watched))
        socket.send(JSON.stringify(message), MONITOR_PORT, to, () => undefined);
      onRound(detector.findings());
    };
    let cancel = clock.after(untilNextPeriod(clock, ROUND_MS), round);
    return () => {
      cancel();
      socket.close();
    };
  }
}
