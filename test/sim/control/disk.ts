import * as api from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { User } from "./action.ts";
import { appOf, isActive } from "./state.ts";

export const DISK = "disk";
export const CSI = { driver: "disk.example.com", volumeHandle: DISK };
const STEP_MS = 250;

export interface DiskOptions {
  /** What a detach does. NFS has none. */
  readonly detach: "revokes" | "nothing" | "nfs";
  readonly detachMs: number;
  readonly unstageMs: number;
}

interface Mount {
  readonly attachment: string | undefined;
  /** The UIDs of the pods whose processes use it. */
  pods: readonly string[];
  /** Whether another node has mounted the volume since, so that a write from this mount's cache corrupts it. */
  isStale: boolean;
  idleMs: number;
}

/**
 * A model of one single-writer volume, its attacher, and its mounts. A kernel may write whenever it has a mount and the
 * storage admits its node, with or without processes. An attach admits the whole node again, as Ceph's does.
 */
export class Disk {
  private readonly user: User;
  private readonly options: DiskOptions;
  private readonly mounts = new Map<string, Mount>();
  private readonly admitted = new Set<string>();
  private readonly detachingMs = new Map<string, number>();

  constructor(user: User, options: DiskOptions) {
    this.user = user;
    this.options = options;
  }

  /** The node on which a pod can write. */
  get writer(): string | undefined {
    return [...this.mounts].find(([node, { pods }]) => pods.length > 0 && this.admits(node))?.[0];
  }

  /** Ends the processes, as a watchdog does. */
  kill(node: string): void {
    const mount = this.mounts.get(node);
    if (mount !== undefined) mount.pods = [];
  }

  powerOff(node: string): void {
    this.mounts.delete(node);
  }

  /** Throws at a violation. */
  async run(): Promise<never> {
    const { cluster, sleep, state } = this.user;
    // An agent stops a pod before it confirms the deletion.
    cluster.api.onChange(api.PODS, () => this.stopPods());
    for (;;) {
      await sleep(STEP_MS);
      for (const attachment of state().attachments) await ignoring("NotFound", this.serve(attachment));
      this.stopPods();
      for (const node of state().nodes) if (!cluster.agents.isLost(node.metadata.name)) await this.sync(node);
      this.check();
    }
  }

  private check(): void {
    const existing = this.user.state().pods.map(({ metadata }) => metadata.uid);
    for (const [node, { isStale, pods }] of this.mounts) {
      if (this.admits(node)) {
        if (isStale) throw new Error(`violated "a volume has one writer": late write of ${node}`);
        if (pods.some((uid) => !existing.includes(uid)))
          throw new Error(`violated "a removed pod cannot write": ${node}`);
      } else if (this.activeOn(node).some((uid) => pods.includes(uid))) {
        throw new Error(`violated "only a terminating pod loses its volume": ${node}`);
      } else if (isStale) this.user.count("late writes refused");
    }
  }

  private admits(node: string): boolean {
    return this.options.detach !== "revokes" || this.admitted.has(node);
  }

  private activeOn(node: string): string[] {
    const { pods } = this.user.state();
    return pods.flatMap((pod) =>
      appOf(pod) === DISK && pod.spec.nodeName === node && isActive(pod) ? pod.metadata.uid! : [],
    );
  }

  private stopPods(): void {
    for (const [node, mount] of this.mounts) {
      if (this.user.cluster.agents.isLost(node)) continue;
      mount.pods = mount.pods.filter((uid) => this.activeOn(node).includes(uid));
      if (this.options.detach === "nfs" && mount.pods.length === 0) this.mounts.delete(node);
    }
  }

  /** One step of the attacher. */
  private async serve({ metadata, spec, status }: api.VolumeAttachment): Promise<void> {
    const { name, uid = "", deletionTimestamp, finalizers } = metadata;
    const attachments = this.user.client.resource(api.VOLUMEATTACHMENTS);
    if (deletionTimestamp !== undefined) {
      this.detachingMs.set(uid, (this.detachingMs.get(uid) ?? 0) + STEP_MS);
      if (this.detachingMs.get(uid)! < this.options.detachMs) return;
      this.admitted.delete(spec.nodeName);
      await attachments.patch(name, { type: "merge", body: { metadata: { finalizers: null } } });
    } else if (finalizers === undefined) {
      await attachments.patch(name, { type: "merge", body: { metadata: { finalizers: ["example.com/attacher"] } } });
    } else if (!status?.attached) {
      this.admitted.add(spec.nodeName);
      await attachments.patch(name, { type: "merge", subresource: "status", body: { status: { attached: true } } });
    }
  }

  /** One step of a connected agent. It reports the volume as in use before it mounts, and until it has unmounted. */
  private async sync({ metadata: { name }, status }: api.Node): Promise<void> {
    const isNfs = this.options.detach === "nfs";
    const attachment = this.user
      .state()
      .attachments.find((one) => one.spec.nodeName === name && one.status?.attached && !one.metadata.deletionTimestamp)
      ?.metadata.uid;
    const pods = this.activeOn(name);
    const isWanted =
      pods.length > 0 && (isNfs || (attachment !== undefined && Boolean(status?.volumesAttached?.length)));
    const mount = this.mounts.get(name);
    const isInUse = isWanted || mount !== undefined;
    if (!isNfs && isInUse !== Boolean(status?.volumesInUse?.length)) {
      const body = { status: { volumesInUse: isInUse ? [api.uniqueVolumeName(CSI)] : null } };
      await this.user.client.resource(api.NODES).patch(name, { type: "merge", subresource: "status", body });
    } else if (mount === undefined) {
      if (!isWanted) return;
      for (const other of this.mounts.values()) other.isStale = true;
      this.mounts.set(name, { attachment, pods, isStale: false, idleMs: 0 });
    } else if (isWanted && mount.attachment === attachment) Object.assign(mount, { pods, idleMs: 0 });
    else if (mount.pods.length === 0 && (mount.idleMs += STEP_MS) >= this.options.unstageMs) this.mounts.delete(name);
  }
}
