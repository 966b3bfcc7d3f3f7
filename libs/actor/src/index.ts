/**
 * Actors: pure behaviours with bounded mailboxes and supervision.
 *
 * Callers must:
 * - keep `receive` pure, do I/O in `execute` and report its result with `self.send`;
 * - choose the mailbox capacity and its overflow policy;
 * - set `onEscalate` unless an escalated failure should end the process.
 */
export { ACTORS_PATH, actorsPage } from "./page.ts";
export { isBug } from "./supervision.ts";
export { ActorSystem } from "./system.ts";
export type { ActorRef, ActorSpec, ActorStatus, Behaviour, Transition } from "./types.ts";
