/** Derives the paths and arguments of CSI calls from API objects, as kubelet does. Pure. */
import { hash } from "node:crypto";
import { join } from "node:path";
import type { CSIDriver, CsiVolumeId } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { KUBELET_DIR } from "@trireme/machine";
import type { VolumeCapability, VolumeUsage } from "@trireme/proto/csi/v1/csi";
import type { PodMount } from "../mounted/mounted-plugin.ts";
import type { VolumeRequest, VolumeStats } from "../volumes/plugin.ts";
import type { Capabilities } from "./rpc.ts";

const CSI_DIR = join(KUBELET_DIR, "plugins/kubernetes.io/csi");

export interface CsiMount extends PodMount, CsiVolumeId {
  /** Name of the PersistentVolume. Undefined for an inline volume, which is neither attached nor staged. */
  readonly persistent: string | undefined;
  readonly requiresRepublish?: boolean;
}

export function planMount({ persistent, pod, readOnly, volume }: VolumeRequest): CsiMount {
  const { uid = "" } = pod.metadata;
  const csi = (persistent?.spec ?? volume).csi!;
  const { name } = persistent?.metadata ?? volume;
  const isBlock = persistent?.spec.volumeMode === "Block";
  return {
    source: `CSI driver ${csi.driver}`,
    driver: csi.driver,
    volumeHandle: persistent?.spec.csi?.volumeHandle ?? `csi-${hash("sha256", uid + name)}`,
    persistent: persistent?.metadata.name,
    target: isBlock
      ? join(CSI_DIR, "volumeDevices/publish", name, uid)
      : join(KUBELET_DIR, "pods", uid, "volumes/kubernetes.io~csi", name, "mount"),
    readOnly: readOnly || (csi.readOnly ?? false),
    isBlock,
    state: "reserved",
  };
}

export function stagingPathOf({ driver, isBlock, persistent, volumeHandle }: CsiMount): string {
  if (isBlock) return join(CSI_DIR, "volumeDevices/staging", persistent!);
  return join(CSI_DIR, driver, hash("sha256", volumeHandle), "globalmount");
}

/** Throws unless the driver permits this use. The attributes of an inline volume are a tenant's, so it must opt in. */
export function checkLifecycleMode({ persistent, source }: CsiMount, driver: CSIDriver | undefined): void {
  const mode = persistent === undefined ? "Ephemeral" : "Persistent";
  if ((driver?.spec.volumeLifecycleModes ?? ["Persistent"]).includes(mode)) return;
  throw new TriremeError("Invalid", `volume mode "${mode}" is not in the volumeLifecycleModes of ${source}`);
}

/** Values of `AccessMode.Mode`, without and with the capability SINGLE_NODE_MULTI_WRITER. */
const MODES = { ReadWriteOnce: [1, 7], ReadWriteOncePod: [1, 6], ReadOnlyMany: [3, 3], ReadWriteMany: [5, 5] } as const;

export function capabilityOf({ persistent, pod, volume }: VolumeRequest, can: Capabilities): VolumeCapability {
  const first = (persistent?.spec.accessModes?.[0] ?? "ReadWriteOnce") as keyof typeof MODES;
  const accessMode = { mode: MODES[first][can.singleNodeModes ? 1 : 0] };
  if (persistent?.spec.volumeMode === "Block") return { accessMode, accessType: { $case: "block", value: {} } };
  const value = {
    fsType: (persistent?.spec ?? volume).csi?.fsType ?? "",
    mountFlags: [...(persistent?.spec.mountOptions ?? [])],
    volumeMountGroup: can.mountGroup ? String(pod.spec.securityContext?.fsGroup ?? "") : "",
  };
  return { accessMode, accessType: { $case: "mount", value } };
}

/** Returns the `volume_context` of NodePublishVolume, without tokens. */
export function contextOf(
  { persistent, pod, volume }: VolumeRequest,
  driver: CSIDriver | undefined,
): Record<string, string> {
  const { name, namespace = "default", uid = "" } = pod.metadata;
  return {
    ...(persistent?.spec ?? volume).csi?.volumeAttributes,
    ...(driver?.spec.podInfoOnMount && {
      "csi.storage.k8s.io/pod.name": name,
      "csi.storage.k8s.io/pod.namespace": namespace,
      "csi.storage.k8s.io/pod.uid": uid,
      "csi.storage.k8s.io/serviceAccount.name": pod.spec.serviceAccountName ?? "default",
      "csi.storage.k8s.io/ephemeral": String(persistent === undefined),
    }),
  };
}

/** Returns the pod's fsGroup if the agent must apply it to the volume's files. */
export function groupOf(request: VolumeRequest, driver: CSIDriver | undefined, can: Capabilities): number | undefined {
  const { persistent, pod, volume } = request;
  const { isBlock, readOnly } = planMount(request);
  const policy = driver?.spec.fsGroupPolicy;
  if (isBlock || readOnly || can.mountGroup || policy === "None") return undefined;
  const isExclusive = persistent?.spec.accessModes?.some((mode) => mode.startsWith("ReadWriteOnce")) ?? true;
  const applies = policy === "File" || (isExclusive && (persistent?.spec ?? volume).csi?.fsType);
  return applies ? pod.spec.securityContext?.fsGroup : undefined;
}

export function statsFrom(usage: readonly VolumeUsage[]): VolumeStats {
  const [bytes, inodes] = [1, 2].map((unit) => usage.find((one) => one.unit === unit));
  return {
    ...(bytes && {
      capacityBytes: Number(bytes.total),
      availableBytes: Number(bytes.available),
      usedBytes: Number(bytes.used),
    }),
    ...(inodes && {
      inodes: Number(inodes.total),
      inodesFree: Number(inodes.available),
      inodesUsed: Number(inodes.used),
    }),
  };
}
