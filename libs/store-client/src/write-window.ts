import type { Clock } from "@trireme/base";

/** Maximum time that writes wait for the previous batch, which may be stalled. */
const MAX_HOLD_MS = 50;

/**
 * Holds writes while the previous batch of writes has no response, as in Nagle's algorithm (RFC 896). The store's
 * messages and syncs cost more than the writes that they carry. A single client is never held.
 */
export class WriteWindow {
  private readonly clock: Clock;
  private readonly onOpen: () => void;
  private readonly batch = new Set<bigint>();
  private cancelHold: (() => void) | undefined;

  constructor(clock: Clock, onOpen: () => void) {
    this.clock = clock;
    this.onOpen = onOpen;
  }

  get isOpen(): boolean {
    return this.batch.size === 0;
  }

  /** Records the IDs of a batch of writes. The window must be open. */
  sent(ids: readonly bigint[]): void {
    for (const id of ids) this.batch.add(id);
    if (ids.length > 0) this.cancelHold = this.clock.after(MAX_HOLD_MS, () => this.open());
  }

  received(id: bigint): void {
    if (this.batch.delete(id) && this.isOpen) this.open();
  }

  open(): void {
    this.cancelHold?.();
    this.batch.clear();
    this.onOpen();
  }
}
