/** A model of the agents that runs the program of `versions.ts`. Unlike the simulator's, its containers can fail. */
import {
  type ContainerStatus,
  ENDPOINTSLICES,
  PODS,
  type Pod,
  type PodStatus,
  findCondition,
  formatTime,
  isConditionTrue,
  isPodReady,
} from "@trireme/api";
import { type Prng, ignoring, sleepOn } from "@trireme/base";
import { stopsAfter } from "@trireme/contracts";
import { type SimulatedCluster, VirtualProcess, type VirtualTime } from "@trireme/simulator";
import { MAX_DRAIN_MS } from "../../../../services/node-agent/src/traffic/drain/drain-step.ts";
import { variableOf } from "./ledger.ts";
import { MISSING_IMAGE } from "./versions.ts";

/** Docker's backoff between the restarts of a container. */
const BACKOFF = { baseMs: 200, maxMs: 60_000 };
const DRAIN_POLL_MS = 20;

interface Node {
  readonly cluster: SimulatedCluster;
  readonly time: VirtualTime;
  readonly prng: Prng;
}

export class Kubelet {
  private readonly pods = new Map<string, RunningPod>();

  start(node: Node): void {
    node.cluster.api.onChange(PODS, ({ before, after }) => {
      const uid = (after ?? before)!.metadata.uid!;
      if (after?.spec.nodeName && !this.pods.has(uid))
        this.pods.set(uid, new RunningPod(node, after, `10.244.0.${this.pods.size + 1}`));
      this.pods.get(uid)?.onChange(after);
    });
  }

  /** Returns the pod whose program accepts a connection. */
  listenerAt(address: string | undefined, port: number): Pod | undefined {
    return [...this.pods.values()].find((one) => one.address === address && one.openPort === port)?.pod;
  }
}

export const statusCodeOf = (listener: Pod): number => (variableOf(listener, "FLAW") === "errors" ? 500 : 200);

class RunningPod {
  readonly address: string;
  pod: Pod;
  openPort: number | undefined;
  private readonly node: Node;
  /** The clock of the container. Its timers are dropped once the container is stopped. */
  private readonly process: VirtualProcess;
  private phase = "Pending";
  private container: ContainerStatus;
  private isStopping = false;
  private isRemoved = false;
  /** The last of the writes of the status, which are sent in order. */
  private written = Promise.resolve();

  constructor(node: Node, pod: Pod, address: string) {
    const { name, image = "" } = pod.spec.containers[0]!;
    this.node = node;
    this.pod = pod;
    this.address = address;
    this.process = new VirtualProcess(node.time, pod.metadata.name);
    this.container = { name, image, imageID: "", ready: false, restartCount: 0 };
    this.run().catch(node.time.fail);
  }

  onChange(pod: Pod | undefined): void {
    if (pod === undefined) {
      this.isRemoved = true;
      return this.kill();
    }
    this.pod = pod;
    if (pod.metadata.deletionTimestamp !== undefined && !this.isStopping) {
      this.isStopping = true;
      this.stop().catch(this.node.time.fail);
    }
    if (isConditionTrue(pod.status, "ContainersReady") && this.isReady() !== isPodReady(pod)) this.report({});
  }

  private async run(): Promise<void> {
    const { prng } = this.node;
    const { image, startupProbe } = this.pod.spec.containers[0]!;
    const role = variableOf(this.pod, "ROLE");
    const flaw = variableOf(this.pod, "FLAW");
    await sleepOn(this.process, prng.int(100, 800));
    if (image === MISSING_IMAGE) return this.report({ state: { waiting: { reason: "ErrImagePull" } } });
    this.phase = "Running";
    for (let restartCount = 0; ; restartCount++) {
      const ready = startupProbe === undefined;
      this.report({ restartCount, ready, started: ready, state: { running: { startedAt: this.now() } } });
      if (flaw === "hangs" || (role === "worker" && flaw === undefined)) return;
      if (role === "server" && flaw !== "exits") return this.listen();
      await sleepOn(this.process, flaw === "exits" ? prng.int(20, 200) : 1000);
      if (!this.exit(flaw === "exits" ? 1 : 0)) return;
      await sleepOn(this.process, Math.min(BACKOFF.maxMs, BACKOFF.baseMs * 2 ** restartCount));
    }
  }

