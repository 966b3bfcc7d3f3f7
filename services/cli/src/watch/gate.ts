/**
 * Keeps synced files through a restart. A restart creates a container from the image, so the new pod first runs an init
 * container of that image: the gate. It receives the files, then copies the targets to a volume that the service's
 * container mounts in their place.
 */
import type { Container, Deployment } from "@trireme/api";
import { BUSYBOX_IMAGE, WATCH_RESTARTED } from "@trireme/extensions";

const FOLDER = "/.tri-watch";
export const GATE_BUSYBOX = `${FOLDER}/busybox`;
/** `tri watch` creates these files before and after it sends the changes. */
export const GATE_ENTERED = `${FOLDER}/entered`;
export const GATE_OPEN = `${FOLDER}/open`;

/** Arguments: the paths to keep. Without a running `tri watch`, the pod starts after 20 s with the files of the image. */
const SCRIPT = `bb=${GATE_BUSYBOX}
await() { i=0; while [ ! -e "$1" ] && [ $i -lt "$2" ]; do $bb usleep 50000; i=\`$bb expr $i + 1\`; done; [ -e "$1" ]; }
if await ${GATE_ENTERED} 400; then await ${GATE_OPEN} 12000; fi
n=1
for path; do
  $bb rm -rf ${FOLDER}/$n
  [ -e "$path" ] || $bb mkdir -p "$path"
  $bb cp -aH "$path" ${FOLDER}/$n
  n=\`$bb expr $n + 1\`
done
`;

/** Container names have at most 63 characters. */
export const gateOf = (container: string): string => `watch-${container}`.slice(0, 63).replace(/-+$/, "");

const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`);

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
  const tools = { name: volume, mountPath: FOLDER };
  const initContainers: Container[] = [
    {
      name: gateOf(`tools-${name}`),
      image: BUSYBOX_IMAGE,
      command: ["/bin/cp", "/bin/busybox", FOLDER],
      volumeMounts: [tools],
    },
    {
      name: gateOf(name),
      image,
      imagePullPolicy: "IfNotPresent",
      command: [GATE_BUSYBOX, "sh", "-ec", SCRIPT, "gate"],
      args: kept.map((path) => path.replaceAll("$", "$$$$")),
      securityContext: { runAsUser: 0 },
      volumeMounts: [tools, ...holders],
    },
  ];
  const copies = kept.map((mountPath, i) => ({ name: volume, mountPath, subPath: String(i + 1) }));
  const template = {
    metadata: { annotations: { [WATCH_RESTARTED + name]: time } },
    spec: { initContainers, containers: [{ name, volumeMounts: copies }], volumes: [{ name: volume, emptyDir: {} }] },
  };
  return { apiVersion, kind, metadata: { name: metadata.name }, spec: { template } };
}
