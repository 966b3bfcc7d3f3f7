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
const OF_SERVER: Compute = { cpuMilli: 250, memoryBytes: 640 * MIB };
/** Shims, kernel memory and the agent's caches grow with the number of pods, and so with the machine. */
const MEMORY_SHARE = 0.04;
const MAX_SHARE_BYTES = 2048 * MIB;

/** Returns what pods may use of a machine: at least half of its memory, so that small machines stay usable. Pure. */
export function allocatableOf({ cpuMilli, memoryBytes }: Compute, withServer: boolean): Compute {
  const reserved = withServer ? OF_SERVER : OF_NODE;
  const left = memoryBytes - reserved.memoryBytes - Math.min(MAX_SHARE_BYTES, memoryBytes * MEMORY_SHARE);
  return {
    cpuMilli: cpuMilli - reserved.cpuMilli,
    memoryBytes: Math.floor(Math.max(left, memoryBytes / 2) / PAGE) * PAGE,
  };
}

/** Returns what pods may use of this machine. */
export function readAllocatable(withServer: boolean): Compute {
  return allocatableOf({ cpuMilli: availableParallelism() * 1000, memoryBytes: totalmem() }, withServer);
}
