import type { Container, Pod } from "@trireme/api";
import type { ContainerConfig, DeepPartial, Mount } from "@trireme/cri";
import { DEVICES } from "@trireme/contracts";

export type BlockDevice = ContainerConfig["devices"][number];

/**
 * Turns the mounts that the annotation {@link DEVICES} lists into devices. The runtime then creates their files and
 * permits them in the device cgroup. A folder such as /dev/dri stands for the devices in it. Pure.
 */
export function mountsAndDevices(
  { metadata, spec }: Pod,
  container: Container,
  mounts: readonly DeepPartial<Mount>[],
  blockVolumes: readonly BlockDevice[] = [],
): Pick<DeepPartial<ContainerConfig>, "mounts" | "devices"> {
  const devices = (metadata.annotations?.[DEVICES + container.name]?.split(",") ?? []).flatMap((item) => {
    const [, containerPath, permissions] = /^(.+):([rwm]{1,3})$/.exec(item) ?? [];
    const mount = container.volumeMounts?.find(({ mountPath }) => mountPath === containerPath);
    // In any other volume, a container could create the file of a device itself.
    const hostPath = spec.volumes?.find(({ name }) => name === mount?.name)?.hostPath?.path;
    const isWhole = !mount?.subPath && !mount?.subPathExpr && !mount?.readOnly;
    return hostPath !== undefined && isWhole ? { containerPath, hostPath, permissions } : [];
  });
  if (devices.length + blockVolumes.length === 0) return { mounts };
  return {
    devices: [...devices, ...blockVolumes],
    mounts: mounts.filter((one) => !devices.some((device) => device.containerPath === one.containerPath)),
  };
}
