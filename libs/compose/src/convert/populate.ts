/**
 * Docker initializes an empty volume with the files and the owner of the image's folder; Kubernetes does not. An init
 * container emulates this. It runs the service's image with a static busybox, because the image may have no shell.
 */
import { BUSYBOX_IMAGE, type Container } from "@trireme/api";
import { type Service, assign } from "./context.ts";
import { literal } from "./environment.ts";
import { addVolume } from "./stored-files.ts";

/** The initial content of a volume. Without a source, only its owner is set. */
export interface Seed {
  readonly volume: string;
  readonly imagePath?: string;
  /** The volume that provides the files under {@link SEED_FOLDER}. */
  readonly filesVolume?: string;
}

export const SEED_FOLDER = "files/";

const TOOLS = "/.compose/bin";

/**
 * Arguments: the owner (may be empty), then pairs of source and destination. A marker file identifies an interrupted
 * copy. The marker is named after the container ($0), because services that share a volume have different sources.
 */
const SCRIPT = `PATH=${TOOLS} owner=$1
shift
while [ $# -gt 0 ]; do
  from=$1 to=$2
  shift 2
  marker="$to/.$0"
  if [ ! -e "$marker" ] && busybox ls -A "$to" | busybox grep -qvxE 'lost[+]found|[.]populate-.*'; then continue; fi
  : > "$marker"
  [ ! -d "$to/lost+found" ] || busybox rmdir "$to/lost+found"
  [ ! -d "$from" ] || busybox cp -af "$from/." "$to"
  case $from in /.compose/*) busybox find "$to" -type d -exec busybox chmod 777 {} + ;; esac
  if [ -n "$owner" ] && [ -O "$to" ]; then busybox chown -hR "$owner" "$to"; fi
  busybox rm -f "$marker"
done
`;

/** Adds the init containers that populate the service's empty volumes. */
export function populateVolumes({ container, name, pod }: Service, all: readonly Seed[]): void {
  const { runAsUser, runAsGroup } = container.securityContext ?? {};
  const owner = runAsUser ? `${runAsUser}:${runAsGroup ?? 0}` : "";
  const seeds = all.filter(({ filesVolume, imagePath }) => filesVolume ?? imagePath ?? owner);
  if (seeds.length === 0) return;
  const tools = { name: addVolume(pod, "compose-tools", { emptyDir: {} }), mountPath: TOOLS };
  const initContainers = (pod.spec.initContainers ??= []);
  if (initContainers.length === 0) {
    initContainers.push({
      name: "copy-busybox",
      image: BUSYBOX_IMAGE,
      command: ["/bin/cp", "/bin/busybox", TOOLS],
      volumeMounts: [tools],
    });
  }
  const pathOf = (volume: string): string => `/.compose/volumes/${volume}`;
  const pairs = seeds.flatMap(({ filesVolume, imagePath = "", volume }) => [
    filesVolume ? `${pathOf(filesVolume)}/${SEED_FOLDER}` : literal(imagePath),
    pathOf(volume),
  ]);
  const volumes = new Set(seeds.flatMap(({ filesVolume, volume }) => [volume, filesVolume ?? volume]));
  initContainers.push(
    assign<Container>(
      { name: `populate-${name}` },
      {
        image: container.image,
        imagePullPolicy: container.imagePullPolicy,
        command: [`${TOOLS}/busybox`, "sh", "-ec", SCRIPT, `populate-${name}`],
        args: [owner, ...pairs],
        securityContext: { runAsUser: 0 },
        volumeMounts: [tools, ...[...volumes].map((volume) => ({ name: volume, mountPath: pathOf(volume) }))],
      },
    ),
  );
}
