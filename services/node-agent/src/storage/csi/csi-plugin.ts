import { hash } from "node:crypto";
import { dirname } from "node:path";
import { status } from "@grpc/grpc-js";
import {
  CSIDRIVERS,
  type CSIDriver,
  type CsiVolumeId,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  formatTime,
  requiresAttach,
  uniqueVolumeName,
} from "@trireme/api";
import { KeyedMutex, TriremeError, errorFrom, ignoring, sleepOn } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { NodePublishVolumeRequest } from "@trireme/proto/csi/v1/csi";
import { claimNameOf } from "@trireme/scheduling";
import type { ConfigSource } from "../../cluster/config-source.ts";
import { makeMountPoint, removeMountPoint, runHelper } from "../mounted/mount-points.ts";
import { type MountedOptions, MountedPlugin, WAIT_MS, rethrow, uidOf, volumeOf } from "../mounted/mounted-plugin.ts";
import type { Records } from "../mounted/records.ts";
import type { VolumeRequest, VolumeStats } from "../volumes/plugin.ts";
import type { ApiTokenSource } from "../volumes/tokens.ts";
import { bytesOf, expandClaim, expansionTurn } from "./expansion.ts";
import type { NodeApi } from "./node-api.ts";
import type { DriverRegistry } from "./registry.ts";
import {
  type CsiMount,
  capabilityOf,
  checkLifecycleMode,
  contextOf,
  groupOf,
  planMount,
  stagingPathOf,
  statsFrom,
} from "./requests.ts";
import { type Capabilities, type Driver, isFinal, driverErrorCode } from "./rpc.ts";

const POLL_MS = 100;
const REPUBLISH_MS = 30_000;
/** Interval between reads of a claim that is smaller than its volume. */
const EXPANSION_MS = 3000;
const TOKENS = "csi.storage.k8s.io/serviceAccount.tokens";

/** The record of a persistent volume that pods of this node use. It outlasts their records. */
export interface NodeVolume extends CsiVolumeId {
  readonly isBlock: boolean;
  /** The uid of the VolumeAttachment, if the driver needs one. The volume is then in `status.volumesInUse`. */
  readonly attachment: string | undefined;
  /** Set if the volume may be staged. */
  readonly stagingPath?: string;
}

export interface CsiOptions extends MountedOptions<CsiMount> {
  readonly volumes: Records<NodeVolume>;
  readonly drivers: DriverRegistry;
  readonly api: NodeApi;
  readonly client: Pick<ApiClient, "resource">;
  readonly config: ConfigSource;
  readonly tokens: Pick<ApiTokenSource, "issue">;
  readonly cachedVolume: (name: string) => PersistentVolume | undefined;
}

/** The inputs of the calls for one volume of one pod. */
interface Call {
  readonly mount: CsiMount;
  readonly request: VolumeRequest;
  readonly driver: Driver;
  readonly can: Capabilities;
}

const idOf = (volume: CsiVolumeId): string => hash("sha256", uniqueVolumeName(volume));

/** Stages CSI volumes once per node and publishes them per pod. Each call is recorded before it is made. */
export class CsiPlugin extends MountedPlugin<CsiMount, CsiOptions> {
  /** CSI allows one call per volume at a time. */
  private readonly calls = new KeyedMutex();
  /** The volumes that this process has staged, and whether that made a mount. Others are staged again. */
  private readonly staged = new Map<string, boolean>();
  /** The capacity up to which each volume needs no expansion. */
  private readonly sizes = new Map<string, string>();

  supports({ persistent, volume }: VolumeRequest): boolean {
    return (persistent?.spec ?? volume).csi !== undefined;
  }

  override async sync(): Promise<void> {
    await Promise.all([super.sync(), ...this.options.volumes.keys().map((id) => this.releaseIfUnused(id))]);
    await this.tasks.run("report volumes in use", async () => {
      if (this.options.api.isOutdated(this.inUse())) await this.options.api.reportInUse(this.inUse);
    });
  }

