import type { Container, LifecycleHandler, Pod } from "@trireme/api";
import { type Clock, KUBERNETES_MINOR, TriremeError, sleep } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { Logger } from "@trireme/telemetry";
import { findContainer } from "../../model/containers.ts";
import type { ContainerFact } from "../../model/facts.ts";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import { hookCommandsOf } from "../../model/spec/run-as.ts";
import { execSilently } from "../../runtime/exec-output.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import { hostOf, resolveContainerPort, requestOnce, tcpCheck } from "../probes/checks.ts";
import { processAs } from "./user-process.ts";

/** Timeout for postStart hooks. Kubelet has none, which lets a hung hook block its pod forever. */
const POST_START_SECONDS = 3600;

/** Maximum number of bytes of hook output to log. */
const MAX_OUTPUT = 1024;

export interface LifecycleHooksOptions {
  readonly cri: Cri;
  readonly index: RuntimeIndex;
  readonly events: PodEvents;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Runs the postStart and preStop hooks of containers. */
export class LifecycleHooks {
  private readonly options: LifecycleHooksOptions;

  constructor(options: LifecycleHooksOptions) {
    this.options = options;
  }

  /** Runs the postStart hook. Returns false if it failed, in which case the container must be killed. */
  async postStart(pod: Pod, running: ContainerFact, podIP: string, signal: AbortSignal): Promise<boolean> {
    const { events, log } = this.options;
    const container = findContainer(pod, running.name)!;
    try {
      await this.run(pod, container, container.lifecycle!.postStart!, running.id, podIP, POST_START_SECONDS, signal);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      log.warn("postStart hook failed", { pod: pod.metadata.name, container: container.name, err: error });
      events.warning(pod, "FailedPostStartHook", "PostStartHook failed");
      return false;
    }
  }

  /** Runs the preStop hook, if there is one, within the grace period. Returns the elapsed whole seconds. */
  async preStop(pod: Pod, running: ContainerFact, podIP: string, graceSeconds: number): Promise<number> {
    const { clock, events, index, log } = this.options;
    const container = findContainer(pod, running.name);
    const handler = container?.lifecycle?.preStop;
    if (container === undefined || handler === undefined || graceSeconds <= 0) return 0;
    if ((await index.readContainer(running.id, running.sandboxId))?.state !== "running") return 0;
    const started = clock.monotonic();
    const elapsed = (): number => Math.floor((clock.monotonic() - started) / 1000);
    try {
      await this.run(pod, container, handler, running.id, podIP, graceSeconds);
    } catch (error) {
      log.warn("preStop hook failed", { pod: pod.metadata.name, container: container.name, err: error });
      // As in kubelet, a hook that used up the grace period is not reported.
      if (elapsed() < graceSeconds) events.warning(pod, "FailedPreStopHook", "PreStopHook failed");
    }
    return elapsed();
  }

  /**
   * Runs a hook; rejects if it fails. As in kubelet, any HTTP response is a success. Kubelet does not support
   * `tcpSocket` hooks; here they succeed if the connection is established.
   */
  private async run(
    pod: Pod,
    container: Container,
    { exec, httpGet, tcpSocket, sleep: pause }: LifecycleHandler,
    containerId: string,
    podIP: string,
    timeoutSeconds: number,
    signal?: AbortSignal,
  ): Promise<void> {
    const timeoutMs = timeoutSeconds * 1000;
    if (exec !== undefined) {
      const { clock, cri } = this.options;
      const deadline = clock.monotonic() + timeoutMs;
      for (const { args, user } of hookCommandsOf(pod, container, exec.command ?? [])) {
        signal?.throwIfAborted();
        const seconds = Math.ceil((deadline - clock.monotonic()) / 1000);
        if (seconds <= 0) throw new TriremeError("Timeout", `the hook did not end within ${timeoutSeconds} s`);
        const { exitCode, stdout, stderr } = await (user === ""
          ? cri.execSync(containerId, args, seconds)
          : execSilently(
              this.options,
              containerId,
              await processAs(pod, await cri.containerInfo(containerId), { user, args }),
              seconds,
            ));
        if (exitCode === 0) continue;
        const output = Buffer.concat([stdout, stderr]).subarray(0, MAX_OUTPUT).toString("utf8");
        throw new TriremeError("InternalError", `the hook's command exited with code ${exitCode}: ${output}`);
      }
    } else if (httpGet !== undefined) {
      const port = resolveContainerPort(httpGet.port, container);
      await requestOnce(
        httpGet,
        hostOf(podIP, httpGet),
        port,
        timeoutMs,
        `kube-lifecycle/1.${KUBERNETES_MINOR}`,
        signal,
      );
    } else if (tcpSocket !== undefined) {
      const port = resolveContainerPort(tcpSocket.port, container);
      const { ok, message } = await tcpCheck(hostOf(podIP, tcpSocket), port, timeoutMs);
      if (!ok) throw new TriremeError("InternalError", message);
    } else if (pause !== undefined) {
      await sleep(Math.min(Number(pause.seconds) * 1000, timeoutMs), signal);
    }
  }
}
