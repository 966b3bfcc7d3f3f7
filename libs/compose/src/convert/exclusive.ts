import type { Volume, VolumeMount } from "@trireme/api";
import { isWithin } from "../files.ts";
import type { Context, Draft, Service } from "./context.ts";
import { isDatabase } from "./images.ts";

/** Identifies the data of a volume that outlives its pod. */
const storeOf = ({ hostPath, persistentVolumeClaim }: Volume): string | undefined =>
  persistentVolumeClaim?.claimName ?? hostPath?.path;

/** Returns the writable mounts of a container, other than those of configuration. */
function writesOf(
  { claims }: Context,
  { container, pod }: Service,
): { readonly store: string; readonly mount: VolumeMount }[] {
  return (container.volumeMounts ?? []).flatMap((mount) => {
    const volume = pod.spec.volumes?.find(({ name }) => name === mount.name);
    const store = volume === undefined || mount.readOnly ? undefined : storeOf(volume);
    return store === undefined || claims.get(store)?.holdsData === false ? [] : { store, mount };
  });
}

/**
 * Whether two instances of the pod must not run at once, because it writes data of its own. Data is shared if one of
 * `peers` writes it too. That of a database or of an image's `VOLUME` never is: the peer may only be a backup tool.
 */
export function ownsData(context: Context, pod: Draft, peers: readonly Service[]): boolean {
  const shared = peers.flatMap((peer) => (peer.pod === pod ? [] : writesOf(context, peer)));
  const isOwn = ({ image, source }: Service, store: string, { mountPath, subPath }: VolumeMount): boolean =>
    isDatabase(source) ||
    (image?.volumes ?? []).some((path) => isWithin(path, mountPath) || isWithin(mountPath, path)) ||
    !shared.some((other) => other.store === store && other.mount.subPath === subPath);
  return [...context.services.values()].some(
    (service) =>
      service.pod === pod && writesOf(context, service).some(({ store, mount }) => isOwn(service, store, mount)),
  );
}

/** Whether a second instance of the pod cannot run on the same node. */
export function ownsNode({ spec }: Draft): boolean {
  const hasHostPort = spec.containers.some(({ ports = [] }) => ports.some(({ hostPort }) => hostPort !== undefined));
  return hasHostPort || spec.hostNetwork === true || spec.affinity?.podAntiAffinity !== undefined;
}
