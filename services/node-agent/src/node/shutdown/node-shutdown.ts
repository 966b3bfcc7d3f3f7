import { existsSync, readFileSync, writeFileSync } from "node:fs";
import type { Node, Pod } from "@trireme/api";
import { type Clock, ignoringSync, untilNextPeriod } from "@trireme/base";
import { shutdownDoneFileOf } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import type { EndFact } from "../../model/facts.ts";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import type { Departure } from "./departure.ts";
import { shutdownStep } from "./shutdown-step.ts";

const CHECK_MS = { idle: 1000, active: 500 };
/** The part of the total grace period for the hand-over. The rest is left to the pods. */
const HAND_OVER_SHARE = 1 / 2;
/** Status message for pods terminated by a node shutdown, the same as kubelet's. */
const MESSAGE = "Pod was terminated in response to imminent node shutdown.";

export interface NodeShutdownOptions {
  /** File whose presence signals a node shutdown. It contains the total grace period in seconds. */
  readonly file: string | undefined;
  /** The pods that are bound to this node. */
  readonly pods: () => readonly Pod[];
  readonly node: () => Node | undefined;
  /** Returns the number of processes in a pod. */
  readonly processesOf: (uid: string) => number;
  readonly end: (pod: Pod, end: EndFact) => void;
  readonly departure?: () => Pick<Departure, "clear" | "copyRemaining" | "handOver">;
  readonly events: Pick<PodEvents, "normal">;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Progress {
  /** Monotonic time by which all pods should have ended. */
  readonly deadline: number;
  step: "HandingOver" | "EndingPods" | "Copying" | "Done";
}

/** Before the machine powers off, hands over to other nodes, and terminates its pods in priority order, lowest first. */
export class NodeShutdown {
  private readonly options: NodeShutdownOptions;
  private progress: Progress | undefined;
  private cancel: (() => void) | undefined;

  constructor(options: NodeShutdownOptions) {
    this.options = options;
  }

  /** Whether the node is not ready, and rejects new pods. A move needs a ready node, so this follows the hand-over. */
  get isActive(): boolean {
    return this.progress !== undefined && this.progress.step !== "HandingOver";
  }

  start(): void {
    if (this.options.file === undefined) return;
    this.check();
    const periodMs = this.progress ? CHECK_MS.active : CHECK_MS.idle;
    this.cancel = this.options.clock.after(untilNextPeriod(this.options.clock, periodMs), () => this.start());
  }

  stop(): void {
    this.cancel?.();
  }

  private check(): void {
    const { clock, departure, end, pods, processesOf } = this.options;
    const seconds = this.readFile();
    if (seconds === undefined) {
      this.progress = undefined;
      return departure?.().clear();
    }
    const progress = (this.progress ??= this.begin(seconds));
    if (progress.step === "HandingOver") return;
    const running = pods().filter(({ metadata }) => processesOf(metadata.uid ?? "") > 0);
    // `end` is a no-op for pods that are already terminating.
    for (const { pod, graceSeconds } of shutdownStep(running, (progress.deadline - clock.monotonic()) / 1000)) {
      end(pod, { phase: "Failed", reason: "Terminated", message: MESSAGE, graceSeconds, isDrained: true });
    }
    if (progress.step === "Done") this.reportDone();
    if (progress.step !== "EndingPods" || running.length > 0) return;
    progress.step = "Copying";
    void Promise.resolve(departure?.().copyRemaining()).then(() => (progress.step = "Done"));
  }

  private begin(seconds: number): Progress {
    const { clock, departure, events, log, node } = this.options;
    const progress: Progress = { deadline: clock.monotonic() + seconds * 1000, step: "HandingOver" };
    log.info("node is shutting down", { seconds });
    const object = node();
    if (object !== undefined) events.normal(object, "NodeShutdown", "Shutdown manager detected shutdown event");
    const handOver = departure?.().handOver(seconds * 1000 * HAND_OVER_SHARE);
    void Promise.resolve(handOver).then(() => (progress.step = "EndingPods"));
    return progress;
  }

  /** On a full or failing disk, the command waits for its timeout instead. */
  private reportDone(): void {
    const file = shutdownDoneFileOf(this.options.file!);
    try {
      if (!existsSync(file)) writeFileSync(file, "");
    } catch (err) {
      this.options.log.debug("failed to report the end of the shutdown", { err });
    }
  }

  private readFile(): number | undefined {
    // The file is almost always absent, and creating an error costs more than the whole check.
    if (!existsSync(this.options.file!)) return undefined;
    return ignoringSync("ENOENT", () => Number.parseInt(readFileSync(this.options.file!, "utf8"), 10) || 0);
  }
}
