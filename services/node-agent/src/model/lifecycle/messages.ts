import type { ActorRef } from "@trireme/actor";
import type { Pod, PodStatus } from "@trireme/api";
import type { EventRecorder } from "@trireme/controller";
import type { StatusEvent } from "./status-events.ts";
import type { AbnormalEnd } from "../abnormal-ends.ts";
import type {
  ContainerFact,
  EndFact,
  ImageFact,
  PodFacts,
  ProbeFact,
  ResizeRefusal,
  RuntimePod,
  SandboxFact,
} from "../facts.ts";
import type { Step } from "../step.ts";

/** Messages to a pod's actor. `at` is the send time in epoch milliseconds. */
export type PodMessage = { readonly at: number } &
  /** First message after the actor starts or restarts. If `runtime` is unset, the actor queries the runtime first. */
  (
    | { readonly type: "boot"; readonly pod: Pod | undefined; readonly runtime: RuntimePod | undefined }
    | { readonly type: "desired"; readonly pod: Pod }
    /** The pod no longer exists in the API. */
    | { readonly type: "gone" }
    /** The pod's current sandboxes and containers. `seenAt` is when the listing was requested. */
    | { readonly type: "runtime"; readonly runtime: RuntimePod; readonly seenAt: number }
    | { readonly type: "container"; readonly container: ContainerFact }
    | { readonly type: "sandboxDied"; readonly id: string }
    | { readonly type: "done"; readonly step: Step; readonly result: StepResult }
    | { readonly type: "failed"; readonly step: Step; readonly reason: string; readonly message: string }
    /** All proxies have stopped sending new connections to the pod, or the drain timed out. */
    | { readonly type: "drained" }
    | { readonly type: "image"; readonly image: string; readonly fact: ImageFact }
    | { readonly type: "probe"; readonly containerId: string; readonly fact: ProbeFact }
    /** A postStart hook finished. */
    | { readonly type: "hook"; readonly containerId: string; readonly ok: boolean }
    /** The node itself is terminating the pod, for example to evict it. */
    | { readonly type: "end"; readonly end: EndFact }
    | { readonly type: "tick" }
  );

/** Receiver of a pod's messages. */
export type PodActor = Pick<ActorRef<PodMessage>, "send">;

/** Changes made by a successful step. */
export interface StepResult {
  readonly sandbox?: SandboxFact;
  readonly container?: ContainerFact;
  /** Set if the pod failed admission. */
  readonly ended?: EndFact;
  /** Set if the resources of a resize were not allocated. */
  readonly refusal?: ResizeRefusal;
}

/** Side effects that a pod's actor can request. */
export type PodEffect =
  | { readonly type: "step"; readonly step: Step; readonly facts: PodFacts }
  | { readonly type: "report"; readonly pod: Pod; readonly status: PodStatus }
  | { readonly type: "probe"; readonly pod: Pod; readonly containers: readonly ContainerFact[]; readonly ip: string }
  /** Read the pod from the runtime. */
  | { readonly type: "refresh" }
  | { readonly type: "event"; readonly pod: Pod; readonly event: StatusEvent }
  | { readonly type: "postMortem"; readonly pod: Pod; readonly end: AbnormalEnd }
  | { readonly type: "wake"; readonly at: number }
  /** The pod is fully cleaned up, so stop the actor. */
  | { readonly type: "stop" };

/** Records events about pods, for `kubectl describe`. */
export type PodEvents = Pick<EventRecorder, "normal" | "warning">;
