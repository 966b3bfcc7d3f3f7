import { SimDisk } from "./disk.ts";

/** A machine: its process, disk and clock. */
export class Host {
  readonly name: string;
  readonly address: string;
  readonly disk = new SimDisk();
  /** Changes with each start and exit of the process. Events of other incarnations are dropped. */
  incarnation = 0;
  up = false;
  /** The process is paused until this time; the kernel keeps running. */
  pausedUntil = 0;
  /** A fault that happens after this many more steps of the process. */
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

  /** Returns the monotonic clock at a virtual time. */
  monotonic(now: number): number {
    return this.clockBase + (now - this.clockAt) * this.rate;
  }

  setRate(now: number, rate: number): void {
    this.clockBase = this.monotonic(now);
    this.clockAt = now;
    this.rate = rate;
  }
}
