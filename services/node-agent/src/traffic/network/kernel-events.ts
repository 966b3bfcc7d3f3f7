import { createInterface } from "node:readline";
import type { Clock } from "@trireme/base";
import { startProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import { BRIDGE } from "./interfaces.ts";

const RESTART_MS = 5000;
/** The device of a link, address or route event, if it is the bridge or has a name that the CNI plugin generates. */
const POD_DEVICE = new RegExp(`(?:^(?:Deleted )?\\d+:| dev) (?:${BRIDGE}|veth[0-9a-f]{8})[@: ]`);

/** Whether a line of `ip monitor` concerns only local pods. Each pod start causes more than ten such events. */
export function isPodEvent(line: string): boolean {
  return POD_DEVICE.test(line);
}

/**
 * Watches links, addresses and routes of this network namespace with `ip monitor` (rtnetlink(7)). Callers must also
 * poll: events are lost while the monitor restarts, or when its queue in the kernel overflows.
 */
export class KernelNetworkMonitor {
  private readonly onChange: (line: string) => void;
  private readonly clock: Clock;
  private readonly log: Logger;
  private stopped = false;
  private end: () => void = () => undefined;

  /** `onChange` is called for each event except those of pods, often several times for one change. */
  constructor(onChange: (line: string) => void, clock: Clock, log: Logger) {
    this.onChange = onChange;
    this.clock = clock;
    this.log = log;
  }

  start(): void {
    const command = ["ip", "-oneline", "monitor", "link", "address", "route"];
    const child = startProgram(command, { endsWithParent: true, stdio: ["ignore", "pipe", "ignore"] });
    let err: unknown;
    createInterface({ input: child.stdout }).on("line", (line) => {
      if (!isPodEvent(line)) this.onChange(line);
    });
    child.once("error", (error) => (err = error));
    child.once("close", (code, signal) => {
      if (this.stopped) return;
      this.log.warn("kernel network monitor exited, restarting", { err, code, signal });
      this.end = this.clock.after(RESTART_MS, () => this.start());
    });
    this.end = () => void child.kill();
  }

  stop(): void {
    this.stopped = true;
    this.end();
  }
}