  protected plan(request: VolumeRequest): CsiMount {
    return planMount(request);
  }

  protected async mount(key: string, planned: CsiMount, request: VolumeRequest): Promise<void> {
    const { api, clock, drivers, volumes } = this.options;
    const object = await this.readDriver(planned);
    checkLifecycleMode(planned, object);
    const mount = { ...planned, requiresRepublish: object?.spec.requiresRepublish ?? false };
    const needsAttach = mount.persistent !== undefined && requiresAttach(object);
    // A recorded volume that is not attached has been revoked, and is not attached again until it is released.
    const isReady = (): boolean =>
      drivers.has(mount.driver) && (!needsAttach || api.isAttached(mount) || volumes.get(idOf(mount)) !== undefined);
    // Ends before the pod's timeout, whose message has no reason.
    const deadline = clock.monotonic() + WAIT_MS * 0.8;
    while (!isReady() && clock.monotonic() < deadline) await sleepOn(clock, POLL_MS);
    const call = await this.callOf(mount, request);
    await this.calls.run(idOf(mount), async () => {
      const publishContext = await this.reserve(key, call, needsAttach);
      if (mount.persistent !== undefined && call.can.stage) await this.stage(call, publishContext);
      await this.publish(key, call, await this.publishRequest(call, object, publishContext));
      // The volume is usable at its old size, and the task is retried.
      if (this.hasGrown(mount, request)) await this.tasks.run(`expand ${key}`, () => this.expand(mount, request));
    });
    const gid = groupOf(request, object, call.can);
    if (gid === undefined) return;
    const onRootMismatch = request.pod.spec.securityContext?.fsGroupChangePolicy === "OnRootMismatch";
    await runHelper(
      { type: "group", path: this.hostPath(mount.target), gid, onRootMismatch },
      this.signalOf(key),
    ).catch(rethrow("fsGroup"));
  }

  protected async unmount(key: string, mount: CsiMount): Promise<void> {
    await this.calls.run(idOf(mount), () => this.unpublish(key));
    // As in kubelet, the deletion of a pod does not wait for this.
    void this.releaseIfUnused(idOf(mount));
  }

  protected override checkAccess(mount: CsiMount): void {
    const { api, volumes } = this.options;
    if (volumes.get(idOf(mount))?.attachment !== undefined && api.isAttached(mount) === false) throw revoked(mount);
  }

  protected override async measure(mount: CsiMount): Promise<VolumeStats | undefined> {
    if (!this.options.drivers.has(mount.driver)) return undefined;
    const driver = this.options.drivers.get(mount.driver);
    if (!(await driver.capabilities()).stats) return undefined;
    return statsFrom(
      (await driver.call("nodeGetVolumeStats", { ...this.identify(mount), volumePath: mount.target })).usage,
    );
  }

  protected override async maintain(key: string, mount: CsiMount, pod: Pod): Promise<void> {
    const persistent = mount.persistent === undefined ? undefined : this.options.cachedVolume(mount.persistent);
    const volume = pod.spec.volumes!.find(({ name }) => name === volumeOf(key))!;
    const request = { pod, volume, persistent, readOnly: mount.readOnly };
    if (!this.supports(request)) return;
    const run = (task: string, intervalMs: number, job: () => Promise<void>): Promise<void> =>
      this.tasks.run(`${task} ${key}`, () => this.whileSetUp(key, () => this.calls.run(idOf(mount), job)), intervalMs);
    if (this.hasGrown(mount, request)) await run("expand", EXPANSION_MS, () => this.expand(mount, request));
    if (mount.requiresRepublish) await run("republish", REPUBLISH_MS, () => this.republish(mount, request));
  }

  private readonly inUse = (): string[] =>
    this.options.volumes
      .values()
      .filter(({ attachment }) => attachment !== undefined)
      .map(uniqueVolumeName)
      .toSorted();

