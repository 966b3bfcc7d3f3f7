import type { Pod } from "@trireme/api";
import { COPY_FOLDER, COPY_TOOLS } from "./labels.ts";

/** A folder that a service writes, and that ends with its pod. */
interface UnsavedPath {
  readonly service: string;
  readonly path: string;
}

/**
 * Returns the emptyDirs of a compose service that hold its data, such as an anonymous volume of a global service. The
 * others hold Trireme's programs or a copy of configuration, or are a tmpfs, which Docker also empties at each stop.
 */
export function unsavedPaths({ spec }: Pod): UnsavedPath[] {
  const onDisk = (spec.volumes ?? []).filter(({ emptyDir }) => emptyDir && emptyDir.medium !== "Memory");
  const unsaved = new Set(onDisk.map(({ name }) => name)).difference(refilledVolumes(spec));
  return spec.containers.flatMap(({ name: service, volumeMounts = [] }) =>
    volumeMounts
      .filter(({ name, readOnly }) => !readOnly && unsaved.has(name))
      .map(({ mountPath }) => ({ service, path: mountPath })),
  );
}

/** Returns the volumes that each new pod fills with Trireme's programs or with files of the project. */
function refilledVolumes({ initContainers = [] }: Pod["spec"]): Set<string> {
  const mounts = initContainers.flatMap(({ args = [], volumeMounts = [] }) => {
    // The source of a copy precedes its destination. A source outside of this folder is in the image.
    const destinations = new Set(args.filter((_, i) => args[i - 1]?.startsWith(`${COPY_FOLDER}/`)));
    return volumeMounts.filter(({ mountPath }) => mountPath === COPY_TOOLS || destinations.has(mountPath));
  });
  return new Set(mounts.map(({ name }) => name));
}
