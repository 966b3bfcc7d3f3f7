import type { MemoryRequest } from "@trireme/apiserver";
import { sleepOn } from "@trireme/base";
import { type Bus, type BusHandler, subjectMatches } from "@trireme/bus";
import type { VirtualProcess } from "./virtual-time.ts";

/** Delivers, delays or drops requests and events. Tests inject their faults here. */
export interface Network {
  /** Carries a request and its response. `execute` runs the request in the apiserver. */
  request(from: VirtualProcess, request: MemoryRequest, execute: () => Promise<unknown>): Promise<unknown>;
  /** Returns the delay in milliseconds of each copy of a bus message: none if it is lost. */
  messageDelays(to: VirtualProcess, subject: string): readonly number[];
  /** Returns the delay of the next events of a watch, or throws to end it. `subject` is that of the resource's stream. */
  watchDelay(to: VirtualProcess, subject: string): number;
}

export const RELIABLE_NETWORK: Network = {
  request: (from, _, execute) => sleepOn(from, 5).then(execute),
  messageDelays: () => [1],
  watchDelay: () => 1,
};

interface Subscriber {
  readonly process: VirtualProcess;
  readonly pattern: string;
  readonly handler: BusHandler;
}

/** A bus that delivers to each subscriber separately, through the timers of its process. */
export class VirtualBus {
  private readonly subscribers = new Set<Subscriber>();
  private readonly bySubject = new Map<string, readonly Subscriber[]>();

  connect(process: VirtualProcess, network: Network): Bus {
    return {
      publish: (subject, payload) => {
        for (const to of this.subscribersOf(subject)) {
          if (!to.process.isAlive) this.subscribers.delete(to);
          for (const ms of network.messageDelays(to.process, subject)) {
            to.process.after(ms, () => this.subscribers.has(to) && to.handler(payload, subject));
          }
        }
      },
      subscribe: (pattern, handler) => {
        const subscriber = { process, pattern, handler };
        this.subscribers.add(subscriber);
        this.bySubject.clear();
        return { unsubscribe: () => this.subscribers.delete(subscriber) };
      },
      status: () => "connected",
      onStatus: () => () => {},
      onPermissionViolation: () => () => {},
      flush: () => Promise.resolve(),
      close: () => Promise.resolve(),
    };
  }

  private subscribersOf(subject: string): readonly Subscriber[] {
    const found =
      this.bySubject.get(subject) ??
      [...this.subscribers].filter(({ process, pattern }) => process.isAlive && subjectMatches(pattern, subject));
    this.bySubject.set(subject, found);
    return found;
  }
}
