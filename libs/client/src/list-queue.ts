import type { Clock } from "@trireme/base";

const MAX_CONCURRENT = 2;
/** Maximum time that a list waits behind slower ones. This also bounds the queue length. */
const MAX_WAIT_MS = 1_000;

/**
 * Sends a burst of lists over few connections. A component starts dozens of informers at once, and a TLS handshake for
 * each costs several times as much as its list.
 */
export class ListQueue {
  private readonly clock: Clock;
  private readonly waiting = new Set<() => void>();
  private running = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  async run<T>(list: () => Promise<T>): Promise<T> {
    if (this.running < MAX_CONCURRENT) this.running += 1;
    else await this.wait();
    try {
      return await list();
    } finally {
      this.running -= 1;
      const [next] = this.waiting;
      next?.();
    }
  }

  private wait(): Promise<void> {
    return new Promise((resolve) => {
      const start = (): void => {
        cancel();
        this.waiting.delete(start);
        this.running += 1;
        resolve();
      };
      const cancel = this.clock.after(MAX_WAIT_MS, start);
      this.waiting.add(start);
    });
  }
}
