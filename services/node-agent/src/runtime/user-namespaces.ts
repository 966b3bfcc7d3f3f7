/** The user namespaces of pods with `hostUsers: false`. */
import type { Pod } from "@trireme/api";
import { Semaphore, TriremeError, fnv1a } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { ROOT_ID } from "../model/labels.ts";
import { IDS_PER_POD } from "../model/spec/cri-config.ts";

/** These ids lie above those of /etc/subuid and of systemd's containers, and below 2^31. */
const FIRST_ID = 0x7000_0000;
const RANGES = 4000;

/**
 * Assigns each sandbox its own range of the node's user and group ids. The only record is an annotation of the sandbox,
 * so a range survives the agent and is released with the sandbox. Volumes are id-mapped, and do not depend on it.
 */
export class UserNamespaces {
  private readonly cri: Pick<Cri, "listPodSandbox" | "podSandboxStatus" | "runtimeHandlers">;
  /** The ranges of sandboxes that are being created. */
  private readonly reserved = new Set<number>();
  /** A reservation must not end during a listing, which may lack its sandbox. */
  private readonly lock = new Semaphore(1);

  constructor(cri: UserNamespaces["cri"]) {
    this.cri = cri;
  }

  /** Calls `create` with the first id of a free range if the pod needs one. Throws if the runtime lacks support. */
  async withRange<T>(pod: Pod, handler: string, create: (rootId?: number) => Promise<T>): Promise<T> {
    if (pod.spec.hostUsers !== false) return create();
    await this.requireSupport(handler);
    const rootId = await this.lock.run(() => this.reserve(pod));
    // Outside of the lock, since a creation may wait behind the others of its namespace.
    return create(rootId).finally(() => this.lock.run(async () => this.reserved.delete(rootId)));
  }

  /** Returns the node's id of root in a sandbox if the pod needs a user namespace. Throws if it would get none. */
  async rootIdOf(pod: Pod, sandboxId: string): Promise<number | undefined> {
    if (pod.spec.hostUsers !== false) return undefined;
    const { annotations, runtimeHandler } = await this.cri.podSandboxStatus(sandboxId);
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

  /** containerd 1.6 ignores the fields for a user namespace, and would run the pod without one. */
  private async requireSupport(handler: string): Promise<void> {
    if ((await this.cri.runtimeHandlers()).find(({ name }) => name === handler)?.features?.userNamespaces) return;
    const fix = "install containerd 2.0 and runc 1.2 or newer, or remove hostUsers: false";
    throw new TriremeError("Invalid", `the runtime of this node does not support user namespaces; ${fix}`);
  }
}
