import { hasCode } from "@trireme/base";
import type { Container, ContainerStatus, Cri, PodSandbox } from "@trireme/cri";
import { ContainerState, PodSandboxState } from "@trireme/cri";
import { type PodFileReader, readTerminationMessage } from "./logs/termination-message.ts";
import { volumeImagesOf } from "../model/containers.ts";
import type { ContainerFact, RuntimePod, SandboxFact } from "../model/facts.ts";
import {
  CRASH_STEP,
  IMAGE,
  POD_NAME,
  POD_NAMESPACE,
  POD_UID,
  TERMINATION_POLICY,
  VOLUME_IMAGES,
} from "../model/labels.ts";
import type { LivePod } from "../model/predecessor.ts";
import { userIn } from "../model/spec/oci-spec.ts";

const STATES = {
  [ContainerState.CONTAINER_CREATED]: "created",
  [ContainerState.CONTAINER_RUNNING]: "running",
  [ContainerState.CONTAINER_EXITED]: "exited",
  [ContainerState.CONTAINER_UNKNOWN]: "unknown",
} as const;

/** The pod and sandbox that a container belongs to. For a sandbox, `sandboxId` is its own ID. */
export interface Owner {
  readonly uid: string;
  readonly sandboxId: string;
}

/** A running container and its pod. */
export interface RunningContainer {
  readonly pod: RuntimePod;
  readonly container: ContainerFact;
}

/**
 * Indexes this node's sandboxes and containers by pod and by ID. Caches immutable data (sandbox IPs, users and exited
 * containers' statuses) to reduce the number of CRI calls per relist.
 */
export class RuntimeIndex {
  private readonly cri: Cri;
  private readonly files: PodFileReader;
  private readonly budgetMessage: (uid: string) => string | undefined;
  private pods = new Map<string, RuntimePod>();
  private readonly owners = new Map<string, Owner>();
  private readonly addresses = new Map<string, string>();
  private readonly exited = new Map<string, ContainerFact>();
  private readonly users = new Map<string, ContainerFact["user"]>();

  /** `budgetMessage` explains a kill for memory in a pod whose project is at its budget. */
  constructor(cri: Cri, files: PodFileReader, budgetMessage: RuntimeIndex["budgetMessage"] = () => undefined) {
    this.budgetMessage = budgetMessage;
    this.cri = cri;
    this.files = files;
  }

  /** Lists all pods in the runtime and refreshes the index. */
  async relist(): Promise<ReadonlyMap<string, RuntimePod>> {
    this.pods = await this.list({});
    const ids = new Set(
      [...this.pods.values()].flatMap((pod) => [...pod.sandboxes, ...pod.containers].map((x) => x.id)),
    );
    for (const cache of [this.addresses, this.exited, this.users]) {
      for (const id of cache.keys()) if (!ids.has(id)) cache.delete(id);
    }
    return this.pods;
  }

  /** Reads one pod from the runtime. Returns undefined if it has no sandbox. */
  async readPod(uid: string): Promise<RuntimePod | undefined> {
    return (await this.list({ [POD_UID]: uid })).get(uid);
  }

  /**
   * Reads the pods of a name that may run a container, or can start one. The last relist may lack a pod that is new.
   * Only the runtime's lists count, so that a status that cannot be read does not hide a pod.
   */
  async readLivePods(namespace: string, name: string): Promise<LivePod[]> {
    const labelSelector = { [POD_NAMESPACE]: namespace, [POD_NAME]: name };
    // In this order, since a sandbox that has stopped gets no further container.
    const sandboxes = await this.cri.listPodSandbox({ labelSelector });
    const containers = await this.cri.listContainers({ labelSelector });
    const isLive = ({ id, state }: PodSandbox): boolean =>
      state === PodSandboxState.SANDBOX_READY ||
      containers.some((container) => container.podSandboxId === id && STATES[container.state] !== "exited");
    return sandboxes.filter(isLive).map((sandbox) => ({ namespace, name, uid: uidOf(sandbox) }));
  }

  /** Reads one container; undefined if it does not exist. Includes the termination message of an exited container. */
  async readContainer(id: string, sandboxId: string): Promise<ContainerFact | undefined> {
    let status: ContainerStatus;
    try {
      status = await this.cri.containerStatus(id);
      // The specification is edited until the container starts.
      if (STATES[status.state] !== "created" && !this.users.has(id)) {
        this.users.set(id, userIn(await this.cri.containerInfo(id)));
      }
    } catch (error) {
      if (hasCode(error, "NotFound")) return undefined;
      throw error;
    }
    const fact = { ...factOf(status, sandboxId), user: this.users.get(id) };
    if (fact.state !== "exited") return fact;
    const usesLog = fact.exitCode !== 0 && status.annotations[TERMINATION_POLICY] === "FallbackToLogsOnError";
    const uid = status.labels[POD_UID] ?? "";
    const ofBudget = fact.reason === "OOMKilled" && fact.exitCode !== 0 ? this.budgetMessage(uid) : undefined;
    const message = ofBudget ?? (await readTerminationMessage(this.files, uid, fact, usesLog ? status.logPath : ""));
    const exited = message === "" ? fact : { ...fact, message };
    this.exited.set(id, exited);
    return exited;
  }

