/** The user namespaces of pods with `hostUsers: false`. */
import { statfsSync } from "node:fs";
import { release } from "node:os";
import type { Pod } from "@trireme/api";
import { Semaphore, TriremeError, errorFrom, fnv1a } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { IDS_PER_POD } from "@trireme/contracts";
import { USERNS_HANDLER, isOlder, versionOf } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { ROOT_ID } from "../model/labels.ts";

/** These ids lie above those of /etc/subuid and of systemd's containers, and below 2^31. */
const FIRST_ID = 0x7000_0000;
const RANGES = 4000;

/** The types that statfs(2) returns for ext4, XFS, Btrfs, F2FS and tmpfs, which have id-mapped mounts. */
const ID_MAPPED = new Set([0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0x0102_1994]);
/**
 * Each container mounts these. In a user namespace that fails if the node's own are masked, as in a container. Like
 * runc, the probe calls mount(2): fsmount(2) also fails if the node's sysfs is read-only.
 */
const PROBE = "mount -n -t proc proc /proc; LIBMOUNT_FORCE_MOUNT2=always mount -n -t sysfs -o ro sysfs /sys/kernel";
const PROBE_TIMEOUT_MS = 60_000;

/** Returns why the machine with this data directory cannot run pods in user namespaces, whatever its runtime. */
export async function findUserNamespaceObstacle(dir: string): Promise<string | undefined> {
  // Linux 6.3 has added id-mapped mounts of tmpfs, which holds each pod's token. Those of overlayfs are older.
  if (isOlder(versionOf(release())!, [6, 3])) return "its kernel is older than Linux 6.3";
  if (!ID_MAPPED.has(statfsSync(dir).type)) return `${dir} is not on ext4, XFS, Btrfs or F2FS`;
  const unshare = ["unshare", "--map-root-user", "--mount", "--net", "--pid", "--fork", "sh", "-ec", PROBE];
  return runProgram(unshare, { timeout: PROBE_TIMEOUT_MS }).then(
    () => undefined,
    (thrown: unknown) => errorFrom(thrown).message,
  );
}

/**
 * Assigns each sandbox its own range of the node's user and group ids. The only record is an annotation of the sandbox,
 * so a range survives the agent and is released with the sandbox. Volumes are id-mapped, and do not depend on it.
 */
export class UserNamespaces {
  private readonly cri: Pick<Cri, "listPodSandbox" | "podSandboxStatus" | "status">;
  private readonly findObstacle: () => Promise<string | undefined>;
  private obstacle: Promise<string | undefined> | undefined;
  /** The ranges of sandboxes that are being created. */
  private readonly reserved = new Set<number>();
  /** A reservation must not end during a listing, which may lack its sandbox. */
  private readonly lock = new Semaphore(1);

  constructor(cri: UserNamespaces["cri"], findObstacle: UserNamespaces["findObstacle"]) {
    this.cri = cri;
    this.findObstacle = findObstacle;
  }

  /** Returns why a pod of this runtime handler cannot get a user namespace, given the handlers of the runtime. */
  async problem(
    handlers: Awaited<ReturnType<Cri["status"]>>["handlers"],
    handler = USERNS_HANDLER,
  ): Promise<string | undefined> {
    // containerd 1.6 ignores the fields for a user namespace, and would run the pod without one.
    if (!handlers.find(({ name }) => name === handler)?.features?.userNamespaces)
      return "it needs containerd 2.0 and runc 1.2 or newer";
    return (this.obstacle ??= this.findObstacle());
  }

  /** Calls `create` with the first id of a free range if the pod needs one. Throws if the node lacks support. */
  async withRange<T>(pod: Pod, handler: string, create: (rootId?: number) => Promise<T>): Promise<T> {
    if (pod.spec.hostUsers !== false) return create();
    await this.requireSupport(handler);
    const rootId = await this.lock.run(() => this.reserve(pod));
    // Outside of the lock, since a creation may wait behind the others of its namespace.
    return create(rootId).finally(() => this.lock.run(async () => this.reserved.delete(rootId)));
  }

  /** Returns the node's id of root in a sandbox that has a user namespace. Throws if the pod needs one that it lacks. */
  async rootIdOf(pod: Pod, sandboxId: string): Promise<number | undefined> {
    const { annotations, runtimeHandler } = await this.cri.podSandboxStatus(sandboxId);
    if (pod.spec.hostUsers !== false && !(ROOT_ID in annotations)) return undefined;
    await this.requireSupport(runtimeHandler);
    if (ROOT_ID in annotations) return Number(annotations[ROOT_ID]);
    throw new TriremeError("Invalid", "the pod's sandbox has no user namespace", { fix: "delete the pod" });
  }

  private async reserve(pod: Pod): Promise<number> {
    const taken = new Set((await this.cri.listPodSandbox()).map(({ annotations }) => Number(annotations[ROOT_ID])));
    // The nodes of a local cluster share a kernel, so they should not all start with the same range.
    const start = fnv1a(pod.metadata.uid ?? "");
    for (let i = 0; i < RANGES; i++) {
      const rootId = FIRST_ID + ((start + i) % RANGES) * IDS_PER_POD;
      if (taken.has(rootId) || this.reserved.has(rootId)) continue;
      this.reserved.add(rootId);
      return rootId;
    }
    throw new TriremeError("Conflict", `all ${RANGES} user namespaces of this node are in use`, {
      fix: "delete finished pods",
    });
  }

  async isSupported(): Promise<boolean> {
    return (await this.problem((await this.cri.status()).handlers)) === undefined;
  }

  private async requireSupport(handler: string): Promise<void> {
    const problem = await this.problem((await this.cri.status()).handlers, handler);
    if (problem === undefined) return;
    const fix = "use another node, or remove hostUsers: false";
    throw new TriremeError("Invalid", `this node does not support user namespaces: ${problem}; ${fix}`);
  }
}
