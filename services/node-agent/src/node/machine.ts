import { readFile, statfs } from "node:fs/promises";
import { arch, availableParallelism, release, totalmem } from "node:os";
import { join } from "node:path";
import { type Clock, KUBERNETES_VERSION } from "@trireme/base";
import { sleep } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { UserNamespaces } from "../runtime/user-namespaces.ts";
import type { MachineFacts, NodeHealth } from "./node-object.ts";

/** Retry budget for reaching containerd, which may still be starting. */
const RUNTIME_ATTEMPTS = 50;
const RUNTIME_RETRY_MS = 100;

export async function readMachine(
  {
    dir,
    ...known
  }: Pick<
    MachineFacts,
    | "address"
    | "externalAddress"
    | "externalCloudProvider"
    | "providerId"
    | "name"
    | "wireguardKey"
    | "allocatable"
    | "runtimeReleases"
  > & {
    dir: string;
  },
  cri: Cri,
): Promise<MachineFacts> {
  const disk = await statfs(dir);
  const runtime = await runtimeVersion(cri);
  return {
    ...known,
    localPathRoot: join(dir, "local-path"),
    cpus: availableParallelism(),
    memoryBytes: totalmem(),
    diskBytes: disk.blocks * disk.bsize,
    architecture: arch() === "x64" ? "amd64" : arch(),
    kernelVersion: release(),
    osImage: await osImage(),
    machineId: await textOf("/etc/machine-id"),
    bootId: await textOf("/proc/sys/kernel/random/boot_id"),
    runtimeVersion: `${runtime.runtimeName}://${runtime.runtimeVersion}`,
    agentVersion: KUBERNETES_VERSION,
  };
}

async function runtimeVersion(cri: Cri): ReturnType<Cri["version"]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await cri.version();
    } catch {
      if (attempt === RUNTIME_ATTEMPTS) {
        return { version: "", runtimeName: "unknown", runtimeVersion: "", runtimeApiVersion: "" };
      }
      await sleep(RUNTIME_RETRY_MS);
    }
  }
}

async function textOf(path: string): Promise<string> {
  return (await readFile(path, "utf8").catch(() => "")).trim();
}

async function osImage(): Promise<string> {
  const text = await textOf("/etc/os-release");
  return /^PRETTY_NAME="?([^"\n]*)"?$/m.exec(text)?.[1] ?? "Linux";
}

/** How long the node stays Ready while the runtime is down. Covers a containerd restart, which pods survive. */
const RUNTIME_GRACE_MS = 15_000;

/** Interval between status calls to a healthy runtime, as in the kubelet. Counts toward the grace period. */
const RUNTIME_CHECK_MS = 5000;

/** The parts of the node's health that the kubelet provides. */
interface KubeletHealth {
  readonly health: Pick<NodeHealth, "pressures" | "isDiskFull" | "isShuttingDown" | "imageProblem">;
  readonly users: Pick<UserNamespaces, "problem">;
}

/** Reads the node's health. Ignores short outages of the container runtime. */
export class HealthReader {
  private readonly cri: Cri;
  private readonly kubelet: KubeletHealth;
  private readonly clock: Clock;
  private good: NodeHealth | undefined;
  private goodAt = 0;

  constructor(cri: Cri, kubelet: KubeletHealth, clock: Clock) {
    this.cri = cri;
    this.kubelet = kubelet;
    this.clock = clock;
  }

  async read(): Promise<NodeHealth> {
    if (this.good !== undefined && this.clock.monotonic() - this.goodAt < RUNTIME_CHECK_MS) {
      return { ...this.good, ...this.kubelet.health };
    }
    const health = await this.readNow();
    if (health.runtimeReady && health.networkReady) {
      this.good = health;
      this.goodAt = this.clock.monotonic();
      return health;
    }
    if (this.good === undefined || this.clock.monotonic() - this.goodAt > RUNTIME_GRACE_MS) return health;
    const { runtimeReady, runtimeMessage, networkReady } = this.good;
    return { ...health, runtimeReady, runtimeMessage, networkReady };
  }

  private async readNow(): Promise<NodeHealth> {
    const runtime = await this.cri.status().catch((error: Error) => error);
    const conditions = runtime instanceof Error ? [] : runtime.conditions;
    const isTrue = (type: string): boolean => conditions.find((condition) => condition.type === type)?.status ?? false;
    return {
      runtimeReady: isTrue("RuntimeReady"),
      runtimeMessage:
        runtime instanceof Error ? `container runtime is down: ${runtime.message}` : "container runtime is not ready",
      networkReady: isTrue("NetworkReady"),
      ...(!(runtime instanceof Error) && {
        hasUserNamespaces: (await this.kubelet.users.problem(runtime.handlers)) === undefined,
      }),
      ...this.kubelet.health,
    };
  }
}
