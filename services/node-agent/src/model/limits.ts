import type { Container, Pod } from "@trireme/api";
import { parseQuantity } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";

/** CFS period of 100 ms, as in kubelet. */
const PERIOD_MICROS = 100_000;
/** The kernel's minimum quota. */
const MIN_QUOTA_MICROS = 1000;
const MIN_SHARES = 2;
export const MAX_SHARES = 262_144;
/** The CPU shares of one reserved CPU, and those of a container under Docker. */
export const SHARES_PER_CPU = 1024;

/** A container's cgroup limits. Zero means unlimited. */
export interface LinuxLimits {
  readonly cpuPeriod: bigint;
  readonly cpuQuota: bigint;
  readonly cpuShares: bigint;
  readonly memoryLimitInBytes: bigint;
}

/** Converts the overhead of a pod's RuntimeClass to cgroup limits. */
export function overheadOf({ spec }: Pod): LinuxLimits | undefined {
  return spec.overhead === undefined ? undefined : limitsOf({ resources: { limits: spec.overhead } });
}

/** Returns the cgroup limits of a container. In a compose service, its request adds to Docker's CPU shares. */
export function limitsIn(pod: Pod, container: Pick<Container, "resources">): LinuxLimits {
  return limitsOf(container, isComposeService(pod) ? SHARES_PER_CPU : 0);
}

/** Converts resources to cgroup limits. */
export function limitsOf(container: Pick<Container, "resources">, baseShares = 0): LinuxLimits {
  const limits = container.resources?.limits ?? {};
  const requests = container.resources?.requests ?? {};
  const milli = (text: string | undefined): number => (text === undefined ? 0 : parseQuantity(text).milli);
  const cpuLimit = milli(limits["cpu"]);
  const cpuRequest = requests["cpu"] === undefined ? cpuLimit : milli(requests["cpu"]);
  const shares = Math.min(
    MAX_SHARES,
    Math.max(MIN_SHARES, baseShares + Math.floor((cpuRequest * SHARES_PER_CPU) / 1000)),
  );
  const quota = cpuLimit === 0 ? 0 : Math.max(MIN_QUOTA_MICROS, Math.floor((cpuLimit * PERIOD_MICROS) / 1000));
  const memory = limits["memory"] === undefined ? 0 : parseQuantity(limits["memory"]).value;
  return {
    cpuPeriod: BigInt(quota === 0 ? 0 : PERIOD_MICROS),
    cpuQuota: BigInt(quota),
    cpuShares: BigInt(shares),
    memoryLimitInBytes: BigInt(memory),
  };
}

/** Returns the most memory in bytes that a pod's containers may use at once, or undefined if one has no limit. */
export function memoryLimitOf(pod: Pod): number | undefined {
  const { containers, initContainers = [] } = pod.spec;
  const bytes = (container: Container): number => Number(limitsOf(container).memoryLimitInBytes) || Infinity;
  const total = (some: readonly Container[]): number => some.reduce((sum, one) => sum + bytes(one), 0);
  const sidecars = initContainers.filter(({ restartPolicy }) => restartPolicy === "Always");
  const largest = Math.max(total(containers), ...initContainers.filter((one) => !sidecars.includes(one)).map(bytes));
  const limit = total(sidecars) + largest + Number(overheadOf(pod)?.memoryLimitInBytes ?? 0);
  return limit > 0 && limit <= Number.MAX_SAFE_INTEGER ? limit : undefined;
}
