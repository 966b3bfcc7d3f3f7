/**
 * Keeps synced files through a restart. A restart creates a container from the image, so the new pod first copies the
 * targets from the image to a volume, which the service's container mounts in their place. Another init container, the
 * gate, then receives the files. The gate is root, so it runs nothing of the service's image.
 */
import type { Container, Deployment, Pod } from "@trireme/api";
import { BUSYBOX_IMAGE, COPY_TOOLS, WATCH_RESTARTED } from "@trireme/contracts";

const FOLDER = "/.tri-watch";
/** `tri watch` creates these files before and after it sends the changes. */
export const GATE_ENTERED = `${FOLDER}/entered`;
export const GATE_OPEN = `${FOLDER}/open`;

/** Arguments: pairs of a path of the image and its copy. */
const COPY = `PATH=${COPY_TOOLS}
while [ $# -gt 0 ]; do
  busybox rm -rf "$2"
  [ ! -e "$1" ] || busybox cp -aH "$1" "$2"
  shift 2
done
`;

/** Without a running `tri watch`, the pod starts after 20 s with the files of the image. */
const WAIT = `await() { i=0; while [ ! -e "$1" ] && [ $i -lt "$2" ]; do usleep 50000; i=\`expr $i + 1\`; done; [ -e "$1" ]; }
if await ${GATE_ENTERED} 400; then await ${GATE_OPEN} 12000; fi
`;

/** Container names have at most 63 characters. */
export const gateOf = (container: string): string => `watch-${container}`.slice(0, 63).replace(/-+$/, "");

const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`);

/** The gate has all mounts side by side. If they were nested, a link of the image could move one over its programs. */
const nameOf = (mountPath: string): string => encodeURIComponent(mountPath);

/** Returns the place at which the gate has a path of the service's container. */
export function pathInGate({ spec }: Pod, gate: string, path: string): string {
  const { volumeMounts = [] } = spec.containers.find(({ name }) => gateOf(name) === gate) ?? {};
  const folders = volumeMounts.map(({ mountPath }) => mountPath).filter((folder) => isWithin(path, folder));
  const folder = folders.toSorted().at(-1) ?? "";
  return `${FOLDER}/${nameOf(folder)}${path.slice(folder.length)}`;
}

/** Returns the fields that add a gate to a workload and restart it, for a server-side apply. Pure. */
export function gatedWorkload(workload: Deployment, name: string, paths: readonly string[], time: string): object {
  const { apiVersion, kind, metadata, spec } = workload;
  const { image = "", volumeMounts = [] } = spec.template.spec?.containers.find((one) => one.name === name) ?? {};
  const volume = gateOf(name);
  const mounts = volumeMounts.filter((mount) => mount.name !== volume);
  const holders = mounts.filter(({ mountPath }) => paths.some((path) => isWithin(path, mountPath)));
  const kept = [...new Set(paths)].filter(
    (path) =>
      !holders.some(({ mountPath }) => isWithin(path, mountPath)) &&
      !paths.some((other) => other !== path && isWithin(path, other)),
  );
  const tools = { name: volume, mountPath: COPY_TOOLS };
  const initContainers: Container[] = [
    {
      name: gateOf(`tools-${name}`),
      image: BUSYBOX_IMAGE,
      command: ["/bin/cp", "/bin/busybox", COPY_TOOLS],
      volumeMounts: [tools],
    },
    {
      name: gateOf(`copy-${name}`),
      image,
      imagePullPolicy: "IfNotPresent",
      command: [`${COPY_TOOLS}/busybox`, "sh", "-ec", COPY, "copy"],
      args: kept.flatMap((path) => [path.replaceAll("$", "$$$$"), `${COPY_TOOLS}/${nameOf(path)}`]),
      securityContext: { runAsUser: 0 },
      volumeMounts: [tools],
    },
    {
      name: gateOf(name),
      image: BUSYBOX_IMAGE,
      command: ["/bin/sh", "-ec", WAIT],
      securityContext: { runAsUser: 0, readOnlyRootFilesystem: true },
      volumeMounts: [
        { name: volume, mountPath: FOLDER },
        ...holders.map((mount) => ({ ...mount, mountPath: `${FOLDER}/${nameOf(mount.mountPath)}` })),
      ],
    },
  ];
  const copies = kept.map((mountPath) => ({ name: volume, mountPath, subPath: nameOf(mountPath) }));
  const template = {
    metadata: { annotations: { [WATCH_RESTARTED + name]: time } },
    spec: { initContainers, containers: [{ name, volumeMounts: copies }], volumes: [{ name: volume, emptyDir: {} }] },
  };
  return { apiVersion, kind, metadata: { name: metadata.name }, spec: { template } };
}
