/**
 * Docker initializes an empty volume with the files and the owner of the image's folder; Kubernetes does not. An init
 * container of the service's image emulates this with a static busybox. Nodes run nothing of the image in it: see
 * {@link COPY_FOLDER}.
 */
import type { Container } from "@trireme/api";
import { BUSYBOX_IMAGE, COPY_FOLDER, COPY_TOOLS } from "@trireme/contracts";
import { type Service, assign } from "../context.ts";
import { literal } from "../environment.ts";
import { addVolume } from "../stored-files.ts";

/** The initial content of a volume. Without a source, only its owner is set. */
export interface Seed {
  readonly volume: string;
  readonly imagePath?: string;
  /** The volume that provides the files under {@link SEED_FOLDER}. */
  readonly filesVolume?: string;
  /** `UID:GID`, or "" to keep the owners. Default: the key `user`. */
  readonly owner?: string | undefined;
  /** The folder of the volume that receives the files, if it holds several versions. */
  readonly version?: string;
  /** Replaces `version`: the Secret that has it under this key, and the name of a link to its folder. */
  readonly link?: { readonly name: string; readonly secret: string };
  /** Whether a new volume may contain `lost+found`, in which case PostgreSQL and MySQL refuse to initialize it. */
  readonly isFormatted?: boolean;
}

export const SEED_FOLDER = "files/";
export const TOOLS_VOLUME = "compose-tools";

/**
 * Arguments for each volume: source, destination, owner and version; the last two may be empty.
 *
 * A marker file identifies an interrupted copy. It is named after the container ($0), because services that share a
 * volume have different sources. A new version starts with the files that the service has added to the earlier ones.
 * The files are synced before the marker is removed or the version appears, so a power cut only repeats the copy.
 */
const SCRIPT = `PATH=${COPY_TOOLS}
fill() {
  [ ! -d "$from" ] || busybox cp -af "$from/." "$1"
  case $from in ${COPY_FOLDER}/*) busybox find "$1" -type d -exec busybox chmod 777 {} + ;; esac
  if [ -n "$owner" ] && [ -O "$1" ]; then busybox chown -hR "$owner" "$1"; fi
  busybox sync -f "$1"
}
while [ $# -gt 0 ]; do
  from=$1 to=$2 owner=$3 version=$4
  shift 4
  if [ -n "$version" ]; then
    [ ! -d "$to/$version" ] || continue
    new=$(busybox mktemp -d "$to/.new-XXXXXX")
    for old in "$to"/v-*/; do
      [ -d "$old" ] || continue
      busybox cp -afu "$old." "$new"
      while read -r file; do busybox rm -f "$new/$file"; done < "\${old%/}.files"
    done
    (cd "$from" && busybox find . -type f) > "$to/$version.files"
    busybox chown 0 "$new"
    fill "$new"
    busybox mv -T "$new" "$to/$version" || busybox rm -r "$new"
    continue
  fi
  marker="$to/.$0"
  if [ ! -e "$marker" ] && busybox ls -A "$to" | busybox grep -qvxE 'lost[+]found|[.]populate-.*'; then continue; fi
  : > "$marker"
  busybox sync "$to"
  [ ! -d "$to/lost+found" ] || busybox rmdir "$to/lost+found"
  fill "$to"
  busybox rm -f "$marker"
  busybox sync "$to"
done
`;

/** Returns the `UID:GID` that the file or the image sets, if it is numeric and not root. */
export function userOf({ container, image, source }: Service): string | undefined {
  const { runAsUser, runAsGroup } = container.securityContext ?? {};
  if (source.given("user")) return runAsUser ? `${runAsUser}:${runAsGroup ?? 0}` : undefined;
  const [, uid, gid = "0"] = /^([1-9]\d*)(?::(\d+))?$/.exec(image?.user ?? "") ?? [];
  return uid && `${uid}:${gid}`;
}

/** Adds the init containers that populate the service's empty volumes. */
export function populateVolumes({ container, name, pod }: Service, all: readonly Seed[]): void {
  const { runAsUser, runAsGroup } = container.securityContext ?? {};
  const user = runAsUser ? `${runAsUser}:${runAsGroup ?? 0}` : "";
  const seeds = all
    .filter(({ filesVolume, imagePath, isFormatted }) => filesVolume ?? imagePath ?? isFormatted ?? user)
    // With such a VOLUME, an image would get a copy of another volume, including the files that its user cannot read.
    .filter(({ imagePath }) => !imagePath?.startsWith(`${COPY_FOLDER}/`));
  if (seeds.length === 0) return;
  const tools = { name: addVolume(pod, TOOLS_VOLUME, { emptyDir: {} }), mountPath: COPY_TOOLS };
  const initContainers = (pod.spec.initContainers ??= []);
  if (initContainers.length === 0) {
    initContainers.push({
      name: "copy-busybox",
      image: BUSYBOX_IMAGE,
      command: ["/bin/cp", "/bin/busybox", COPY_TOOLS],
      volumeMounts: [tools],
    });
  }
  const pathOf = (volume: string): string => `${COPY_FOLDER}/volumes/${volume}`;
  const args = seeds.flatMap(({ filesVolume, imagePath = "", link, owner = user, version = "", volume }, i) => [
    filesVolume ? `${pathOf(filesVolume)}/${SEED_FOLDER}` : literal(imagePath),
    pathOf(volume),
    owner,
    link ? `$(VERSION_${i})` : version,
  ]);
  const links = seeds.flatMap(({ link, volume }, i) => (link ? { ...link, volume, variable: `VERSION_${i}` } : []));
  const linking = links.map((one) => `busybox ln -sfn "$${one.variable}" ${pathOf(one.volume)}/${one.name}`);
  const volumes = new Set(seeds.flatMap(({ filesVolume, volume }) => [volume, filesVolume ?? volume]));
  initContainers.push(
    assign<Container>(
      { name: `populate-${name}` },
      {
        image: container.image,
        imagePullPolicy: container.imagePullPolicy,
        command: [`${COPY_TOOLS}/busybox`, "sh", "-ec", [SCRIPT, ...linking].join("\n"), `populate-${name}`],
        args,
        env: links.map((one) => ({
          name: one.variable,
          valueFrom: { secretKeyRef: { name: one.secret, key: "version" } },
        })),
        securityContext: { runAsUser: 0 },
        volumeMounts: [tools, ...[...volumes].map((volume) => ({ name: volume, mountPath: pathOf(volume) }))],
      },
    ),
  );
}
