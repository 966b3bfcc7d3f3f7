/** Scenarios share the machines, so they share each reboot. It starts once all running scenarios wait for it. */
export class Reboots {
  private readonly reboot: () => Promise<unknown>;
  private readonly waiting: ((done: Promise<unknown>) => void)[] = [];
  private running = 0;
  private latest: Promise<unknown> = Promise.resolve();

  constructor(reboot: () => Promise<unknown>) {
    this.reboot = reboot;
  }

  /** Counts a scenario as running until the result is disposed. Resolves once the machines are up. */
  async enter(): Promise<Disposable> {
    this.running++;
    await this.latest;
    return {
      [Symbol.dispose]: () => {
        this.running--;
        this.startIfDue();
      },
    };
  }

  /** Resolves after the next reboot. */
  next(): Promise<unknown> {
    return new Promise((resolve) => {
      this.waiting.push(resolve);
      this.startIfDue();
    });
  }

  private startIfDue(): void {
    if (this.running === 0 || this.waiting.length < this.running) return;
    this.latest = this.reboot();
    for (const resolve of this.waiting.splice(0)) resolve(this.latest);
  }
}