  private usersOf(volume: CsiVolumeId): string[] {
    const { mounts } = this.options;
    return mounts.keys().filter((key) => uniqueVolumeName(mounts.get(key)!) === uniqueVolumeName(volume));
  }

  /** Records the pod's use of the volume, on disk and in the Node. Returns the attachment's publish context. */
  private async reserve(key: string, { mount, request }: Call, needsAttach: boolean): Promise<Record<string, string>> {
    const { api, mounts, volumes } = this.options;
    const { driver, isBlock, volumeHandle } = mount;
    const id = idOf(mount);
    const attachment = needsAttach ? (await api.attachmentOf(mount))?.metadata.uid : undefined;
    const known = volumes.get(id);
    if (known !== undefined && known.attachment !== attachment) {
      // Another node may have written since, so the cache of this file system is stale.
      await this.unpublish(key);
      await this.release(id);
      if (volumes.get(id) !== undefined) throw revoked(mount);
    }
    if (needsAttach && (attachment === undefined || !api.isAttached(mount))) throw unattached(mount);
    const isShared = this.usersOf(mount).some((other) => uidOf(other) !== uidOf(key));
    if (isShared && request.persistent?.spec.accessModes?.includes("ReadWriteOncePod")) {
      throw new TriremeError(
        "Conflict",
        "volume uses the ReadWriteOncePod access mode and is already in use by another pod",
      );
    }
    if (mounts.get(key) === undefined) await mounts.set(key, mount);
    if (mount.persistent !== undefined)
      await volumes.set(id, volumes.get(id) ?? { driver, volumeHandle, isBlock, attachment });
    if (!needsAttach) return {};
    // The controller may have begun to detach before this write.
    if (!api.isAttached(mount, await api.reportInUse(this.inUse))) throw unattached(mount);
    return this.publishContextOf(mount);
  }

  /** Throws unless the recorded attachment still exists. */
  private async publishContextOf(mount: CsiMount): Promise<Record<string, string>> {
    const uid = this.options.volumes.get(idOf(mount))?.attachment;
    const attachment = uid === undefined ? undefined : await this.options.api.attachmentOf(mount);
    if (attachment?.metadata.uid !== uid) throw unattached(mount);
    return { ...attachment?.status?.attachmentMetadata };
  }

  private async stage({ can, driver, mount, request }: Call, publishContext: Record<string, string>): Promise<void> {
    const { volumes } = this.options;
    const id = idOf(mount);
    // After the loss of the mount, the driver would publish an empty folder.
    if (this.staged.has(id) && this.staged.get(id) === this.isMounted(stagingPathOf(mount))) return;
    const csi = request.persistent!.spec.csi!;
    const secrets = await this.readSecret(csi.nodeStageSecretRef);
    const before = volumes.get(id)!;
    const stagingPath = before.stagingPath ?? stagingPathOf(mount);
    await volumes.set(id, { ...before, stagingPath });
    await makeMountPoint(this.hostPath(stagingPath));
    const fields = { volumeCapability: capabilityOf(request, can), volumeContext: { ...csi.volumeAttributes } };
    try {
      await driver.call("nodeStageVolume", { ...this.identify(mount), ...fields, publishContext, secrets });
    } catch (error) {
      if (before.stagingPath === undefined && isFinal(error) && !this.isMounted(stagingPath)) {
        await removeMountPoint(this.hostPath(stagingPath), mount.isBlock ? 0 : 1);
        await volumes.set(id, before);
      }
      throw error;
    }
    this.staged.set(id, this.isMounted(stagingPath));
  }

  private async publish(key: string, { driver, mount }: Call, request: NodePublishVolumeRequest): Promise<void> {
    const { mounts } = this.options;
    const before = mounts.get(key)!;
    await mounts.set(key, { ...mount, state: "uncertain" });
    await makeMountPoint(dirname(this.hostPath(mount.target)));
    try {
      await driver.call("nodePublishVolume", request);
    } catch (error) {
      if (before.state === "reserved" && isFinal(error)) await mounts.set(key, before);
      throw error;
    }
  }

