import { useSyncExternalStore } from "react";

/** A value outside of React that components subscribe to. */
export class Store<T> {
  private readonly listeners = new Set<() => void>();
  private value: T;

  constructor(value: T) {
    this.value = value;
  }

  readonly get = (): T => this.value;

  readonly subscribe = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  };

  set(value: T): void {
    if (value === this.value) return;
    this.value = value;
    for (const listener of this.listeners) listener();
  }
}

export function useStore<T>(store: Store<T>): T {
  return useSyncExternalStore(store.subscribe, store.get);
}

const clock = new Store(Date.now());
setInterval(() => clock.set(Date.now()), 1000);

/** Returns the time in milliseconds, rounded down to `stepMs`, and renders again when that changes. */
export function useNow(stepMs = 1000): number {
  return useSyncExternalStore(clock.subscribe, () => clock.get() - (clock.get() % stepMs));
}
