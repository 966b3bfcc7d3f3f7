import { SimDisk } from "./disk.ts";

/** A machine: its process, disk and clock. */
export class Host {
  readonly name: string;
  readonly address: string;
  readonly disk = new SimDisk();
  /** Incremented whenever the process starts or exits. Events scheduled by earlier incarnations are dropped. */
  incarnation = 0;
  up = false;
  /** The process is paused until this time; the kernel keeps running. */
  pausedUntil = 0;
  /** A fault to inject once the process has taken `steps` more steps. */
  pendingFault: { steps: number; readonly act: () => void } | undefined;
  /** Clock rate relative to virtual time. */
  rate = 1;
  private clockBase = 0;
  private clockAt = 0;
  /** Wall clock skew in milliseconds. */
  wallOffset = 0;

  constructor(name: string, address: string) {
    this.name = name;
    this.address = address;
  }

  /** Returns the machine's monotonic clock reading at virtual time `now`. */
  monotonic(now: number): number {
    return this.clockBase + (now - this.clockAt) * this.rate;
  }

  setRate(now: number, rate: number): void {
    this.clockBase = this.monotonic(now);
    this.clockAt = now;
    this.rate = rate;
  }
}