  /** A failure leaves the volume published, since containers use it. */
  private async republish(mount: CsiMount, request: VolumeRequest): Promise<void> {
    try {
      const call = await this.callOf(mount, request);
      const fields = await this.publishRequest(call, await this.readDriver(mount), await this.publishContextOf(mount));
      await call.driver.call("nodePublishVolume", fields);
    } catch (error) {
      const message = `MountVolume.SetUp failed for volume "${request.volume.name}" : ${errorFrom(error).message}`;
      this.options.events.warning(request.pod, "FailedMount", message);
      throw error;
    }
  }

  private async unpublish(key: string): Promise<void> {
    const { drivers, mounts, volumes } = this.options;
    const mount = mounts.get(key);
    if (mount === undefined) return;
    if (mount.state !== "reserved" || this.isMounted(mount.target)) {
      const request = { volumeId: mount.volumeHandle, targetPath: mount.target };
      await drivers.get(mount.driver).call("nodeUnpublishVolume", request).catch(unlessDeleted);
    }
    await removeMountPoint(this.hostPath(mount.target), mount.isBlock ? 1 : 4);
    // Without an attachment, only the pod's object keeps other nodes from mounting the volume.
    const volume = volumes.get(idOf(mount));
    const isLastHolder = volume?.attachment === undefined && this.usersOf(mount).length === 1;
    if (isLastHolder && volume?.stagingPath && this.isMounted(volume.stagingPath)) await this.unstage(volume);
    await mounts.delete(key);
  }

  private async unstage(volume: NodeVolume): Promise<void> {
    this.staged.delete(idOf(volume));
    if (volume.stagingPath === undefined) return;
    await this.options.drivers.get(volume.driver).call("nodeUnstageVolume", this.identify(volume)).catch(unlessDeleted);
    await removeMountPoint(this.hostPath(volume.stagingPath), volume.isBlock ? 0 : 1);
  }

  private releaseIfUnused(id: string): Promise<void> {
    return this.tasks.run(`unstage ${id}`, () => this.calls.run(id, () => this.release(id)));
  }

  /** Unstages a volume that no pod uses, and then permits its detachment. */
  private async release(id: string): Promise<void> {
    const { api, volumes } = this.options;
    const volume = volumes.get(id);
    if (volume === undefined || this.usersOf(volume).length > 0) return;
    this.sizes.delete(id);
    await this.unstage(volume);
    await volumes.delete(id);
    if (volume.attachment !== undefined) await api.reportInUse(this.inUse);
  }

  private hasGrown(mount: CsiMount, { persistent }: VolumeRequest): boolean {
    return !mount.readOnly && persistent?.spec.capacity?.["storage"] !== this.sizes.get(idOf(mount));
  }

