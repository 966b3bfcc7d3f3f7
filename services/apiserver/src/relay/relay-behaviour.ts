import type { Behaviour } from "@trireme/actor";
import type { Resource } from "@trireme/api";
import type { StoredEvent } from "../request/stored-object.ts";

/** Messages of the relay's actor. They carry the cache's state at the time of sending, since it may change later. */
export type RelayMessage = { readonly epoch: number } & (
  | { readonly type: "open" }
  | { readonly type: "event"; readonly resource: Resource; readonly event: StoredEvent; readonly lastPodChange: number }
  | { readonly type: "bookmark"; readonly revision: number }
);

/**
 * The relay's behaviour. Its state is the epoch of the open streams. Messages of that epoch become effects; older ones
 * are dropped, because new streams start at the cache's current revision.
 */
export const relayBehaviour: Behaviour<number | undefined, RelayMessage, RelayMessage> = {
  name: "relay",
  initial: () => undefined,
  receive(epoch, message) {
    const state = message.type === "open" ? message.epoch : epoch;
    return { state, effects: message.epoch === state ? [message] : [] };
  },
};
