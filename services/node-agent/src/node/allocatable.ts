import { availableParallelism, totalmem } from "node:os";

/** CPU and memory of a node. */
export interface Compute {
  readonly cpuMilli: number;
  readonly memoryBytes: number;
}

const MIB = 1024 ** 2;
/** The kernel limits memory in pages. */
const PAGE = 4096;
/** For the system, sshd, containerd, the agent, DNS and the ingress proxy. */
const OF_NODE: Compute = { cpuMilli: 100, memoryBytes: 320 * MIB };
/** Also for the store, the control plane and NATS. */
const OF_SERVER: Compute = { cpuMilli: 250, memoryBytes: 560 * MIB };
/** A pod costs about 8 MiB outside of its cgroup. This covers one pod for each 32 MiB, up to a node's 110 pods. */
const FOR_PODS = { share: 0.25, maxBytes: 110 * 8 * MIB };
/** On a large machine, the kernel and the caches of a large cluster need more than that. */
const FOR_SIZE = { share: 0.04, maxBytes: 2048 * MIB };

/** Returns what pods may use of a machine: at least a third of its memory, so that a small one stays usable. Pure. */
export function allocatableOf({ cpuMilli, memoryBytes }: Compute, withServer: boolean): Compute {
  const reserved = withServer ? OF_SERVER : OF_NODE;
  const shares = [FOR_PODS, FOR_SIZE].map(({ share, maxBytes }) => Math.min(maxBytes, memoryBytes * share));
  const left = memoryBytes - reserved.memoryBytes - Math.max(...shares);
  return {
    cpuMilli: cpuMilli - reserved.cpuMilli,
    memoryBytes: Math.floor(Math.max(left, memoryBytes / 3) / PAGE) * PAGE,
  };
}

/** Returns what pods may use of this machine. */
export function readAllocatable(withServer: boolean): Compute {
  return allocatableOf({ cpuMilli: availableParallelism() * 1000, memoryBytes: totalmem() }, withServer);
}
