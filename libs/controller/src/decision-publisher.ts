import type { SupervisionDecision } from "@trireme/actor";
import { errorFrom } from "@trireme/base";
import { type Bus, actorDecisionCodec, actorSubject } from "@trireme/bus";

/** Maximum length of the published reason; the log has the full error. */
const MAX_REASON = 1024;

/** Returns an `onDecision` callback for an actor system that publishes on `tri.v1.actor.<component>[.<node>]`. */
export function decisionPublisher(bus: Bus, component: string, node?: string): (decision: SupervisionDecision) => void {
  const subject = actorSubject(component, node);
  return ({ behaviour, actor, directive, error, restarts }) =>
    bus.publish(
      subject,
      actorDecisionCodec.encode({
        v: 1,
        component,
        behaviour,
        actor,
        decision: directive,
        reason: errorFrom(error).message.slice(0, MAX_REASON),
        restarts,
      }),
    );
}
