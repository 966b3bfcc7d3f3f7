/**
 * Runs a container that copies files out of its image, without using that image as its root. Such a container is root
 * and writes read-only volumes. As its root, the image could replace its program and its volumes by links. Pure.
 */
import type { Container } from "@trireme/api";
import { COPY_FOLDER, COPY_TOOLS } from "@trireme/contracts";

/** The parts of an OCI specification through which an image affects its container. */
export interface ImageSpec {
  root: { path: string; readonly?: boolean };
  process: { args: string[]; cwd: string; env: string[] };
  mounts: { destination: string; type?: string; source?: string; options?: string[] }[];
}

const IMAGE = "/.image";
const IMAGE_OPTIONS = ["rbind", "ro", "nosuid", "nodev", "noexec", "nosymfollow"];

/** Replaces each argument that is a path of the image. Links resolve inside the image, at most 40 as in the kernel. */
const RESOLVE_ARGUMENTS = `for word; do
  shift
  case $word in ${COPY_FOLDER}/*) ;; /*)
    rest=$word/ word= links=0
    while [ -n "$rest" ]; do
      part=\${rest%%/*} rest=\${rest#*/}
      case $part in "" | .) continue ;; ..) word=\${word%/*}; continue ;; esac
      if [ ! -L "${IMAGE}$word/$part" ]; then word=$word/$part; continue; fi
      [ $((links += 1)) -le 40 ] || { echo "too many links in the image" >&2; exit 1; }
      rest=$(${COPY_TOOLS}/busybox readlink "${IMAGE}$word/$part")/$rest
      case $rest in /*) word= ;; esac
    done
    word=${IMAGE}$word ;;
  esac
  set -- "$@" "$word"
done
`;

/** Whether a container copies files from its image, as its program shows. */
export const copiesImage = ({ command }: Container): boolean => command?.[0] === `${COPY_TOOLS}/busybox`;

/** Edits the specification so that the image supplies only read-only files. Idempotent. */
export function isolateCopy(spec: ImageSpec, { env = [], volumeMounts = [] }: Container, sandboxId: string): void {
  // Paths are relative to the container's bundle. The sandbox's root is trusted, and has the owners of the pod's user
  // namespace.
  const root = `../${sandboxId}/rootfs`;
  if (spec.root.path === root) return;
  const image = { destination: IMAGE, type: "bind", source: spec.root.path, options: IMAGE_OPTIONS };
  spec.root = { path: root, readonly: true };
  // The runtime adds a bind mount for each VOLUME of the image.
  spec.mounts = spec.mounts.filter(
    ({ destination, type }) => type !== "bind" || volumeMounts.some(({ mountPath }) => mountPath === destination),
  );
  // A running pod of the service can put a link to another volume in the way of the copy.
  for (const { options } of spec.mounts) if (options?.includes("rw")) options.push("nosymfollow");
  spec.mounts.push(image);
  const { process: main } = spec;
  main.cwd = "/";
  main.env = main.env.filter((variable) => env.some(({ name }) => variable.startsWith(`${name}=`)));
  main.args[3] = RESOLVE_ARGUMENTS + main.args[3];
}
