import {
  type Node,
  type NodeCondition,
  type NodeStatus,
  Quantity,
  WIREGUARD_KEY,
  type WireguardKey,
  findCondition,
  formatTime,
} from "@trireme/api";
import {
  ADDRESS_HOLDER,
  DISK_IS_LOW,
  IMAGES_MISSING,
  LOCAL_PATH_ROOT,
  NODE_SHUTTING_DOWN,
  PROVIDED_NODE_IP,
  RUNTIME_RELEASES,
  UNINITIALIZED_TAINT,
} from "@trireme/contracts";
import type { Compute } from "./allocatable.ts";
import type { Pressure } from "../model/pressure.ts";

/** Machine properties, read once at startup. */
export interface MachineFacts {
  readonly name: string;
  readonly address: string;
  readonly externalAddress?: string | undefined;
  readonly externalCloudProvider?: boolean;
  readonly providerId?: string | undefined;
  /** Public key of the node's WireGuard device. */
  readonly wireguardKey: WireguardKey;
  /** Parent directory of local-path volumes. */
  readonly localPathRoot: string;
  readonly cpus: number;
  readonly memoryBytes: number;
  readonly allocatable: Compute;
  readonly diskBytes: number;
  readonly architecture: string;
  readonly kernelVersion: string;
  readonly osImage: string;
  readonly machineId: string;
  readonly bootId: string;
  readonly runtimeVersion: string;
  readonly runtimeReleases: string;
  readonly agentVersion: string;
}

export interface NodeHealth {
  readonly runtimeReady: boolean;
  /** Message for the Ready condition when the runtime is not ready. */
  readonly runtimeMessage: string;
  readonly networkReady: boolean;
  /** Whether pods can have `hostUsers: false`. Undefined while the runtime is down. */
  readonly hasUserNamespaces?: boolean;
  readonly isShuttingDown: boolean;
  /** Active pressure conditions, such as MemoryPressure. */
  readonly pressures: ReadonlySet<Pressure>;
  /** Whether the disk has too little room to start a pod. */
  readonly isDiskFull?: boolean;
  /** What the kernel lacks, and the command that provides it. */
  readonly kernelProblem?: string | undefined;
  /** Why the pods of other nodes are unreachable. */
  readonly networkProblem?: string | undefined;
  /** The image that the node fails to copy, and the cause. */
  readonly imageProblem?: string | undefined;
  /** Undefined unless the node is a candidate for the virtual IP. */
  readonly holderCondition?: NodeCondition | undefined;
  /** Undefined until the runtime has listed them. */
  readonly images?: NodeStatus["images"];
}

/** Maximum pods per node, as in Kubernetes. Fits within a node's pod CIDR. */
export const MAX_PODS = 110;
/** Port of the agent's HTTPS server. */
export const AGENT_PORT = 10250;

/** Returns the Node object for the first registration. Pure. */
export function newNode(machine: MachineFacts, health: NodeHealth, now: number): Node {
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: { name: machine.name, labels: labelsOf(machine), annotations: annotationsOf(machine) },
    spec: {
      ...(machine.externalCloudProvider && { taints: [UNINITIALIZED_TAINT] }),
      ...(machine.providerId !== undefined && { providerID: machine.providerId }),
    },
    status: nodeStatus(machine, health, undefined, now),
  };
}

export function labelsOf(machine: MachineFacts): Record<string, string> {
  return {
    "kubernetes.io/hostname": machine.name,
    "kubernetes.io/os": "linux",
    "kubernetes.io/arch": machine.architecture,
    "beta.kubernetes.io/os": "linux",
    "beta.kubernetes.io/arch": machine.architecture,
  };
}

export function annotationsOf(machine: MachineFacts): Record<string, string> {
  const { address, externalCloudProvider, localPathRoot, runtimeReleases, wireguardKey } = machine;
  return {
    ...(externalCloudProvider && { [PROVIDED_NODE_IP]: address }),
    [LOCAL_PATH_ROOT]: localPathRoot,
    [WIREGUARD_KEY]: wireguardKey,
    [RUNTIME_RELEASES]: runtimeReleases,
  };
}