  private async expand(mount: CsiMount, request: VolumeRequest): Promise<void> {
    const { client, clock, events } = this.options;
    const { pod, volume } = request;
    const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, pod.metadata.namespace);
    // The resizer updates the volume before the claim.
    const claim = await claims.get(claimNameOf(pod, volume)!);
    const { spec } = await client.resource<PersistentVolume>(PERSISTENTVOLUMES).get(mount.persistent!);
    const size = spec.capacity?.["storage"] ?? "0";
    const expand = async (): Promise<void> => {
      this.checkAccess(mount);
      const { can, driver } = await this.callOf(mount, request);
      if (!can.expand) return;
      await driver.call("nodeExpandVolume", {
        ...this.identify(mount),
        volumePath: mount.target,
        capacityRange: { requiredBytes: bytesOf(size), limitBytes: 0n },
        volumeCapability: capabilityOf(request, can),
        secrets: await this.readSecret(spec.csi?.nodeExpandSecretRef),
      });
      events.normal(
        pod,
        "FileSystemResizeSuccessful",
        `MountVolume.NodeExpandVolume succeeded for volume "${volume.name}"`,
      );
    };
    const turn = expansionTurn(claim, size);
    if (turn === "resizer") return;
    // Each node expands a shared volume, but only the first one finds the claim pending.
    const isBehind =
      (this.sizes.get(idOf(mount)) ?? size) !== size &&
      spec.accessModes?.includes("ReadWriteMany") &&
      claim.metadata.annotations?.["volume.kubernetes.io/node-expansion-not-required"] === undefined;
    try {
      if (turn === "node") await expandClaim(claims, claim, { size, now: clock.now(), expand });
      else if (isBehind) await expand();
    } catch (error) {
      events.warning(pod, "VolumeResizeFailed", `Volume ${volume.name}: ${errorFrom(error).message}`);
      throw error;
    }
    this.sizes.set(idOf(mount), size);
  }

  private async publishRequest(
    { can, mount, request }: Call,
    object: CSIDriver | undefined,
    publishContext: Record<string, string>,
  ): Promise<NodePublishVolumeRequest> {
    const { persistent, pod, volume } = request;
    const inline = volume.csi?.nodePublishSecretRef;
    const secrets = await this.readSecret(
      inline
        ? { ...inline, namespace: pod.metadata.namespace ?? "default" }
        : persistent?.spec.csi?.nodePublishSecretRef,
    );
    const volumeContext = contextOf(request, object);
    const tokens: [string, object][] = [];
    for (const { audience, ...rest } of object?.spec.tokenRequests ?? []) {
      const { token, expiresMs } = await this.options.tokens.issue(pod, {
        ...rest,
        ...(audience && { audience }),
        path: "",
      });
      tokens.push([audience, { token, expirationTimestamp: formatTime(expiresMs) }]);
    }
    const carrier = object?.spec.serviceAccountTokenInSecrets ? secrets : volumeContext;
    if (tokens.length > 0) carrier[TOKENS] = JSON.stringify(Object.fromEntries(tokens));
    const fields = { targetPath: mount.target, readonly: mount.readOnly, volumeCapability: capabilityOf(request, can) };
    return { ...this.identify(mount), ...fields, publishContext, secrets, volumeContext };
  }

  private identify(volume: CsiVolumeId): { volumeId: string; stagingTargetPath: string } {
    return {
      volumeId: volume.volumeHandle,
      stagingTargetPath: this.options.volumes.get(idOf(volume))?.stagingPath ?? "",
    };
  }

  private async callOf(mount: CsiMount, request: VolumeRequest): Promise<Call> {
    const driver = this.options.drivers.get(mount.driver);
    return { mount, request, driver, can: await driver.capabilities() };
  }

  private readDriver({ driver }: CsiMount): Promise<CSIDriver | undefined> {
    return ignoring("NotFound", this.options.client.resource<CSIDriver>(CSIDRIVERS).get(driver));
  }

  private async readSecret(ref: { name?: string; namespace?: string } | undefined): Promise<Record<string, string>> {
    if (ref === undefined) return {};
    const data = await this.options.config.get("Secret", ref.namespace ?? "", ref.name ?? "");
    if (data === undefined) throw new TriremeError("NotFound", `secret "${ref.namespace}/${ref.name}" not found`);
    return Object.fromEntries([...data].map(([name, value]) => [name, Buffer.from(value).toString()]));
  }
}

/** Drivers delete an inline volume when they unpublish it, so a repeated call finds none. The mount table decides. */
function unlessDeleted(error: unknown): void {
  if (driverErrorCode(error) !== status.NOT_FOUND) throw error;
}

const unattached = ({ source }: CsiMount): TriremeError =>
  new TriremeError("Conflict", `waiting for ${source} to attach the volume to this node`);

const revoked = ({ source }: CsiMount): TriremeError =>
  new TriremeError(
    "Conflict",
    `${source} has detached the volume from this node: delete the pods that mounted it before`,
  );