  /** Registers a new sandbox or container before the next relist, so that its events can be routed to its pod. */
  add(id: string, owner: Owner): void {
    this.owners.set(id, owner);
  }

  ownerOf(id: string): Owner | undefined {
    return this.owners.get(id);
  }

  /** A pod as of the last relist. */
  get(uid: string): RuntimePod | undefined {
    return this.pods.get(uid);
  }

  /** Drops a pod from the index once its sandboxes and containers are gone. */
  delete(uid: string): void {
    this.pods.delete(uid);
    for (const [id, owner] of this.owners) if (owner.uid === uid) this.owners.delete(id);
  }

  /** Running containers as of the last relist. */
  running(): RunningContainer[] {
    return [...this.pods.values()].flatMap((pod) =>
      pod.containers.filter(({ state }) => state === "running").map((container) => ({ pod, container })),
    );
  }

  /** Counts pods with a ready sandbox, and containers by state, as of the last relist. */
  counts(): { readonly pods: number; readonly containers: Readonly<Record<ContainerFact["state"], number>> } {
    const containers = { created: 0, running: 0, exited: 0, unknown: 0 };
    let pods = 0;
    for (const pod of this.pods.values()) {
      if (pod.sandboxes.some((sandbox) => sandbox.ready)) pods += 1;
      for (const container of pod.containers) containers[container.state] += 1;
    }
    return { pods, containers };
  }

  private async list(labelSelector: Record<string, string>): Promise<Map<string, RuntimePod>> {
    const [sandboxes, containers] = await Promise.all([
      this.cri.listPodSandbox({ labelSelector }),
      this.cri.listContainers({ labelSelector }),
    ]);
    const found = new Map<string, { meta: PodSandbox; sandboxes: SandboxFact[]; containers: ContainerFact[] }>();
    const uids = new Map<string, string>();
    for (const sandbox of sandboxes) {
      const uid = uidOf(sandbox);
      if (uid === "") continue;
      uids.set(sandbox.id, uid);
      this.owners.set(sandbox.id, { uid, sandboxId: sandbox.id });
      const pod = found.get(uid) ?? { meta: sandbox, sandboxes: [], containers: [] };
      found.set(uid, pod);
      pod.sandboxes.push(await this.readSandbox(sandbox));
    }
    for (const container of containers) {
      const uid = uids.get(container.podSandboxId);
      if (uid === undefined) continue;
      const fact = await this.stateOf(container);
      if (fact === undefined) continue;
      this.owners.set(container.id, { uid, sandboxId: container.podSandboxId });
      found.get(uid)!.containers.push(fact);
    }
    return new Map([...found].map(([uid, { meta, ...pod }]) => [uid, runtimePod(uid, meta, pod)]));
  }

  private async readSandbox(sandbox: PodSandbox): Promise<SandboxFact> {
    const { id, metadata, createdAt } = sandbox;
    const base = { id, attempt: metadata?.attempt ?? 0, createdAt: millis(createdAt) };
    if (sandbox.state !== PodSandboxState.SANDBOX_READY) return { ...base, ready: false, ip: "" };
    const known = this.addresses.get(id) ?? "";
    if (known !== "") return { ...base, ready: true, ip: known };
    const status = await this.cri.podSandboxStatus(id).catch(() => undefined);
    const ip = status?.network?.ip ?? "";
    this.addresses.set(id, ip);
    return { ...base, ready: status !== undefined, ip };
  }

  private async stateOf(container: Container): Promise<ContainerFact | undefined> {
    const known = STATES[container.state] === "exited" ? this.exited.get(container.id) : undefined;
    return known ?? this.readContainer(container.id, container.podSandboxId);
  }
}

const uidOf = ({ labels, metadata }: PodSandbox): string => labels[POD_UID] ?? metadata?.uid ?? "";

const millis = (nanos: bigint): number => Number(nanos / 1_000_000n);

function factOf(status: ContainerStatus, sandboxId: string): ContainerFact {
  return {
    id: status.id,
    name: status.metadata?.name ?? "",
    attempt: status.metadata?.attempt ?? 0,
    sandboxId,
    state: STATES[status.state],
    createdAt: millis(status.createdAt),
    startedAt: millis(status.startedAt),
    finishedAt: millis(status.finishedAt),
    exitCode: status.exitCode,
    // For example OOMKilled or StartError. containerd returns "Completed" or "Error" for ordinary exits.
    reason: status.reason,
    message: status.message,
    image: status.annotations[IMAGE] ?? "",
    imageRef: status.imageRef,
    ...(VOLUME_IMAGES in status.annotations && { volumeImages: volumeImagesOf(status) }),
    crashStep: Number(status.annotations[CRASH_STEP] ?? "0"),
  };
}

function runtimePod(uid: string, meta: PodSandbox, pod: Pick<RuntimePod, "sandboxes" | "containers">): RuntimePod {
  return {
    uid,
    namespace: meta.labels[POD_NAMESPACE] ?? meta.metadata?.namespace ?? "",
    name: meta.labels[POD_NAME] ?? meta.metadata?.name ?? "",
    sandboxes: pod.sandboxes.toSorted((a, b) => b.attempt - a.attempt),
    containers: pod.containers.toSorted((a, b) => b.attempt - a.attempt),
  };
}
