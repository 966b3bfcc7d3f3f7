/** Bounds the number of concurrent jobs. Waiting jobs start in order. */
export class Semaphore {
  private readonly limit: number;
  private readonly queue: (() => void)[] = [];
  private active = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  get isIdle(): boolean {
    return this.active === 0;
  }

  async run<T>(job: () => Promise<T>): Promise<T> {
    if (this.active >= this.limit) await new Promise<void>((resolve) => this.queue.push(resolve));
    else this.active += 1;
    try {
      return await job();
    } finally {
      // Passes the slot on instead of releasing it, so that a new job cannot overtake waiting ones.
      const next = this.queue.shift();
      if (next === undefined) this.active -= 1;
      else next();
    }
  }
}

/** Runs the jobs of each key in order. */
export class KeyedMutex {
  private readonly locks = new Map<string, Semaphore>();

  async run<T>(key: string, job: () => Promise<T>): Promise<T> {
    const lock = this.locks.get(key) ?? new Semaphore(1);
    this.locks.set(key, lock);
    try {
      return await lock.run(job);
    } finally {
      if (lock.isIdle && this.locks.get(key) === lock) this.locks.delete(key);
    }
  }
}
