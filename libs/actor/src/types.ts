/**
 * The logic of an actor: maps its state and a message to the next state and the effects to execute. Must be pure and
 * synchronous, without clock, randomness or I/O. The actor owns its state, so a large state may be updated in place.
 */
export interface Behaviour<S, M, E> {
  /** Name of this actor type. Used as a log and metric label, so it must come from a small, fixed set. */
  readonly name: string;
  initial(): S;
  receive(state: S, message: M): Transition<S, E>;
  /** Returns the number of messages whose work is still queued in `state`. They count towards the mailbox's depth. */
  backlog?(state: S): number;
}

/** Result of handling one message. */
export interface Transition<S, E> {
  readonly state: S;
  readonly effects: readonly E[];
}

/** How failures of one actor are handled. A failed assertion (AssertionError) always escalates. */
export interface SupervisionPolicy {
  /** Escalate after this many restarts within `windowMs`. Default 10. */
  readonly maxRestarts?: number;
  /** Sliding window in which restarts are counted. Default 60,000. */
  readonly windowMs?: number;
  /** Initial restart delay. Doubles with each restart within the window. Default 100. */
  readonly backoffMs?: number;
  /** Restart only after the effects in flight have finished, so that two incarnations never overlap. Default false. */
  readonly awaitsEffects?: boolean;
}

/** Capacity of a mailbox and what happens when it is full. */
export type MailboxPolicy<M> =
  | {
      readonly capacity: number;
      /** Drops the newest message: `send` returns false and the message counts as a dead letter. */
      readonly overflow: "rejectNewest";
    }
  | {
      readonly capacity: number;
      /**
       * A message replaces any queued message with the same key and takes its position. If the mailbox is full,
       * messages with a new key are dropped, as with `rejectNewest`.
       */
      readonly overflow: "coalesceByKey";
      /** Returns undefined for messages that must not be coalesced. */
      readonly keyOf: (message: M) => string | undefined;
    };

/** A reference to an actor. Safe to use after the actor stops: further messages become dead letters. */
export interface ActorRef<M> {
  readonly id: string;
  /** Queues a message. Returns false if it was dropped. Never runs the actor synchronously. */
  send(message: M): boolean;
  /** Stops the actor after the current message and resolves once its effects have finished. Drops queued messages. */
  stop(): Promise<void>;
  /** Number of queued messages. */
  readonly depth: number;
}

/** Describes an actor to spawn. */
export interface ActorSpec<S, M, E> {
  /** Must be unique within the actor system. */
  readonly id: string;
  readonly behaviour: Behaviour<S, M, E>;
  /**
   * Executes one effect. The effects of one message start in order. An asynchronous effect runs concurrently and
   * reports its result by sending a message to `self`. The supervisor handles thrown errors and rejections.
   */
  readonly execute: (effect: E, self: ActorRef<M>) => void | Promise<void>;
  /** Default: capacity 1024, `rejectNewest`. */
  readonly mailbox?: MailboxPolicy<M>;
  readonly supervision?: SupervisionPolicy;
  /** Returns a message to handle before all others each time the actor starts or restarts. */
  readonly started?: () => M;
}

/** A failure that a restart cannot repair. The actor has been stopped. */
export interface Escalation {
  readonly actor: string;
  readonly error: unknown;
}

/** A running actor, as `tri status` shows it. */
export interface ActorStatus {
  readonly component: string;
  readonly behaviour: string;
  readonly id: string;
  readonly mailboxDepth: number;
  /** Number of restarts since the actor was spawned. */
  readonly restarts: number;
}
