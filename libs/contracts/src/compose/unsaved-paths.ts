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
  const unsaved = onDisk.map(({ name }) => name).filter((name) => !isRefilled(spec, name));
  return spec.containers.flatMap(({ name: service, volumeMounts = [] }) =>
    volumeMounts
      .filter(({ name, readOnly }) => !readOnly && unsaved.includes(name))
      .map(({ mountPath }) => ({ service, path: mountPath })),
  );
}

/** Whether each new pod fills a volume with Trireme's programs or with files of the project. */
function isRefilled({ initContainers = [] }: Pod["spec"], volume: string): boolean {
  return initContainers.some(({ args = [], volumeMounts = [] }) => {
    const path = volumeMounts.find(({ name }) => name === volume)?.mountPath;
    // The source of a copy precedes its destination. A source outside of this folder is in the image.
    const isCopy = args.some((source, i) => source.startsWith(`${COPY_FOLDER}/`) && args[i + 1] === path);
    return path === COPY_TOOLS || (path !== undefined && isCopy);
  });
}
