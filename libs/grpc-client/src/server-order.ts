/** Selects the server for each call. Sticks to the current server until it fails, then moves to the next. */
export class ServerOrder {
  private readonly count: number;
  private current = 0;

  constructor(count: number) {
    this.count = count;
  }

  /** Returns the indexes of all servers, the current one first. */
  order(): number[] {
    return Array.from({ length: this.count }, (_, i) => (this.current + i) % this.count);
  }

  /** Fails over to the next server, unless a concurrent call has already done so. */
  failed(index: number): void {
    if (index === this.current) this.current = (this.current + 1) % this.count;
  }

  succeeded(index: number): void {
    this.current = index;
  }
}