  private async listen(): Promise<void> {
    const { prng } = this.node;
    await sleepOn(this.process, Number(variableOf(this.pod, "BOOT")) * 1000 + prng.int(20, 100));
    this.openPort = Number(variableOf(this.pod, "PORT"));
    await sleepOn(this.process, prng.int(10, 500));
    if (this.pod.spec.containers[0]!.startupProbe?.tcpSocket?.port === this.openPort)
      this.report({ ready: true, started: true });
  }

  /** Reports the exit of the container, and returns whether it restarts. */
  private exit(exitCode: number): boolean {
    const { name, restartCount, state } = this.container;
    const { restartPolicy } = this.pod.spec;
    const ended = { terminated: { exitCode, startedAt: state!.running!.startedAt!, finishedAt: this.now() } };
    const endsPod = this.isStopping || restartPolicy === "Never" || (restartPolicy === "OnFailure" && exitCode === 0);
    const restarts = !endsPod && !stopsAfter(this.pod, name, exitCode, restartCount);
    if (endsPod) this.phase = exitCode === 0 ? "Succeeded" : "Failed";
    const states = restarts
      ? { state: { waiting: { reason: "CrashLoopBackOff" } }, lastState: ended }
      : { state: ended };
    this.report({ ready: false, started: false, ...states });
    return restarts;
  }

  /** Drains the pod. Its program then closes its port at once, and takes a moment to exit. */
  private async stop(): Promise<void> {
    const { cluster, prng, time } = this.node;
    const { name, namespace, uid } = this.pod.metadata;
    const deadline = time.now() + MAX_DRAIN_MS;
    const isListed = (): boolean =>
      cluster.api
        .objects(ENDPOINTSLICES)
        .flatMap(({ endpoints }) => endpoints ?? [])
        .some(({ conditions, targetRef }) => targetRef?.uid === uid && conditions?.terminating !== true);
    while (isListed() && time.now() < deadline) await sleepOn(time, DRAIN_POLL_MS);
    this.kill();
    await sleepOn(time, prng.int(20, 1000));
    if (this.container.state?.running) this.exit(143);
    else if (this.phase !== "Succeeded") {
      this.phase = "Failed";
      this.report({});
    }
    await this.written;
    const pods = cluster.client.resource(PODS, namespace);
    await ignoring(
      ["Conflict", "NotFound"],
      pods.delete(name, { gracePeriodSeconds: 0, preconditions: { uid: uid! } }),
    );
  }

  private kill(): void {
    this.process.isAlive = false;
    this.openPort = undefined;
  }

  private report(change: Partial<ContainerStatus>): void {
    this.container = { ...this.container, ...change };
    this.written = this.written.then(() => this.write()).catch(this.node.time.fail);
  }

  /** After a conflict, retries on the latest version of the pod. */
  private async write(): Promise<void> {
    const pods = this.node.cluster.client.resource<Pod>(PODS, this.pod.metadata.namespace);
    while (!this.isRemoved) {
      if (await ignoring(["Conflict", "NotFound"], pods.updateStatus({ ...this.pod, status: this.status() }))) return;
    }
  }

  private isReady(): boolean {
    const { spec, status } = this.pod;
    const gates = spec.readinessGates ?? [];
    return this.container.ready && gates.every(({ conditionType }) => isConditionTrue(status, conditionType));
  }

  private status(): PodStatus {
    const { status = {} } = this.pod;
    const values = { ContainersReady: this.container.ready, Ready: this.isReady() };
    const own = Object.entries(values).map(([type, isMet]) => {
      const value = isMet ? "True" : "False";
      const lastTransitionTime = findCondition(status, type, value)?.lastTransitionTime ?? this.now();
      return { type, status: value, lastTransitionTime };
    });
    const conditions = [...(status.conditions ?? []).filter(({ type }) => !(type in values)), ...own];
    return { ...status, phase: this.phase, podIP: this.address, conditions, containerStatuses: [this.container] };
  }

  private now(): string {
    return formatTime(this.node.time.now());
  }
}