/** Builds the node status, preserving transition times and fields set by other writers in `last`. Pure. */
export function nodeStatus(
  machine: MachineFacts,
  health: NodeHealth,
  last: NodeStatus | undefined,
  now: number,
): NodeStatus {
  const resources = {
    cpu: String(machine.cpus),
    memory: bytesText(machine.memoryBytes),
    "ephemeral-storage": bytesText(machine.diskBytes),
    pods: String(MAX_PODS),
  };
  // Preserve extended resources that users or device agents have added to the capacity.
  const capacity = { ...last?.capacity, ...resources };
  const { cpuMilli, memoryBytes } = machine.allocatable;
  const status: NodeStatus = {
    ...last,
    images: health.images ?? last?.images ?? [],
    capacity,
    allocatable: { ...capacity, cpu: Quantity.ofMilli(cpuMilli).toString(), memory: bytesText(memoryBytes) },
    conditions: conditionsOf(health, last, now),
    addresses: addressesOf(machine, last?.addresses ?? []),
    // The handler without a name is that of pods without a RuntimeClass.
    ...(health.hasUserNamespaces !== undefined && {
      runtimeHandlers: [{ name: "", features: { userNamespaces: health.hasUserNamespaces } }],
    }),
    features: { supplementalGroupsPolicy: true },
    daemonEndpoints: { kubeletEndpoint: { Port: AGENT_PORT } },
    nodeInfo: {
      machineID: machine.machineId,
      systemUUID: machine.machineId,
      bootID: machine.bootId,
      kernelVersion: machine.kernelVersion,
      osImage: machine.osImage,
      containerRuntimeVersion: machine.runtimeVersion,
      kubeletVersion: machine.agentVersion,
      kubeProxyVersion: machine.agentVersion,
      operatingSystem: "linux",
      architecture: machine.architecture,
    },
  };
  // Omit an empty list, as the API does. Any difference from the stored status would cause a write.
  if (status.images?.length === 0) delete status.images;
  return status;
}

/** A cloud controller manages the addresses, as long as they include the one that the machine uses. */
function addressesOf(machine: MachineFacts, last: NonNullable<NodeStatus["addresses"]>): typeof last {
  const { address, externalAddress, externalCloudProvider, name } = machine;
  if (externalCloudProvider && last.find(({ type }) => type === "InternalIP")?.address === address) return last;
  return [
    { type: "InternalIP", address },
    ...(externalAddress === undefined ? [] : [{ type: "ExternalIP", address: externalAddress }]),
    { type: "Hostname", address: name },
  ];
}

/** Formats whole KiB in the canonical form. The API stores that form, so any other would be written again and again. */
function bytesText(bytes: number): string {
  return Quantity.of(bytes - (bytes % 1024), "BinarySI").toString();
}

function conditionsOf(health: NodeHealth, last: NodeStatus | undefined, now: number): NodeCondition[] {
  const withTimes = (condition: NodeCondition): NodeCondition => {
    const old = findCondition(last, condition.type);
    const since = old?.status === condition.status ? old.lastTransitionTime : undefined;
    return { ...condition, lastHeartbeatTime: formatTime(now), lastTransitionTime: since ?? formatTime(now) };
  };
  const make = (type: string, bad: boolean, good: [string, string], poor: [string, string]): NodeCondition => {
    const negative = type !== "Ready";
    const status = bad === negative ? "True" : "False";
    const [reason, message] = bad ? poor : good;
    return withTimes({ type, status, reason, message });
  };
  const ready =
    health.runtimeReady && health.networkReady && !health.isShuttingDown && health.kernelProblem === undefined;
  const reason = health.isShuttingDown
    ? NODE_SHUTTING_DOWN
    : (health.kernelProblem ?? (health.runtimeReady ? "container runtime network not ready" : health.runtimeMessage));
  const { imageProblem, networkProblem } = health;
  const ours: NodeCondition[] = [
    make(
      "MemoryPressure",
      health.pressures.has("MemoryPressure"),
      ["KubeletHasSufficientMemory", "kubelet has sufficient memory available"],
      ["KubeletHasInsufficientMemory", "kubelet has insufficient memory available"],
    ),
    make(
      "DiskPressure",
      health.pressures.has("DiskPressure"),
      ["KubeletHasNoDiskPressure", "kubelet has no disk pressure"],
      health.isDiskFull
        ? ["KubeletHasDiskPressure", "kubelet has disk pressure"]
        : [DISK_IS_LOW, "the disk is or was recently below its threshold; pods still start"],
    ),
    make(
      "PIDPressure",
      health.pressures.has("PIDPressure"),
      ["KubeletHasSufficientPID", "kubelet has sufficient PID available"],
      ["KubeletHasInsufficientPID", "kubelet has insufficient PID available"],
    ),
    make(
      "NetworkUnavailable",
      networkProblem !== undefined,
      ["PodNetworkReady", "pods of other nodes are reachable"],
      ["PodNetworkNotReady", networkProblem ?? ""],
    ),
    ...(imageProblem === undefined
      ? []
      : [withTimes({ type: IMAGES_MISSING, status: "True", reason: "CopyFailed", message: imageProblem })]),
    ...(health.holderCondition ? [withTimes(health.holderCondition)] : []),
    make("Ready", !ready, ["KubeletReady", "kubelet is posting ready status"], ["KubeletNotReady", reason]),
  ];
  const types = new Set([ADDRESS_HOLDER, IMAGES_MISSING, ...ours.map((condition) => condition.type)]);
  return [...(last?.conditions ?? []).filter((condition) => !types.has(condition.type)), ...ours];
}
