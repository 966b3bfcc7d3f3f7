import type { ActorRef, ActorSystem, Transition } from "@trireme/actor";
import { type Prng, assert } from "@trireme/base";
import { type Effect, type Message, SchedulerCore, UNKNOWN_RESULT_MS } from "./core.ts";
import { type SchedulerInformers, subscribe, viewOf } from "./informers.ts";
import { Writer, type WriterOptions } from "./writer.ts";

/** Changes are coalesced per object, and the store's quota allows far fewer objects than this. */
const MAILBOX_CAPACITY = 10_000_000;

/** How long to make decisions before yielding to the event loop, which also renews the Lease. */
const TIME_SLICE_MS = 20;

export interface SchedulerOptions extends SchedulerInformers, WriterOptions {
  readonly system: ActorSystem;
  readonly prng: Prng;
}

/** Runs the scheduler's actor between `startLeading` and `stopLeading`, and executes its effects. */
export class Scheduler {
  private readonly options: SchedulerOptions;
  private term: AbortController | undefined;
  private core: SchedulerCore | undefined;
  private cancelTimer: (() => void) | undefined;
  private busyMs = 0;

  constructor(options: SchedulerOptions) {
    this.options = options;
    options.metrics.observePending(() => this.core?.queue.counts() ?? { active: 0, backoff: 0, unschedulable: 0 });
  }

  /** Starts scheduling. The caches must already reflect all writes by previous leaders. */
  startLeading(): void {
    const { system, nodes, pods, prng } = this.options;
    this.term = new AbortController();
    const writer = new Writer(this.options, this.term.signal);
    const actor = system.spawn<SchedulerCore, Message, Effect>({
      id: "scheduler",
      behaviour: {
        name: "scheduler",
        initial: () => (this.core = new SchedulerCore(viewOf(this.options), prng)),
        receive: (core, message) => this.timed(core, message),
      },
      started: () => ({ type: "started", nodes: nodes.list(), pods: pods.list() }),
      execute: (effect, self) =>
        effect.type === "wake" ? this.wake(effect.at, self) : this.write(effect, writer, self),
      mailbox: {
        capacity: MAILBOX_CAPACITY,
        overflow: "coalesceByKey",
        keyOf: (message) => ("key" in message ? `${message.type} ${message.key}` : undefined),
      },
      // A restart loses the assumed pods, so delay it until their bindings have reached the informer.
      supervision: { backoffMs: UNKNOWN_RESULT_MS },
    });
    const unsubscribe = subscribe(this.options, (message) =>
      assert(actor.send(message), "the scheduler must not miss a change"),
    );
    this.term.signal.addEventListener("abort", () => {
      unsubscribe();
      void actor.stop();
    });
  }

  /** Stops scheduling immediately and drops all state, so that the next term starts from the caches. */
  stopLeading(): void {
    this.term?.abort();
    this.cancelTimer?.();
    this.core = undefined;
  }

  private timed(core: SchedulerCore, message: Message): Transition<SchedulerCore, Effect> {
    const { clock, metrics } = this.options;
    const { decisions } = core;
    const started = clock.monotonic();
    const effects = core.receive(message);
    if (core.decisions > decisions) {
      const ms = clock.monotonic() - started;
      this.busyMs += ms;
      metrics.algorithmSeconds.observe(ms / 1000);
    }
    return { state: core, effects };
  }

  private wake(at: number, self: ActorRef<Message>): void {
    const { clock } = this.options;
    const turn = (): void => void self.send({ type: "turn", now: clock.monotonic() });
    const delayMs = Math.max(0, Math.ceil(at - clock.monotonic()));
    this.cancelTimer?.();
    if (delayMs === 0 && this.busyMs < TIME_SLICE_MS) return turn();
    this.busyMs = 0;
    this.cancelTimer = clock.after(delayMs, turn);
  }

  private async write(
    effect: Exclude<Effect, { type: "wake" }>,
    writer: Writer,
    self: ActorRef<Message>,
  ): Promise<void> {
    const { clock } = this.options;
    if (effect.type === "bind") {
      self.send({ type: "bound", results: await writer.bind(effect.bindings), now: clock.monotonic() });
      return;
    }
    const { pod } = effect;
    const outcome = await (effect.type === "reject"
      ? writer.reject(pod, effect.result, effect.decidedAt)
      : writer.selectNode(pod, effect.placement));
    self.send({ type: "written", pod, outcome, now: clock.monotonic() });
  }
}
